// records_fuzz.c - the stored records: what is accepted can be used, and reads the same when rewritten.
#include "move/ownership/records/bundle_record.h"
#include "move/ownership/records/guest_record.h"
#include "move/ownership/records/link_report.h"
#include "move/ownership/records/pulsar_record.h"
#include "move/ownership/records/registration.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_broker(const char *id)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(OX_BROKERS_PATH "/%s", id ? id : "none");
    OX_ASSERT(ox_meta_path_valid(path));
}

static void check_record(const struct bundle_record *r)
{
    struct bundle_record again;
    struct ox_buf value = bundle_record_encode(r);
    enum ox_err err = bundle_record_decode(value, &again);
    OX_ASSERT(err == OX_OK && again.state == r->state && again.version == r->version && again.epoch == r->epoch);
    OX_ASSERT(!bundle_record_accepts(r, &again));
    struct bundle_record forced = bundle_record_after(r, (struct bundle_record){.state = OX_BUNDLE_OWNED, .force = true});
    OX_ASSERT(bundle_record_accepts(r, &forced) && forced.epoch >= r->epoch);
    check_broker(r->source);
    check_broker(r->destination);
    ox_free(bundle_parts_boundaries(r->parts, OX_BUNDLE_ALL));
    bundle_record_fini(&again);
    ox_buf_unref(&value);
}

static void check_registration(const json_t *json, struct ox_broker_view view)
{
    struct ox_buf value = registration_with_draining(json, true);
    json_t *again = ox_json_parse(value);
    ox_free(ox_listeners_dup_url(&view.info.listeners, NULL, "pulsar://"));
    bool decoded = registration_decode(view.info.id, again, &view);
    OX_ASSERT(decoded && view.draining);
    json_decref(again);
    ox_buf_unref(&value);
}

static void check_links(const json_t *json)
{
    struct link_broker brokers[] = {{.id = "a:8080"}, {.id = "b:8080", .report = link_report_decode(json)}};
    json_auto_t *report = link_report_encode(&brokers[1].report);
    link_brokers_judge(brokers, OX_COUNT(brokers));
    OX_ASSERT(report && !(brokers[0].unfit && brokers[1].unfit));
}

static void check_guests(struct ox_buf input)
{
    struct guest_record r = {0};
    struct guest_record again;
    if (guest_record_decode(input, &r) != OX_OK || r.phase == GUEST_NEVER)
        return;
    struct ox_buf value = guest_record_encode(&r);
    enum ox_err err = guest_record_decode(value, &again);
    OX_ASSERT(err == OX_OK && again.phase == r.phase && again.manager == r.manager && json_equal(again.claims, r.claims));
    guest_record_fini(&again);
    guest_record_fini(&r);
    ox_buf_unref(&value);
}

static void check_pulsar_broker(const json_t *json)
{
    struct ox_pulsar_broker broker = pulsar_registration_decode("p:8080", json);
    OX_CLEANUP(ox_free_ptr)
    char *list = pulsar_listeners_dup_list(json_object_get(json, "advertisedListeners"));
    broker.info.listeners.list = list;
    OX_ASSERT(broker.version && broker.manager_class);
    ox_free(ox_broker_dup_service_url(&broker.info, NULL, false));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bundle_record record = {0};
    struct ox_broker_view view;
    json_t *json = ox_json_parse(ox_buf_static(data, size));
    if (bundle_record_decode(ox_buf_static(data, size), &record) == OX_OK)
        check_record(&record);
    if (registration_decode("b:8080", json, &view))
        check_registration(json, view);
    check_guests(ox_buf_static(data, size));
    check_pulsar_broker(json);
    check_links(json);
    bundle_record_fini(&record);
    json_decref(json);
    return 0;
}
