// rest.c - REST requests, and the items that are written and read with them.
#include <stdio.h>
#include <string.h>

#include "disaster_int.h"

#define SCHEMA_PATH "schemas/" RIG_NS "/typed/schema"
#define POLICY_PATH "persistent/" RIG_NS "/messages/%s/dispatchRate"

bool rest_start(struct run *run, struct ox_http_call *call, const char *method, const char *path, const char *body)
{
    const struct rig_broker *b = run_broker(run);
    if (!b)
        return false;
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("http://%s/admin/v2/%s", b->id, path);
    if (run->rig->verbose)
        fprintf(stderr, ">>> %s %s %s\n", method, url, body ? body : "");
    *call = (struct ox_http_call){.timeout_ns =
                                      strstr(path, "bookie-clusters") ? RIG_LIMIT_NS - OX_SEC : run->client_timeout_ns};
    ox_op_init(&call->op, ox_sim_loop(run->rig->outside), ox_sim_done, "rest");
    ox_http_call(ox_sim_net(run->rig->outside), call, method, url, body);
    return true;
}

unsigned rest_finish(struct run *run, struct ox_http_call *call, json_t **ret)
{
    unsigned status = run_wait(run, &call->op) == OX_OK ? call->status : 0;
    if (run->rig->verbose)
        fprintf(stderr, "<<< %u %s\n", status, status ? ox_str_get(&call->body) : ox_err_name(call->op.err));
    if (ret)
        *ret = status ? json_loads(ox_str_get(&call->body), 0, NULL) : NULL;
    ox_http_call_fini(call);
    return status;
}

bool rest_call(struct run *run, const char *method, const char *path, const char *body, json_t **ret)
{
    struct ox_http_call call;
    if (ret)
        *ret = NULL;
    return rest_start(run, &call, method, path, body) && rest_finish(run, &call, ret) / 100 == 2;
}

// A policy is the dispatch rate of a subscription that is named after the marker. A schema has a field of that name.
void rest_write(struct run *run, struct item *item)
{
    char text[256];
    if (item->kind == ITEM_POLICY) {
        snprintf(text, sizeof text, POLICY_PATH, item->marker);
        item->acknowledged = rest_call(run, "POST", text, "{\"dispatchThrottlingRateInMsg\":7}", NULL);
        return;
    }
    json_t *answer;
    snprintf(text, sizeof text,
             "{\"type\":\"AVRO\",\"schema\":\"{\\\"type\\\":\\\"record\\\",\\\"name\\\":\\\"r\\\",\\\"fields\\\":"
             "[{\\\"name\\\":\\\"%s\\\",\\\"type\\\":\\\"int\\\",\\\"default\\\":0}]}\"}",
             item->marker);
    item->acknowledged = rest_call(run, "POST", SCHEMA_PATH, text, &answer);
    if (item->acknowledged)
        item->position[0] = json_integer_value(json_object_get(json_object_get(answer, "version"), "version"));
    json_decref(answer);
}

static bool rest_has(struct run *run, const struct item *item)
{
    char path[128];
    json_t *answer;
    if (item->kind == ITEM_POLICY)
        snprintf(path, sizeof path, POLICY_PATH, item->marker);
    else
        snprintf(path, sizeof path, SCHEMA_PATH "/%d", (int)item->position[0]);
    bool found = rest_call(run, "GET", path, NULL, &answer);
    if (found && item->kind == ITEM_POLICY)
        found = json_integer_value(json_object_get(answer, "dispatchThrottlingRateInMsg")) == 7;
    else if (found)
        found = strstr(json_string_value(json_object_get(answer, "data")), item->marker);
    json_decref(answer);
    return found;
}

void rest_read(struct run *run, enum item_kind kind)
{
    for (const struct item *item; (item = clients_missing(run, kind)) && rest_has(run, item);)
        clients_saw(run, kind, item->marker, strlen(item->marker), NULL);
}
