// pulsar_admit.c - refuses logs with Pulsar state that Oxbow cannot honour.
#include <string.h>

#include "base/sets/search.h"
#include "base/text.h"
#include "mledger/format/replication.h"
#include "mledger/gc/journal.h"
#include "mledger/handover/pulsar_outcomes.h"
#include "mledger/handover/pulsar_reader.h"
#include "mledger/nodes/named.h"
#include "mledger/pulsar.h"

#define REFUSAL(cause) cause ", which Oxbow does not support: the topic is left unchanged for Pulsar to serve"
#define TRANSACTION_STATE REFUSAL("the topic holds the state of Pulsar's transactions")

#define PROPERTY_MIGRATED "migrated"
#define PROPERTY_SHADOW_SOURCE "PULSAR.SHADOW_SOURCE"

struct admit {
    struct ox_seq seq;
    struct ox_ml_factory *factory;
    struct ox_ml_admit *result;
    const char *log;
    char *path;
    bool snapshots;    // it is a snapshot topic, which may pass (admit_passes_snapshots)
    bool is_segmented; // it is one of the two topics of segmented snapshots
    struct ml_transactions *transactions;
    struct ox_op load;
    struct ox_meta_get get, source;
    struct ox_record *record;
    struct ox_meta_children cursors;
    struct ml_outcomes outcomes;
    int rereads;
};

static ox_step admit_record_read(struct ox_seq *s);
static ox_step admit_source_read(struct ox_seq *s);
static ox_step admit_transactions(struct ox_seq *s);
static ox_step admit_transactions_loaded(struct ox_seq *s);
static ox_step admit_cursors_listed(struct ox_seq *s);

static struct admit *admit_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct admit, seq);
}

static ox_step admit_refuse(struct admit *a, const char *refusal)
{
    a->result->refusal = refusal;
    if (!a->result->inspecting && !a->result->sealing)
        ox_warn(a->factory->log, "mledger.refused", "log=%s reason=" OX_LOG_Q, a->log, refusal);
    return OX_FINISH(&a->seq, OX_E_UNSUPPORTED);
}

static ox_step admit_start(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    const char *local = strrchr(a->log, '/') + 1;
    a->is_segmented = ox_ml_is_snapshots(local) && (strstr(local, "_segments") || strstr(local, "_indexes"));
    a->snapshots = ox_ml_is_snapshots(local) && (!a->is_segmented || ox_ml_is_guest(a->factory) || a->result->deleting);
    if (!a->result->by_host && ml_transactions_own(local) && !a->snapshots)
        return admit_refuse(a, TRANSACTION_STATE);
    ox_seq_bind(s, &a->get.op, "mledger.admit.node");
    ox_meta_get(a->factory->meta, &a->get, a->path);
    return OX_WAIT(s, admit_record_read);
}

// The node of the topic that a shadow topic's property names, or NULL.
static char *admit_source_path_dup(const struct ox_record *record)
{
    static const char domain[] = "persistent://";
    const char *source = ox_record_find_property(record, PROPERTY_SHADOW_SOURCE);
    if (!source)
        return NULL;
    source += strncmp(source, domain, strlen(domain)) == 0 ? strlen(domain) : 0;
    const char *slash = strchr(source, '/');
    const char *local = slash ? strchr(slash + 1, '/') : NULL;
    struct ox_str path = {0};
    if (local)
        ox_str_addf(&path, "/managed-ledgers/%.*s/persistent/", (int)(local - source), source);
    else
        ox_str_adds(&path, "/managed-ledgers/public/default/persistent/");
    ox_name_encode(&path, local ? local + 1 : source);
    return ox_str_take(&path);
}

static bool node_is_guarded(struct ox_buf value)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf plain = {0};
    enum ox_record_form form;
    return ox_record_open(value, OX_LEDGERS_PLAIN_BYTES_MAX, &plain, &form) == OX_OK && form == OX_RECORD_GUARDED;
}

// A record that cannot be decoded is reported by the caller, which decodes it next.
static ox_step admit_record_read(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    struct ox_pos end;
    if (s->err == OX_E_NOT_FOUND && a->is_segmented && !a->result->deleting)
        return admit_refuse(a, TRANSACTION_STATE);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    a->record = ox_record_new();
    if (ox_record_decode(a->record, a->get.value) != OX_OK) {
        ox_record_free(a->record);
        a->record = ox_record_new();
        return OX_GOTO(s, admit_transactions);
    }
    if (ox_record_is_offloaded(a->record))
        return admit_refuse(a, REFUSAL("the topic has ledgers offloaded to tiered storage"));
    if (ox_record_find_property(a->record, PROPERTY_MIGRATED) && ox_record_terminated(a->record, &end))
        return admit_refuse(a, REFUSAL("the topic is migrated to another cluster"));
    if (ox_ml_is_guest(a->factory) && ml_record_lacks_snapshot(a->record) && node_is_guarded(a->get.value))
        return admit_refuse(a, "the topic has used transactions and was not handed back to Pulsar: stop Pulsar, and "
                               "run `oxbowctl storage hand-back` on a broker that is no guest");
    if (a->result->by_host)
        return OX_FINISH(s, OX_OK);
    OX_CLEANUP(ox_free_ptr)
    char *source = admit_source_path_dup(a->record);
    if (!source || !ox_meta_path_valid(source) || strcmp(source, a->path) == 0)
        return OX_GOTO(s, admit_transactions);
    ox_seq_bind(s, &a->source.op, "mledger.admit.source");
    ox_meta_get(a->factory->meta, &a->source, source);
    return OX_WAIT(s, admit_source_read);
}

// Anybody can set the property. A shadow topic that Pulsar has served also lists the ledgers of its source.
static ox_step admit_source_read(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    if (s->err != OX_OK)
        return s->err == OX_E_NOT_FOUND ? OX_GOTO(s, admit_transactions) : OX_FINISH(s, s->err);
    struct ox_record *source = ox_record_new();
    bool shares = ox_record_decode(source, a->source.value) != OX_OK;
    for (size_t i = 0; !shares && i < ox_record_count(a->record); i++)
        shares = ox_record_at(source, ox_record_get(a->record, i).id) < ox_record_count(source);
    ox_record_free(source);
    ox_buf_unref(&a->source.value);
    return shares ? admit_refuse(a, REFUSAL("the topic is a shadow topic")) : OX_GOTO(s, admit_transactions);
}

static ox_step admit_transactions(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    a->transactions = ml_transactions_get(a->factory, a->log);
    if (a->result->inspecting)
        return OX_GOTO(s, admit_transactions_loaded);
    const char *progress = ml_transactions_find_progress(a->transactions, a->log);
    a->result->progress = progress ? ox_strdup(progress) : NULL;
    if (ml_record_has_txns(a->record))
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &a->load, "mledger.admit.transactions");
    ml_transactions_load(a->factory, &a->load, a->transactions);
    return OX_THEN(s, admit_transactions_loaded);
}

static void admit_note_remotes(const struct admit *a)
{
    for (size_t i = 0; a->result->remotes && i < a->cursors.count; i++)
        if (ox_starts_with(a->cursors.names[i], OX_REPLICATOR_PREFIX))
            ox_kv_set(a->result->remotes, a->cursors.names[i] + strlen(OX_REPLICATOR_PREFIX), "");
}

static ox_step admit_transactions_loaded(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    if (ml_transactions_empty(a->transactions) && !a->snapshots && !a->result->remotes)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &a->cursors.op, "mledger.admit.cursors");
    ox_meta_children(a->factory->meta, &a->cursors, a->path);
    return OX_THEN(s, admit_cursors_listed);
}

// A guest serves segmented snapshots to Pulsar's brokers, provided that the compaction cursor will keep them.
// Pulsar reads segments from the log's own ledgers, which compaction would let go.
static bool admit_passes_snapshots(const struct admit *a)
{
    bool unused = ml_transactions_empty(a->transactions);
    if (a->result->deleting)
        return unused;
    if (!a->is_segmented)
        return true;
    return ox_strings_have(a->cursors.names, a->cursors.count, ML_COMPACTION_CURSOR) &&
           (unused || !strstr(strrchr(a->log, '/'), "_segments"));
}

static void admit_release_nodes(struct admit *a)
{
    ox_buf_unref(&a->get.value);
    ox_meta_children_fini(&a->cursors);
    ox_record_free(a->record);
    a->record = NULL;
}

// NOT_FOUND would pass for a log that does not exist.
static ox_step admit_outcomes_read(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    if (a->outcomes.refusal)
        return admit_refuse(a, a->outcomes.refusal);
    if (s->err == OX_E_NO_LEDGER && a->rereads++ < ML_REREADS_MAX) {
        admit_release_nodes(a);
        return OX_GOTO(s, admit_start);
    }
    return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_E_NO_LEDGER : s->err);
}

static ox_step admit_cursors_listed(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    admit_note_remotes(a);
    if (a->snapshots && !admit_passes_snapshots(a))
        return admit_refuse(a, TRANSACTION_STATE);
    struct ox_ml_admit *result = a->result;
    result->has_snapshot = ml_transactions_has_snapshot(a->transactions, a->log);
    for (size_t i = 0; i < a->cursors.count; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *acks_log = ml_transactions_dup_acks_log(a->transactions, a->log, a->cursors.names[i]);
        result->has_pending_acks |= acks_log != NULL;
        // A slash in the subscription's name puts its log outside the namespace's listing.
        result->has_pending_acks |= strstr(a->cursors.names[i], "%2F") && !ml_transactions_empty(a->transactions);
    }
    if (!result->inspecting || !(result->has_snapshot || result->has_pending_acks))
        return OX_FINISH(s, OX_OK);
    a->outcomes = (struct ml_outcomes){
        .log = a->log, .record = a->record, .cursors = &a->cursors, .refuses_open = result->refuses_open};
    ox_seq_bind(s, &a->outcomes.op, "mledger.admit.outcomes");
    ml_outcomes_read(a->factory, &a->outcomes);
    return OX_WAIT(s, admit_outcomes_read);
}

static void admit_done(struct ox_seq *s, enum ox_err err)
{
    struct admit *a = admit_of(s);
    a->result->has_node = err == OX_OK && a->result->node;
    if (a->result->has_node) {
        a->result->node->value = ox_buf_ref(a->get.value);
        a->result->node->stat = a->get.stat;
    }
    ox_op_finish(&a->result->op, err == OX_E_NOT_FOUND ? OX_OK : err);
    admit_release_nodes(a);
    ox_free(a->path);
    ox_free(a);
}

void ox_ml_admit(struct ox_ml_factory *f, struct ox_ml_admit *a, const char *log)
{
    ox_op_begin(&a->op);
    a->refusal = NULL;
    a->progress = NULL;
    a->has_node = a->has_snapshot = a->has_pending_acks = false;
    if (!ox_ml_may_inherit(f) || !strchr(log, '/')) {
        ox_op_finish(&a->op, OX_OK);
        return;
    }
    struct admit *job = ox_malloc(sizeof *job);
    *job = (struct admit){.factory = f, .result = a, .log = log, .path = ox_asprintf("/managed-ledgers/%s", log)};
    ox_seq_start(&job->seq, f->loop, "mledger.admit", admit_start, admit_done);
}
