// upkeep.c - the leader's pass over the journals that are not wholly repacked.
#include "ledger/bucket/upkeep/upkeep.h"

#include <stdlib.h>
#include <string.h>

#include "ledger/bucket/core/note.h"
#include "ledger/bucket/core/touch.h"
#include "ledger/bucket/pack/merger.h"
#include "ledger/bucket/pack/repack.h"
#include "ledger/bucket/repair/repair.h"
#include "ledger/bucket/write/fence.h"
#include "ledger/bucket/write/writer.h"

#define PASS_INTERVAL_NS (10 * OX_SEC)
#define PRUNE_INTERVAL_NS (300 * OX_SEC)
#define RETRY_MAX_NS (300 * OX_SEC)

// A journal whose repack has failed. Each attempt reads its objects again, so the attempts become rare.
struct setback {
    struct ox_map_node node;
    struct ox_backoff backoff;
    uint64_t retry_ns;
    bool damaged; // the last attempt has met a missing or damaged object
};

struct bp_upkeep {
    bool passing;
    bool damaged; // a journal that the last pass has listed has such a setback
    uint64_t next_pass_ns;
    uint64_t next_scan_ns, next_prune_ns; // 0 before the first upkeep
    struct ox_map setbacks;               // by journal
};

struct pass {
    struct bp_job job;
    struct ox_meta_children pending;
    size_t next;
    struct bp_index *index; // of the journal at hand
    struct ox_op step;
};

static ox_step pass_next(struct ox_seq *s);

static struct setback *setback_find(const struct bp_upkeep *u, uint64_t journal)
{
    return CONTAINER_OR_NULL(ox_map_find_u64(&u->setbacks, journal), struct setback, node);
}

static void setback_free(struct bp_upkeep *u, struct setback *setback)
{
    ox_map_remove(&u->setbacks, &setback->node);
    ox_free(setback);
}

static ox_step pass_repacked(struct ox_seq *s)
{
    struct pass *pass = bp_job_of(s);
    struct bp_upkeep *u = pass->job.place->upkeep;
    struct setback *setback = setback_find(u, pass->index->journal);
    if (s->err != OX_OK && !setback) {
        setback = ox_malloc(sizeof *setback);
        ox_map_put_u64(&u->setbacks, &setback->node, pass->index->journal);
    }
    if (setback)
        setback->damaged = s->err == OX_E_CORRUPT;
    if (setback && s->err != OX_OK)
        setback->retry_ns = ox_now_ns(s->loop) + ox_backoff_next(&setback->backoff, s->loop, PASS_INTERVAL_NS, RETRY_MAX_NS);
    else if (setback)
        setback_free(u, setback);
    return OX_GOTO(s, pass_next);
}

// A damaged node goes on to the repack, which reports it.
static ox_step pass_repack(struct ox_seq *s)
{
    struct pass *pass = bp_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_CORRUPT && s->err != OX_E_UNSUPPORTED)
        return OX_GOTO(s, pass_next);
    ox_seq_bind(s, &pass->step, "bucket.upkeep.repack");
    bp_repack(pass->index, &pass->step);
    return OX_WAIT(s, pass_repacked);
}

static bool pass_has_damage(const struct pass *pass)
{
    for (size_t i = 0; i < pass->pending.count; i++) {
        const struct setback *setback = setback_find(pass->job.place->upkeep, strtoull(pass->pending.names[i], NULL, 16));
        if (setback && setback->damaged)
            return true;
    }
    return false;
}

static bool pass_is_due(const struct bp_place *p, const char *name, uint64_t *ret_journal)
{
    if (strlen(name) != 16 || strspn(name, "0123456789abcdef") != 16)
        return false;
    *ret_journal = strtoull(name, NULL, 16);
    const struct setback *setback = setback_find(p->upkeep, *ret_journal);
    return !bp_journal_is_current(p, *ret_journal) && (!setback || ox_now_ns(p->place.loop) >= setback->retry_ns);
}

static ox_step pass_next(struct ox_seq *s)
{
    struct pass *pass = bp_job_of(s);
    struct bp_place *p = pass->job.place;
    bp_index_unref(&pass->index);
    while (pass->next < pass->pending.count && !bp_stopping(p)) {
        uint64_t journal;
        if (!pass_is_due(p, pass->pending.names[pass->next++], &journal))
            continue;
        pass->index = bp_index_ref(p, journal);
        ox_seq_bind(s, &pass->step, "bucket.upkeep.seal");
        bp_seal_abandoned(pass->index, &pass->step);
        return OX_WAIT(s, pass_repack);
    }
    p->upkeep->damaged = pass_has_damage(pass);
    return OX_FINISH(s, OX_OK);
}

static ox_step pass_list(struct ox_seq *s)
{
    struct pass *pass = bp_job_of(s);
    ox_seq_bind(s, &pass->pending.op, "bucket.upkeep.list");
    ox_meta_childrenf(pass->job.place->meta, &pass->pending, "%s/pending", pass->job.place->root);
    return OX_THEN(s, pass_next);
}

static void pass_fini(struct bp_job *job)
{
    ox_meta_children_fini(&CONTAINER_OF(job, struct pass, job)->pending);
    job->place->upkeep->passing = false;
    job->place->upkeep->next_pass_ns = ox_now_ns(job->seq.loop) + PASS_INTERVAL_NS;
}

// True `first_ns` after the first call, and then once in each interval.
static bool upkeep_is_due(const struct bp_place *p, uint64_t *next_ns, uint64_t first_ns, uint64_t interval_ns)
{
    uint64_t now_ns = ox_now_ns(p->place.loop);
    if (*next_ns == 0)
        *next_ns = now_ns + first_ns;
    if (now_ns < *next_ns)
        return false;
    *next_ns = now_ns + interval_ns;
    return true;
}

void bp_upkeep(struct ox_place *place)
{
    struct bp_place *p = bp_place_of(place);
    struct bp_upkeep *u = p->upkeep;
    if (bp_stopping(p) || bp_writable(p, NULL) != OX_OK)
        return;
    bp_sweep_if_due(p);
    if (upkeep_is_due(p, &u->next_scan_ns, p->config.window_ns, p->config.sweep_interval_ns))
        bp_merger_scan(p);
    if (upkeep_is_due(p, &u->next_prune_ns, PRUNE_INTERVAL_NS, PRUNE_INTERVAL_NS))
        bp_touches_prune(p);
    if (!u->passing && ox_now_ns(place->loop) >= u->next_pass_ns) {
        u->passing = true;
        bp_notes_settle(p, NULL);
        (void)bp_job_start(p, sizeof(struct pass), NULL, "bucket.upkeep", pass_list, pass_fini);
    }
}

// A former leader no longer learns of a repair.
bool bp_upkeep_has_damage(const struct bp_place *p)
{
    const struct bp_upkeep *u = p->upkeep;
    return u->damaged && (u->passing || ox_now_ns(p->place.loop) < u->next_pass_ns + PASS_INTERVAL_NS);
}

void bp_upkeep_retry(struct bp_upkeep *u)
{
    OX_MAP_EACH_OF(&u->setbacks, struct setback, node, setback)
        setback_free(u, setback);
}

struct bp_upkeep *bp_upkeep_new(void)
{
    return ox_malloc(sizeof(struct bp_upkeep));
}

void bp_upkeep_free(struct bp_upkeep *u)
{
    bp_upkeep_retry(u);
    ox_free(u);
}
