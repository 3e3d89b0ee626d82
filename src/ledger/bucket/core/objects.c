// objects.c - reads ranges and footers, and deletes objects.
#include "ledger/bucket/core/objects.h"

#include <stdio.h>

#include "base/text.h"
#include "bucket/retry.h"
#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/core/outdate.h"

#define FOOTER_GUESS_BYTES (32u << 10)   // holds the sections of about 1,500 ledgers
#define SUMMARY_GUESS_BYTES (160u << 10) // holds the footer and the summary of about 1,000 busy ledgers
#define FOOTER_BYTES_MAX (64u << 20)
#define NOTE_BYTES_MAX (1u << 20)
#define NOTE_READS_MAX 4u // of a damaged note, because the damage may have happened in transit
#define DELETE_TIMEOUT_NS (15 * OX_SEC)
#define DELETE_QUICK_NS OX_SEC
#define DELETE_SLOW_NS (4 * OX_SEC) // close to the limit of a first attempt
#define DELETE_KEYS_MIN 4u

struct getter {
    struct bp_job job;
    struct bp_get *get;
    bool footer, summary, note, repeated;
    uint32_t offset, note_reads;
    size_t bytes;
    struct ox_bucket_call call;
    struct ox_op check;
};

static ox_step getter_send(struct ox_seq *s);

static ox_step getter_fail(struct getter *g, enum ox_err err, const char *cause)
{
    bp_explain(g->get->why, "object %s: %s", g->get->key, cause);
    return OX_FINISH(&g->job.seq, err);
}

static ox_step getter_missing(struct ox_seq *s)
{
    if (s->err != OX_OK)
        return getter_fail(bp_job_of(s), s->err, ox_err_text(s->err));
    return getter_fail(bp_job_of(s), OX_E_NOT_FOUND, "it is missing from the bucket");
}

// The footer says where the records end, so the bytes of an entry are never taken for a summary.
static ox_step getter_take_summary(struct getter *g)
{
    struct ox_buf suffix = g->call.data;
    uint64_t footer_bytes = bp_envelope_bytes(suffix);
    uint64_t needed = g->call.object_bytes - OX_MIN(bp_footer_offset(&g->get->footer), g->call.object_bytes);
    if (needed > g->bytes && needed <= FOOTER_BYTES_MAX) {
        bp_footer_fini(&g->get->footer);
        g->bytes = needed;
        return OX_GOTO(&g->job.seq, getter_send);
    }
    if (needed > footer_bytes && needed <= suffix.len)
        g->get->data = ox_buf_sub(suffix, suffix.len - needed, needed - footer_bytes);
    return OX_FINISH(&g->job.seq, OX_OK);
}

// Damage may have happened in transit, so only the second failure counts.
static ox_step getter_decode(struct getter *g)
{
    uint64_t needed = bp_envelope_bytes(g->call.data);
    if (needed > g->bytes && needed <= OX_MIN(g->call.object_bytes, FOOTER_BYTES_MAX)) {
        g->bytes = needed;
        return OX_GOTO(&g->job.seq, getter_send);
    }
    enum ox_err err = bp_footer_decode(g->call.data, &g->get->footer);
    if (err == OX_OK)
        return g->summary ? getter_take_summary(g) : OX_FINISH(&g->job.seq, OX_OK);
    if (g->repeated)
        return getter_fail(g, err, err == OX_E_CORRUPT ? "its footer is damaged" : "its footer has a newer format");
    g->repeated = true;
    return OX_GOTO(&g->job.seq, getter_send);
}

static ox_step getter_answered(struct ox_seq *s)
{
    struct getter *g = bp_job_of(s);
    if (s->err == OX_E_NOT_FOUND && g->note)
        return OX_FINISH(s, OX_OK);
    if (s->err == OX_E_NOT_FOUND) {
        ox_seq_bind(s, &g->check, "bucket.get.identity");
        bp_identity_check(g->job.place, &g->check, g->get->traffic, 0);
        return OX_WAIT(s, getter_missing);
    }
    if (s->err != OX_OK && s->err != OX_E_END_OF_FILE)
        return getter_fail(g, s->err, g->call.why);
    if (g->footer)
        return getter_decode(g);
    if (g->note && g->call.data.len > 0 && !bp_envelope_is_intact(g->call.data) && ++g->note_reads < NOTE_READS_MAX)
        return OX_GOTO(s, getter_send);
    g->get->data = ox_buf_ref(g->call.data);
    return OX_FINISH(s, OX_OK);
}

static ox_step getter_send(struct ox_seq *s)
{
    struct getter *g = bp_job_of(s);
    ox_seq_bind(s, &g->call.op, "bucket.get.send");
    if (g->footer)
        ox_bucket_get_suffix(g->job.place->bucket, &g->call, g->bytes);
    else
        ox_bucket_get(g->job.place->bucket, &g->call, g->offset, g->bytes);
    return OX_WAIT(s, getter_answered);
}

static void getter_fini(struct bp_job *job)
{
    ox_bucket_call_fini(&CONTAINER_OF(job, struct getter, job)->call);
}

static struct getter *getter_start(struct bp_place *p, struct bp_get *get, size_t bytes)
{
    struct getter *g = bp_job_start(p, sizeof *g, &get->op, "bucket.get", getter_send, getter_fini);
    g->get = get;
    g->bytes = bytes;
    g->call = (struct ox_bucket_call){.traffic = get->traffic, .key = get->key};
    return g;
}

void bp_get_range(struct bp_place *p, struct bp_get *get, uint32_t offset, size_t bytes)
{
    getter_start(p, get, bytes)->offset = offset;
}

void bp_get_footer(struct bp_place *p, struct bp_get *get)
{
    getter_start(p, get, FOOTER_GUESS_BYTES)->footer = true;
}

void bp_get_summary(struct bp_place *p, struct bp_get *get)
{
    struct getter *g = getter_start(p, get, SUMMARY_GUESS_BYTES);
    g->footer = g->summary = true;
}

void bp_get_note(struct bp_place *p, struct bp_get *get, struct bp_key note)
{
    bp_key_format(get->key, note);
    getter_start(p, get, NOTE_BYTES_MAX)->note = true;
}

// ---- deleting

struct deleter {
    struct bp_job job;
    struct bp_keys keys;
    size_t next;
    uint64_t sent_ns;
    struct ox_op outdate, lease;
    struct ox_bucket_call call;
};

void bp_keys_add(struct bp_keys *keys, const char *key)
{
    *OX_APPEND(keys->items, keys->count, keys->cap) = ox_strdup(key);
}

void bp_keys_add_note(struct bp_keys *keys, struct bp_key note)
{
    char key[BP_KEY_BYTES];
    bp_key_format(key, note);
    bp_keys_add(keys, key);
}

struct ox_ranges bp_keys_dup_ledgers(const struct bp_keys *keys)
{
    struct ox_ranges ids = {0};
    for (size_t i = 0; i < keys->count; i++) {
        struct bp_key key = bp_key_parse(keys->items[i]);
        if (bp_key_is_of_ledger(key))
            ox_ranges_add(&ids, key.ledger.id, key.ledger.id);
    }
    return ids;
}

void bp_keys_fini(struct bp_keys *keys)
{
    for (size_t i = 0; i < keys->count; i++)
        ox_free(keys->items[i]);
    ox_free(keys->items);
    *keys = (struct bp_keys){0};
}

static ox_step deleter_send(struct ox_seq *s);

// Some servers delete the keys of a request one by one. Returns true if later requests will have fewer keys.
static bool deleter_adapt(const struct deleter *d)
{
    struct bp_place *p = d->job.place;
    size_t count = d->call.request.count;
    uint64_t took_ns = ox_now_ns(p->place.loop) - d->sent_ns;
    bool shrinks = took_ns >= DELETE_SLOW_NS && count > DELETE_KEYS_MIN && !ox_bucket_retry_outage(p->bucket);
    if (shrinks)
        p->delete_keys_max = OX_MAX(count / 4, DELETE_KEYS_MIN);
    else if (d->call.op.err == OX_OK && took_ns < DELETE_QUICK_NS && count == p->delete_keys_max)
        p->delete_keys_max = OX_MIN(2 * count, OX_BUCKET_KEYS_MAX);
    return shrinks;
}

static ox_step deleter_answered(struct ox_seq *s)
{
    struct deleter *d = bp_job_of(s);
    d->job.place->leased_requests--;
    bool repeats = deleter_adapt(d) && s->err == OX_E_BUCKET_UNAVAILABLE && !bp_stopping(d->job.place);
    if (s->err == OX_OK)
        d->next += d->call.request.count;
    return s->err == OX_OK || repeats ? OX_GOTO(s, deleter_send) : OX_FINISH(s, s->err);
}

static ox_step deleter_send(struct ox_seq *s)
{
    struct deleter *d = bp_job_of(s);
    size_t count = OX_MIN(d->keys.count - d->next, d->job.place->delete_keys_max);
    if (count == 0)
        return OX_FINISH(s, OX_OK);
    if (ox_bucket_retry_outage(d->job.place->bucket))
        return OX_FINISH(s, OX_E_BUCKET_UNAVAILABLE);
    if (!bp_lease_lasts(d->job.place, 0)) {
        ox_seq_bind(s, &d->lease, "bucket.objects.lease");
        bp_lease_await(d->job.place, &d->lease);
        return OX_THEN(s, deleter_send);
    }
    d->call.timeout_ns = DELETE_TIMEOUT_NS;
    ox_seq_bind(s, &d->call.op, "bucket.objects.delete");
    ox_bucket_delete_many(d->job.place->bucket, &d->call, (const char *const *)d->keys.items + d->next, count);
    d->sent_ns = ox_now_ns(s->loop);
    d->job.place->leased_requests++;
    return OX_WAIT(s, deleter_answered);
}

// A bucket that is over its quota refuses the generation too, and only deletes can free space in it.
static ox_step deleter_outdated(struct ox_seq *s)
{
    return s->err == OX_OK || bp_is_refusal(s->err) ? OX_GOTO(s, deleter_send) : OX_FINISH(s, s->err);
}

static ox_step deleter_outdate(struct ox_seq *s)
{
    struct deleter *d = bp_job_of(s);
    if (d->keys.count == 0 || d->keys.is_final || ox_starts_with(d->keys.items[0], BP_MARKS_PREFIX))
        return OX_GOTO(s, deleter_send);
    ox_seq_bind(s, &d->outdate, "bucket.objects.outdate");
    bp_outdate_touched(d->job.place, &d->outdate, bp_keys_dup_ledgers(&d->keys));
    return OX_WAIT(s, deleter_outdated);
}

static void deleter_fini(struct bp_job *job)
{
    struct deleter *d = CONTAINER_OF(job, struct deleter, job);
    ox_bucket_call_fini(&d->call);
    bp_keys_fini(&d->keys);
}

void bp_delete_objects(struct bp_place *p, struct ox_op *op, struct bp_keys *give_keys)
{
    struct deleter *d = bp_job_start(p, sizeof *d, op, "bucket.objects", deleter_outdate, deleter_fini);
    d->keys = *give_keys;
    *give_keys = (struct bp_keys){0};
}
