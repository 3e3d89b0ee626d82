// identity.c - reads the bucket's identity and checks that it belongs to this metadata, or gives an empty prefix one.
//
// Brokers that start together agree on a new identity through a claim in the metadata store. The claim is removed only
// once the object exists, and the object is looked for again after claiming, so its key never gets other bytes.
//
// Clusters share no metadata store. Each stores its claim in the bucket too, and goes on only if a later listing shows
// no other. Those objects are never deleted, so of two clusters at least the second sees the first.
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/encoding/crc32c.h"
#include "base/text.h"
#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/format/key.h"
#include "ledger/bucket/place/parts.h"
#include "metastore/settle.h"

#define CALL_TIMEOUT_NS (4 * OX_SEC)
#define IDENTITY_BYTES_MAX 4096u
#define CLAIM_PREFIX "claim/"

// What has happened before the identity is read.
enum identify_stage { STAGE_FIRST, STAGE_FOUND_OBJECTS, STAGE_CLAIMED, STAGE_ANNOUNCED, STAGE_WRITTEN };

struct identify {
    struct bp_job job;
    bool create, adopt;
    char *why;
    enum identify_stage stage;
    struct ox_bucket_call call;
    char *claim_path;
    char claim_key[BP_KEY_BYTES];
    bool contested;       // the listing has the claim of another cluster
    struct ox_buf object; // the claimed identity
    struct ox_meta_update claim;
    struct ox_meta_del unclaim;
    struct ox_meta_get get;
    struct ox_meta_put put;
    struct ox_meta_step absent;
    struct ox_meta_multi confirm;
    struct bp_marks marks;
    struct ox_op step;
};

static ox_step identify_get(struct ox_seq *s);

static ox_step identify_fail(struct identify *y, enum ox_err err, const char *why)
{
    snprintf(y->why, OX_BUCKET_PLACE_WHY_BYTES, "%.*s", OX_BUCKET_PLACE_WHY_BYTES - 1, why);
    return OX_FINISH(&y->job.seq, err);
}

static enum ox_err identify_take(struct identify *y, struct ox_buf object)
{
    struct bp_place *p = y->job.place;
    enum ox_err err = bp_identity_decode(object, p->place.identity);
    ox_free(p->root);
    p->root = ox_asprintf(BP_ROOT "/%s", p->place.identity);
    return err;
}

// ---- the identity exists

static ox_step identify_unclaimed(struct ox_seq *s)
{
    return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
}

// A claim that stayed would give the prefix its old identity again after it has been emptied.
static ox_step identify_unclaim(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    if (!y->create)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &y->unclaim.op, "bucket.identify.unclaim");
    ox_meta_del_settled(y->job.place->meta, &y->unclaim, y->claim_path, OX_META_ANY);
    return OX_WAIT(s, identify_unclaimed);
}

// Once the root exists, the sweep deletes what the metadata does not reference. An adopted bucket gets its root
// with the first node that the restore stores below it.
static ox_step identify_marks_read(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    if (s->err != OX_OK)
        return identify_fail(y, s->err, y->marks.why);
    if (y->marks.mark == 0)
        return identify_fail(y, OX_E_CONFLICT,
                             "the prefix belongs to another cluster, or to metadata that has been lost; use an empty "
                             "prefix, or the metadata that it was used with; " OX_BUCKET_PLACE_LOST_REMEDY);
    return y->adopt ? OX_FINISH(s, OX_OK) : identify_fail(y, OX_E_CONFLICT, OX_BUCKET_PLACE_USED_WHY);
}

static ox_step identify_confirmed(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    if (s->err != OX_OK)
        return s->err == OX_E_BAD_VERSION ? OX_GOTO(s, identify_unclaim) : OX_FINISH(s, s->err);
    y->marks = (struct bp_marks){.traffic = OX_BUCKET_READ, .timeout_ns = CALL_TIMEOUT_NS};
    ox_seq_bind(s, &y->marks.op, "bucket.identify.marks");
    bp_marks_read(y->job.place, &y->marks);
    return OX_WAIT(s, identify_marks_read);
}

// The read may have come from a server that lags behind another broker's write.
static ox_step identify_confirm(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    ox_buf_unref(&y->get.value);
    if (s->err != OX_E_NOT_FOUND)
        return s->err == OX_OK ? OX_GOTO(s, identify_unclaim) : OX_FINISH(s, s->err);
    y->absent = (struct ox_meta_step){OX_META_CHECK, y->job.place->root, .expected = OX_META_ABSENT};
    y->confirm = (struct ox_meta_multi){.steps = &y->absent, .count = 1};
    ox_seq_bind(s, &y->confirm.op, "bucket.identify.confirm");
    ox_meta_multi(y->job.place->meta, &y->confirm);
    return OX_WAIT(s, identify_confirmed);
}

static ox_step identify_find_root(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    enum ox_err err = identify_take(y, y->call.data);
    if (err != OX_OK)
        return identify_fail(y, err,
                             err == OX_E_CORRUPT
                                 ? "the object `identity` is damaged or not Oxbow's; restore it, or use an empty prefix"
                                 : "the object `identity` was written by a newer release");
    ox_seq_bind(s, &y->get.op, "bucket.identify.owner");
    ox_meta_get(y->job.place->meta, &y->get, y->job.place->root);
    return OX_WAIT(s, identify_confirm);
}

// ---- the identity is missing

static ox_step identify_written(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    y->stage = STAGE_WRITTEN;
    return s->err == OX_OK ? OX_GOTO(s, identify_get) : identify_fail(y, s->err, y->call.why);
}

static ox_step identify_write(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    OX_CRASHPOINT(s->loop, "bucket.identity.after_claim");
    y->call.key = BP_IDENTITY_KEY;
    ox_seq_bind(s, &y->call.op, "bucket.identify.put");
    ox_bucket_put(y->job.place->bucket, &y->call, &y->object, 1);
    return OX_WAIT(s, identify_written);
}

static enum ox_err identify_claim_change(struct ox_meta_update *u)
{
    struct identify *y = CONTAINER_OF(u, struct identify, claim);
    char uuid[OX_IDENTITY_BYTES];
    uint64_t high = bp_random(y->job.place), low = bp_random(y->job.place);
    snprintf(uuid, sizeof uuid, "%08x-%04x-4%03x-8%03x-%012" PRIx64, (unsigned)(high >> 32),
             (unsigned)(high >> 16) & 0xffffu, (unsigned)(high >> 4) & 0xfffu, (unsigned)(low >> 4) & 0xfffu, low >> 16);
    ox_buf_unref(&y->object);
    y->object = u->exists ? ox_buf_ref(u->value) : bp_identity_encode(uuid);
    return u->exists ? identify_take(y, y->object) : ox_meta_update_put(u, ox_buf_ref(y->object));
}

static ox_step identify_list(struct ox_seq *s);

static ox_step identify_announced(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    y->stage = STAGE_ANNOUNCED;
    return s->err == OX_OK ? OX_GOTO(s, identify_list) : identify_fail(y, s->err, y->call.why);
}

static ox_step identify_announce(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    enum ox_err err = identify_take(y, y->object);
    OX_ASSERT(err == OX_OK);
    snprintf(y->claim_key, sizeof y->claim_key, CLAIM_PREFIX "%s", y->job.place->place.identity);
    y->call.key = y->claim_key;
    ox_seq_bind(s, &y->call.op, "bucket.identify.announce");
    ox_bucket_put(y->job.place->bucket, &y->call, NULL, 0);
    return OX_WAIT(s, identify_announced);
}

static ox_step identify_claim(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    y->stage = STAGE_CLAIMED;
    ox_seq_bind(s, &y->claim.op, "bucket.identify.claim");
    ox_meta_update(y->job.place->meta, &y->claim, y->claim_path, identify_claim_change);
    return OX_THEN(s, identify_get);
}

static ox_step identify_found_empty(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    if (y->stage == STAGE_FIRST) {
        if (!y->job.place->bucket->shows_expiry)
            return identify_claim(s);
        ox_seq_bind(s, &y->step, "bucket.identify.lifecycle");
        bp_lifecycle_admit(y->job.place, &y->step, y->why);
        return OX_THEN(s, identify_claim);
    }
    if (y->contested)
        return identify_fail(y, OX_E_CONFLICT,
                             "another cluster has begun to use the prefix too, as its folder " CLAIM_PREFIX
                             " shows; give each cluster an empty prefix of its own");
    ox_seq_bind(s, &y->put.op, "bucket.identify.root");
    ox_meta_put_settled(y->job.place->meta, &y->put, y->job.place->root, ox_buf_empty(), OX_META_ANY, 0);
    return OX_THEN(s, identify_write);
}

static ox_step identify_listed(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    if (s->err != OX_OK)
        return identify_fail(y, s->err, y->call.why);
    for (size_t i = 0; i < y->call.object_count; i++) {
        const char *key = y->call.objects[i].key;
        if (bp_key_is_probe(key))
            continue;
        if (ox_starts_with(key, CLAIM_PREFIX)) {
            y->contested |= y->stage == STAGE_ANNOUNCED && strcmp(key, y->claim_key) != 0;
        } else {
            y->stage = STAGE_FOUND_OBJECTS;
            return OX_GOTO(s, identify_get); // another broker may just have created the identity
        }
    }
    return y->call.next ? OX_GOTO(s, identify_list) : OX_GOTO(s, identify_found_empty);
}

static ox_step identify_list(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    y->call.key = "";
    ox_seq_bind(s, &y->call.op, "bucket.identify.list");
    ox_bucket_list(y->job.place->bucket, &y->call, y->call.next);
    return OX_WAIT(s, identify_listed);
}

static ox_step identify_proven(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    y->job.place->owes_identity = true;
    ox_buf_unref(&y->object);
    y->object = bp_identity_encode(y->job.place->place.identity);
    return OX_FINISH(s, identify_take(y, y->object));
}

static ox_step identify_missing(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    if (y->adopt && y->stage == (y->create ? STAGE_FOUND_OBJECTS : STAGE_FIRST)) {
        ox_seq_bind(s, &y->step, "bucket.identify.prove");
        bp_identity_prove(y->job.place, &y->step, y->job.place->place.identity, y->why);
        return OX_THEN(s, identify_proven);
    }
    if (!y->create && y->stage == STAGE_FIRST)
        return identify_fail(
            y, OX_E_NOT_FOUND, "the prefix has no object `identity`; check the URI, or restore the bucket; if the other objects are still there, stop all brokers and run oxbowd --restore-metadata");
    switch (y->stage) {
    case STAGE_FIRST: return OX_GOTO(s, identify_list);
    case STAGE_FOUND_OBJECTS:
        return identify_fail(y, OX_E_CORRUPT,
                             "the prefix has objects, but none named `identity`; restore it, or use an empty prefix");
    case STAGE_CLAIMED: return OX_GOTO(s, identify_announce);
    case STAGE_ANNOUNCED: OX_UNREACHABLE("no read follows that listing");
    case STAGE_WRITTEN: break;
    }
    return identify_fail(y, OX_E_BUCKET_MISCONFIGURED, "the bucket does not return an object that it has just stored");
}

// ---- the read

static ox_step identify_got(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    if (s->err == OX_E_NOT_FOUND)
        return OX_GOTO(s, identify_missing);
    if (s->err != OX_OK && s->err != OX_E_END_OF_FILE)
        return identify_fail(y, s->err, y->call.why);
    return OX_GOTO(s, identify_find_root);
}

static ox_step identify_get(struct ox_seq *s)
{
    struct identify *y = bp_job_of(s);
    y->call.key = BP_IDENTITY_KEY;
    ox_seq_bind(s, &y->call.op, "bucket.identify.get");
    ox_bucket_get(y->job.place->bucket, &y->call, 0, IDENTITY_BYTES_MAX);
    return OX_WAIT(s, identify_got);
}

static void identify_fini(struct bp_job *job)
{
    struct identify *y = CONTAINER_OF(job, struct identify, job);
    if (job->seq.err != OX_OK && !*y->why)
        snprintf(y->why, OX_BUCKET_PLACE_WHY_BYTES, "the metadata store failed: %s", ox_err_text(job->seq.err));
    ox_bucket_call_fini(&y->call);
    ox_buf_unref(&y->object);
    ox_free(y->claim_path);
}

void bp_identify(struct bp_place *p, struct ox_op *op, bool create, bool adopt, char why[OX_BUCKET_PLACE_WHY_BYTES])
{
    struct identify *y = bp_job_start(p, sizeof *y, op, "bucket.identify", identify_get, identify_fini);
    y->create = create;
    y->adopt = adopt;
    y->why = why;
    y->call.timeout_ns = CALL_TIMEOUT_NS;
    y->claim_path = ox_asprintf(BP_ROOT "/claims/%08" PRIx32, ox_crc32c(0, p->place.uri, strlen(p->place.uri)));
    *why = 0;
}
