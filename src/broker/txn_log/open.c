// open.c - finds a host's record log, and replays or deletes it.
#include <string.h>

#include "broker/txn_log/txn_log_int.h"
#include "mledger/hosted.h"
#include "mledger/scan.h"

#define COORDINATOR_CURSOR "transaction.subscription"
#define PENDING_ACK_CURSOR "__pending_ack_state"

struct opening {
    struct ox_seq seq;
    struct ox_topic *host;
    struct ox_txn_log_open *request; // NULL: the log is to be deleted
    char *name;
    bool is_coordinator, create;
    int64_t reserved;
    struct ox_op step;
    struct ox_ml_open open;
    struct ox_cursor_open cursor;
    struct ox_ml_scan scan;
    struct ox_txn_log *log;
    enum ox_err err; // why the log is closed again
};

struct purge {
    struct ox_seq seq;
    struct ox_topic *host;
    struct ox_meta_children cursors;
    size_t next;
    struct ox_op step;
};

static struct opening *opening_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct opening, seq);
}

// Pulsar parses the name as a topic's, so a slash in the subscription makes it a v1 name. Where that fails, Pulsar can
// have no log, and the slash is encoded.
char *ox_txn_log_name_dup(const struct ox_topic_name *host, const char *subscription)
{
    if (!subscription)
        return ox_asprintf(OX_COORDINATOR_LOG_PREFIX "%d", host->partition);
    OX_CLEANUP(ox_free_ptr)
    char *full = ox_asprintf("%s-%s" OX_PENDING_ACK_SUFFIX, host->full, subscription);
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    if (ox_topic_name_parse(&name, full) == OX_OK)
        return ox_topic_name_storage(&name);
    struct ox_str encoded = {0};
    ox_str_addf(&encoded, "%s/persistent/", host->ns);
    ox_name_encode(&encoded, host->local);
    ox_name_encode(&encoded, full + strlen(host->full));
    return ox_str_take(&encoded);
}

// ---- the replay

static ox_step replay_undone(struct ox_seq *s)
{
    return OX_FINISH(s, opening_of(s)->err);
}

// NOT_FOUND would pass for a log that does not exist.
static ox_step replay_fail(struct opening *o, enum ox_err err)
{
    ox_warn(o->host->shard->log, "txn_log.replay.failed", "log=%s position=%lld:%lld error=%s", o->name,
            (long long)o->scan.next.ledger, (long long)o->scan.next.entry, ox_err_name(err));
    o->log->err = o->err = err == OX_E_NOT_FOUND ? OX_E_NO_LEDGER : err;
    ox_seq_bind(&o->seq, &o->step, "txn_log.undo");
    ox_txn_log_close(o->log, &o->step);
    return OX_WAIT(&o->seq, replay_undone);
}

static ox_step replay_finish(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    if (o->log->err)
        return replay_fail(o, o->log->err);
    OX_MAP_EACH_OF(&o->log->trails, struct txn_trail, by_id, trail)
        if (!o->request->needs(o->request, trail->id))
            ox_txn_log_forget(o->log, trail->id);
    ox_mledger_set_retention(o->log->ml, 0, 0);
    ox_mledger_release_trim(o->log->ml);
    o->request->log = o->log;
    return OX_FINISH(s, OX_OK);
}

// Pulsar stores its counter only with a change of ledgers, so the records may be the only trace of it.
static ox_step replay_read(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    if (ox_ml_scan_advance(&o->scan))
        return OX_WAIT(s, replay_read);
    if (o->scan.err)
        return replay_fail(o, o->scan.err);
    if (o->request->highest <= o->reserved)
        return OX_GOTO(s, replay_finish);
    ox_seq_bind(s, &o->step, "txn_log.counter");
    ox_txn_log_reserve(o->log, &o->step, o->request->highest);
    return OX_WAIT(s, replay_finish);
}

static bool slot_is_forgotten(const struct ox_cursor *cursor, struct txn_slot slot)
{
    const struct ox_batch_ack *part = ox_cursor_part(cursor, slot.pos);
    return ox_cursor_is_deleted(cursor, slot.pos) ||
           (part && (slot.index / 64 >= part->words || !(part->bits[slot.index / 64] >> slot.index % 64 & 1)));
}

static void replay_record(struct opening *o, const ProtobufCMessage *record, struct txn_slot slot)
{
    if (o->is_coordinator) {
        const Txnpb__Coordinator *c = (const Txnpb__Coordinator *)record;
        // The record that precedes a denial has whatever id the client has sent.
        int64_t highest = c->change == TXNPB__CHANGE__NEW || !c->has_highest ? OX_MAX(c->least, c->highest) : c->highest;
        o->request->highest = OX_MAX(o->request->highest, highest);
    }
    if (slot_is_forgotten(o->log->cursor, slot))
        return;
    struct txn_trail *trail = txn_trail_get(o->log, ox_txn_record_id(record));
    *OX_APPEND(trail->slots, trail->count, trail->cap) = slot;
    o->request->replay(o->request, record);
}

static enum ox_err replay_entry(struct ox_ml_scan *scan, const struct ox_entry *entry)
{
    struct opening *o = CONTAINER_OF(scan, struct opening, scan);
    OX_CLEANUP(ox_txn_records_fini)
    struct ox_txn_records r = {0};
    enum ox_err err = ox_txn_records_decode(
        &r, o->is_coordinator ? &txnpb__coordinator__descriptor : &txnpb__pending_ack__descriptor, entry->data);
    for (uint32_t i = 0; !err && i < r.count; i++)
        replay_record(o, r.records[i], (struct txn_slot){entry->pos, i, (uint32_t)r.count});
    return err;
}

static enum ox_err replay_skip_forgotten(struct ox_ml_scan *scan)
{
    const struct ox_cursor *cursor = CONTAINER_OF(scan, struct opening, scan)->log->cursor;
    scan->next = ox_ml_next(scan->ml, (struct ox_pos){scan->next.ledger, scan->next.entry - 1});
    while (ox_pos_cmp(scan->next, scan->ml->last) < 0 && ox_cursor_is_deleted(cursor, scan->next))
        scan->next = ox_ml_next(scan->ml, scan->next);
    return OX_OK;
}

// A coordinator's last entry is read for its counter, even if it is forgotten.
static ox_step replay_start(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct ox_mledger *ml = o->log->ml;
    const char *reserved = ox_kv_find(&ml->properties, OX_PROPERTY_HIGHEST_TXN);
    if (s->err || (reserved && ox_parse_i64(reserved, -1, INT64_MAX, &o->reserved) != OX_OK))
        return replay_fail(o, s->err ? s->err : OX_E_CORRUPT);
    o->request->highest = o->reserved;
    o->log->cursor = o->cursor.cursor;
    struct ox_pos after = o->log->cursor->mark_delete;
    if (o->is_coordinator && ox_pos_cmp(after, ml->last) >= 0)
        after = (struct ox_pos){ml->last.ledger, ml->last.entry - 1};
    o->scan = (struct ox_ml_scan){
        .ml = ml, .next = ox_ml_next(ml, after), .upto = OX_POS_LATEST, .apply = replay_entry, .prepare = replay_skip_forgotten};
    ox_seq_bind(s, &o->scan.read.op, "txn_log.replay");
    return OX_GOTO(s, replay_read);
}

// ---- the managed ledger

// The log does not exist (NOT_FOUND), or belongs to another topic (NOT_ALLOWED).
static ox_step opening_lacks_log(struct opening *o, enum ox_err err)
{
    if (o->create && err == OX_E_NOT_ALLOWED)
        ox_error(o->host->shard->log, "txn_log.name_taken", "topic=%s log=%s hint=" OX_LOG_Q, o->host->name.full,
                 o->name, "a subscription of another topic has a log of this name: use another subscription name");
    return OX_FINISH(&o->seq, o->create ? err : o->request ? OX_E_NOT_FOUND : OX_OK);
}

static ox_step opening_opened(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND && !o->request ? OX_OK : s->err);
    if (!o->request) {
        ox_seq_bind(s, &o->step, "txn_log.delete");
        o->open.ml->delete_purpose = OX_META_HOUSEKEEPING; // its subscription's deletion follows, with its own purpose
        ox_mledger_delete(o->open.ml, &o->step);
        return OX_WAIT(s, ox_seq_end);
    }
    o->log = txn_log_new(o->host, o->open.ml);
    o->log->keeps_last = !o->is_coordinator;
    txn_log_keep_ledger(o->log);
    ox_seq_bind(s, &o->cursor.op, "txn_log.cursor");
    ox_cursor_open(o->log->ml, &o->cursor, o->is_coordinator ? COORDINATOR_CURSOR : PENDING_ACK_CURSOR, true,
                   OX_POS_EARLIEST, NULL);
    return OX_WAIT(s, replay_start);
}

// Opening the log fences its writer, and the host's bundle may have moved.
static ox_step opening_open(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    if (!ox_owner_is_local(&o->host->shard->owners, &o->host->name))
        return OX_FINISH(s, OX_E_NOT_OWNER);
    o->open = (struct ox_ml_open){.host = o->host->ml->name, .unread = !o->request};
    ox_seq_bind(s, &o->open.op, "txn_log.open");
    ox_mledger_open(o->host->shard->mledgers, &o->open, o->name, o->create);
    return OX_WAIT(s, opening_opened);
}

static ox_step opening_host_found(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    if (s->err == OX_E_NOT_FOUND)
        return o->create ? OX_GOTO(s, opening_open) : opening_lacks_log(o, s->err);
    if (s->err)
        return OX_FINISH(s, s->err);
    OX_CLEANUP(ox_free_ptr)
    char *host = ox_ml_host_dup(o->host->shard->mledgers, o->name);
    bool is_foreign = strcmp(host, o->host->ml->name) != 0 && strcmp(host, o->name) != 0;
    return is_foreign ? opening_lacks_log(o, OX_E_NOT_ALLOWED) : OX_GOTO(s, opening_open);
}

static ox_step opening_find_host(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    ox_seq_bind(s, &o->step, "txn_log.host");
    ox_ml_host_find(o->host->shard->mledgers, &o->step, o->name);
    return OX_WAIT(s, opening_host_found);
}

static void opening_done(struct ox_seq *s)
{
    ox_free(opening_of(s)->name);
    ox_free(opening_of(s));
}

static void opening_start(struct ox_topic *host, struct ox_op *op, const char *subscription, struct ox_txn_log_open *request)
{
    OX_ASSERT(host->ml && (subscription || (request && host->name.partition >= 0)));
    struct opening *o = ox_malloc(sizeof *o);
    *o = (struct opening){
        .host = host, .request = request, .name = ox_txn_log_name_dup(&host->name, subscription), .reserved = -1};
    o->is_coordinator = !subscription;
    o->create = request && request->create;
    ox_seq_start_op(&o->seq, host->shard->loop, op, "txn_log.opening", subscription ? opening_find_host : opening_open,
                    opening_done);
}

void ox_txn_log_open(struct ox_topic *host, struct ox_txn_log_open *open)
{
    open->log = NULL;
    open->highest = -1;
    opening_start(host, &open->op, open->subscription, open);
}

void ox_txn_log_delete(struct ox_topic *host, struct ox_op *op, const char *subscription)
{
    opening_start(host, op, subscription, NULL);
}

// ---- the deletion of a topic

static ox_step purge_next(struct ox_seq *s)
{
    struct purge *p = CONTAINER_OF(s, struct purge, seq);
    OX_CLEANUP(ox_str_fini)
    struct ox_str subscription = {0};
    if (s->err || p->next == p->cursors.count)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
    if (ox_name_decode(&subscription, p->cursors.names[p->next++]) != OX_OK)
        return OX_GOTO(s, purge_next);
    ox_seq_bind(s, &p->step, "txn_log.purge.log");
    ox_txn_log_delete(p->host, &p->step, ox_str_get(&subscription));
    return OX_THEN(s, purge_next);
}

static ox_step purge_list(struct ox_seq *s)
{
    struct purge *p = CONTAINER_OF(s, struct purge, seq);
    ox_seq_bind(s, &p->cursors.op, "txn_log.purge.cursors");
    ox_meta_children(p->host->shard->meta, &p->cursors, p->host->ml->path);
    return OX_WAIT(s, purge_next);
}

static void purge_done(struct ox_seq *s)
{
    struct purge *p = CONTAINER_OF(s, struct purge, seq);
    ox_meta_children_fini(&p->cursors);
    ox_free(p);
}

void txn_logs_delete(struct ox_topic *t, struct ox_op *op)
{
    if (!t->ml || !(t->ml->txns || t->ml->unread || t->shard->config.transactions))
        return;
    struct purge *p = ox_malloc(sizeof *p);
    p->host = t;
    ox_seq_start_op(&p->seq, t->shard->loop, op, "txn_log.purge", purge_list, purge_done);
}
