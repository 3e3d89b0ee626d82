// search.c - one pass over the ledgers of a place: walks the metadata, and collects those that need a change.
#include "move/storage/loss/loss_int.h"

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
    return s->walk.err == OX_OK && !s->st->stopping && !(s->rule == LOSS_RULE_RELEASE && s->why.len > 0);
}

static void search_free_batch(struct loss_batch *b)
{
    ox_list_remove(&b->search->plan, &b->link);
    for (size_t i = 0; i < b->count; i++)
        loss_item_fini(&b->items[i]);
    ox_free(b->items);
    ox_free(b->log);
    ox_free(b);
}

void loss_search_fini(struct loss_search *s)
{
    while (s->plan.count > 0)
        search_free_batch(CONTAINER_OF(ox_list_first(&s->plan), struct loss_batch, link));
    json_decref(s->lost_objects);
    json_decref(s->left);
    json_decref(s->listed);
    ox_str_fini(&s->why);
    ox_str_fini(&s->reach.opening.why);
    ox_place_give_up_fini(&s->objects);
}

void loss_search_explain(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    if (q->err == OX_OK)
        return;
    ox_str_truncate(&s->why, 0);
    ox_str_addf(&s->why, "the ledgers of storage %s could not be checked: %s; try again", search_name(s),
                q->err == s->reach.opening.op.err ? ox_str_get(&s->reach.opening.why) : ox_err_text(q->err));
}

static ox_step search_walked(struct ox_seq *q)
{
    return OX_FINISH(q, search_of(q)->st->stopping ? OX_E_SHUTDOWN : q->err);
}

// The plan keeps only the logs that it lists or changes.
static void search_batch_read(struct ox_op *op)
{
    struct loss_batch *b = CONTAINER_OF(op, struct loss_batch, op);
    data_walk_job_end(&b->search->walk, op->err);
    for (size_t i = 0; i < b->count; i++)
        if (b->items[i].assessment.steps || b->items[i].lost || b->items[i].promoted)
            return;
    search_free_batch(b);
}

static void search_visit(void *ctx, const struct ox_ml_walk *w)
{
    struct loss_search *s = ctx;
    struct loss_batch *b = ox_malloc(sizeof *b);
    *b = (struct loss_batch){.search = s, .log = ox_strdup(w->log)};
    ox_list_push_back(&s->plan, &b->link);
    if (w->log_err != OX_OK)
        loss_plan_leave(s, w->log, -1, "its metadata cannot be decoded, so its ledgers are not known", NULL);
    for (size_t i = 0; i < w->count; i++) {
        const struct ox_ml_found *f = &w->found[i];
        bool is_wanted = s->rule == LOSS_RULE_RELEASE || loss_listed_mentions(s->listed, f->where.id);
        if (storage_lost_stamp(s->st, f))
            loss_plan_leave(s, w->log, f->where.id, "its metadata does not say which storage holds it", NULL);
        else if (is_wanted && loss_count_locations(f, search_name(s)) > 0)
            loss_item_init(OX_APPEND(b->items, b->count, b->cap), b, f);
    }
    data_walk_job_begin(&s->walk);
    ox_op_init(&b->op, s->st->p.loop, search_batch_read, "storage.loss.read");
    loss_items_read(b, &b->op);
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
        if (s->accept_loss && !given_up)
            loss_plan_leave(s, object->key, -1, "this object was not given up; run the command again", NULL);
        s->changed |= given_up;
        if (s->lost_count++ < DATA_ITEMS_MAX)
            json_array_append_new(s->lost_objects, search_object_json(object, given_up));
    }
    if (q->err != OX_OK && (objects->accepted.count > 0 || !search_is_unanswered(q->err)))
        loss_plan_leave(s, search_name(s), -1, ox_err_text(q->err), NULL);
    return OX_GOTO(q, search_walk);
}

static ox_step search_objects_found(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    struct ox_place_give_up *objects = &s->objects;
    struct ox_place *place = ox_router_place(s->st->p.router, s->place);
    for (size_t i = 0; q->err == OX_OK && s->accept_loss && i < OX_MIN(objects->lost.count, DATA_ITEMS_MAX); i++) {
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
    loss_plan_leave(s, s->objects.lost.pairs[0].key, -1,
                    "this journal object is lost; run give-up first, which keeps the entries that can be read", NULL);
    return OX_FINISH(q, OX_OK);
}

// A damaged row hides the ends of all open ledgers of its journal, and the walk would give those up whole.
static ox_step search_objects_listed(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    if (q->err != OX_E_LEDGER_END_DAMAGED)
        return s->rule == LOSS_RULE_RELEASE ? search_require_objects(q) : search_objects_found(q);
    loss_plan_leave(s, search_name(s), -1,
                    "a row of fast writes is damaged; stop all brokers and run oxbowd --restore-metadata, which keeps "
                    "the entries that can be read",
                    NULL);
    return OX_FINISH(q, OX_OK);
}

static ox_step search_objects(struct ox_seq *q)
{
    struct loss_search *s = search_of(q);
    struct ox_place *place = ox_router_place(s->st->p.router, s->place);
    if (!place || (s->rule == LOSS_RULE_RELEASE && !s->accept_loss))
        return OX_GOTO(q, search_walk);
    ox_seq_bind(q, &s->objects.op, "storage.loss.find_objects");
    ox_place_give_up(place, &s->objects);
    return OX_WAIT(q, search_objects_listed);
}

static ox_step search_reach(struct ox_seq *q)
{
    return loss_reach(search_of(q), q, search_objects);
}

void loss_search_start(struct loss_search *s)
{
    s->lost_objects = json_array();
    s->left = json_array();
    ox_list_init(&s->plan);
    ox_list_init(&s->reach.waiters);
    ox_seq_start_op(&s->seq, s->st->p.loop, &s->op, "storage.loss", search_reach, loss_search_explain);
}
