// round.c - one pass of the coordinator: read the source's metadata, update the local topics, sync groups, ACLs and
// quotas, release the topics that have failed over, and record the new phases. A new coordinator can repeat any step.
#include <stdlib.h>

#include "base/encoding/decimal.h"
#include "broker/catalog/partitions.h"
#include "io/age.h"
#include "kafka/mirror/control/configs.h"
#include "kafka/mirror/control/coordinator.h"
#include "kafka/mirror/readiness/overlap.h"
#include "kafka/topics/catalog.h"

#define EPOCH_MARGIN 10                // so that not every election at the source changes the leader epoch here
#define NOTICE_NS (5 * OX_SEC)         // how long the leaders get to confirm that a topic is writable
#define PROMOTED_NOTICE_MS 600000      // likewise after a promotion, because only that makes their rows final
#define FIRST_SYNC_NS (100 * OX_MS)    // after the first fetches of a topic
#define UNSETTLED_SYNC_NS (2 * OX_SEC) // after a sync that leaves the mirror not ready
#define MISSING_NS (3 * OX_SEC)        // for which a broker of the source may not know of a topic
#define PROBE_NS (300 * OX_SEC)        // between two probes of the permissions, whose denials the source logs
#define EDITS_AT_ONCE 64u

// A topic that is not stopped.
struct task {
    struct round *round;
    struct planned_topic *planned;     // in the round's plan, where the new phase and partition count go
    const struct source_topic *source; // NULL unless the source has just shown this very topic
    int8_t stage;                      // the lowest of its partitions
    int32_t source_epoch;              // the highest
    int32_t marked_epoch;              // of the local topic, when the round began
    bool behind;                       // a leader waits for a higher epoch
    bool fetching;                     // the source has just answered a leader
    bool continued;                    // it has shown every leader that it continues the copy's log
    bool is_trusted;                   // so it had at the last refresh
    bool is_compared;                  // since it was sealed, all its partitions have been compared with the source
    bool deleted;                      // the source has deleted the topic, or the round has deleted its copy
    int64_t fingerprint;               // when its edit began
    struct ox_mirror_topic_edit edit;
    struct ox_partitions_delete discard;
};

struct round {
    struct ox_seq seq;
    struct coordinator *coordinator;
    struct ox_mirrors *all;
    struct ox_state_log *log;
    struct plan plan; // a copy
    struct task *tasks;
    size_t n_tasks, at, pending;
    bool only_creates; // see round_start_creation
    bool asked_source, releasing, advanced;
    uint64_t syncs_asked; // when it began
    enum ox_err err;
    struct ox_map errors, warnings, losses, omissions, unknowns, missing, continued, settled; // notes, by topic
    struct ox_op stored;
    struct source_metadata metadata;
    struct overlaps overlaps;
    struct ox_mirror_sync sync;
    struct registry_update update;
};

static ox_step round_edit_topics(struct ox_seq *s);

static struct round *round_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct round, seq);
}

// ---- one topic

static const struct oxk_mirror_record_row *task_row(const struct task *k, int32_t partition)
{
    return table_find(k->round->log, k->round->coordinator->mirror->name, k->planned->name, partition, k->planned->run);
}

static bool task_is_sealed(const struct task *k)
{
    return k->planned->phase == PHASE_STOPPING && k->stage >= STAGE_SEALED;
}

static bool task_is_set_aside(const struct task *k)
{
    return k->planned->deletion == DELETION_KEEPING && k->planned->phase == PHASE_COPYING && k->stage >= STAGE_ALIGNED;
}

static void task_log_groups_behind(const struct task *k)
{
    const struct mirror *mirror = k->round->coordinator->mirror;
    const struct note *groups = notes_get(&mirror->status.groups.lists[OX_MIRROR_GROUPS_BEHIND], k->planned->name);
    for (size_t i = 0; i < groups->count; i++)
        ox_warn(k->round->all->log, "mirror.group.behind", "mirror=%s topic=%s group=" OX_LOG_Q " reason=" OX_LOG_Q,
                mirror->name, k->planned->name, groups->texts[i],
                "it continues before its offset at the source, because records had not been copied");
}

static void task_set_phase(struct task *k, enum topic_phase phase)
{
    static const char *const names[] = {"ADDING", "COPYING", "STOPPING", "RELEASED", "STOPPED"};
    struct coordinator *c = k->round->coordinator;
    ox_info(k->round->all->log, "mirror.topic.phase", "mirror=%s topic=%s from=%s to=%s", c->mirror->name,
            k->planned->name, names[k->planned->phase], names[phase]);
    k->planned->phase = phase;
    k->round->advanced = true;
    if (phase == PHASE_RELEASED) {
        c->released_ns = ox_now_ns(c->round.loop);
        k->planned->failed_over_ms = (int64_t)ox_wall_ms(c->round.loop);
        task_log_groups_behind(k);
    }
}

// A promotion has copied the groups itself.
static void status_forget_groups(struct ox_mirror_groups_report *report, const char *topic)
{
    for (size_t i = 0; i < OX_MIRROR_GROUP_LISTS; i++)
        notes_remove(&report->lists[i], topic);
    notes_remove(&report->failures, topic);
    if (report->awaited && strcmp(report->awaited, topic) == 0)
        status_set_text(&report->awaited, NULL);
}

static bool promotion_is_overdue(const struct round *r, const struct planned_topic *t)
{
    struct coordinator *c = r->coordinator;
    int64_t age_ms = (int64_t)ox_wall_ms(r->all->loop) - t->failed_over_ms;
    if (age_ms >= -OX_CLOCK_SKEW_MS_MAX)
        return age_ms > PROMOTED_NOTICE_MS;
    if (t->failed_over_ms > c->ahead_ms) {
        c->ahead_ms = t->failed_over_ms;
        c->ahead_ns = ox_now_ns(r->all->loop);
    }
    return (ox_now_ns(r->all->loop) - c->ahead_ns) / OX_MS > PROMOTED_NOTICE_MS;
}

static void task_init(struct task *k, struct round *r, struct planned_topic *t)
{
    const struct ox_kafka_topic *local = ox_kafka_topic_find(r->all->server, t->name);
    *k = (struct task){.round = r, .planned = t, .stage = STAGE_STOPPED, .marked_epoch = local ? local->mirror.epoch : 0};
    k->continued = !t->paused;
    for (int32_t i = 0; i < t->partitions; i++) {
        const struct oxk_mirror_record_row *row = task_row(k, i);
        k->continued &= row && row->stage == STAGE_COPYING && !row->unconfirmed && !row->failed;
        k->stage = (int8_t)OX_MIN(k->stage, row ? row->stage : STAGE_NEW);
        k->source_epoch = OX_MAX(k->source_epoch, row ? OX_MIN(row->source_epoch, SOURCE_EPOCH_MAX) : 0);
        k->behind |= row && row->source_epoch >= row->leader_epoch;
        k->fetching |= row && row->stage == STAGE_COPYING && !row->unconfirmed;
    }
    r->advanced |= task_is_set_aside(k);
    if (t->phase <= PHASE_STOPPING)
        notes_remove(&r->coordinator->mirror->status.stale_groups, t->name);
    if (plan_is_promoted(t))
        status_forget_groups(&r->coordinator->mirror->status.groups, t->name);
    bool overdue = plan_is_promoted(t) ? promotion_is_overdue(r, t)
                                       : ox_now_ns(r->all->loop) - r->coordinator->released_ns > NOTICE_NS;
    if (t->phase == PHASE_RELEASED && (k->stage == STAGE_STOPPED || overdue))
        task_set_phase(k, PHASE_STOPPED);
    if (t->phase < PHASE_STOPPING && t->state != TOPIC_PROMOTING &&
        ox_patterns_test(&r->plan.filters.topics_exclude, t->name).is_yes)
        task_set_phase(k, PHASE_STOPPING);
}

// The run in the mark fences a former coordinator: a run that has ended never makes the topic read-only again.
static bool task_mark(struct ox_mirror_topic_edit *e)
{
    const struct task *k = CONTAINER_OF(e, struct task, edit);
    const struct planned_topic *t = k->planned;
    struct ox_mirror_mark *mark = &e->mark;
    if (t->phase == PHASE_ADDING && mark->run < t->run && !mark->read_only && (t->keep || !e->existed))
        *mark = (struct ox_mirror_mark){t->run, true, OX_MAX(mark->epoch, k->round->plan.deleted_epoch) + 1};
    if (t->deletion && mark->run < t->run && mark->read_only)
        *mark = (struct ox_mirror_mark){t->run, true, mark->epoch + 1};
    if (mark->run != t->run || !mark->read_only)
        return false;
    if (mark->epoch <= k->source_epoch + EPOCH_MARGIN / 3)
        mark->epoch = k->source_epoch + EPOCH_MARGIN;
    if (k->round->releasing)
        *mark = (struct ox_mirror_mark){t->run, false, mark->epoch + 1};
    return true;
}

// Two brokers may add a topic to different mirrors at the same time. The mirror that marks it first copies it.
static bool task_has_lost(const struct task *k)
{
    OX_MAP_EACH_OF(&k->round->all->mirrors, const struct mirror, node, other) {
        const struct planned_topic *t = plan_find(&other->plan, k->planned->name);
        if (other != k->round->coordinator->mirror && t && t->phase == PHASE_COPYING)
            return true;
    }
    return false;
}

// FNV-1a, with the terminating zero.
static uint64_t hash_text(uint64_t hash, const char *text)
{
    do
        hash = (hash ^ (uint8_t)*text) * 0x100000001b3;
    while (*text++);
    return hash;
}

static uint64_t hash_number(uint64_t hash, int64_t number)
{
    char room[OX_DECIMAL_BYTES];
    return hash_text(hash, ox_decimal(number, room));
}

static uint64_t hash_list(uint64_t hash, const struct ox_kv *list)
{
    for (size_t i = 0; i < list->count; i++)
        hash = hash_text(hash_text(hash, list->pairs[i].key), list->pairs[i].value);
    return hash_number(hash, (int64_t)list->count);
}

// Covers all that the edit of a copy depends on. 0 if the edit has more to do than to follow the source.
static int64_t task_fingerprint(const struct task *k)
{
    const struct planned_topic *t = k->planned;
    const struct source_topic *source = k->source;
    const struct ox_kafka_topic *local = ox_kafka_topic_find(k->round->all->server, t->name);
    if (t->phase != PHASE_COPYING || t->deletion || t->paused || k->behind || !source || source->configs_error ||
        !local || !ox_kafka_uuid_equal(local->id, t->id) || local->mirror.run != t->run || !local->mirror.read_only ||
        local->partitions != t->partitions || source->n_partitions != t->partitions)
        return 0;
    const int64_t numbers[] = {t->run,
                               k->source_epoch,
                               k->is_trusted,
                               source->replication_factor,
                               local->mirror.epoch,
                               local->replication_factor,
                               source->cluster != NULL};
    const struct ox_kv *lists[] = {&k->round->plan.config, &source->configs, &source->overrides,
                                   &source->defaults,      &local->configs,  &local->inherited,
                                   &local->defaults,       &local->followed, &local->clusters};
    uint64_t hash = hash_text(0xcbf29ce484222325, source->cluster ? source->cluster : "");
    for (size_t i = 0; i < OX_COUNT(numbers); i++)
        hash = hash_number(hash, numbers[i]);
    for (size_t i = 0; i < OX_COUNT(lists); i++)
        hash = hash_list(hash, lists[i]);
    return (int64_t)(hash >> 1);
}

static void task_note_settled(const struct task *k)
{
    char room[OX_DECIMAL_BYTES];
    notes_add(&k->round->settled, k->planned->name, ox_decimal(k->fingerprint, room));
}

// An edit reads the topic from the metadata store, which is most of the cost of a round. One that has changed nothing is
// therefore not repeated until its inputs, or the topic in the catalog, change.
static bool task_is_settled(const struct task *k)
{
    const char *noted = notes_last(&k->round->coordinator->settled, k->planned->name);
    return k->fingerprint && noted && strtoll(noted, NULL, 10) == k->fingerprint;
}

static void task_edited(struct ox_op *op)
{
    struct task *k = CONTAINER_OF(op, struct task, edit.op);
    struct planned_topic *t = k->planned;
    struct round *r = k->round;
    bool foreign = op->err == OX_E_CANCELED || op->err == OX_E_IDENTITY_MISMATCH || op->err == OX_E_TOPIC_NOT_FOUND ||
                   op->err == OX_E_EXISTS;
    if (t->phase == PHASE_STOPPING && (foreign || (!op->err && r->releasing))) {
        task_set_phase(k, k->edit.mark.run == t->run ? PHASE_RELEASED : PHASE_STOPPED);
    } else if (t->phase == PHASE_ADDING && foreign && task_has_lost(k)) {
        task_set_phase(k, PHASE_STOPPING);
    } else if (op->err) {
        const char *why = foreign ? "it is not the topic that was added to this mirror" : ox_err_text(op->err);
        OX_CLEANUP(ox_free_ptr)
        char *text = ox_asprintf("the local topic cannot be updated: %s", why);
        notes_add(&r->errors, t->name, text);
        r->err = t->phase == PHASE_STOPPING ? op->err : r->err;
    } else if (t->phase == PHASE_ADDING) {
        task_set_phase(k, PHASE_COPYING);
    } else if (t->phase == PHASE_COPYING && k->edit.partitions > t->partitions) {
        t->partitions = k->edit.partitions;
        r->advanced = true;
    } else if (k->fingerprint && k->fingerprint == task_fingerprint(k)) {
        task_note_settled(k);
    }
    if (--r->pending == 0)
        ox_seq_resume(&r->seq, OX_OK);
}

static void task_discarded(struct ox_op *op)
{
    struct task *k = CONTAINER_OF(op, struct task, discard.op);
    struct round *r = k->round;
    k->deleted = !op->err || op->err == OX_E_TOPIC_NOT_FOUND;
    if (k->deleted) {
        ox_info(r->all->log, "mirror.topic.deleted", "mirror=%s topic=%s", r->coordinator->mirror->name, k->planned->name);
        r->advanced = true;
        r->coordinator->refresh_ns = 0; // the source may have a new topic of this name
    } else if (k->discard.why) {
        OX_CLEANUP(ox_free_ptr)
        char *text = ox_asprintf("the source has deleted the topic, but its copy stays: %s", k->discard.why);
        notes_add(&r->errors, k->planned->name, text);
    } else {
        r->err = op->err;
    }
    if (--r->pending == 0)
        ox_seq_resume(&r->seq, OX_OK);
}

static void task_discard(struct task *k)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_kafka_name_to_broker(&name, k->planned->name);
    k->round->pending++;
    k->discard = (struct ox_partitions_delete){.force = true, .mirror_run = k->planned->run};
    (void)snprintf(k->discard.by.who, sizeof k->discard.by.who, "mirror %s", k->round->coordinator->mirror->name);
    ox_op_init(&k->discard.op, k->round->all->loop, task_discarded, "mirror.topic.delete");
    ox_partitions_delete(k->round->all->shard, &k->discard, &name);
}

// A topic is created only with the source's configs: the default retention could delete what the source keeps.
static void task_edit(struct task *k)
{
    struct round *r = k->round;
    const struct planned_topic *t = k->planned;
    bool configured = k->source && !k->source->configs_error;
    bool follows = k->source && (!t->paused || t->phase == PHASE_ADDING);
    bool due = t->phase == PHASE_ADDING    ? configured
               : t->phase == PHASE_COPYING ? follows || k->behind || t->deletion
                                           : t->phase == PHASE_STOPPING;
    if (t->deletion == DELETION_DISCARDING && !r->releasing)
        task_discard(k);
    if (t->state == TOPIC_PROMOTING || t->deletion == DELETION_DISCARDING || (r->releasing ? !task_is_sealed(k) : !due))
        return;
    k->fingerprint = task_fingerprint(k);
    if (task_is_settled(k)) {
        task_note_settled(k);
        return;
    }
    notes_remove(&r->coordinator->settled, t->name);
    k->edit = (struct ox_mirror_topic_edit){
        .name = t->name,
        .id = t->id,
        .partitions = follows ? k->source->n_partitions : 0,
        .configs = follows && configured ? &k->source->configs : NULL,
        .source = k->source,
        .configs_exclude = &r->plan.filters.configs_exclude,
        .archives = r->plan.filters.archives,
        .keeps_limits = t->phase != PHASE_ADDING && !k->is_trusted,
        .edit = task_mark,
    };
    r->pending++;
    ox_op_init(&k->edit.op, r->all->loop, task_edited, "mirror.topic");
    ox_mirror_topic_edit(r->all->server, &k->edit);
}

// Files a sentence, which may be NULL. Returns it, borrowed, if the last round had another one.
static const char *task_note(const struct task *k, struct ox_map *notes, const struct ox_map *earlier, char *give_text)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = give_text;
    const char *name = k->planned->name, *before = notes_last(earlier, name);
    if (!text)
        return NULL;
    notes_add(notes, name, text);
    return before && strcmp(before, text) == 0 ? NULL : notes_last(notes, name);
}

static void task_check_configs(const struct task *k)
{
    struct round *r = k->round;
    const struct mirror *mirror = r->coordinator->mirror;
    const struct ox_mirror_status *status = &mirror->status;
    const struct ox_patterns *excluded = &r->plan.filters.configs_exclude;
    const char *name = k->planned->name;
    const char *text = task_note(k, &r->warnings, &status->topic_warnings, configs_explain_size(r->all, k->source));
    if (text)
        ox_warn(r->all->log, "mirror.topic.size", "mirror=%s topic=%s reason=" OX_LOG_Q, mirror->name, name, text);
    text = task_note(k, &r->omissions, &status->topic_omissions, configs_explain_omitted(&r->metadata, k->source, excluded));
    if (text)
        ox_warn(r->all->log, "mirror.topic.configs_omitted", "mirror=%s topic=%s reason=" OX_LOG_Q, mirror->name, name, text);
    text = task_note(k, &r->unknowns, &status->topic_unknowns, configs_explain_unknown(k->source, excluded));
    if (text)
        ox_warn(r->all->log, "mirror.topic.configs_unknown", "mirror=%s topic=%s reason=" OX_LOG_Q, mirror->name, name, text);
    if (ox_kafka_topic_find(r->all->server, name))
        task_note(k, &r->losses, &status->topic_losses, configs_explain_loss(r->all, k->source, excluded));
}

// One answer may be stale, so two of three signs must agree. A listing also omits what the mirror may not describe, and
// a broker with ZooKeeper lists neither brokers nor topics until its controller has reached it.
static void task_check_deletion(struct task *k, const struct source_topic *t)
{
    struct round *r = k->round;
    struct coordinator *c = r->coordinator;
    bool replaced = !t->error;
    bool unknown = t->error == OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION && t->configs_error == t->error &&
                   r->metadata.listing->n_brokers;
    if (!(replaced || unknown) || !plan_claims(&r->plan, t->name) || k->planned->deletion || k->planned->state == TOPIC_PROMOTING)
        return;
    uint64_t now = ox_now_ns(r->all->loop);
    const char *noted = notes_last(&c->missing, t->name);
    uint64_t since = noted ? strtoull(noted, NULL, 10) : now;
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_asprintf("%llu", (unsigned long long)since);
    notes_add(&r->missing, t->name, text);
    c->refresh_ns = OX_MIN(c->refresh_ns, now + MISSING_NS / 6);
    k->deleted = replaced + !k->fetching + (now - since >= MISSING_NS) >= 2;
    r->advanced |= k->deleted;
}

// A new topic is forwarded whatever `forward` would say, because its consumers need it. A fence denies Write on purpose.
static void task_check_forwarding(const struct task *k)
{
    const struct planned_topic *t = k->planned;
    const char *obstacle = source_topic_explain_unwritable(k->source);
    if (obstacle && plan_forwards(t) && t->state != TOPIC_PROMOTING && !t->fence)
        notes_add(&k->round->errors, t->name, obstacle);
}

// A restored source has the configs of its backup, which may keep less than the copy has. So they can lower a limit only
// while the source continues the copy. One refresh is not enough, because the rows may be older than the restore.
static void task_check_trust(struct task *k)
{
    struct round *r = k->round;
    bool was_continued = notes_last(&r->coordinator->continued, k->planned->name) != NULL;
    k->is_trusted = was_continued && (k->continued || k->planned->phase == PHASE_STOPPING);
    if (k->continued || k->is_trusted)
        notes_add(&r->continued, k->planned->name, "");
}

static bool task_has_source(const struct task *k, const struct source_topic *t)
{
    return !t->error && (!k->planned->shares_id || ox_kafka_uuid_equal(t->id, k->planned->id));
}

static void task_take_metadata(struct task *k)
{
    const struct source_topic *t = source_metadata_find(&k->round->metadata, k->planned->name);
    if (!t)
        return;
    int16_t error = t->error ? t->error : t->configs_error;
    bool same = task_has_source(k, t);
    if ((error || !same) && k->planned->phase < PHASE_STOPPING)
        notes_add(&k->round->errors, t->name, error ? source_error_text(error) : "the topic was re-created at the source");
    if (!same) {
        task_check_deletion(k, t);
    } else if (!k->planned->deletion) {
        k->source = t;
        k->source_epoch = OX_MAX(k->source_epoch, t->epoch);
        task_check_trust(k);
        task_check_forwarding(k);
        task_check_configs(k);
    }
}

// ---- what the syncs are given

static struct ox_mirror_sync_topic *sync_add_copy(struct ox_mirror_sync *sync, const struct planned_topic *t)
{
    sync->copies[sync->n_copies] = (struct ox_mirror_sync_topic){.name = t->name,
                                                                 .id = t->id,
                                                                 .shares_id = t->shares_id,
                                                                 .paused = t->paused,
                                                                 .existed = t->keep != NULL,
                                                                 .is_demoted = t->history.demoted && plan_forwards(t),
                                                                 .run = t->run,
                                                                 .n_partitions = t->partitions};
    return &sync->copies[sync->n_copies++];
}

static void task_offer(struct task *k, struct ox_mirror_sync *sync)
{
    const struct planned_topic *t = k->planned;
    struct ox_mirror_sync_topic *copy = sync_add_copy(sync, t);
    copy->is_unproven = k->source && task_is_sealed(k) && !k->is_compared && !k->is_trusted;
    if (!k->source && task_is_sealed(k))
        ox_warn(k->round->all->log, "mirror.final_sync.skipped", "mirror=%s topic=%s reason=" OX_LOG_Q, sync->mirror,
                t->name, "the source does not serve the topic, so groups keep the offsets that were synced last");
    if (!k->source || !(task_is_sealed(k) || (t->phase == PHASE_COPYING && !t->paused)))
        return;
    sync->final |= task_is_sealed(k);
    ox_map_put_str(&sync->topics, &copy->node, t->name);
}

// Topics that fail over together may do so in different rounds. What the first ones left behind counts for the last.
static void round_offer(struct round *r)
{
    struct coordinator *c = r->coordinator;
    bool stopping = false;
    r->sync.hurried = r->advanced;
    r->sync.copies = ox_calloc(ox_map_count(&r->plan.topics), sizeof *r->sync.copies);
    for (size_t i = 0; i < r->n_tasks; i++) {
        stopping |= r->tasks[i].planned->phase == PHASE_STOPPING;
        if (r->tasks[i].planned->phase <= PHASE_STOPPING)
            task_offer(&r->tasks[i], &r->sync);
    }
    if (!stopping)
        c->calm_ms = (int64_t)ox_wall_ms(r->all->loop);
    PLAN_EACH(&r->plan, t)
        if (stopping && t->phase > PHASE_STOPPING && t->failed_over_ms > c->calm_ms)
            sync_add_copy(&r->sync, t);
}

// The next refresh or sync replaces the mirror's error, often before the operator sees the topic STOPPED.
static void task_note_final_sync(const struct task *k)
{
    struct ox_mirror_status *status = &k->round->coordinator->mirror->status;
    const char *why = k->source       ? groups_report_find_failure(&status->groups, k->planned->name)
                      : status->error ? status->error
                                      : "the source did not serve the topic";
    if (!why || !task_is_sealed(k))
        return;
    notes_add(&status->stale_groups, k->planned->name, why);
    k->planned->has_stale_groups = true;
}

// ---- the steps, last to first

static ox_step round_end(struct ox_seq *s)
{
    return OX_FINISH(s, s->err ? s->err : round_of(s)->err);
}

static void task_merge_deletion(const struct task *k, struct plan *plan, struct planned_topic *t)
{
    if (t->deletion)
        plan->deleted_epoch = OX_MAX(plan->deleted_epoch, OX_MAX(k->marked_epoch, k->edit.mark.epoch));
    if (task_is_set_aside(k) && t->deletion == DELETION_KEEPING && t->phase == PHASE_COPYING)
        t->deletion = DELETION_DISCARDING;
    else if (k->deleted && !k->planned->deletion)
        plan_begin_deletion(t, true);
    else if (k->deleted && t->deletion == DELETION_DISCARDING)
        plan_end_deletion(plan, t);
}

static enum ox_err round_merge(struct registry_update *u, struct plan *plan)
{
    const struct round *r = CONTAINER_OF(u, struct round, update);
    for (const struct task *k = r->tasks; k < r->tasks + r->n_tasks; k++) {
        const struct planned_topic *ours = k->planned;
        struct planned_topic *t = plan_find(plan, ours->name);
        if (!t || t->run != ours->run)
            continue;
        if (t->phase == PHASE_COPYING && t->state != TOPIC_PROMOTING)
            t->partitions = OX_MAX(t->partitions, ours->partitions);
        if (!t->failed_over_ms)
            t->failed_over_ms = ours->failed_over_ms;
        t->has_stale_groups |= ours->has_stale_groups && ours->phase >= PHASE_RELEASED;
        t->phase = OX_MAX(t->phase, ours->phase);
        task_merge_deletion(k, plan, t);
    }
    return OX_OK;
}

// The syncs use the round's plan. Discovery and the clients' requests use the mirror's.
static void round_report_patterns(const struct round *r)
{
    struct mirror *mirror = r->coordinator->mirror;
    const char *property = plan_find_undecided(&r->plan);
    property = property ? property : plan_find_undecided(&mirror->plan);
    OX_CLEANUP(ox_free_ptr)
    char *text = property ? ox_asprintf(PLAN_UNDECIDED_FORMAT, property) : NULL;
    if (text && !mirror->status.error)
        status_set_text(&mirror->status.error, text);
}

static ox_step round_store_phases(struct ox_seq *s)
{
    struct round *r = round_of(s);
    if (!r->advanced)
        return OX_FINISH(s, r->err);
    OX_CRASHPOINT(s->loop, "mirror.after_mark");
    r->update = (struct registry_update){.name = r->coordinator->mirror->name, .follows_source = true, .edit = round_merge};
    ox_seq_bind(s, &r->update.op, "mirror.round.record");
    registry_update(r->all, &r->update);
    return OX_WAIT(s, round_end);
}

static ox_step round_record(struct ox_seq *s)
{
    struct round *r = round_of(s);
    round_report_patterns(r);
    r->coordinator->mirror->syncs_served = r->syncs_asked;
    ox_op_finish_all(&r->all->progress_waiters, OX_OK);
    if (r->asked_source) {
        notes_move(&r->coordinator->mirror->status.topic_errors, &r->errors);
        notes_move(&r->coordinator->settled, &r->settled);
    }
    return OX_GOTO(s, round_store_phases);
}

static ox_step round_release(struct ox_seq *s)
{
    struct round *r = round_of(s);
    r->coordinator->asked_ns = r->coordinator->syncing_ns = 0;
    for (size_t i = 0; i < r->n_tasks; i++)
        task_note_final_sync(&r->tasks[i]);
    r->releasing = true;
    r->at = 0;
    return OX_GOTO(s, round_edit_topics);
}

static ox_step round_sync_quotas(struct ox_seq *s)
{
    struct round *r = round_of(s);
    if (!r->plan.copies_quotas)
        quotas_report_fini(&r->sync.status->quotas);
    if (!r->all->running || !r->plan.copies_quotas)
        return OX_GOTO(s, round_release);
    coordinator_note_asking(r->coordinator);
    ox_seq_bind(s, &r->sync.op, "mirror.round.quotas");
    ox_kafka_sync_quotas(r->all->server, &r->sync, r->plan.cluster_id);
    return OX_WAIT(s, round_release);
}

static ox_step round_sync_acls(struct ox_seq *s)
{
    struct round *r = round_of(s);
    if (r->sync.unsettled)
        r->coordinator->refresh_ns = OX_MIN(r->coordinator->refresh_ns, ox_now_ns(s->loop) + UNSETTLED_SYNC_NS);
    if (!r->all->running)
        return OX_GOTO(s, round_release);
    coordinator_note_asking(r->coordinator);
    ox_seq_bind(s, &r->sync.op, "mirror.round.acls");
    ox_kafka_sync_acls(r->all->server, &r->sync);
    return OX_WAIT(s, round_sync_quotas);
}

static ox_step round_sync_groups(struct ox_seq *s)
{
    struct round *r = round_of(s);
    if (!r->all->running || !ox_state_is_open(r->log))
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    if (ox_map_count(&r->sync.topics) == 0)
        return OX_GOTO(s, round_release);
    coordinator_note_asking(r->coordinator);
    ox_seq_bind(s, &r->sync.op, "mirror.round.groups");
    ox_kafka_sync_groups(r->all->server, &r->sync);
    return OX_WAIT(s, round_sync_acls);
}

// A readiness check asks for a sync, and so gets a new probe. A failover needs none.
static ox_step round_probe(struct ox_seq *s)
{
    struct round *r = round_of(s);
    struct coordinator *c = r->coordinator;
    bool due = c->mirror->syncs_served < r->syncs_asked || (ox_now_ns(s->loop) >= c->probe_ns && !r->sync.final);
    if (!due || ox_map_count(&r->sync.topics) == 0)
        return OX_GOTO(s, round_sync_groups);
    c->probe_ns = ox_now_ns(s->loop) + PROBE_NS;
    coordinator_note_asking(c);
    ox_seq_bind(s, &r->sync.op, "mirror.round.probe");
    ox_kafka_probe_visibility(r->all->server, &r->sync, &r->plan);
    return OX_WAIT(s, round_sync_groups);
}

static ox_step round_take_overlaps(struct ox_seq *s)
{
    struct round *r = round_of(s);
    if (!r->all->running || !ox_state_is_open(r->log))
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    for (size_t i = 0; i < r->overlaps.count; i++) {
        const struct overlap *o = &r->overlaps.items[i];
        struct task *k = o->owner;
        const struct oxk_mirror_record_row *row = task_row(k, o->partition);
        k->is_compared &= o->verdict != OVERLAP_UNKNOWN;
        if (row && o->verdict == OVERLAP_DIFFERENT)
            table_mark_different(r->log, r->overlaps.mirror, row);
    }
    round_offer(r);
    return OX_GOTO(s, round_probe);
}

// A copy may have stopped before it has seen that its source was restored, whose groups are then in another log.
static ox_step round_compare_sealed(struct ox_seq *s)
{
    struct round *r = round_of(s);
    struct overlaps *o = &r->overlaps;
    coordinator_note_syncing(r->coordinator);
    o->is_hurried = true;
    for (struct task *k = r->tasks; k < r->tasks + r->n_tasks; k++) {
        k->is_compared = k->source && task_is_sealed(k);
        o->is_hurried &= k->is_trusted || !k->is_compared;
        for (int32_t i = 0; k->is_compared && i < k->planned->partitions; i++)
            if (task_row(k, i))
                *OX_APPEND(o->items, o->count, o->cap) = (struct overlap){k->planned->name, i, *task_row(k, i), .owner = k};
    }
    if (o->count == 0)
        return OX_GOTO(s, round_take_overlaps);
    o->mirror = r->coordinator->mirror->name;
    ox_seq_bind(s, &o->op, "mirror.round.overlaps");
    overlaps_start(r->all, o);
    return OX_WAIT(s, round_take_overlaps);
}

// A whole round runs it twice: before the syncs, and after them to release topics.
static ox_step round_edit_topics(struct ox_seq *s)
{
    struct round *r = round_of(s);
    if (!r->all->running || !ox_state_is_open(r->log))
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    while (r->at < r->n_tasks && r->pending < EDITS_AT_ONCE)
        task_edit(&r->tasks[r->at++]);
    if (r->pending)
        return OX_WAIT(s, round_edit_topics);
    if (r->only_creates)
        return OX_GOTO(s, round_store_phases);
    return r->releasing ? OX_GOTO(s, round_record) : OX_GOTO(s, round_compare_sealed);
}

static ox_step round_take_metadata(struct ox_seq *s)
{
    struct round *r = round_of(s);
    struct coordinator *c = r->coordinator;
    const char *why = s->err == OX_E_SHUTDOWN ? SOURCE_SILENT_TEXT : r->metadata.why;
    c->asked_ns = 0;
    if (s->err == OX_E_SHUTDOWN && c->detour && !s->loop->dead) {
        c->changed = true;
        return OX_FINISH(s, OX_OK);
    }
    c->detour = false;
    c->detours = s->err ? c->detours : 0;
    c->silent = s->err != OX_OK;
    r->asked_source = true;
    c->mirror->status.asked_source = true;
    status_set_text(&c->mirror->status.error, s->err ? why : NULL);
    for (size_t i = 0; !s->err && i < r->n_tasks; i++)
        task_take_metadata(&r->tasks[i]);
    notes_move(&c->missing, &r->missing);
    notes_move(&c->continued, &r->continued);
    if (!s->err) {
        notes_move(&c->mirror->status.topic_warnings, &r->warnings);
        notes_move(&c->mirror->status.topic_losses, &r->losses);
        notes_move(&c->mirror->status.topic_omissions, &r->omissions);
        notes_move(&c->mirror->status.topic_unknowns, &r->unknowns);
        coordinator_discover(c, r->metadata.listing);
    }
    watch_start(c);
    return OX_GOTO(s, round_edit_topics);
}

static ox_step round_ask_metadata(struct ox_seq *s)
{
    struct round *r = round_of(s);
    struct coordinator *c = r->coordinator;
    uint64_t now = ox_now_ns(s->loop);
    bool due = now >= c->refresh_ns || c->mirror->syncs_served < c->mirror->syncs_asked;
    r->syncs_asked = c->mirror->syncs_asked;
    size_t copying = 0;
    for (size_t i = 0; i < r->n_tasks; i++) {
        due |= r->tasks[i].planned->phase == PHASE_ADDING || task_is_sealed(&r->tasks[i]);
        copying += r->tasks[i].stage == STAGE_COPYING && !r->tasks[i].planned->paused;
    }
    c->refresh_ns = OX_MIN(due ? UINT64_MAX : c->refresh_ns, now + r->plan.refresh_ns);
    if (copying > c->copying)
        c->refresh_ns = OX_MIN(c->refresh_ns, now + FIRST_SYNC_NS);
    c->copying = copying;
    if (!due || !r->sync.source)
        return OX_GOTO(s, round_edit_topics);
    for (size_t i = 0; i < r->n_tasks; i++)
        source_metadata_want(&r->metadata, r->tasks[i].planned->name);
    r->metadata.all = r->plan.forwards || ox_kv_find(&r->plan.config, OX_MIRROR_TOPICS_INCLUDE);
    r->metadata.configs = r->metadata.defaults = true;
    r->metadata.permissions = r->plan.forwards;
    coordinator_note_asking(c);
    ox_seq_bind(s, &r->metadata.op, "mirror.round.metadata");
    source_metadata_start(&r->metadata, r->sync.source);
    return OX_WAIT(s, round_take_metadata);
}

// The stages that the round acts on must be durable.
static ox_step round_read_rows(struct ox_seq *s)
{
    struct round *r = round_of(s);
    PLAN_EACH(&r->plan, t) {
        if (t->phase == PHASE_STOPPED)
            continue;
        task_init(&r->tasks[r->n_tasks++], r, t);
        if (t->phase == PHASE_RELEASED)
            r->coordinator->refresh_ns = OX_MIN(r->coordinator->refresh_ns, ox_now_ns(s->loop) + NOTICE_NS);
    }
    ox_seq_bind(s, &r->stored, "mirror.round.stored");
    ox_state_sync(r->log, &r->stored);
    return OX_THEN(s, round_ask_metadata);
}

// ---- a round that only creates topics

// Whole rounds may have passed during the request. A topic that they have stopped must not be created.
static ox_step creation_take_metadata(struct ox_seq *s)
{
    struct round *r = round_of(s);
    struct coordinator *c = r->coordinator;
    if (s->err || !c->syncing_ns)
        return OX_FINISH(s, s->err);
    PLAN_EACH(&r->plan, t) {
        const struct source_topic *source = source_metadata_find(&r->metadata, t->name);
        const struct planned_topic *newest = plan_find(&c->mirror->plan, t->name);
        if (!source || !newest || newest->run != t->run || newest->phase != PHASE_ADDING || newest->deletion)
            continue;
        struct task *k = &r->tasks[r->n_tasks++];
        task_init(k, r, t);
        k->source = task_has_source(k, source) ? source : NULL;
        k->source_epoch = OX_MAX(k->source_epoch, k->source ? source->epoch : 0);
    }
    c->creating = true;
    return OX_GOTO(s, round_edit_topics);
}

// On the coordinator's own connections, the request would queue behind those of the sync.
static ox_step creation_ask_metadata(struct ox_seq *s)
{
    struct round *r = round_of(s);
    PLAN_EACH(&r->plan, t)
        if (t->phase == PHASE_ADDING)
            source_metadata_want(&r->metadata, t->name);
    r->metadata.configs = r->metadata.defaults = true;
    ox_seq_bind(s, &r->metadata.op, "mirror.creation.metadata");
    source_metadata_start(&r->metadata, r->sync.source);
    return OX_WAIT(s, creation_take_metadata);
}

// ---- start and end

static void round_done(struct ox_seq *s)
{
    struct round *r = round_of(s);
    if (!r->only_creates)
        r->coordinator->syncing_ns = 0;
    OX_MAP_EACH(&r->sync.topics, n)
        ox_map_remove(&r->sync.topics, n);
    ox_free(r->sync.copies);
    ox_free(r->overlaps.items);
    ox_source_unref(r->sync.source);
    source_metadata_fini(&r->metadata);
    notes_fini(&r->errors);
    notes_fini(&r->warnings);
    notes_fini(&r->losses);
    notes_fini(&r->omissions);
    notes_fini(&r->unknowns);
    notes_fini(&r->settled);
    plan_fini(&r->plan);
    ox_topic_put(r->log->topic);
    ox_free(r->tasks);
    ox_free(r);
}

static struct round *round_new(struct coordinator *c, struct ox_state_log *log, struct ox_source *source)
{
    struct round *r = ox_malloc(sizeof *r);
    *r = (struct round){.coordinator = c, .all = c->mirror->all, .log = log};
    plan_copy(&r->plan, &c->mirror->plan);
    r->tasks = ox_calloc(ox_map_count(&r->plan.topics), sizeof *r->tasks);
    r->sync = (struct ox_mirror_sync){.mirror = c->mirror->name,
                                      .filters = &r->plan.filters,
                                      .source = source ? ox_source_ref(source) : NULL,
                                      .log = log,
                                      .row_waiters = &c->mirror->row_waiters,
                                      .status = &c->mirror->status,
                                      .deferred = &c->deferred};
    ox_topic_hold(log->topic);
    return r;
}

void round_start(struct coordinator *c, struct ox_state_log *log)
{
    struct round *r = round_new(c, log, c->source);
    ox_seq_start_op(&r->seq, r->all->loop, &c->round, "mirror.round", round_read_rows, round_done);
}

void round_start_creation(struct coordinator *c, struct ox_state_log *log)
{
    struct round *r = round_new(c, log, c->mirror->source);
    r->only_creates = true;
    ox_seq_start_op(&r->seq, r->all->loop, &c->creation, "mirror.creation", creation_ask_metadata, round_done);
}
