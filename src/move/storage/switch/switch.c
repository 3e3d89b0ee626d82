// switch.c - which place is active is changed by one compare-and-set on the directive; everything else follows from it.
#include <inttypes.h>
#include <string.h>

#include "io/age.h"
#include "move/storage/switch/control_int.h"

struct switching {
    struct ox_seq seq;
    struct ox_storage *st;
    struct ox_storage_call *call;
    char *target;
    bool supersede, rollback, in_place;
    bool repeated; // the rollback was made before: `next` is its directive
    struct storage_precheck check;
    struct storage_directive present, next; // the directive that is replaced, and the new one
    struct ox_meta_get get;
    struct storage_put put;
    struct ox_op op;
};

static ox_step switch_precheck(struct ox_seq *s);
static ox_step switch_checked(struct ox_seq *s);
static ox_step switch_write(struct ox_seq *s);
static ox_step switch_written(struct ox_seq *s);
static ox_step switch_noted(struct ox_seq *s);

static struct switching *switch_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct switching, seq);
}

static json_t *switch_json(const struct storage_directive *d, const char *target, bool noop)
{
    json_t *answer = json_pack("{s:s?,s:I,s:s,s:s?}", "switchId", d->switch_id, "epoch", (json_int_t)d->epoch, "target",
                               target, "previous", d->previous);
    if (noop)
        json_object_set_new(answer, "noop", json_true());
    return answer;
}

static json_t *switch_answer(const struct switching *w)
{
    json_t *answer = switch_json(&w->next, w->next.target, w->repeated);
    if (w->rollback)
        json_object_set_new(answer, "rollback", json_true());
    return answer;
}

static void switch_done(struct ox_seq *s, enum ox_err err)
{
    struct switching *w = switch_of(s);
    if (w->st->busy && !strcmp(w->st->busy, "switch"))
        storage_turn_give(w->st);
    storage_reread(w->st);
    if (err == OX_OK)
        storage_call_answer(w->st, w->call, switch_answer(w));
    else
        storage_call_fail(w->st, w->call, err, "%s", "");
    storage_precheck_fini(&w->check);
    storage_directive_fini(&w->present);
    storage_directive_fini(&w->next);
    ox_free(w->target);
    ox_free(w);
}

static ox_step switch_refuse(struct ox_seq *s, enum ox_err err, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    ox_str_addv(&switch_of(s)->call->why, format, args);
    va_end(args);
    return OX_FINISH(s, err);
}

// To where we are already: what had failed is tried again.
static void switch_noop(struct ox_storage *st, struct ox_storage_call *c, const char *target)
{
    json_t *answer = switch_json(&st->directive, target, true);
    if (st->state == STORAGE_DONE_WITH_FAILURES || st->state == STORAGE_ABORTED) {
        storage_failures_clear(st);
        st->state = STORAGE_RUNNING;
        storage_header_save(st);
    }
    ox_ml_follow(st->factory);
    storage_orchestrate(st);
    storage_call_answer(st, c, answer);
}

static struct switching *switch_new(struct ox_storage *st, struct ox_storage_call *c)
{
    struct switching *w = ox_malloc(sizeof *w);
    w->st = st;
    w->call = c;
    w->next.version = -1;
    storage_directive_copy(&w->present, &st->directive);
    return w;
}

void ox_storage_switch(struct ox_storage *st, struct ox_storage_call *c, const char *target, bool supersede)
{
    if (!storage_call_begin(st, c))
        return;
    if (!storage_place_find(st, target)) {
        storage_call_fail(st, c, OX_E_NO_PLACE, "no storage is registered as %s: register it first", target);
        return;
    }
    if (!strcmp(target, storage_active(st))) {
        switch_noop(st, c, target);
        return;
    }
    if (!storage_turn_take(st, c, "switch"))
        return;
    struct switching *w = switch_new(st, c);
    w->target = ox_strdup(target);
    w->supersede = supersede;
    ox_seq_start(&w->seq, st->p.loop, "storage.switch", switch_precheck, switch_done);
}

void storage_switch_in_place(struct ox_storage *st, struct ox_storage_call *c)
{
    OX_ASSERT(st->activated && !st->directive.switch_id);
    if (!storage_call_begin(st, c) || !storage_turn_take(st, c, "switch"))
        return;
    struct switching *w = switch_new(st, c);
    w->target = ox_strdup(storage_active(st));
    w->in_place = true;
    ox_seq_start(&w->seq, st->p.loop, "storage.switch.in_place", switch_write, switch_done);
}

static ox_step rollback_decide(struct ox_seq *s)
{
    struct switching *w = switch_of(s);
    const char *previous = w->present.previous;
    w->repeated = w->present.rollback;
    if (w->repeated) {
        storage_directive_copy(&w->next, &w->present);
        return OX_FINISH(s, OX_OK);
    }
    if (!previous || !storage_place_find(w->st, previous))
        return switch_refuse(s, OX_E_CONFLICT, "there is nothing to roll back to: %s%s",
                             previous ? previous : "no switch was made yet",
                             previous ? " was unregistered; register another one and switch to it" : "");
    w->target = ox_strdup(previous);
    return OX_GOTO(s, switch_precheck);
}

static ox_step rollback_read(struct ox_seq *s)
{
    struct switching *w = switch_of(s);
    struct storage_directive stored = {0};
    if (s->err == OX_E_NOT_FOUND)
        return OX_GOTO(s, rollback_decide);
    if (s->err != OX_OK)
        return switch_refuse(s, s->err, "the last switch cannot be read from the metadata store (%s): try again",
                             ox_err_text(s->err));
    enum ox_err err = storage_directive_read(w->get.value, w->get.stat.version, &stored);
    if (err == OX_OK && !stored.partial && stored.epoch > w->present.epoch)
        storage_directive_copy(&w->present, &stored);
    storage_directive_fini(&stored);
    ox_buf_unref(&w->get.value);
    return OX_GOTO(s, rollback_decide);
}

// The stored directive says what is undone. This broker may not follow it yet: another one has just written it, the
// outcome of a write was unknown, or its target cannot be opened here.
static ox_step rollback_begin(struct ox_seq *s)
{
    struct switching *w = switch_of(s);
    storage_read(w->st, s, &w->get, storage_path(w->st, "switch-target"));
    return OX_WAIT(s, rollback_read);
}

void ox_storage_rollback(struct ox_storage *st, struct ox_storage_call *c)
{
    if (!storage_call_begin(st, c) || !storage_turn_take(st, c, "switch"))
        return;
    struct switching *w = switch_new(st, c);
    w->supersede = w->rollback = true;
    ox_seq_start(&w->seq, st->p.loop, "storage.rollback", rollback_begin, switch_done);
}

static ox_step switch_precheck(struct ox_seq *s)
{
    struct switching *w = switch_of(s);
    ox_seq_bind(s, &w->check.op, "storage.switch.precheck");
    storage_precheck_run(w->st, &w->check, w->target, w->supersede);
    return OX_WAIT(s, switch_checked);
}

static ox_step switch_checked(struct ox_seq *s)
{
    struct switching *w = switch_of(s);
    struct ox_storage *st = w->st;
    if (s->err != OX_OK)
        return switch_refuse(s, s->err, "the precheck of %s was interrupted: %s", w->target, ox_err_text(s->err));
    if (!w->check.ready) {
        st->control->switch_refused.value++;
        return switch_refuse(s, OX_E_CONFLICT, "%s is not ready, nothing has changed: %s", w->target,
                             ox_str_get(&w->check.why));
    }
    OX_CRASHPOINT(s->loop, "switch.after_precheck");
    return OX_GOTO(s, switch_write);
}

static ox_step switch_write(struct ox_seq *s)
{
    struct switching *w = switch_of(s);
    struct ox_storage *st = w->st;
    w->next = (struct storage_directive){
        .version = -1,
        .epoch = w->present.epoch + 1,
        .rollback = w->rollback,
        .target = ox_strdup(w->target),
        .previous = w->in_place ? NULL : ox_strdup(w->present.target ? w->present.target : storage_active(st)),
        .origin = ox_asprintf("http://%s", st->p.config.broker),
        .switch_id = ox_asprintf("%016" PRIx64 "%016" PRIx64, ox_loop_random(s->loop), ox_loop_random(s->loop)),
        .ts_ms = ox_age_stamp_ms(s->loop),
    };
    // The watch may have written the same directive again during the precheck.
    int64_t version = w->present.epoch == st->directive.epoch ? st->directive.version : w->present.version;
    w->put.guard = w->check.poll.alone;
    storage_put(st, s, &w->put, storage_path(st, "switch-target"), storage_directive_text(&w->next),
                version >= 0 ? version : OX_META_ABSENT);
    return OX_WAIT(s, switch_written);
}

static ox_step switch_unwritten(struct ox_seq *s)
{
    struct switching *w = switch_of(s);
    w->st->control->switch_lost.value++;
    if (s->err == OX_E_CONFLICT)
        return switch_refuse(s, s->err, STORAGE_JOINED_WHY);
    if (s->err == OX_E_BAD_VERSION)
        return switch_refuse(
            s, OX_E_CONFLICT,
            "a concurrent switch came first, so the switch to %s changed nothing: check `oxbowctl storage "
            "status`, then try again",
            w->target);
    return switch_refuse(s, s->err,
                         "the metadata store does not answer (%s): check with `oxbowctl storage status` whether "
                         "the switch to %s was made",
                         ox_err_text(s->err), w->target);
}

static ox_step switch_written(struct ox_seq *s)
{
    struct switching *w = switch_of(s);
    struct ox_storage *st = w->st;
    if (s->err != OX_OK)
        return switch_unwritten(s);
    OX_CRASHPOINT(s->loop, "switch.after_directive");
    w->next.version = w->put.version;
    st->control->switch_ok.value++;
    storage_turn_give(st);
    const struct storage_place *p = storage_place_find(st, w->target);
    if (!p || !ox_router_place(st->p.router, p->index)) // closed since the precheck: the watch opens it again, then follows
        return OX_FINISH(s, OX_OK);
    storage_adopt(st, &w->next);
    ox_seq_bind(s, &w->op, "storage.switch.header");
    storage_header_wait(st, &w->op);
    return OX_WAIT(s, switch_noted);
}

// The header is a note: the switch is made, whether it is written or not.
static ox_step switch_noted(struct ox_seq *s)
{
    return OX_FINISH(s, OX_OK);
}
