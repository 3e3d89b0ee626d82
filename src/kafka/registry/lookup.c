// lookup.c - look-ups by id that need no waiting. They are most of the requests.
#include <string.h>

#include "kafka/registry/registry_int.h"

// The N of GET /schemas/ids/N, or -1 for any other request.
static int32_t lookup_find_id(const struct ox_registry_request *request)
{
    int64_t id = -1;
    bool is_lookup = request->segment_count == 3 && strcmp(request->method, "GET") == 0 && request->body_len == 0 &&
                     strcmp(request->segments[0], "schemas") == 0 && strcmp(request->segments[1], "ids") == 0;
    return is_lookup && ox_parse_i64(request->segments[2], 0, INT32_MAX, &id) == OX_OK ? (int32_t)id : -1;
}

bool lookup_is_durable(const struct view *v, const struct ox_registry_request *request)
{
    int32_t id = lookup_find_id(request);
    return v && id >= 0 && id <= v->stored_id;
}

bool lookup_serve(const struct ox_registry *registry, const struct ox_registry_request *request, struct ox_str *ret_body)
{
    const struct view *v = view_find(registry);
    if (!lookup_is_durable(v, request) || !view_is_open(v) || v->replaying || v->replay_error || view_role(v) == ROLE_MISSHAPEN)
        return false;
    struct ox_registry_decision *decision = ox_registry_decision_new(request);
    struct ox_registry_outcome *outcome = ox_registry_decide(decision, v->catalog, NULL);
    bool is_found = outcome->next == OX_REGISTRY_ANSWER && outcome->status == 200;
    if (is_found) {
        *ret_body = outcome->body;
        outcome->body = (struct ox_str){0};
    }
    ox_registry_decision_free(decision);
    return is_found;
}
