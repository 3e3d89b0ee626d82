// search.c - one pass over the ledgers of a place: opens the place if it can, walks the metadata, and runs the batches.
#include "move/storage/loss/loss_int.h"

#define RETURN_NS (5 * OX_SEC) // longer than a bucket's failed probe and the pause after it
#define RETURN_POLL_NS (250 * OX_MS)

static struct loss_search *search_of(struct ox_seq *q)
{
    return CONTAINER_OF(q, struct loss_search, seq);
}

static const char *search_name(const struct loss_search *s)
{
    return ox_router_name(s->st->p.router, s->place);
}

bool loss_search_goes_on(void *search)
{
    const struct loss_search *s = search;
    return s->walk.err == OX_OK && !s->st->stopping && !(s->release && s->why.len > 0);
}

void loss_search_leave(struct loss_search *s, const char *log, int64_t ledger, const char *reason)
{
    if (s->why.len == 0)
        ox_str_addf(&s->why, "%s: %s", log, reason);
    if (s->left_count++ < DATA_ITEMS_MAX)
        json_array_append_new(s->left, json_pack("{s:o, s:I, s:o}", "topic", json_string_nocheck(log), "ledger",
                                                 (json_int_t)ledger, "reason", json_string_nocheck(reason)));
}

json_t *loss_search_answer(const struct loss_search *s)
{
    return json_pack("{s:s, s:b, s:I, s:O, s:I, s:O, s:I, s:O, s:I}", "cluster", search_name(s), "acceptLoss",
                     s->how.accept_loss, "checked", (json_int_t)s->checked, "lost", s->lost, "lostCount",
                     (json_int_t)s->lost_count, "promoted", s->promoted, "promotedCount", (json_int_t)s->promoted_count,
                     "left", s->left, "leftCount", (json_int_t)s->left_count);
}

void loss_search_fini(struct loss_search *s)
{
    json_decref(s->lost);
    json_decref(s->promoted);
    json_decref(s->left);
    json_decref(s->listed);
    ox_str_fini(&s->why);
}

static void search_done(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    if (q->err != OX_OK) {
        ox_str_truncate(&s->why, 0);
        ox_str_addf(&s->why, "the ledgers of storage %s could not be checked: %s; try again", search_name(s),
                    q->err == s->opening.op.err ? ox_str_get(&s->opening.why) : ox_err_text(q->err));
    }
    ox_str_fini(&s->opening.why);
    ox_place_give_up_fini(&s->objects);
}

static ox_step search_walked(struct ox_seq *q)
{
    return OX_FINISH(q, search_of(q)->st->stopping ? OX_E_SHUTDOWN : q->err);
}

static void search_visit(void *ctx, const struct ox_ml_walk *w)
{
    if (w->log_err != OX_OK)
        loss_search_leave(ctx, w->log, -1, "its metadata cannot be decoded, so its ledgers are not known");
    loss_batch_start(ctx, w);
}

static ox_step search_walk(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    s->walk = (struct data_walk){
        .st = s->st, .visit = search_visit, .go_on = loss_search_goes_on, .ctx = s, .jobs_max = &s->st->p.config.concurrency};
    ox_seq_bind(q, &s->walk.op, "storage.loss.walk");
    data_walk_start(&s->walk, true);
    return OX_WAIT(q, search_walked);
}

// ---- lost objects of a bucket come first, because giving them up lets their ledgers be recovered

static json_t *search_object_json(const struct ox_kv_pair *object, bool given_up)
{
    return json_pack("{s:s, s:s, s:I, s:n, s:n, s:s, s:b}", "topic", object->key, "kind", "object", "ledger",
                     (json_int_t)-1, "entries", "bytes", "cause", object->value, "givenUp", given_up);
}

// A bucket that does not answer is left to the walk, which lists all its ledgers.
static bool search_is_unanswered(enum ox_err err)
{
    return ox_remote_failed(err) || err == OX_E_PLACE_CHANGED;
}

static ox_step search_list_objects(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    const struct ox_place_give_up *objects = &s->objects;
    for (size_t i = 0; i < objects->lost.count; i++) {
        const struct ox_kv_pair *object = &objects->lost.pairs[i];
        bool given_up = ox_kv_find(&objects->given_up, object->key) != NULL;
        if (s->how.accept_loss && !given_up)
            loss_search_leave(s, object->key, -1, "this object was not given up; run the command again");
        s->reserved++;
        if (s->lost_count++ < DATA_ITEMS_MAX)
            json_array_append_new(s->lost, search_object_json(object, given_up));
    }
    if (q->err != OX_OK && (objects->accepted.count > 0 || !search_is_unanswered(q->err)))
        loss_search_leave(s, search_name(s), -1, ox_err_text(q->err));
    return OX_GOTO(q, search_walk);
}

static ox_step search_objects_found(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    struct ox_place_give_up *objects = &s->objects;
    struct ox_place *place = ox_router_place(s->st->p.router, s->place);
    for (size_t i = 0; q->err == OX_OK && s->how.accept_loss && i < OX_MIN(objects->lost.count, DATA_ITEMS_MAX); i++) {
        json_auto_t *row = search_object_json(&objects->lost.pairs[i], false);
        if (loss_listed_covers(s->listed, row))
            ox_kv_add(&objects->accepted, objects->lost.pairs[i].key, "");
    }
    if (!place || objects->accepted.count == 0)
        return OX_GOTO(q, search_list_objects);
    ox_kv_fini(&objects->lost);
    ox_seq_bind(q, &objects->op, "storage.loss.give_up_objects");
    ox_place_give_up(place, objects);
    return OX_WAIT(q, search_list_objects);
}

// A release gives ledgers up whole. It would take every open ledger, because a lost object hides their ends.
static ox_step search_require_objects(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    if (s->objects.lost.count == 0)
        return q->err == OX_OK || search_is_unanswered(q->err) ? OX_GOTO(q, search_walk) : OX_FINISH(q, q->err);
    loss_search_leave(s, s->objects.lost.pairs[0].key, -1,
                      "this journal object is lost; run give-up first, which keeps the entries that can be read");
    return OX_FINISH(q, OX_OK);
}

// A damaged row hides the ends of all open ledgers of its journal, and the walk would give those up whole.
static ox_step search_objects_listed(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    if (q->err != OX_E_LEDGER_END_DAMAGED)
        return s->release ? search_require_objects(q) : search_objects_found(q);
    loss_search_leave(
        s, search_name(s), -1,
        "a row of fast writes is damaged; stop all brokers and run oxbowd --restore-metadata, which keeps "
        "the entries that can be read");
    return OX_FINISH(q, OX_OK);
}

static ox_step search_objects(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    struct ox_place *place = ox_router_place(s->st->p.router, s->place);
    if (!place || (s->release && !s->how.accept_loss))
        return OX_GOTO(q, search_walk);
    ox_seq_bind(q, &s->objects.op, "storage.loss.find_objects");
    ox_place_give_up(place, &s->objects);
    return OX_WAIT(q, search_objects_listed);
}

// ---- the place

// Storage that answers, but does not match the metadata, may hold every entry. The error names the remedy.
static bool search_is_mismatch(const struct ox_storage *st, const struct storage_place *p, enum ox_err err)
{
    bool damaged = err == OX_E_CORRUPT && !storage_caps(st, p).remote;
    return !damaged && (err == OX_E_CORRUPT || err == OX_E_CONFLICT || err == OX_E_UNSUPPORTED);
}

// Storage that somebody else has locked is not gone.
static ox_step search_opened(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    struct storage_place *p = storage_place_find(s->st, search_name(s));
    bool closed = p && p->index == s->place && !ox_router_place(s->st->p.router, s->place);
    if (q->err != OX_OK) {
        bool unknown = s->opening.meta_failed || q->err == OX_E_LOCKED || q->err == OX_E_SHUTDOWN;
        s->mismatched = closed && p->uri && search_is_mismatch(s->st, p, q->err);
        unknown |= s->mismatched && ox_storage_uri_is_bucket(p->uri);
        return closed && unknown ? OX_FINISH(q, q->err) : OX_GOTO(q, search_objects);
    }
    if (closed) {
        storage_place_attach(s->st, p, s->opening.place);
        return OX_GOTO(q, search_objects);
    }
    ox_seq_bind(q, &s->close, "storage.loss.close");
    ox_place_close(s->opening.place, &s->close);
    return OX_WAIT(q, search_objects);
}

// A bucket that is down fails reads without sending them, until a probe succeeds. Such a failure is evidence only once
// a probe has been sent after the start of the pass.
static ox_step search_await_return(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    struct ox_place *place = ox_router_place(s->st->p.router, s->place);
    struct ox_capacity capacity = {0};
    if (s->st->stopping)
        return OX_FINISH(q, OX_E_SHUTDOWN);
    if (place)
        ox_place_capacity(place, &capacity);
    if (!capacity.unreachable || s->waited_ns >= RETURN_NS)
        return OX_GOTO(q, search_objects);
    s->waited_ns += RETURN_POLL_NS;
    return OX_SLEEP(q, RETURN_POLL_NS, search_await_return);
}

// That the place was closed some time ago is no evidence: it may be back, or an operator may have closed it.
static ox_step search_open(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    const struct storage_place *p = storage_place_find(s->st, search_name(s));
    if (!p || ox_router_place(s->st->p.router, s->place))
        return s->how.accept_loss ? OX_GOTO(q, search_await_return) : OX_GOTO(q, search_objects);
    ox_seq_bind(q, &s->opening.op, "storage.loss.open");
    storage_opening_start(&s->st->p, &s->opening, p->name, p->uri, p->identity);
    return OX_WAIT(q, search_opened);
}

void loss_search_start(struct loss_search *s)
{
    s->lost = json_array();
    s->promoted = json_array();
    s->left = json_array();
    s->listed = loss_listed_index(s->how.ledgers);
    ox_seq_start_op(&s->seq, s->st->p.loop, &s->op, "storage.loss", search_open, search_done);
}
