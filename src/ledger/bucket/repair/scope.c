// scope.c - finds the ledgers that a quick rebuild must examine, or that the bucket cannot tell.
#include <inttypes.h>
#include <stdlib.h>

#include "io/fan.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/core/roster.h"
#include "ledger/bucket/repair/rebuild_int.h"

#define TOUCHED_MAX 1000000u // each costs a listing

struct note {
    struct scope *scope;
    struct bp_key key;
    struct bp_get get;
};

struct scope {
    struct bp_job job;
    struct bp_findings *found;
    struct ox_meta_get generation;
    struct note *notes; // that are newer than the metadata
    size_t count, cap;
    struct ox_fan fan;
};

static ox_step scope_read_notes(struct ox_seq *s);
static ox_step scope_decide(struct ox_seq *s);

static ox_step scope_read_generation(struct ox_seq *s)
{
    struct scope *c = bp_job_of(s);
    ox_seq_bind(s, &c->generation.op, "bucket.scope.generation");
    ox_meta_getf(c->job.place->meta, &c->generation, OX_GENERATION_NODE_PREFIX "%s", c->job.place->place.identity);
    return OX_WAIT(s, scope_read_notes);
}

// A note that is empty, missing or damaged names every ledger.
static void note_read(struct ox_op *op)
{
    struct note *n = CONTAINER_OF(op, struct note, get.op);
    bp_written_decode(n->get.data, &n->scope->found->touched);
    ox_buf_unref(&n->get.data);
    ox_fan_done(&n->scope->fan, op->err);
}

static void note_start(struct ox_fan *fan, size_t item)
{
    struct note *n = &CONTAINER_OF(fan, struct scope, fan)->notes[item];
    ox_op_init(&n->get.op, fan->op.loop, note_read, "bucket.scope.note");
    bp_get_note(n->scope->job.place, &n->get, n->key);
}

// The node begins with the last generation that the metadata knows the bucket to have.
static ox_step scope_read_notes(struct ox_seq *s)
{
    struct scope *c = bp_job_of(s);
    const struct bp_key_list *listed = &c->found->touch_notes;
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    OX_CLEANUP(ox_free_ptr)
    char *text = c->generation.value.len ? ox_strndup((const char *)c->generation.value.data, c->generation.value.len) : NULL;
    int64_t known = text ? strtoll(text, NULL, 10) : 0;
    for (size_t i = 0; i < listed->count; i++)
        if (listed->items[i].entry > known)
            *OX_APPEND(c->notes, c->count, c->cap) = (struct note){.scope = c, .key = listed->items[i]};
    ox_seq_bind(s, &c->fan.op, "bucket.scope.notes");
    ox_fan_start(&c->fan, c->count, BP_LEDGERS_AT_ONCE, OX_FAN_STOP, note_start);
    return OX_THEN(s, scope_decide);
}

// Why the notes may lack a ledger, or NULL. The beats of a process that stores no notes stay until one says so.
static const char *scope_find_obstacle(const struct bp_findings *found)
{
    const struct bp_roster *roster = &found->place->roster;
    if (!found->all_beat)
        return "a broker without heartbeats may have used the bucket";
    for (size_t i = 0; i < roster->count; i++)
        if (!roster->items[i].beat.notes_touches)
            return "a broker of an earlier release has used the bucket";
    if (ox_ranges_has(&found->touched, INT64_MAX) || ox_ranges_count_in(&found->touched, 0, INT64_MAX - 1) > TOUCHED_MAX)
        return "the bucket does not name all ledgers that have changed since the metadata's generation";
    return NULL;
}

static ox_step scope_decide(struct ox_seq *s)
{
    struct bp_findings *found = ((struct scope *)bp_job_of(s))->found;
    const char *obstacle = scope_find_obstacle(found);
    found->request->is_quick = !obstacle;
    if (obstacle)
        ox_ranges_fini(&found->touched);
    ox_info(s->loop->log, "bucket.rebuild.scope", "place=%s scope=%s touched=%" PRIu64 " why=" OX_LOG_Q,
            found->place->place.name, obstacle ? "full" : "quick", ox_ranges_count_in(&found->touched, 0, INT64_MAX - 1),
            obstacle ? obstacle : "the bucket names the ledgers that have changed");
    return OX_FINISH(s, OX_OK);
}

static void scope_fini(struct bp_job *job)
{
    struct scope *c = CONTAINER_OF(job, struct scope, job);
    ox_buf_unref(&c->generation.value);
    ox_free(c->notes);
}

void bp_findings_scope(struct bp_findings *found, struct ox_op *op)
{
    struct scope *c = bp_job_start(found->place, sizeof *c, op, "bucket.scope", scope_read_generation, scope_fini);
    c->found = found;
}
