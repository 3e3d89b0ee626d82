// scenario.c - the fixture of the named scenarios.
#include "scenario.h"

#include <stdlib.h>
#include <string.h>

#include "client/http/call.h"

void scenario_check(const struct scenario *s)
{
    if (s->rig->violation[0])
        fail_msg("%s", s->rig->violation);
}

struct scenario *scenario_new(void)
{
    struct scenario *s = ox_malloc(sizeof *s);
    struct rig *r = s->rig = rig_new(1, 4);
    s->leader = &r->brokers[0];
    s->source = &r->brokers[1];
    s->destination = &r->brokers[2];
    s->entry = &r->brokers[3];
    r->verbose = getenv("OX_SIM_VERBOSE") != NULL;
    rig_set(r, "defaultNumberOfNamespaceBundles", "1");
    return s;
}

struct scenario *scenario_start(struct scenario *s, size_t topics)
{
    rig_start_all(s->rig);
    scenario_check(s);
    assert_true(ox_ownership_leads(rig_serving(s->leader)->ownership));
    json_t *policies = rig_get(s->rig, "/admin/policies/" RIG_NS);
    size_t count = ox_bundles_count(policies);
    struct ox_ownership_request *requests = ox_calloc(count, sizeof *requests);
    struct ox_bundle range;
    for (size_t i = 0; ox_bundles_at(policies, i, &range); i++)
        rig_transfer(s->entry, &requests[i], range, s->source->id);
    for (size_t i = 0; i < count; i++)
        assert_int_equal(rig_wait(s->rig, &requests[i].op), OX_OK);
    ox_free(requests);
    json_decref(policies);
    s->traffic = traffic_start(s->rig, topics, 10 * OX_MS, s->entry);
    traffic_await_progress(s->traffic);
    scenario_check(s);
    ox_str_fini(&s->rig->trace);
    return s;
}

struct scenario *scenario_begin(void)
{
    return scenario_start(scenario_new(), 4);
}

void scenario_end(struct scenario *s)
{
    rig_wait(s->rig, &s->request.op);
    rig_wait(s->rig, &s->rival.op);
    if (s->traffic) {
        traffic_await_progress(s->traffic);
        traffic_finish(s->traffic);
    }
    rig_stop_all(s->rig);
    scenario_check(s);
    rig_free(s->rig);
    ox_free(s);
}

void scenario_await_state(struct scenario *s, enum ox_bundle_state state)
{
    AWAIT(s, rig_record(s->rig, 0, NULL)->state == state);
}

uint64_t scenario_settle(struct scenario *s)
{
    uint64_t began_ns = ox_sim_now(s->rig->sim);
    AWAIT(s, rig_settled(s->rig));
    return ox_sim_now(s->rig->sim) - began_ns;
}

void scenario_transfer_until(struct scenario *s, enum ox_bundle_state state)
{
    rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, s->destination->id);
    scenario_await_state(s, OX_BUNDLE_RELEASING);
    scenario_await_state(s, state);
}

void scenario_expect(struct scenario *s, enum ox_err err, const char *words)
{
    AWAIT(s, !ox_op_pending(&s->request.op));
    if (s->request.op.err != err || (words && !strstr(s->request.why, words)))
        fail_msg("expected %s, got %s: %s", ox_err_name(err), ox_err_name(s->request.op.err), s->request.why);
}

json_t *scenario_moves(struct scenario *s, const char *member, const char *value)
{
    struct ox_ownership_moves read = {0};
    rig_run(s->rig, 300 * OX_MS); // the source stores a move after its last step
    rig_op(s->entry, &read.op);
    ox_ownership_moves(rig_serving(s->entry)->ownership, &read);
    assert_int_equal(rig_wait(s->rig, &read.op), OX_OK);
    for (size_t i = json_array_size(read.moves); i > 0; i--)
        if (strcmp(ox_json_text(json_array_get(read.moves, i - 1), member), value) != 0)
            json_array_remove(read.moves, i - 1);
    return read.moves;
}

size_t scenario_count_moves(struct scenario *s, const char *member, const char *value)
{
    json_t *moves = scenario_moves(s, member, value);
    size_t count = json_array_size(moves);
    json_decref(moves);
    return count;
}

struct ox_broker_view scenario_view(struct scenario *s, const struct rig_broker *b)
{
    size_t count;
    struct ox_broker_view *views = ox_ownership_brokers(rig_serving(s->entry)->ownership, &count);
    struct ox_broker_view found = {0};
    for (size_t i = 0; i < count; i++)
        if (strcmp(views[i].info.id, b->id) == 0)
            found = views[i];
    ox_free(views);
    assert_non_null(found.info.id);
    return found;
}

bool scenario_ask(struct scenario *s, const char *method, const char *path, const char *body, const char *words)
{
    struct ox_http_call call = {0};
    char *url = ox_asprintf("http://%s/admin/v2/%s", s->entry->id, path);
    ox_op_init(&call.op, ox_sim_loop(s->rig->outside), ox_sim_done, "test");
    ox_http_call(ox_sim_net(s->rig->outside), &call, method, url, body);
    bool good = rig_wait(s->rig, &call.op) == OX_OK && call.status / 100 == 2 && strstr(ox_str_get(&call.body), words);
    if (!good && s->rig->verbose)
        print_error("%s %s: %s\n", method, path, ox_str_get(&call.body));
    scenario_check(s);
    ox_http_call_fini(&call);
    ox_free(url);
    return good;
}

void scenario_release(struct scenario *s, uint32_t hash, const char *destination)
{
    struct ox_bundle range;
    char name[OX_BUNDLE_NAME_BYTES];
    const struct bundle_record *now = rig_record(s->rig, hash, &range);
    struct bundle_record next = bundle_record_after(
        now, (struct bundle_record){.state = OX_BUNDLE_RELEASING, .source = now->destination, .destination = destination});
    struct ox_buf value = bundle_record_encode(&next);
    char *text = ox_strndup((const char *)value.data, value.len);
    char *path = ox_asprintf("/service_unit_state/" RIG_NS "/%s", ox_bundle_format(range, name));
    rig_put(s->rig, path, text);
    ox_free(path);
    ox_free(text);
    ox_buf_unref(&value);
}

size_t scenario_count_topics(const struct rig_broker *b, enum ox_topic_state state)
{
    size_t count = 0;
    OX_MAP_EACH(&b->process->oxbowd.shard.topics, node)
        count += CONTAINER_OF(node, struct ox_topic, by_name)->state == state;
    return count;
}
