// positions.c - one part of an undo entry for each subscription that a change moves or deletes.
#include "broker/subscription/positions.h"

#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "broker/subscription/saved.h"
#include "broker/subscription/subscription_admin.h"
#include "broker/subscription/subscription_int.h"
#include "mledger/cursor_ranges.h"

#define LEDGERS_KEY "" // no subscription has this name

struct position {
    char *name;   // of the subscription, or LEDGERS_KEY
    json_t *data; // or NULL
    struct ox_pos mark;
    int64_t keep_from;
    uint64_t bytes, records;
    struct ox_map_node by_name;
};

struct positions {
    struct ox_topic *topic;
    struct positions_cause cause; // it owns the texts
    bool has_grace;
    struct ox_map items;            // of struct position, in the order of their recording
    const struct position *largest; // its sizes stand for all, because the subscriptions share their messages
    struct ox_map_node *next;       // to be recorded
    char entry[OX_UNDO_ID_BYTES];   // of the first part
    struct ox_undo_record record;
    struct ox_seq seq;
};

// ---- recording

static char *text_dup(const char *text)
{
    return text ? ox_strdup(text) : NULL;
}

struct positions *positions_new(struct ox_topic *t, const struct positions_cause *cause)
{
    struct positions *p = ox_malloc(sizeof *p);
    *p = (struct positions){.topic = t, .cause = *cause, .has_grace = t->ml && ox_undo_grace_ms(t->shard, &t->name) > 0};
    p->cause.subject = text_dup(cause->subject);
    p->cause.who = text_dup(cause->who);
    p->cause.what = text_dup(cause->what);
    return p;
}

void positions_free(struct positions *p)
{
    if (!p)
        return;
    OX_MAP_EACH_OF(&p->items, struct position, by_name, item) {
        ox_map_remove(&p->items, &item->by_name);
        json_decref(item->data);
        ox_free(item->name);
        ox_free(item);
    }
    ox_free((char *)p->cause.subject);
    ox_free((char *)p->cause.who);
    ox_free((char *)p->cause.what);
    ox_free(p);
}

static void positions_put(struct positions *p, const char *name, struct position values)
{
    struct position *item = ox_memdup(&values, sizeof values);
    item->name = ox_strdup(name);
    ox_map_put_str(&p->items, &item->by_name, item->name);
    if (!p->largest || item->records > p->largest->records)
        p->largest = item;
}

static bool positions_apply_to(const struct positions *p, const struct ox_subscription *s)
{
    return p && p->has_grace && s->durable && s->cursor && !(s->is_replicator && p->cause.is_limit);
}

void positions_add(struct positions *p, const struct ox_subscription *s, struct ox_pos after)
{
    if (!positions_apply_to(p, s))
        return;
    const struct ox_mledger *ml = s->topic->ml;
    struct ox_pos mark = s->cursor->mark_delete, upto = ox_ml_clamp(ml, after);
    uint64_t records = ox_cursor_backlog_upto(s->cursor, upto);
    positions_put(p, s->name,
                  (struct position){.data = saved_encode(s, after),
                                    .mark = mark,
                                    .keep_from = ox_ml_next(ml, mark).ledger,
                                    .bytes = records ? ox_ml_bytes_between(ml, mark, upto) : 0,
                                    .records = records});
}

void positions_add_if_skipping(struct positions *p, const struct ox_subscription *s, struct ox_pos after)
{
    if (positions_apply_to(p, s) && ox_cursor_backlog_upto(s->cursor, after) > 0)
        positions_add(p, s, after);
}

static bool topic_retains(const struct ox_topic *t)
{
    struct ox_limits retention = ox_limits_in_force(t, OX_LIMIT_RETENTION);
    return retention.ms != 0 && retention.bytes != 0;
}

void positions_add_ledgers(struct positions *p)
{
    const struct ox_mledger *ml = p->topic->ml;
    if (!p->has_grace || ml->total_entries == 0)
        return;
    bool is_lost = !topic_retains(p->topic);
    positions_put(p, LEDGERS_KEY,
                  (struct position){.keep_from = ox_ml_first(ml).ledger,
                                    .bytes = is_lost ? ml->total_bytes : 0,
                                    .records = is_lost ? ml->total_entries : 0});
}

bool positions_are_empty(const struct positions *p)
{
    return !p || ox_map_count(&p->items) == 0;
}

bool positions_cover(const struct positions *p, const struct ox_subscription *s, struct ox_pos after)
{
    if (!positions_apply_to(p, s) || ox_cursor_backlog_upto(s->cursor, after) == 0)
        return true;
    const struct position *item = CONTAINER_OR_NULL(ox_map_find_str(&p->items, s->name), struct position, by_name);
    return item && ox_pos_cmp(s->cursor->mark_delete, item->mark) >= 0;
}

static char *position_dup_part_name(const struct positions *p, const struct position *item)
{
    char hash[OX_UNDO_ID_BYTES];
    ox_undo_id(hash, OX_UNDO_SUBSCRIPTION, NULL, item->name, "");
    return ox_asprintf("cursor-%d-%s", (int)OX_MAX(p->topic->name.partition, 0), hash);
}

static bool position_is_behind(const json_t *data, const json_t *stored)
{
    return ox_pos_cmp(saved_mark(data), saved_mark(stored)) < 0;
}

// All parts of a request go into the entry of the first. If that has none, nothing can be kept.
static ox_step positions_record_next(struct ox_seq *s)
{
    struct positions *p = CONTAINER_OF(s, struct positions, seq);
    bool is_first = p->next == ox_map_first(&p->items);
    if (!p->next || (!is_first && !p->record.id[0]))
        return OX_FINISH(s, OX_OK);
    memcpy(p->entry, p->record.id, sizeof p->entry);
    const struct position *item = CONTAINER_OF(p->next, struct position, by_name);
    p->next = ox_map_next(p->next);
    OX_CLEANUP(ox_free_ptr)
    char *part = position_dup_part_name(p, item);
    p->record = (struct ox_undo_record){.kind = p->cause.kind,
                                        .topic = &p->topic->name,
                                        .subject = p->cause.subject,
                                        .who = p->cause.who,
                                        .what = p->cause.what,
                                        .entry = is_first ? NULL : p->entry,
                                        .part = part,
                                        .data = item->data,
                                        .is_behind = position_is_behind,
                                        .bytes = item == p->largest ? item->bytes : 0,
                                        .records = item == p->largest ? item->records : 0,
                                        .keep = p->topic,
                                        .keep_from = item->keep_from};
    ox_seq_bind(s, &p->record.op, "positions.part");
    if (p->cause.is_limit)
        ox_limits_record(p->topic, p->cause.limit, &p->record, ox_limits_are_default(p->topic, p->cause.limit));
    else
        ox_undo_record(p->topic->shard, &p->record);
    return OX_THEN(s, positions_record_next);
}

void positions_record(struct positions *p, struct ox_op *op)
{
    p->next = ox_map_first(&p->items);
    ox_seq_start_op(&p->seq, p->topic->shard->loop, op, "positions.record", positions_record_next, NULL);
}

// ---- undoing

struct restoring {
    struct ox_seq seq;
    struct ox_undo_step *step;
    char *name;
    bool is_created, has_properties;
    struct ox_kv properties;
    struct ox_subscription_create create;
    struct ox_subscription_properties describe;
    struct ox_subscription_replicate replicate;
    struct ox_seek seek;
};

static struct restoring *restoring_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct restoring, seq);
}

static ox_step restoring_replicate(struct ox_seq *s)
{
    struct restoring *r = restoring_of(s);
    struct ox_subscription *sub = ox_subscription_find(r->step->topic, r->name);
    if (!sub || !ox_json_true(r->step->data, "replicated"))
        return OX_FINISH(s, OX_OK);
    r->replicate.replicated = true;
    ox_seq_bind(s, &r->replicate.op, "positions.replicate");
    ox_subscription_replicate(sub, &r->replicate);
    return OX_WAIT(s, ox_seq_end);
}

// One that was created again keeps the properties that it was given then.
static ox_step restoring_describe(struct ox_seq *s)
{
    struct restoring *r = restoring_of(s);
    struct ox_subscription *sub = ox_subscription_find(r->step->topic, r->name);
    if (!sub || !sub->cursor || sub->cursor->properties.count > 0 || r->properties.count == 0)
        return OX_GOTO(s, restoring_replicate);
    r->describe.properties = &r->properties;
    ox_seq_bind(s, &r->describe.op, "positions.properties");
    ox_subscription_set_properties(sub, &r->describe);
    return OX_THEN(s, restoring_replicate);
}

static ox_step restoring_seek(struct ox_seq *s)
{
    struct restoring *r = restoring_of(s);
    struct ox_subscription *sub = ox_subscription_find(r->step->topic, r->name);
    if (!sub)
        return OX_FINISH(s, OX_E_BUSY);
    if (!sub->durable) {
        r->step->message = ox_strdup("A reader uses the name of the subscription. Close it, and undo this again.");
        return OX_FINISH(s, OX_E_CONFLICT);
    }
    r->seek = (struct ox_seek){.saved = r->step->data, .is_fresh = r->is_created};
    ox_seq_bind(s, &r->seek.op, "positions.seek");
    ox_subscription_seek(sub, &r->seek);
    return OX_THEN(s, restoring_describe);
}

// A consumer may have created it meanwhile.
static ox_step restoring_created(struct ox_seq *s)
{
    struct restoring *r = restoring_of(s);
    r->is_created = !s->err;
    if (s->err == OX_E_NOT_ALLOWED)
        r->step->message =
            ox_strdup("The topic allows no further subscription. Raise maxSubscriptionsPerTopic or delete "
                      "another subscription, and undo this again.");
    return s->err && s->err != OX_E_EXISTS ? OX_FINISH(s, s->err) : OX_GOTO(s, restoring_seek);
}

static ox_step restoring_start(struct ox_seq *s)
{
    struct restoring *r = restoring_of(s);
    r->has_properties = saved_add_properties(r->step->data, &r->properties);
    if (ox_subscription_find(r->step->topic, r->name))
        return OX_GOTO(s, restoring_seek);
    struct ox_pos mark = saved_mark(r->step->data);
    r->create = (struct ox_subscription_create){
        .name = r->name, .from = {mark.ledger, mark.entry + 1}, .properties = r->properties.count ? &r->properties : NULL};
    ox_seq_bind(s, &r->create.op, "positions.create");
    ox_subscription_create(r->step->topic, &r->create);
    return OX_WAIT(s, restoring_created);
}

static void restoring_done(struct ox_seq *s, enum ox_err err)
{
    struct restoring *r = restoring_of(s);
    if (!err)
        r->step->message = ox_asprintf(
            "The earlier position is back, so messages that were consumed since are delivered again.%s%s",
            saved_is_full(r->step->data) ? " It had too many gaps to keep all, so the newest messages that it "
                                           "had acknowledged are delivered again too."
                                         : "",
            r->has_properties ? "" : " The subscription's properties were too large to be kept.");
    ox_op_finish(&r->step->op, err);
    ox_kv_fini(&r->properties);
    ox_free(r->name);
    ox_free(r);
}

// Without a subscription or a retention, the next trim would delete the ledgers for good.
static void ledgers_undo(struct ox_undo_step *step)
{
    bool is_needed = topic_retains(step->topic);
    OX_MAP_EACH_OF(&step->topic->subscriptions, const struct ox_subscription, by_name, s)
        is_needed |= s->durable;
    if (!is_needed)
        step->message = ox_strdup("The topic has no subscription and no retention, so its messages would be deleted "
                                  "again at once. Set a retention, and undo this again.");
    ox_op_finish(&step->op, is_needed ? OX_OK : OX_E_CONFLICT);
}

struct rewinding {
    struct ox_op op;
    struct ox_undo_step *step;
};

static void rewinding_done(struct ox_op *op)
{
    struct rewinding *r = CONTAINER_OF(op, struct rewinding, op);
    if (ox_err_class(op->err) == OX_CLASS_FENCED)
        ox_topic_fail(r->step->topic, op->err);
    if (!op->err)
        r->step->message =
            ox_strdup("The replicator sends its earlier backlog. If it has sent later messages since, the "
                      "other cluster gets those twice, or with deduplication may drop the earlier ones.");
    ox_op_finish(&r->step->op, op->err);
    ox_free(r);
}

// The replicator forgets what it has sent in the same turn, or its next receipt would move the cursor forward again.
static void replicator_undo(struct ox_undo_step *step, const char *name)
{
    struct ox_subscription *s =
        CONTAINER_OR_NULL(ox_map_find_str(&step->topic->replicators, name), struct ox_subscription, by_name);
    if (!s)
        step->message =
            ox_strdup("The topic is not replicated to that cluster. Add it to the replication clusters, and "
                      "undo this again.");
    if (!s || s->state != OX_SUBSCRIPTION_OPEN) {
        ox_op_finish(&step->op, s ? OX_E_BUSY : OX_E_CONFLICT);
        return;
    }
    struct ox_pos saved = saved_mark(step->data), present = s->cursor->mark_delete;
    struct rewinding *r = ox_malloc(sizeof *r);
    r->step = step;
    s->dispatcher->body->restart(s->dispatcher);
    ox_op_init(&r->op, step->shard->loop, rewinding_done, "positions.rewind");
    ox_cursor_reset(s->cursor, &r->op, ox_pos_cmp(saved, present) < 0 ? saved : present);
}

void positions_undo(struct ox_undo_step *step)
{
    OX_CLEANUP(ox_free_ptr)
    char *name = saved_dup_name(step->data);
    if (!name) {
        ledgers_undo(step);
    } else if (cursor_is_replicator(name)) {
        replicator_undo(step, name);
    } else if (!step->entry->subject && !saved_is_deletion(step->data) && !ox_subscription_find(step->topic, name)) {
        step->message =
            ox_strdup("A subscription that has been deleted since was left out, and was not created again.");
        ox_op_finish(&step->op, OX_OK);
    } else {
        struct restoring *r = ox_malloc(sizeof *r);
        *r = (struct restoring){.step = step, .name = ox_strdup(name)};
        ox_seq_start(&r->seq, step->shard->loop, "positions.undo", restoring_start, restoring_done);
    }
}
