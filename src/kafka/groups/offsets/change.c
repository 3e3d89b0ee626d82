// change.c - tells resets from commits, and saves the old offsets of one change of a group at a time.
#include "kafka/groups/offsets/change.h"

#include <string.h>

#include "auth/auth.h"
#include "base/encoding/crc32c.h"
#include "base/text.h"
#include "kafka/groups/model/type.h"
#include "kafka/groups/offsets/handlers.h"
#include "kafka/server/audit.h"
#include "kafka/server/tie.h"

#define RESETS_PER_GRACE 8U             // of one partition, by a client that may be a consumer
#define AUDITED_RESETS 20U              // likewise, in a row
#define AUDITED_RESET_NS (600 * OX_SEC) // and then one in this time
#define AUDITED_STEPS 4U                // forward from a writer's own commit, before it counts as a consumer

// ---- what a reset is

// By default, Java's consumer is called consumer-GROUP-N, and Flink's GROUP-N.
static bool client_is_named_after(const char *client_id, const char *group_id)
{
    static const char java[] = "consumer-";
    size_t length = strlen(group_id);
    const char *rest = ox_starts_with(client_id, java) ? client_id + strlen(java) : client_id;
    return (ox_starts_with(client_id, group_id) && client_id[length] == '-') ||
           (ox_starts_with(rest, group_id) && rest[length] == '-');
}

// Other clients are told apart by their connections. For example, librdkafka's consumers and admin clients all have the
// same default id.
uint32_t change_writer(const struct ox_kafka_request *r, const char *group_id)
{
    const char *role = r->who->role ? r->who->role : "", *port = strrchr(r->peer, ':');
    bool is_named = client_is_named_after(r->client_id, group_id);
    uint64_t connected_ns = is_named ? 0 : ox_kafka_connected_ns(r);
    uint32_t checksum = ox_crc32c(0, role, strlen(role) + 1);
    checksum = ox_crc32c(checksum, r->client_id, strlen(r->client_id) + 1);
    checksum = ox_crc32c(checksum, r->peer, is_named && port ? (size_t)(port - r->peer) : strlen(r->peer));
    checksum = ox_crc32c(checksum, &connected_ns, sizeof connected_ns);
    return checksum ? checksum : 1;
}

// The offsets that a commit replaces, or NULL. Those of a deleted topic do not count.
static struct offset_partition *commit_find_replaced(const struct offset_topic *topic, const struct oxk_offsets_record *record,
                                                     const struct oxk_offsets_record_commit *next)
{
    struct offset_partition *p = offset_partition_find(topic, next->partition);
    const struct oxk_offsets_record_commit *old = offset_committed(p);
    if (!old || !ox_kafka_uuid_equal(topic->id, record->topic_id))
        return NULL;
    return !old->topic_created_ms || !next->topic_created_ms || old->topic_created_ms == next->topic_created_ms ? p : NULL;
}

static uint64_t table_reset_interval_ns(const struct group_table *table)
{
    return ox_undo_grace_ms(table->server->shard, NULL) * OX_MS / RESETS_PER_GRACE;
}

// Consumers that share a group id without joining it overwrite each other's offsets all day.
static bool change_is_limited(const struct offsets_change *change)
{
    return change->client_id && !ox_kafka_is_admin_client(change->client_id);
}

static uint32_t change_client(const struct offsets_change *change)
{
    const char *peer = change->who ? change->who->peer : "", *port = strrchr(peer, ':');
    uint32_t checksum = ox_crc32c(0, change->client_id, strlen(change->client_id) + 1);
    return ox_crc32c(checksum, peer, port ? (size_t)(port - peer) : strlen(peer));
}

// The client's own budget, or else an unused one, or else the last. So ever new client ids are limited too.
static struct reset_budget *budgets_find(struct reset_budgets *all, uint32_t client, uint64_t now_ns)
{
    struct reset_budget *found = &all->items[OX_COUNT(all->items) - 1];
    for (size_t i = OX_COUNT(all->items); i-- > 0;) {
        if (all->items[i].client == client)
            return &all->items[i];
        if (all->items[i].paid_ns <= now_ns)
            found = &all->items[i];
    }
    return found;
}

static bool commit_is_reset(const struct offsets_change *change, struct offset_partition *p,
                            const struct oxk_offsets_record_commit *next)
{
    const struct oxk_offsets_record_commit *old = offset_committed(p);
    if (!old || old->offset == next->offset)
        return false;
    return !change->client_id || old->writer != next->writer || next->offset < old->offset;
}

static bool change_has_budget(const struct offsets_change *change, struct offset_partition *p)
{
    const struct group_table *table = p->topic->group->table;
    uint64_t now_ns = ox_now_ns(table->loop);
    return !change_is_limited(change) || budgets_find(&p->resets, change_client(change), now_ns)->paid_ns <=
                                             now_ns + (RESETS_PER_GRACE - 1) * table_reset_interval_ns(table);
}

static void change_log_unrecorded(const struct offsets_change *change, struct offset_partition *p)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str names = {0};
    ox_log_quote(&names, change->group_id);
    ox_str_adds(&names, " client=");
    ox_log_quote(&names, change->client_id);
    ox_log_limit(p->topic->group->table->server->shard->log, "undoGroupResets", RESETS_PER_GRACE,
                 "group=%s topic=%s partition=%d old_offset=%lld", names.data, p->topic->name, p->index,
                 (long long)offset_committed(p)->offset);
}

// It logs a reset that gets no entry.
static bool change_needs_entry(const struct offsets_change *change, const struct group *g)
{
    struct offset_partition *unrecorded = NULL;
    const struct offset_topic *known = NULL;
    for (const struct oxk_offsets_record *r = change->records; r < change->records + change->n_records; r++) {
        known = commit_find_topic(g, known, r->topic);
        for (size_t i = 0; i < r->n_commits; i++) {
            struct offset_partition *p = commit_find_replaced(known, r, &r->commits[i]);
            if (!p || !commit_is_reset(change, p, &r->commits[i]))
                continue;
            if (change_has_budget(change, p))
                return true;
            unrecorded = p;
        }
    }
    if (unrecorded)
        change_log_unrecorded(change, unrecorded);
    return false;
}

static void change_count_resets(const struct offsets_change *change, const struct group *g)
{
    uint64_t now_ns = ox_now_ns(g->table->loop), interval_ns = table_reset_interval_ns(g->table);
    uint32_t client = change_client(change);
    const struct offset_topic *known = NULL;
    for (const struct oxk_offsets_record *r = change->records; r < change->records + change->n_records; r++) {
        known = commit_find_topic(g, known, r->topic);
        for (size_t i = 0; i < r->n_commits; i++) {
            struct offset_partition *p = commit_find_replaced(known, r, &r->commits[i]);
            if (!p || !commit_is_reset(change, p, &r->commits[i]) || !change_has_budget(change, p))
                continue;
            struct reset_budget *budget = budgets_find(&p->resets, client, now_ns);
            *budget = (struct reset_budget){OX_MAX(budget->paid_ns, now_ns) + interval_ns, client};
        }
    }
}

// ---- the old offsets

static void saving_add_partition(struct saving *s, struct offset_partition *p, int64_t next)
{
    const struct oxk_offsets_record_commit *old = offset_committed(p);
    if (old)
        saving_add(s, (struct saved_offset){p->topic->name, p->topic->id, *old, .is_added = false}, next);
}

static void saving_add_record(struct saving *s, const struct group *g, const struct oxk_offsets_record *r,
                              enum saved_change kind)
{
    const struct offset_topic *known = commit_find_topic(g, NULL, r->topic);
    for (size_t i = 0; i < r->n_commits; i++) {
        const struct oxk_offsets_record_commit *next = &r->commits[i];
        struct offset_partition *p =
            kind == SAVED_RESET ? commit_find_replaced(known, r, next) : offset_partition_find(known, next->partition);
        if (p)
            saving_add_partition(s, p, next->offset);
        else if (kind == SAVED_RESET)
            saving_add(s, (struct saved_offset){r->topic, r->topic_id, *next, .is_added = true}, next->offset);
    }
}

static struct saving *change_collect(const struct offsets_change *change, const struct group *g)
{
    struct saving *s = saving_new(g, change->kind, change->who);
    for (size_t i = 0; i < change->n_records; i++)
        saving_add_record(s, g, &change->records[i], change->kind);
    if (change->kind == SAVED_DELETE_GROUP)
        OX_MAP_EACH_OF(&g->topics, struct offset_topic, by_name, topic)
            OX_MAP_EACH_OF(&topic->partitions, struct offset_partition, by_index, p)
                saving_add_partition(s, p, -1);
    return s;
}

// ---- the audit line

static bool partition_pay_for_line(const struct offsets_change *change, struct offset_partition *p)
{
    const struct group_table *table = p->topic->group->table;
    uint64_t now_ns = ox_now_ns(table->loop);
    uint32_t client = change_client(change);
    struct reset_budget *budget = budgets_find(&p->lines, client, now_ns);
    if (budget->paid_ns > now_ns + (AUDITED_RESETS - 1) * AUDITED_RESET_NS) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str group = {};
        ox_log_quote(&group, change->group_id);
        ox_log_limit(table->server->shard->log, "auditedGroupResets", AUDITED_RESETS, "group=%s topic=%s partition=%d",
                     group.data, p->topic->name, p->index);
        return false;
    }
    *budget = (struct reset_budget){OX_MAX(budget->paid_ns, now_ns) + AUDITED_RESET_NS, client};
    return true;
}

// A tool may be named after the group too, as in billing-reset, but a consumer's default id ends with its number.
static bool change_is_by_consumer(const struct offsets_change *change)
{
    if (!client_is_named_after(change->client_id, change->group_id))
        return false;
    const char *number = strrchr(change->client_id, '-') + 1;
    return *number && !number[strspn(number, "0123456789")];
}

// A tool that skips records twice looks like a consumer, so a connection's first steps forward get lines too.
static bool commit_needs_line(const struct offsets_change *change, struct offset_partition *p,
                              const struct oxk_offsets_record_commit *next)
{
    const struct oxk_offsets_record_commit *old = offset_committed(p);
    bool is_consumer = change_is_by_consumer(change);
    bool takes_over = old->writer != next->writer || (!is_consumer && p->sender.connected_ns != change->connected_ns);
    if (takes_over || next->offset < old->offset) {
        bool is_same = next->offset == old->offset, is_paid = is_same || partition_pay_for_line(change, p);
        p->audited_steps = is_paid ? 0 : AUDITED_STEPS;
        return is_paid && !is_same;
    }
    if (is_consumer || next->offset == old->offset || p->audited_steps == AUDITED_STEPS)
        return false;
    p->audited_steps++;
    return true;
}

static bool change_is_progress(const struct offsets_change *change, const struct group *g)
{
    bool is_progress = true;
    const struct offset_topic *known = NULL;
    for (const struct oxk_offsets_record *r = change->records; r < change->records + change->n_records; r++) {
        known = commit_find_topic(g, known, r->topic);
        for (const struct oxk_offsets_record_commit *next = r->commits; next < r->commits + r->n_commits; next++) {
            struct offset_partition *p = commit_find_replaced(known, r, next);
            is_progress &= p && !commit_needs_line(change, p, next);
        }
    }
    return is_progress;
}

static void change_audit_partition(const struct offsets_change *change, const char *topic, int32_t index,
                                   struct offset_partition *p, int64_t next)
{
    const struct oxk_offsets_record_commit *old = offset_committed(p);
    ox_audit_note_offset(change->values, topic, index, old ? old->offset : -1, next);
}

static void change_audit(const struct offsets_change *change, const struct group *g)
{
    if (!change->values || (change_is_limited(change) && change_is_progress(change, g)))
        return;
    const struct offset_topic *known = NULL;
    for (const struct oxk_offsets_record *r = change->records; r < change->records + change->n_records; r++) {
        known = commit_find_topic(g, known, r->topic);
        for (const struct oxk_offsets_record_commit *next = r->commits; next < r->commits + r->n_commits; next++) {
            if (change->kind == SAVED_RESET)
                change_audit_partition(change, r->topic, next->partition, commit_find_replaced(known, r, next), next->offset);
            else
                change_audit_partition(change, r->topic, next->partition, offset_partition_find(known, next->partition), -1);
        }
    }
    if (g && change->kind == SAVED_DELETE_GROUP)
        OX_MAP_EACH_OF(&g->topics, struct offset_topic, by_name, topic)
            OX_MAP_EACH_OF(&topic->partitions, struct offset_partition, by_index, p)
                change_audit_partition(change, topic->name, p->index, p, -1);
}

// ---- waiting

// The change of a group whose old offsets are being stored. Later changes wait, so that those offsets stay right.
struct turn {
    struct ox_map_node by_group; // in table->turns
    char *group_id;
    struct ox_kafka_task *task;
    struct ox_op saved;
    struct {
        struct ox_kafka_task **items;
        size_t count, cap;
    } waiters;
};

// The sync fails if the log has closed.
static void task_run_again(struct ox_kafka_task *t)
{
    t->parked = false;
    if (ox_state_is_open(t->log))
        t->run(t);
    if (!t->parked)
        ox_kafka_task_resume(t);
}

static void turn_saved(struct ox_op *op)
{
    struct turn *turn = CONTAINER_OF(op, struct turn, saved);
    struct group_table *table = turn->task->log->state;
    if (op->err && table->server->serving) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str group = {0};
        ox_log_quote(&group, turn->group_id);
        ox_warn(table->server->shard->log, "kafka.offsets.unsaved", "error=%s group=%s hint=" OX_LOG_Q,
                ox_err_name(op->err), group.data,
                "the offsets were not changed, because the metadata store did not take the old ones; try again");
    }
    task_run_again(turn->task);
    ox_map_remove(&table->turns, &turn->by_group);
    for (size_t i = 0; i < turn->waiters.count; i++)
        task_run_again(turn->waiters.items[i]);
    ox_free(turn->waiters.items);
    ox_free(turn->group_id);
    ox_free(turn);
}

static void turn_start(struct ox_kafka_task *t, const struct offsets_change *change, const struct group *g)
{
    struct turn *turn = ox_malloc_raw(sizeof *turn);
    *turn = (struct turn){.group_id = ox_strdup(change->group_id), .task = t};
    ox_map_put_str(&g->table->turns, &turn->by_group, turn->group_id);
    t->parked = true;
    ox_op_init(&turn->saved, g->table->loop, turn_saved, "kafka.offsets.change");
    saving_store(change_collect(change, g), &turn->saved);
}

enum ox_kafka_error change_admit(struct ox_kafka_task *t, struct offsets_change change)
{
    const struct group_table *table = t->log->state;
    const struct group *g = group_find(table, change.group_id);
    struct turn *turn = CONTAINER_OR_NULL(ox_map_find_str(&table->turns, change.group_id), struct turn, by_group);
    if (turn && turn->task != t) {
        *OX_APPEND(turn->waiters.items, turn->waiters.count, turn->waiters.cap) = t;
        t->parked = true;
    } else if (turn && turn->saved.err) {
        return OX_KAFKA_COORDINATOR_NOT_AVAILABLE;
    } else if (turn && g && change_is_limited(&change)) {
        change_count_resets(&change, g);
    } else if (!turn && g && !g->ops->shares && (change.kind != SAVED_RESET || change_needs_entry(&change, g))) {
        turn_start(t, &change, g);
    }
    if (!t->parked)
        change_audit(&change, g);
    return OX_KAFKA_NONE;
}
