// forward.c - sends a part of a request to its owner.
#include "admin/rest/forward.h"

#define FORWARD_PARTITION_NS (30 * OX_SEC)
#define FORWARD_BUNDLE_NS (300 * OX_SEC) // it may have to load all topics of a bundle

// Without a known remote owner the part goes to this broker, which looks the owner up and redirects.
void admin_forward(struct admin_request *r, struct ox_http_call *call, const struct admin_part *part)
{
    const struct ox_owners *owners = &r->admin->shard->owners;
    struct ox_owner owner = ox_owner_check_hash(owners, part->ns, part->hash);
    struct ox_str url = {0};
    struct ox_broker_info to = owner.state == OX_OWNER_REMOTE ? owner.broker : ox_owners_self(owners);
    for (size_t i = 0; i < part->count; i++) {
        ox_str_adds(&url, "/");
        ox_http_escape(&url, part->segments[i]);
    }
    if (r->head.query)
        ox_str_addf(&url, "?%s", r->head.query);
    call->timeout_ns = r->topic.full ? FORWARD_PARTITION_NS : FORWARD_BUNDLE_NS;
    ox_owners_http_call(owners, &to, call, r->route->method, url.data, ox_str_get(&r->body));
    ox_str_fini(&url);
}

bool admin_forwarded(struct admin_request *r, const struct ox_http_call *call, const char *what)
{
    if (call->op.err) {
        admin_fail(r, HTTP_SERVICE_UNAVAILABLE, "the owner of %s cannot be reached: %s; try again", what,
                   ox_err_text(call->op.err));
    } else if (call->status / 100 != 2) {
        json_t *body = json_loads(ox_str_get(&call->body), 0, NULL);
        const char *reason = json_string_value(json_object_get(body, "reason"));
        admin_fail(r, call->status, "%s", reason ? reason : what);
        json_decref(body);
    }
    return !r->answered;
}
