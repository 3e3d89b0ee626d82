// lease.c - lists the marks, which renews the lease, and takes a bucket over.
#include "ledger/bucket/core/lease.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "ledger/bucket/core/heartbeat.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/core/roster.h"
#include "ledger/bucket/core/users.h"
#include "metastore/settle.h"

#define TAKEOVER_PREFIX BP_MARKS_PREFIX "takeover/"
#define CLAIM_PREFIX BP_MARKS_PREFIX "start/"
#define CLAIMED_WHY "a broker has started on the same bucket with another copy of the metadata"
#define MARK_DIGITS 20u
#define SMALLER_MAX 8u // marks that stay until one request deletes them all
#define RENEWAL_TIMEOUT_NS (10 * OX_SEC)

// The number that ends a mark or a takeover, or -1.
static int64_t key_number(const char *digits)
{
    int64_t value;
    return strlen(digits) == MARK_DIGITS && ox_parse_i64(digits, 1, INT64_MAX, &value) == OX_OK ? value : -1;
}

int64_t bp_mark_value(const struct bp_place *p, const char *key)
{
    if (!ox_starts_with(key, BP_MARKS_PREFIX) || ox_starts_with(key, TAKEOVER_PREFIX) || ox_starts_with(key, CLAIM_PREFIX))
        return 0;
    const char *instance = key + strlen(BP_MARKS_PREFIX);
    bool own = p->instance && ox_starts_with(instance, p->instance) && instance[strlen(p->instance)] == '/';
    return own ? key_number(instance + strlen(p->instance) + 1) : -1;
}

static char *takeover_path(const struct bp_place *p, uint64_t takeover)
{
    return ox_asprintf("%s/takeovers/%" PRIu64, p->root, takeover);
}

static char *claim_path(const struct bp_place *p, const char *key)
{
    return ox_asprintf("%s/starts/%s", p->root, key + strlen(CLAIM_PREFIX));
}

// A bucket without a mark is new, and the claim of its identity has decided whose it is.
static void claim_prepare(struct bp_place *p, uint64_t mark)
{
    p->claim.state = mark > 0 ? BP_CLAIM_NEEDED : BP_CLAIM_SETTLED;
    p->claim.mark = mark;
    p->claim.id = mark > 0 ? bp_random(p) - (p->heartbeat.state != BP_HEARTBEAT_OFF) : 0;
}

// After a move of the metadata, the new claim outdates the one that this process has made without a heartbeat.
void bp_lease_tie(struct bp_place *p)
{
    if (bp_heartbeat_begin(p) && p->claim.state != BP_CLAIM_UNKNOWN)
        claim_prepare(p, p->claim.mark);
}

struct bp_expiry bp_expiry_from_now(const struct bp_place *p)
{
    return (struct bp_expiry){ox_now_ns(p->place.loop) + BP_LEASE_NS, ox_wall_ms(p->place.loop) + BP_LEASE_NS / OX_MS};
}

bool bp_expiry_is_after(const struct bp_place *p, struct bp_expiry expiry, uint64_t ns)
{
    return ox_now_ns(p->place.loop) + ns < expiry.ns && ox_wall_ms(p->place.loop) + ns / OX_MS < expiry.ms;
}

bool bp_lease_lasts(const struct bp_place *p, uint64_t ns)
{
    return p->heartbeat.state != BP_HEARTBEAT_ENDED && bp_expiry_is_after(p, p->lease, ns);
}

bool bp_lease_was_held(const struct bp_place *p, uint64_t ns)
{
    struct bp_expiry later = {p->lease.ns + ns, p->lease.ms + ns / OX_MS};
    return p->heartbeat.state != BP_HEARTBEAT_ENDED && p->lease.ns != 0 && bp_expiry_is_after(p, later, 0);
}

// ---- listing the marks

struct reader {
    struct bp_job job;
    struct bp_marks *marks;
    bool renewal;
    struct bp_expiry expiry; // of the lease that this listing grants
    struct ox_bucket_call call;
    struct ox_op check;
    struct bp_keys smaller; // than a mark or claim that was listed too
    struct bp_keys claims;  // of the highest mark that has any
    uint64_t claimed_mark;  // that mark
    size_t claims_checked;
    char own_claim[BP_KEY_BYTES]; // empty unless this reader makes it
    struct ox_meta_put record;
    struct ox_bucket_call put;
    char *path;
    struct ox_meta_step absent;
    struct ox_meta_multi confirm;
};

static ox_step reader_list(struct ox_seq *s);
static ox_step reader_check_claim(struct ox_seq *s);

static ox_step reader_fail(struct reader *r, enum ox_err err, const char *why)
{
    bp_explain(r->marks->why, "%s", why);
    if (r->renewal && ox_remote_failed(err))
        bp_trouble(r->job.place, err, why);
    return OX_FINISH(&r->job.seq, err);
}

static ox_step reader_grant(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    struct bp_place *p = r->job.place;
    p->takeover = r->marks->takeover;
    if (*r->own_claim)
        p->claim.state = BP_CLAIM_SETTLED;
    if (p->claim.state != BP_CLAIM_SETTLED)
        return OX_FINISH(s, OX_OK);
    if (r->expiry.ns >= p->lease.ns)
        p->lease = r->expiry;
    if (r->marks->prune && r->smaller.count >= SMALLER_MAX)
        bp_delete_objects(p, NULL, &r->smaller);
    return OX_FINISH(s, OX_OK);
}

// A read could come from a server that lags behind. The outcome is BAD_VERSION if the node exists.
static void reader_check_absent(struct reader *r, char *give_path)
{
    ox_free(r->path);
    r->path = give_path;
    r->absent = (struct ox_meta_step){OX_META_CHECK, r->path, .expected = OX_META_ABSENT};
    r->confirm = (struct ox_meta_multi){.steps = &r->absent, .count = 1};
    ox_seq_bind(&r->job.seq, &r->confirm.op, "bucket.marks.check");
    ox_meta_multi(r->job.place->meta, &r->confirm);
}

static ox_step reader_claim_checked(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    if (s->err != OX_OK)
        return s->err == OX_E_BAD_VERSION ? OX_GOTO(s, reader_check_claim) : reader_fail(r, s->err, ox_err_text(s->err));
    r->job.place->lease.ns = 0;
    ox_meta_declare_stale(r->job.place->meta, CLAIMED_WHY);
    return reader_fail(r, OX_E_PLACE_CHANGED, CLAIMED_WHY);
}

// Other listings leave this to their caller, which compares the mark with the metadata.
static ox_step reader_check_claim(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    const struct bp_place *p = r->job.place;
    bool counts = (r->renewal || *r->own_claim) && p->claim.mark > 0 && r->claimed_mark >= p->claim.mark;
    if (!counts || r->claims_checked == r->claims.count)
        return OX_GOTO(s, reader_grant);
    reader_check_absent(r, claim_path(p, r->claims.items[r->claims_checked++]));
    return OX_WAIT(s, reader_claim_checked);
}

static ox_step reader_confirmed(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    struct bp_place *p = r->job.place;
    if (s->err != OX_OK)
        return s->err == OX_E_BAD_VERSION ? OX_GOTO(s, reader_check_claim) : reader_fail(r, s->err, ox_err_text(s->err));
    r->marks->overtaken = true;
    p->lease.ns = 0;
    if (!r->renewal)
        return OX_FINISH(s, OX_OK);
    ox_meta_declare_stale(p->meta, OX_PLACE_OVERTAKEN);
    return reader_fail(r, OX_E_PLACE_CHANGED, OX_PLACE_OVERTAKEN);
}

static ox_step reader_confirm(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    struct bp_place *p = r->job.place;
    if (s->err != OX_OK)
        return reader_fail(r, s->err, ox_err_text(s->err));
    if (p->claim.state == BP_CLAIM_UNKNOWN)
        claim_prepare(p, r->marks->mark);
    if (r->marks->takeover == 0 || r->marks->takeover == p->takeover)
        return OX_GOTO(s, reader_check_claim);
    reader_check_absent(r, takeover_path(p, r->marks->takeover));
    return OX_WAIT(s, reader_confirmed);
}

static void reader_note_claim(struct reader *r, const char *key)
{
    const char *name = key + strlen(CLAIM_PREFIX);
    if (strspn(name, "0123456789") != MARK_DIGITS || name[strspn(name, "0123456789abcdef-")])
        return;
    uint64_t mark = strtoull(name, NULL, 10);
    if (mark > r->claimed_mark) {
        for (size_t i = 0; i < r->claims.count; i++)
            bp_keys_add(&r->smaller, r->claims.items[i]);
        bp_keys_fini(&r->claims);
        r->claimed_mark = mark;
        r->marks->untied_claim = false;
    }
    r->marks->untied_claim |= mark == r->claimed_mark && ox_hex_digit(name[strlen(name) - 1]) % 2 != 0;
    bp_keys_add(mark == r->claimed_mark ? &r->claims : &r->smaller, key);
}

static void reader_note(struct reader *r, const char *key)
{
    struct bp_marks *m = r->marks;
    int64_t takeover = ox_starts_with(key, TAKEOVER_PREFIX) ? key_number(key + strlen(TAKEOVER_PREFIX)) : -1;
    int64_t value = bp_mark_value(r->job.place, key);
    if (ox_starts_with(key, CLAIM_PREFIX))
        reader_note_claim(r, key);
    if (takeover > 0)
        m->takeover = OX_MAX(m->takeover, (uint64_t)takeover);
    if (value <= 0)
        return;
    uint64_t smaller = OX_MIN((uint64_t)value, m->mark), larger = OX_MAX((uint64_t)value, m->mark);
    m->mark = larger;
    if (smaller == 0 || smaller == larger)
        return;
    OX_CLEANUP(ox_free_ptr)
    char *obsolete = ox_asprintf(BP_MARKS_PREFIX "%s/%020" PRIu64, r->job.place->instance, smaller);
    bp_keys_add(&r->smaller, obsolete);
}

static ox_step reader_listed(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    if (s->err != OX_OK)
        return reader_fail(r, s->err, r->call.why);
    for (size_t i = 0; i < r->call.object_count; i++)
        reader_note(r, r->call.objects[i].key);
    if (r->call.next)
        return OX_GOTO(s, reader_list);
    if (r->marks->mark > 0)
        return OX_GOTO(s, reader_confirm);
    ox_seq_bind(s, &r->check, "bucket.marks.identity");
    bp_identity_check(r->job.place, &r->check, r->call.traffic, r->call.timeout_ns);
    return OX_WAIT(s, reader_confirm);
}

static ox_step reader_list(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    ox_seq_bind(s, &r->call.op, "bucket.marks.list");
    ox_bucket_list(r->job.place->bucket, &r->call, r->call.next);
    return OX_WAIT(s, reader_listed);
}

static ox_step reader_claim_stored(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    return s->err == OX_OK ? OX_GOTO(s, reader_list) : reader_fail(r, s->err, r->put.why);
}

static ox_step reader_store_claim(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    if (s->err != OX_OK)
        return reader_fail(r, s->err, ox_err_text(s->err));
    r->put = (struct ox_bucket_call){.traffic = r->call.traffic, .key = r->own_claim, .timeout_ns = r->call.timeout_ns};
    ox_seq_bind(s, &r->put.op, "bucket.claim.put");
    ox_bucket_put(r->job.place->bucket, &r->put, NULL, 0);
    return OX_WAIT(s, reader_claim_stored);
}

static ox_step reader_claim(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    struct bp_place *p = r->job.place;
    if (s->err != OX_OK)
        return reader_fail(r, s->err, r->put.why);
    if (p->heartbeat.state != BP_HEARTBEAT_OFF)
        r->expiry = p->heartbeat.expiry;
    if (p->claim.state != BP_CLAIM_NEEDED || !(r->renewal || r->marks->claim))
        return reader_list(s);
    snprintf(r->own_claim, sizeof r->own_claim, CLAIM_PREFIX "%020" PRIu64 "-%016" PRIx64, p->claim.mark, p->claim.id);
    r->path = claim_path(p, r->own_claim);
    ox_seq_bind(s, &r->record.op, "bucket.claim.record");
    ox_meta_put_settled(p->meta, &r->record, r->path, ox_buf_empty(), OX_META_ANY, 0);
    return OX_WAIT(s, reader_store_claim);
}

static ox_step reader_begin(struct ox_seq *s)
{
    struct reader *r = bp_job_of(s);
    struct bp_place *p = r->job.place;
    if (!r->renewal && !r->marks->claim)
        return reader_claim(s);
    bp_lease_tie(p);
    if (p->heartbeat.state == BP_HEARTBEAT_ENDED)
        return reader_fail(r, bp_stopping(p) ? OX_E_SHUTDOWN : OX_E_DISCONNECTED, "this broker has given up its lease");
    if (p->heartbeat.state == BP_HEARTBEAT_OFF || bp_heartbeat_is_fresh(p))
        return reader_claim(s);
    r->put = (struct ox_bucket_call){.traffic = r->call.traffic, .timeout_ns = r->call.timeout_ns};
    ox_seq_bind(s, &r->check, "bucket.marks.beat");
    bp_heartbeat_store(p, &r->check, &r->put);
    return OX_WAIT(s, reader_claim);
}

static void reader_fini(struct bp_job *job)
{
    struct reader *r = CONTAINER_OF(job, struct reader, job);
    ox_bucket_call_fini(&r->call);
    ox_bucket_call_fini(&r->put);
    bp_keys_fini(&r->smaller);
    bp_keys_fini(&r->claims);
    ox_free(r->path);
}

static struct reader *reader_start(struct bp_place *p, struct bp_marks *marks)
{
    struct reader *r = bp_job_start(p, sizeof *r, &marks->op, "bucket.marks", reader_begin, reader_fini);
    r->marks = marks;
    r->expiry = bp_expiry_from_now(p);
    r->call = (struct ox_bucket_call){.traffic = marks->traffic, .key = BP_MARKS_PREFIX, .timeout_ns = marks->timeout_ns};
    marks->mark = marks->takeover = 0;
    marks->overtaken = marks->untied_claim = false;
    return r;
}

void bp_marks_read(struct bp_place *p, struct bp_marks *marks)
{
    (void)reader_start(p, marks);
}

void bp_lease_renew(struct bp_place *p, struct bp_marks *marks)
{
    reader_start(p, marks)->renewal = true;
}

// ---- the shared renewal runs exactly while place->lessees is not empty

struct renewal {
    struct bp_job job;
    struct bp_marks marks;
};

static ox_step renewal_answer(struct ox_seq *s)
{
    struct renewal *r = bp_job_of(s);
    ox_op_finish_all(&r->job.place->lessees, s->err);
    return OX_FINISH(s, OX_OK);
}

// The class of reads fails at once while the bucket is down, and does not wait behind a repack.
static ox_step renewal_begin(struct ox_seq *s)
{
    struct renewal *r = bp_job_of(s);
    r->marks = (struct bp_marks){.traffic = OX_BUCKET_READ, .timeout_ns = RENEWAL_TIMEOUT_NS};
    ox_seq_bind(s, &r->marks.op, "bucket.lease.renew");
    bp_lease_renew(r->job.place, &r->marks);
    return OX_WAIT(s, renewal_answer);
}

void bp_lease_await(struct bp_place *p, struct ox_op *op)
{
    if (ox_list_empty(&p->lessees))
        (void)bp_job_start(p, sizeof(struct renewal), NULL, "bucket.lease", renewal_begin, NULL);
    ox_op_begin(op);
    ox_list_push_back(&p->lessees, &op->link);
}

// ---- taking over: the metadata gets the takeover before the bucket does

struct taker {
    struct bp_job job;
    struct bp_marks marks;
    struct ox_place_users users;
    struct ox_op beat;
    uint64_t over_ns; // when all leases have ended, whatever the heartbeats show
    uint64_t takeover;
    char key[BP_KEY_BYTES];
    struct ox_meta_put record;
    struct ox_bucket_call put;
};

static ox_step taker_look(struct ox_seq *s);

static ox_step taker_judge(struct ox_seq *s)
{
    struct taker *t = bp_job_of(s);
    const struct bp_place *p = t->job.place;
    uint64_t now_ns = ox_now_ns(s->loop);
    if (now_ns >= t->over_ns)
        return OX_FINISH(s, OX_OK);
    if (s->err != OX_OK || t->users.incomplete)
        return OX_SLEEP(s, t->over_ns - now_ns, ox_seq_end);
    for (size_t i = 0; i < p->roster.count; i++)
        if (bp_process_may_run(p, &p->roster.items[i], BP_LEASE_OVER_NS))
            return OX_SLEEP(s, BP_ROSTER_POLL_NS, taker_look);
    return OX_FINISH(s, OX_OK);
}

static ox_step taker_look(struct ox_seq *s)
{
    struct taker *t = bp_job_of(s);
    ox_seq_bind(s, &t->users.op, "bucket.takeover.look");
    bp_users(&t->job.place->place, &t->users);
    return OX_WAIT(s, taker_judge);
}

// A process may have got a lease just before the takeover was stored, so only a later look counts.
static ox_step taker_wait(struct ox_seq *s)
{
    struct taker *t = bp_job_of(s);
    t->over_ns = ox_now_ns(s->loop) + BP_LEASE_OVER_NS;
    return t->users.incomplete ? OX_GOTO(s, taker_judge) : OX_GOTO(s, taker_look);
}

static ox_step taker_store(struct ox_seq *s)
{
    struct taker *t = bp_job_of(s);
    t->put.key = t->key;
    ox_seq_bind(s, &t->put.op, "bucket.takeover.put");
    ox_bucket_put(t->job.place->bucket, &t->put, NULL, 0);
    return OX_THEN(s, taker_wait);
}

// The beat records this metadata's address in a new term, so that no other copy takes the bucket back by itself.
static ox_step taker_announce(struct ox_seq *s)
{
    struct taker *t = bp_job_of(s);
    struct bp_place *p = t->job.place;
    const struct bp_beat *newest = bp_roster_find_newest(p);
    bp_lease_tie(p);
    if (p->heartbeat.state == BP_HEARTBEAT_OFF)
        return taker_store(s);
    p->heartbeat.beat.term = OX_MAX(p->heartbeat.beat.term, newest ? newest->term + 1 : 0);
    p->heartbeat.beat.takeover = t->takeover;
    p->heartbeat.beat.incomplete = t->users.incomplete;
    ox_seq_bind(s, &t->beat, "bucket.takeover.beat");
    bp_heartbeat_store(p, &t->beat, NULL);
    return OX_THEN(s, taker_store);
}

// The step is random, so that restores of different copies of the metadata do not choose the same number.
static ox_step taker_record(struct ox_seq *s)
{
    struct taker *t = bp_job_of(s);
    struct bp_place *p = t->job.place;
    if (p->own_takeover != 0 && p->own_takeover == t->marks.takeover)
        return OX_FINISH(s, OX_OK);
    uint64_t takeover = t->takeover = t->marks.takeover + (bp_random(p) & UINT32_MAX);
    OX_CLEANUP(ox_free_ptr)
    char *path = takeover_path(p, takeover);
    snprintf(t->key, sizeof t->key, TAKEOVER_PREFIX "%020" PRIu64, takeover);
    ox_seq_bind(s, &t->record.op, "bucket.takeover.record");
    ox_meta_put_settled(p->meta, &t->record, path, ox_buf_empty(), OX_META_ANY, 0);
    return OX_THEN(s, taker_announce);
}

static ox_step taker_read(struct ox_seq *s)
{
    struct taker *t = bp_job_of(s);
    ox_seq_bind(s, &t->marks.op, "bucket.takeover.marks");
    bp_marks_read(t->job.place, &t->marks);
    return OX_THEN(s, taker_record);
}

static ox_step taker_begin(struct ox_seq *s)
{
    struct taker *t = bp_job_of(s);
    t->users.incomplete = true;
    if (t->job.place->roster.count == 0)
        return taker_read(s);
    ox_seq_bind(s, &t->users.op, "bucket.takeover.users");
    bp_users_await_none(t->job.place, &t->users);
    return OX_THEN(s, taker_read);
}

static void taker_fini(struct bp_job *job)
{
    struct taker *t = CONTAINER_OF(job, struct taker, job);
    if (job->seq.err == OX_OK && t->takeover != 0) {
        job->place->own_takeover = t->takeover;
        job->place->heartbeat.beat.incomplete = false;
    }
    ox_place_users_fini(&t->users);
    ox_bucket_call_fini(&t->put);
}

void bp_take_over(struct bp_place *p, struct ox_op *op)
{
    claim_prepare(p, 0); // a takeover overrides all claims
    (void)bp_job_start(p, sizeof(struct taker), op, "bucket.takeover", taker_begin, taker_fini);
}
