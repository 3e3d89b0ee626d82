// roster.c - lists, reads and prunes the beats. One listing runs at a time.
#include "ledger/bucket/core/roster.h"

#include "ledger/bucket/core/heartbeat.h"
#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/core/outdate.h"

#define BEAT_BYTES_MAX (64u << 10)
#define LISTINGS_MAX 3u // a beat may be pruned between the listing and its read, or be damaged in transit

struct listing {
    struct bp_job job;
    bool prune;
    bool unreadable; // some beat was
    uint32_t attempts;
    uint64_t began_ns;
    size_t next; // index of the process whose beat is read
    struct bp_keys keys, obsolete;
    char key[BP_KEY_BYTES];
    struct ox_bucket_call call;
    struct ox_op outdate;
};

static ox_step listing_begin(struct ox_seq *s);
static ox_step listing_list(struct ox_seq *s);
static ox_step listing_get(struct ox_seq *s);

bool bp_process_may_run(const struct bp_place *p, const struct bp_process *process, uint64_t silence_ns)
{
    return process->id != p->heartbeat.process && !process->beat.ended && p->roster.listed_ns < process->heard_ns + silence_ns;
}

const struct bp_beat *bp_roster_find_newest(const struct bp_place *p)
{
    const struct bp_process *newest = NULL;
    for (size_t i = 0; i < p->roster.count; i++) {
        const struct bp_process *process = &p->roster.items[i];
        if (!newest || process->beat.term > newest->beat.term ||
            (process->beat.term == newest->beat.term && process->modified_ms > newest->modified_ms))
            newest = process;
    }
    return newest && newest->beat.address ? &newest->beat : NULL;
}

static struct bp_process *roster_get(struct bp_roster *roster, uint64_t id)
{
    for (size_t i = 0; i < roster->count; i++)
        if (roster->items[i].id == id)
            return &roster->items[i];
    struct bp_process *process = OX_APPEND(roster->items, roster->count, roster->cap);
    *process = (struct bp_process){.id = id};
    return process;
}

static void roster_drop_unlisted(struct bp_roster *roster)
{
    for (size_t i = roster->count; i-- > 0;) {
        if (roster->items[i].listed)
            continue;
        bp_beat_fini(&roster->items[i].beat);
        roster->items[i] = roster->items[--roster->count];
    }
}

static const struct bp_process *roster_get_by_key(struct bp_roster *roster, const char *key, uint64_t *ret_sequence)
{
    uint64_t id;
    bool parsed = bp_beat_key_parse(key, &id, ret_sequence);
    OX_ASSERT(parsed);
    return roster_get(roster, id);
}

// This process's own beats keep the address in the bucket. Two of them stay, for a listing that is under way.
static bool roster_is_obsolete(struct bp_place *p, const struct bp_process *process, uint64_t sequence)
{
    if (process->id == p->heartbeat.process)
        return sequence + 1 < process->sequence;
    return p->meta->session == OX_META_CONNECTED && bp_heartbeat_is_fresh(p) &&
           process->beat.term <= p->heartbeat.beat.term && !bp_process_may_run(p, process, BP_LEASE_OVER_NS);
}

// It needs no lease, because it must go on while the metadata store is down.
static ox_step listing_delete(struct ox_seq *s)
{
    struct listing *l = bp_job_of(s);
    ox_seq_bind(s, &l->call.op, "bucket.roster.prune");
    ox_bucket_delete_many(l->job.place->bucket, &l->call, (const char *const *)l->obsolete.items, l->obsolete.count);
    return OX_WAIT(s, ox_seq_end);
}

// Only its beats show that a process has changed ledgers without noting them, so a note of all ledgers replaces them.
static ox_step listing_prune(struct ox_seq *s)
{
    struct listing *l = bp_job_of(s);
    struct bp_place *p = l->job.place;
    struct ox_ranges touched = {0};
    for (size_t i = 0; l->prune && i < l->keys.count && l->obsolete.count < OX_BUCKET_KEYS_MAX; i++) {
        uint64_t sequence;
        const struct bp_process *process = roster_get_by_key(&p->roster, l->keys.items[i], &sequence);
        if (!roster_is_obsolete(p, process, sequence))
            continue;
        bp_keys_add(&l->obsolete, l->keys.items[i]);
        if (!process->beat.notes_touches && process->id != p->heartbeat.process)
            ox_ranges_add(&touched, 0, INT64_MAX);
    }
    if (touched.count == 0)
        return l->obsolete.count > 0 ? OX_GOTO(s, listing_delete) : OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &l->outdate, "bucket.roster.outdate");
    bp_outdate_touched(p, &l->outdate, touched);
    return OX_THEN(s, listing_delete);
}

static ox_step listing_got(struct ox_seq *s)
{
    struct listing *l = bp_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND && s->err != OX_E_END_OF_FILE)
        return OX_FINISH(s, s->err);
    l->unreadable |= bp_beat_decode(l->call.data, &l->job.place->roster.items[l->next++].beat) != OX_OK;
    return OX_GOTO(s, listing_get);
}

static ox_step listing_get(struct ox_seq *s)
{
    struct listing *l = bp_job_of(s);
    const struct bp_roster *roster = &l->job.place->roster;
    while (l->next < roster->count && roster->items[l->next].beat.address)
        l->next++;
    if (l->next == roster->count)
        return l->unreadable && l->attempts < LISTINGS_MAX ? OX_GOTO(s, listing_begin) : OX_GOTO(s, listing_prune);
    bp_beat_key(l->key, roster->items[l->next].id, roster->items[l->next].sequence);
    l->call.key = l->key;
    ox_seq_bind(s, &l->call.op, "bucket.roster.get");
    ox_bucket_get(l->job.place->bucket, &l->call, 0, BEAT_BYTES_MAX);
    return OX_WAIT(s, listing_got);
}

static void listing_note(struct listing *l, const struct ox_bucket_object *object)
{
    uint64_t id, sequence;
    if (!bp_beat_key_parse(object->key, &id, &sequence))
        return;
    bp_keys_add(&l->keys, object->key);
    struct bp_process *process = roster_get(&l->job.place->roster, id);
    process->listed = true;
    if (sequence <= process->sequence)
        return;
    bp_beat_fini(&process->beat);
    process->sequence = sequence;
    process->modified_ms = object->modified_ms;
    process->heard_ns = ox_now_ns(l->job.seq.loop);
}

static ox_step listing_listed(struct ox_seq *s)
{
    struct listing *l = bp_job_of(s);
    for (size_t i = 0; i < l->call.object_count; i++)
        listing_note(l, &l->call.objects[i]);
    if (l->call.next)
        return OX_GOTO(s, listing_list);
    roster_drop_unlisted(&l->job.place->roster);
    l->job.place->roster.listed_ns = l->began_ns;
    return OX_GOTO(s, listing_get);
}

static ox_step listing_list(struct ox_seq *s)
{
    struct listing *l = bp_job_of(s);
    l->call.key = BP_BEATS_PREFIX;
    ox_seq_bind(s, &l->call.op, "bucket.roster.list");
    ox_bucket_list(l->job.place->bucket, &l->call, l->call.next);
    return OX_THEN(s, listing_listed);
}

static ox_step listing_begin(struct ox_seq *s)
{
    struct listing *l = bp_job_of(s);
    struct bp_place *p = l->job.place;
    if (p->roster.reading && l->attempts == 0)
        return OX_PARK(s, &p->idle, OX_FOREVER, listing_begin);
    p->roster.reading = true;
    for (size_t i = 0; i < p->roster.count; i++)
        p->roster.items[i].listed = false;
    bp_keys_fini(&l->keys);
    l->attempts++;
    l->next = 0;
    l->unreadable = false;
    l->began_ns = ox_now_ns(s->loop);
    l->call.traffic = OX_BUCKET_READ;
    return OX_GOTO(s, listing_list);
}

static void listing_fini(struct bp_job *job)
{
    struct listing *l = CONTAINER_OF(job, struct listing, job);
    job->place->roster.reading = false;
    ox_bucket_call_fini(&l->call);
    bp_keys_fini(&l->keys);
    bp_keys_fini(&l->obsolete);
}

void bp_roster_read(struct bp_place *p, struct ox_op *op)
{
    (void)bp_job_start(p, sizeof(struct listing), op, "bucket.roster", listing_begin, listing_fini);
}

void bp_roster_prune(struct bp_place *p)
{
    struct listing *l = bp_job_start(p, sizeof *l, NULL, "bucket.roster", listing_begin, listing_fini);
    l->prune = true;
}

void bp_roster_fini(struct bp_place *p)
{
    for (size_t i = 0; i < p->roster.count; i++)
        bp_beat_fini(&p->roster.items[i].beat);
    ox_free(p->roster.items);
    ox_free(p->roster.why);
}
