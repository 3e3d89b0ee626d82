// release.c - returns surplus spare files to the file system without stalling the journal.
//
// Freeing a file's blocks can hold up every sync on the disk, for tens of milliseconds per segment where the file system
// discards them. So a file is truncated in steps, with long pauses while the journal is busy. A busy journal reuses the
// waiting files, so they do not pile up.
#include "ledger/store/store_int.h"

#define RELEASE_STEP_BYTES (UINT64_C(4) << 20)
#define RELEASE_PAUSE_FACTOR 400U     // beside a busy journal, a pause is this many times as long as the step before it
#define RELEASE_CHECK_NS (50 * OX_MS) // a journal that writes nothing for this long is idle
#define RELEASE_SCARCE_PARTS 10U      // no pauses while less than this part of the disk is free above the reserve

struct release {
    struct ox_seq seq;
    struct ox_op op;
    struct store *store;
    char *path;
    struct ox_file *file;
    uint64_t bytes;    // left in the file
    uint64_t began_ns; // of the step under way
};

static ox_step release_open(struct ox_seq *q);
static ox_step release_step(struct ox_seq *q);

static struct release *release_of(struct ox_seq *q)
{
    return CONTAINER_OF(q, struct release, seq);
}

static bool release_is_wanted(const struct store *s)
{
    return s->spare_count > STORE_SPARES_MAX && !s->closing && !s->loop->dead;
}

static bool release_is_urgent(const struct store *s)
{
    return s->full || s->closing || s->space.available < s->cfg.reserve_bytes + s->space.total / RELEASE_SCARCE_PARTS;
}

// A file that could not be removed is found again at the next start.
static ox_step release_removed(struct ox_seq *q)
{
    struct release *r = release_of(q);
    if (q->err != OX_OK && q->err != OX_E_SHUTDOWN)
        ox_warn(r->store->log, "store.spare.not_removed", "file=" OX_LOG_Q " error=%s", r->path, ox_err_name(q->err));
    ox_free(r->path);
    return OX_GOTO(q, release_open);
}

static ox_step release_remove(struct ox_seq *q)
{
    struct release *r = release_of(q);
    if (r->file)
        ox_file_close(r->file);
    r->file = NULL;
    ox_seq_bind(q, &r->op, "remove spare");
    ox_fs_unlink(r->store->fs, &r->op, r->path);
    return OX_WAIT(q, release_removed);
}

static ox_step release_stepped(struct ox_seq *q)
{
    struct release *r = release_of(q);
    uint64_t now = ox_now_ns(q->loop);
    r->store->release_resume_ns = now + (now - r->began_ns) * RELEASE_PAUSE_FACTOR;
    return release_step(q);
}

static ox_step release_step(struct ox_seq *q)
{
    struct release *r = release_of(q);
    struct store *s = r->store;
    if (q->err != OX_OK || r->bytes == 0)
        return OX_GOTO(q, release_remove);
    r->began_ns = ox_now_ns(q->loop);
    bool busy = r->began_ns - s->journal.written_ns < RELEASE_CHECK_NS || !journal_idle(s);
    if (busy && r->began_ns < s->release_resume_ns && !release_is_urgent(s))
        return OX_SLEEP(q, RELEASE_CHECK_NS, release_step);
    r->bytes -= release_is_urgent(s) ? r->bytes : OX_MIN(r->bytes, RELEASE_STEP_BYTES);
    ox_seq_bind(q, &r->op, "truncate spare");
    ox_file_truncate(r->file, &r->op, r->bytes);
    return OX_WAIT(q, release_stepped);
}

static ox_step release_open(struct ox_seq *q)
{
    struct release *r = release_of(q);
    struct store *s = r->store;
    if (!release_is_wanted(s))
        return OX_FINISH(q, OX_OK);
    r->path = s->spares[--s->spare_count];
    ox_seq_bind(q, &r->op, "open spare");
    ox_file_open(s->fs, &r->op, OX_LANE_POOL, r->path, OX_OPEN_WRITE, &r->file, &r->bytes);
    return OX_WAIT(q, release_step);
}

static void release_done(struct ox_seq *q, enum ox_err err)
{
    (void)err;
    struct store *s = release_of(q)->store;
    ox_free(s->release);
    s->release = NULL;
    store_woken(s);
}

void release_kick(struct store *s)
{
    if (s->release && s->closing)
        ox_seq_wake(&s->release->seq, OX_OK);
    if (s->release || !release_is_wanted(s))
        return;
    s->release = ox_malloc(sizeof *s->release);
    s->release->store = s;
    ox_seq_start(&s->release->seq, s->loop, "release spares", release_open, release_done);
}
