// quota_sync.c - replaces a mirror's own client quotas with those that the source has now.
#include "base/log/printable.h"
#include "kafka/mirror/sync/sync.h"
#include "kafka/quotas/quotas.h"
#include "kafka/security/doubt.h"

#define NOTES_MAX 100u
#define KEY_BYTES_MAX 200u

struct quota_sync {
    struct ox_seq seq;
    struct ox_kafka *server;
    struct ox_mirror_sync *sync;
    struct ox_source_call describe;
    struct ox_arena arena;
    char *origin;
    struct ox_quota_edit edit;
    struct ox_mirror_quotas_report report;
};

// Notes are filed under "KEY of ENTITY". Quotas that Oxbow lacks are filed under their key alone.
static void sync_note(struct quota_sync *q, const char *subject, const char *text)
{
    if (ox_map_count(&q->report.notes) < NOTES_MAX)
        notes_add(&q->report.notes, subject, text);
}

static void sync_note_quota(struct quota_sync *q, const struct oxk_quota_record_quota *quota, const char *text)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str subject = {0};
    ox_str_addf(&subject, "%s of ", ox_quota_key_names[quota->key]);
    ox_quota_print_entity(&subject, quota);
    sync_note(q, subject.data, text);
}

static void sync_note_lacking(struct quota_sync *q, const char *key)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str subject = {0};
    ox_printable_add(&subject, key, strnlen(key, KEY_BYTES_MAX));
    sync_note(q, ox_str_get(&subject), "not copied, because Oxbow does not enforce it");
}

static void sync_select(struct quota_sync *q, const struct oxk_describe_client_quotas_response_entry *in)
{
    struct oxk_quota_record_quota quota = {0};
    bool known = in->n_entity > 0;
    for (size_t i = 0; i < in->n_entity; i++)
        known &= !ox_quota_add_entity(&quota, in->entity[i].entity_type, in->entity[i].entity_name);
    for (size_t i = 0; i < in->n_values; i++) {
        quota.rate = in->values[i].value;
        if (!known || !ox_quota_set_key(&quota, in->values[i].key))
            sync_note_lacking(q, in->values[i].key);
        else if (ox_quota_check_rate((enum ox_quota_key)quota.key, quota.rate))
            sync_note_quota(q, &quota, "not copied, because its value is not a positive whole number");
        else
            *OX_KAFKA_APPEND(&q->arena, &q->edit.wanted, quotas) = quota;
    }
}

static void sync_drop_duplicates(struct oxk_quota_record *wanted)
{
    size_t kept = 0;
    for (size_t i = 0; i < wanted->n_quotas; i++)
        if (kept == 0 || ox_quota_compare(&wanted->quotas[kept - 1], &wanted->quotas[i]) != 0)
            wanted->quotas[kept++] = wanted->quotas[i];
    wanted->n_quotas = kept;
}

static void sync_compare(struct quota_sync *q, const struct oxk_quota_record_quota *theirs,
                         const struct oxk_quota_record_quota *ours)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    if (ox_quota_rates_equal(ours, theirs))
        q->report.synced++;
    else if (*ours->origin)
        ox_str_addf(&text, "%.15g is not copied, because mirror %.*s has set %.15g", theirs->rate,
                    (int)strcspn(ours->origin, "@"), ours->origin, ours->rate);
    else
        ox_str_addf(&text, "%.15g is not copied, because %.15g was set here", theirs->rate, ours->rate);
    const char *doubt = text.len ? NULL : ox_kafka_quota_doubt(q->server->shard->auth, ours);
    if (doubt)
        ox_str_addf(&text, "copied, but %s", doubt);
    if (text.len)
        sync_note_quota(q, theirs, text.data);
}

static ox_step sync_report(struct quota_sync *q, const char *error)
{
    q->report.at_ms = (int64_t)ox_wall_ms(q->seq.loop);
    status_set_text(&q->report.error, error);
    quotas_report_fini(&q->sync->status->quotas);
    q->sync->status->quotas = q->report;
    return OX_FINISH(&q->seq, OX_OK);
}

static ox_step sync_stored(struct ox_seq *s)
{
    struct quota_sync *q = CONTAINER_OF(s, struct quota_sync, seq);
    const struct oxk_quota_record *record = NULL;
    enum ox_err err = s->err ? s->err : ox_quotas_get(q->server, &record);
    for (size_t i = 0; !err && i < q->edit.wanted.n_quotas; i++) {
        const struct oxk_quota_record_quota *theirs = &q->edit.wanted.quotas[i], *ours = ox_quotas_find(record, theirs);
        if (ours || q->sync->dry_run)
            sync_compare(q, theirs, ours ? ours : theirs);
    }
    return sync_report(q, err ? ox_quotas_error_text(err) : NULL);
}

static ox_step sync_store(struct ox_seq *s)
{
    struct quota_sync *q = CONTAINER_OF(s, struct quota_sync, seq);
    const struct oxk_describe_client_quotas_response *response = q->describe.call.response;
    if (s->err)
        return sync_report(q, s->err == OX_E_UNSUPPORTED
                                  ? "the source cannot describe its quotas, which needs Kafka 2.6"
                                  : q->describe.why);
    if (response->error_code == OX_KAFKA_CLUSTER_AUTHORIZATION_FAILED)
        return sync_report(q, "the mirror's user needs DESCRIBE_CONFIGS on the source cluster");
    if (response->error_code)
        return sync_report(q, ox_kafka_error_name(response->error_code));
    for (size_t i = 0; i < response->n_entries; i++)
        sync_select(q, &response->entries[i]);
    ox_quotas_sort(&q->edit.wanted);
    sync_drop_duplicates(&q->edit.wanted);
    if (q->sync->dry_run)
        return OX_GOTO(s, sync_stored);
    q->edit.origin = q->origin;
    ox_seq_bind(s, &q->edit.op, "mirror.quotas.store");
    ox_quotas_edit(q->server, &q->edit);
    return OX_WAIT(s, sync_stored);
}

static ox_step sync_describe(struct ox_seq *s)
{
    static const struct oxk_describe_client_quotas_request everything = {0};
    struct quota_sync *q = CONTAINER_OF(s, struct quota_sync, seq);
    q->describe =
        (struct ox_source_call){.key = OX_KAFKA_API_DESCRIBE_CLIENT_QUOTAS, .version_max = 1, .node = OX_SOURCE_ANY};
    ox_seq_bind(s, &q->describe.op, "mirror.quotas.describe");
    ox_source_call(q->sync->source, &q->describe, &everything);
    return OX_WAIT(s, sync_store);
}

static void sync_done(struct ox_seq *s)
{
    struct quota_sync *q = CONTAINER_OF(s, struct quota_sync, seq);
    ox_kafka_call_fini(&q->describe.call);
    ox_arena_fini(&q->arena);
    ox_free(q->origin);
    ox_free(q);
}

void ox_kafka_sync_quotas(struct ox_kafka *k, struct ox_mirror_sync *sync, const char *cluster_id)
{
    struct quota_sync *q = ox_malloc_raw(sizeof *q);
    *q = (struct quota_sync){.server = k, .sync = sync, .origin = ox_asprintf("%s@%s", sync->mirror, cluster_id)};
    ox_arena_init(&q->arena, SIZE_MAX);
    ox_seq_start_op(&q->seq, k->shard->loop, &sync->op, "mirror.quotas", sync_describe, sync_done);
}
