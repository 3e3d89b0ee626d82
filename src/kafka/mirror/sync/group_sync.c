// group_sync.c - lists the groups of each source broker, fetches their offsets and hands them to the local coordinators.
//
// Each source broker is read independently, so a silent one delays only its own groups. It has one worker for each
// state log of the group coordinator, so the offsets of many groups share one write.
#include <stdio.h>
#include <string.h>

#include "base/log/printable.h"
#include "kafka/mirror/sync/group_import.h"

#define NAMED_MAX 100u     // groups in one list of the report
#define FINAL_ATTEMPTS 10  // no later run follows the one at failover, so it outlasts a coordinator's move
#define WITHOUT_CREATION 4 // the first version of Metadata that can forbid the creation of topics
#define BROKERS_MAX 1000u
#define RETRY_NS (200 * OX_MS)

struct worker {
    struct ox_seq seq;
    struct run *run;
    struct lister *lister;
    struct listed_group {
        const char *id; // in the lister's response
        bool active;    // it has members at the source
    } * groups;
    size_t n_groups, groups_cap, at;
    struct imported_offset *offsets; // fetched and not yet stored
    size_t n_offsets, offsets_cap, offsets_bytes;
    char what[200]; // the current group, for errors
    struct oxk_offset_fetch_request request;
    struct ox_source_call call;
    struct group_import import;
};

// One source broker.
struct lister {
    struct run *run;
    struct ox_source_call listing;
    size_t working;
    struct worker workers[OX_STATE_PARTITIONS];
};

struct run {
    struct ox_seq seq;
    struct ox_kafka *server;
    struct ox_mirror_sync *sync;
    struct ox_mirror_groups_report report;
    struct ox_map synced; // notes, of which only the names count: group ids
    struct ox_source_call metadata;
    size_t listers;
    int attempts;
    bool retriable;
};

// ---- the report

static void report_error(struct run *run, const char *what, const char *why)
{
    if (run->report.error)
        return;
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_asprintf("%s: %s", what, why);
    run->report.error = ox_printable_dup(text);
}

static void report_code(struct run *run, const char *what, int16_t code)
{
    run->retriable |= code == OX_KAFKA_NOT_COORDINATOR || code == OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS ||
                      code == OX_KAFKA_COORDINATOR_NOT_AVAILABLE;
    if (code)
        report_error(run, what, ox_kafka_error_name(code));
}

static void report_group(struct run *run, enum ox_mirror_group_list list, const struct imported_offset *o)
{
    if (notes_get(&run->report.lists[list], o->topic->name)->count < NAMED_MAX)
        notes_add(&run->report.lists[list], o->topic->name, o->group);
}

// ---- workers

static struct worker *worker_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct worker, seq);
}

static ox_step worker_fetch(struct ox_seq *s);

static ox_step worker_imported(struct ox_seq *s)
{
    struct worker *w = worker_of(s);
    if (s->err) {
        w->run->retriable |= s->err == OX_E_TOPIC_FENCED;
        report_error(w->run, "storing the offsets", ox_err_text(s->err));
        return OX_FINISH(s, s->err);
    }
    for (struct imported_offset *o = w->offsets; o < w->offsets + w->import.count; o++) {
        if (o->skipped)
            report_group(w->run, OX_MIRROR_GROUPS_SKIPPED, o);
        else
            notes_add(&w->run->synced, o->group, "");
        w->offsets_bytes -= imported_offset_bytes(o);
        ox_free(o->metadata);
    }
    w->n_offsets -= w->import.count;
    memmove(w->offsets, w->offsets + w->import.count, w->n_offsets * sizeof *w->offsets);
    return OX_GOTO(s, worker_fetch);
}

static ox_step worker_import(struct ox_seq *s)
{
    struct worker *w = worker_of(s);
    w->import = (struct group_import){.offsets = w->offsets, .count = w->n_offsets};
    ox_seq_bind(s, &w->import.op, "mirror.groups.import");
    group_import_start(w->run->server, &w->import);
    return OX_WAIT(s, worker_imported);
}

static void worker_take(struct worker *w, const struct ox_mirror_sync_topic *topic,
                        const struct oxk_offset_fetch_response_partition *p)
{
    const struct listed_group *group = &w->groups[w->at];
    report_code(w->run, w->what, p->error_code);
    if (p->error_code || p->committed_offset < 0 || p->partition_index < 0 || p->partition_index >= topic->n_partitions)
        return;
    struct ox_mirror_range range = topic->partitions[p->partition_index];
    if (range.end < 0)
        return;
    const char *metadata = p->metadata && ox_utf8_valid(p->metadata, strlen(p->metadata)) ? p->metadata : "";
    int64_t offset = OX_MIN(p->committed_offset, range.end);
    struct imported_offset *o = OX_APPEND(w->offsets, w->n_offsets, w->offsets_cap);
    *o = (struct imported_offset){group->id, topic, p->partition_index, OX_MAX(offset, range.start),
                                  .metadata = ox_strdup(metadata)};
    w->offsets_bytes += imported_offset_bytes(o);
    if (p->committed_offset > range.end)
        report_group(w->run, OX_MIRROR_GROUPS_AHEAD, o);
    if (group->active)
        report_group(w->run, OX_MIRROR_GROUPS_ACTIVE, o);
}

// After a failed call, the other groups of that broker are passed over: each would wait for the same timeout.
static ox_step worker_fetched(struct ox_seq *s)
{
    struct worker *w = worker_of(s);
    if (s->err) {
        report_error(w->run, w->what, w->call.why);
        w->run->retriable |= s->err == OX_E_DISCONNECTED;
        w->at = w->n_groups;
        return OX_GOTO(s, worker_fetch);
    }
    const struct oxk_offset_fetch_response *response = w->call.call.response;
    report_code(w->run, w->what, response->error_code);
    for (size_t t = 0; t < response->n_topics; t++) {
        struct ox_map_node *n = ox_map_find_str(&w->run->sync->topics, response->topics[t].name);
        for (size_t p = 0; n && p < response->topics[t].n_partitions; p++)
            worker_take(w, SYNC_TOPIC_OF(n), &response->topics[t].partitions[p]);
    }
    w->at++;
    return OX_GOTO(s, worker_fetch);
}

static ox_step worker_fetch(struct ox_seq *s)
{
    struct worker *w = worker_of(s);
    bool more = w->at < w->n_groups;
    ox_kafka_call_fini(&w->call.call);
    w->call = (struct ox_source_call){.key = OX_KAFKA_API_OFFSET_FETCH, .version_min = 2, .version_max = 7};
    if (w->offsets_bytes > (more ? IMPORT_BYTES_MAX : 0))
        return OX_GOTO(s, worker_import);
    if (!more)
        return OX_FINISH(s, OX_OK);
    w->request = OX_KAFKA_DEFAULTS(oxk_offset_fetch_request);
    w->request.group_id = w->groups[w->at].id;
    w->request.topics = NULL;
    snprintf(w->what, sizeof w->what, "group '%.180s'", w->request.group_id);
    w->call.node = w->lister->listing.node;
    ox_seq_bind(s, &w->call.op, "mirror.groups.fetch");
    ox_source_call(w->run->sync->source, &w->call, &w->request);
    return OX_WAIT(s, worker_fetched);
}

static void worker_done(struct ox_seq *s, enum ox_err err)
{
    struct worker *w = worker_of(s);
    (void)err;
    for (size_t i = 0; i < w->n_offsets; i++)
        ox_free(w->offsets[i].metadata);
    ox_free(w->offsets);
    ox_free(w->groups);
    if (--w->lister->working > 0)
        return;
    if (--w->run->listers == 0)
        ox_seq_resume(&w->run->seq, OX_OK);
    ox_kafka_call_fini(&w->lister->listing.call);
    ox_free(w->lister);
}

// ---- source brokers

// Share groups and the groups of Connect workers have no committed offsets.
static void lister_assign(struct lister *l, const struct oxk_list_groups_response_group *g)
{
    struct run *run = l->run;
    if (strcmp(g->protocol_type, "share") == 0 || strcmp(g->protocol_type, "connect") == 0 ||
        !ox_patterns_match(&run->sync->filters->groups_include, g->group_id) ||
        ox_patterns_match(&run->sync->filters->groups_exclude, g->group_id))
        return;
    bool active = *g->group_state && strcmp(g->group_state, "Empty") != 0 && strcmp(g->group_state, "Dead") != 0;
    struct worker *w = &l->workers[ox_state_partition(g->group_id)];
    if (ox_utf8_valid(g->group_id, strlen(g->group_id)))
        *OX_APPEND(w->groups, w->n_groups, w->groups_cap) = (struct listed_group){g->group_id, active};
    else
        report_error(run, g->group_id, "the group id is not UTF-8");
}

static void lister_answered(struct ox_op *op)
{
    struct lister *l = CONTAINER_OF(op, struct lister, listing.op);
    const struct oxk_list_groups_response *response = l->listing.call.response;
    if (op->err) {
        l->run->retriable |= op->err == OX_E_DISCONNECTED;
        report_error(l->run, "listing the groups", l->listing.why);
    } else {
        report_code(l->run, "listing the groups", response->error_code);
        for (size_t i = 0; i < response->n_groups; i++)
            lister_assign(l, &response->groups[i]);
    }
    for (; l->working < OX_STATE_PARTITIONS; l->working++)
        ox_seq_start(&l->workers[l->working].seq, op->loop, "mirror.groups.worker", worker_fetch, worker_done);
}

static void lister_start(struct run *run, int32_t node)
{
    struct lister *l = ox_malloc_raw(sizeof *l);
    *l = (struct lister){.run = run, .listing = {.key = OX_KAFKA_API_LIST_GROUPS, .version_max = 5, .node = node}};
    for (size_t i = 0; i < OX_STATE_PARTITIONS; i++)
        l->workers[i] = (struct worker){.run = run, .lister = l};
    ox_op_init(&l->listing.op, run->seq.loop, lister_answered, "mirror.groups.list");
    ox_source_call(run->sync->source, &l->listing, &OX_KAFKA_DEFAULTS(oxk_list_groups_request));
}

// ---- one run

static struct run *run_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct run, seq);
}

static ox_step run_begin(struct ox_seq *s);

static ox_step run_end(struct ox_seq *s)
{
    struct run *run = run_of(s);
    ox_kafka_call_fini(&run->metadata.call);
    if (!run->sync->final || !run->retriable || !run->server->serving || ++run->attempts == FINAL_ATTEMPTS)
        return OX_FINISH(s, OX_OK);
    return OX_SLEEP(s, RETRY_NS, run_begin);
}

static ox_step run_found_brokers(struct ox_seq *s)
{
    struct run *run = run_of(s);
    const struct oxk_metadata_response *metadata = run->metadata.call.response;
    if (s->err || metadata->n_brokers == 0 || metadata->n_brokers > BROKERS_MAX) {
        run->retriable = s->err == OX_E_DISCONNECTED;
        report_error(run, "finding the source's brokers", s->err ? run->metadata.why : "it lists none, or too many");
        return OX_GOTO(s, run_end);
    }
    for (; run->listers < metadata->n_brokers; run->listers++)
        lister_start(run, metadata->brokers[run->listers].node_id);
    return OX_WAIT(s, run_end);
}

static ox_step run_begin(struct ox_seq *s)
{
    struct run *run = run_of(s);
    groups_report_fini(&run->report);
    run->report.at_ms = (int64_t)ox_wall_ms(s->loop);
    run->retriable = false;
    run->metadata = (struct ox_source_call){
        .key = OX_KAFKA_API_METADATA, .version_min = WITHOUT_CREATION, .version_max = 12, .node = OX_SOURCE_ANY};
    ox_seq_bind(s, &run->metadata.op, "mirror.groups.brokers");
    ox_source_call(run->sync->source, &run->metadata, &OX_KAFKA_DEFAULTS(oxk_metadata_request));
    return OX_WAIT(s, run_found_brokers);
}

static void run_done(struct ox_seq *s)
{
    struct run *run = run_of(s);
    const char *error = run->report.error;
    if (error && run->sync->final)
        ox_warn(run->server->shard->log, "mirror.groups.stale", "mirror=%s error=" OX_LOG_Q, run->sync->mirror, error);
    run->report.synced = (int64_t)ox_map_count(&run->synced);
    groups_report_fini(&run->sync->status->groups);
    run->sync->status->groups = run->report;
    notes_fini(&run->synced);
    ox_free(run);
}

void ox_kafka_sync_groups(struct ox_kafka *k, struct ox_mirror_sync *sync)
{
    struct run *run = ox_malloc_raw(sizeof *run);
    *run = (struct run){.server = k, .sync = sync};
    ox_seq_start_op(&run->seq, run->server->shard->loop, &sync->op, "mirror.groups", run_begin, run_done);
}
