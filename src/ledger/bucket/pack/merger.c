// merger.c - takes ledgers from the offers and from a scan, and merges them a few at a time.
#include "ledger/bucket/pack/merger.h"

#include "ledger/bucket/core/outdate.h"
#include "ledger/bucket/core/scan.h"
#include "ledger/bucket/pack/merge.h"

#define BATCH_MAX 4u
#define OFFERED_RANGES_MAX 50000u // further ledgers are left to the next scan
#define SCAN_IDS 1000u
#define GARBAGE_KEYS 500u // share an advance of the generation
#define PAUSE_MAX_NS (10 * OX_SEC)

// It exists while it has work.
struct bp_merger {
    struct bp_job job;
    struct ox_ranges offered; // ids that become ready at `due_ns`
    struct ox_ranges ready;
    uint64_t due_ns;
    bool scanning;
    int64_t scanned; // the last id of the scan so far, or -1
    struct bp_scan scan;
    struct bp_merge batch[BATCH_MAX];
    size_t batch_count;
    uint64_t began_ns; // the batch
    struct bp_keys garbage;
    size_t merges, sources; // since the last line in the log
    struct ox_op step;
};

static ox_step merger_next(struct ox_seq *s);

// Merges then fall between two repacks, and a ledger that is deleted right after its close is usually spared.
static uint64_t merger_delay_ns(const struct bp_merger *g)
{
    return g->job.place->config.window_ns / 2;
}

static void merger_add(struct bp_merger *g, int64_t id)
{
    if (g->offered.count == 0)
        g->due_ns = ox_now_ns(g->job.seq.loop) + merger_delay_ns(g);
    if (g->offered.count < OFFERED_RANGES_MAX)
        ox_ranges_add(&g->offered, id, id);
}

static ox_step merger_pause(struct bp_merger *g, uint64_t ns)
{
    if (bp_stopping(g->job.place))
        return OX_FINISH(&g->job.seq, OX_E_SHUTDOWN);
    return OX_PARK(&g->job.seq, &g->job.place->sleepers, ns, merger_next);
}

static ox_step merger_fail(struct bp_merger *g, enum ox_err err)
{
    const struct bp_place *p = g->job.place;
    if (!bp_stopping(p) && err != OX_E_SHUTDOWN)
        ox_warn(p->place.loop->log, "bucket.merge.failed", "place=%s error=%s why=" OX_LOG_Q, p->place.name,
                ox_err_name(err), ox_err_text(err));
    return merger_pause(g, merger_delay_ns(g));
}

// ---- deleting the sources

static ox_step merger_deleted(struct ox_seq *s)
{
    struct bp_merger *g = bp_job_of(s);
    if (s->err != OX_OK)
        return merger_fail(g, s->err);
    ox_info(s->loop->log, "bucket.merge.done", "place=%s chunks=%zu into=%zu", g->job.place->place.name, g->sources,
            g->merges);
    g->merges = g->sources = 0;
    return OX_GOTO(s, merger_next);
}

// Unlike other deletes, this one needs the advance even in a bucket that refuses uploads.
static ox_step merger_delete(struct ox_seq *s)
{
    struct bp_merger *g = bp_job_of(s);
    if (s->err != OX_OK || bp_is_wrong_bucket(g->job.place))
        return merger_fail(g, s->err != OX_OK ? s->err : OX_E_PLACE_CHANGED);
    OX_CRASHPOINT(s->loop, "bucket.merge.before_delete");
    g->garbage.is_final = true;
    ox_seq_bind(s, &g->step, "bucket.merger.delete");
    bp_delete_objects(g->job.place, &g->step, &g->garbage);
    return OX_WAIT(s, merger_deleted);
}

static ox_step merger_outdate(struct ox_seq *s)
{
    struct bp_merger *g = bp_job_of(s);
    ox_seq_bind(s, &g->step, "bucket.merger.outdate");
    bp_outdate_touched(g->job.place, &g->step, bp_keys_dup_ledgers(&g->garbage));
    return OX_WAIT(s, merger_delete);
}

// ---- a batch

static ox_step merger_batch_done(struct ox_seq *s)
{
    struct bp_merger *g = bp_job_of(s);
    enum ox_err failure = OX_OK;
    g->job.place->repacking = false;
    ox_op_finish_all(&g->job.place->repackers, OX_OK);
    for (const struct bp_merge *m = g->batch; m < g->batch + g->batch_count; m++) {
        enum ox_err err = m->op.err;
        g->merges += m->merged > 0;
        g->sources += m->merged;
        if (m->has_more)
            ox_ranges_add(&g->ready, m->id, m->id);
        if (err == OX_OK || err == OX_E_NO_LEDGER || err == OX_E_CORRUPT || err == OX_E_UNSUPPORTED)
            continue;
        merger_add(g, m->id);
        failure = err == OX_E_CONFLICT ? failure : err;
    }
    if (failure != OX_OK)
        return merger_fail(g, failure);
    return merger_pause(g, OX_MIN(ox_now_ns(s->loop) - g->began_ns + OX_MS, PAUSE_MAX_NS));
}

static ox_step merger_batch(struct ox_seq *s)
{
    struct bp_merger *g = bp_job_of(s);
    struct bp_place *p = g->job.place;
    if (p->repacking)
        return OX_PARK(s, &p->repackers, OX_FOREVER, merger_next);
    p->repacking = true;
    g->began_ns = ox_now_ns(s->loop);
    uint64_t width = OX_MAX(1u, OX_MIN(p->config.repack_bytes / 2 / p->config.chunk_bytes, BATCH_MAX));
    for (g->batch_count = 0; g->batch_count < width && g->ready.count > 0; g->batch_count++) {
        struct bp_merge *m = &g->batch[g->batch_count];
        *m = (struct bp_merge){.id = g->ready.items[0].first, .garbage = &g->garbage};
        (void)ox_ranges_remove(&g->ready, m->id, m->id);
        ox_seq_fork(s, &m->op, "bucket.merger.merge");
        bp_merge(p, m);
    }
    return OX_JOIN(s, merger_batch_done);
}

// ---- finding work

static ox_step merger_scanned(struct ox_seq *s)
{
    struct bp_merger *g = bp_job_of(s);
    if (s->err != OX_OK)
        return merger_fail(g, s->err);
    for (size_t i = 0; i < g->scan.count; i++)
        ox_ranges_add(&g->ready, g->scan.ids[i], g->scan.ids[i]);
    g->scanning = g->scan.count == SCAN_IDS;
    g->scanned = g->scanning ? g->scan.ids[g->scan.count - 1] : -1;
    return OX_GOTO(s, merger_next);
}

static ox_step merger_refill(struct ox_seq *s)
{
    struct bp_merger *g = bp_job_of(s);
    uint64_t now_ns = ox_now_ns(s->loop);
    if (g->offered.count > 0 && now_ns >= g->due_ns) {
        ox_ranges_fini(&g->ready);
        g->ready = g->offered;
        g->offered = (struct ox_ranges){0};
    }
    if (g->scanning) {
        ox_seq_bind(s, &g->scan.op, "bucket.merger.scan");
        bp_scan(g->job.place, &g->scan, g->scanned, SCAN_IDS);
        return OX_WAIT(s, merger_scanned);
    }
    if (g->ready.count > 0)
        return OX_GOTO(s, merger_batch);
    return g->offered.count > 0 ? merger_pause(g, g->due_ns - now_ns) : OX_FINISH(s, OX_OK);
}

static bool merger_may_run(struct bp_place *p)
{
    struct ox_bucket_user_info info = {.serving = !p->user};
    if (p->user)
        p->user->describe(p->user, &info);
    return info.serving && !info.restoring && p->meta->session == OX_META_CONNECTED && bp_writable(p, NULL) == OX_OK;
}

// An older copy of the bucket may have the sources, and lack the chunk that has replaced them.
static ox_step merger_next(struct ox_seq *s)
{
    struct bp_merger *g = bp_job_of(s);
    if (bp_is_wrong_bucket(g->job.place))
        bp_keys_fini(&g->garbage);
    if (bp_stopping(g->job.place) || !merger_may_run(g->job.place))
        return merger_pause(g, merger_delay_ns(g));
    if (g->garbage.count >= (g->ready.count > 0 ? GARBAGE_KEYS : 1))
        return OX_GOTO(s, merger_outdate);
    return g->ready.count > 0 ? OX_GOTO(s, merger_batch) : OX_GOTO(s, merger_refill);
}

static void merger_fini(struct bp_job *job)
{
    struct bp_merger *g = CONTAINER_OF(job, struct bp_merger, job);
    job->place->merger = NULL;
    ox_ranges_fini(&g->offered);
    ox_ranges_fini(&g->ready);
    bp_keys_fini(&g->garbage);
    ox_free(g->scan.ids);
}

static struct bp_merger *merger_get(struct bp_place *p)
{
    if (!p->merger) {
        p->merger = bp_job_start(p, sizeof *p->merger, NULL, "bucket.merger", merger_next, merger_fini);
        p->merger->scanned = -1;
    }
    return p->merger;
}

void bp_merger_offer(struct bp_place *p, int64_t id, const struct bp_node *node)
{
    struct bp_run run = bp_merge_choose(&p->config, node, 0);
    if (run.from < run.to)
        merger_add(merger_get(p), id);
}

void bp_merger_scan(struct bp_place *p)
{
    if (p->config.merge_chunks > 0)
        merger_get(p)->scanning = true;
}
