// side.c - puts, gets, lists and deletes side objects.
#include "ledger/side.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/place/parts.h"

#define SIDE_BYTES_MAX ((size_t)64 << 20)
#define SIDE_TIMEOUT_NS (5 * OX_SEC)

struct side {
    struct bp_job job;
    struct ox_side_call *user;
    char key[OX_BUCKET_KEY_BYTES_MAX + 1];
    struct ox_bucket_call call;
    struct ox_op step;
};

static const char *side_prefix(const struct side *d)
{
    return d->user->area == OX_SIDE_SNAPSHOTS ? OX_SIDE_SNAPSHOTS_PREFIX : "a/";
}

static ox_step side_put(struct ox_seq *s)
{
    struct side *d = bp_job_of(s);
    if (d->user->area == OX_SIDE_SNAPSHOTS && bp_is_wrong_bucket(d->job.place))
        return OX_FINISH(s, OX_E_PLACE_CHANGED);
    if (d->user->area == OX_SIDE_SNAPSHOTS && !bp_lease_lasts(d->job.place, 0)) {
        ox_seq_bind(s, &d->step, "bucket.side.lease");
        bp_lease_await(d->job.place, &d->step);
        return OX_THEN(s, side_put);
    }
    ox_seq_bind(s, &d->call.op, "bucket.side.put");
    ox_bucket_put(d->job.place->bucket, &d->call, &d->user->data, d->user->data.len > 0);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step side_got(struct ox_seq *s)
{
    struct side *d = bp_job_of(s);
    d->user->data = ox_buf_ref(d->call.data);
    return OX_FINISH(s, s->err == OX_E_END_OF_FILE ? OX_OK : s->err);
}

static ox_step side_get(struct ox_seq *s)
{
    struct side *d = bp_job_of(s);
    ox_seq_bind(s, &d->call.op, "bucket.side.get");
    ox_bucket_get(d->job.place->bucket, &d->call, 0, SIDE_BYTES_MAX);
    return OX_WAIT(s, side_got);
}

static ox_step side_list(struct ox_seq *s);

static ox_step side_listed(struct ox_seq *s)
{
    struct side *d = bp_job_of(s);
    for (size_t i = 0; i < d->call.object_count; i++) {
        char facts[48];
        snprintf(facts, sizeof facts, "%" PRIu64 " %" PRIu64, d->call.objects[i].modified_ms, d->call.objects[i].bytes);
        ox_kv_add(&d->user->names, d->call.objects[i].key + strlen(side_prefix(d)), facts);
    }
    if (d->call.next)
        return OX_GOTO(s, side_list);
    ox_seq_bind(s, &d->step, "bucket.side.identity");
    bp_identity_check(d->job.place, &d->step, OX_BUCKET_CONTROL, SIDE_TIMEOUT_NS);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step side_list(struct ox_seq *s)
{
    struct side *d = bp_job_of(s);
    d->call.key = side_prefix(d);
    ox_seq_bind(s, &d->call.op, "bucket.side.list");
    ox_bucket_list(d->job.place->bucket, &d->call, d->call.next);
    return OX_THEN(s, side_listed);
}

static ox_step side_delete(struct ox_seq *s)
{
    struct side *d = bp_job_of(s);
    struct bp_keys keys = {0};
    for (size_t i = 0; i < d->user->names.count; i++) {
        snprintf(d->key, sizeof d->key, "%s%s", side_prefix(d), d->user->names.pairs[i].key);
        bp_keys_add(&keys, d->key);
    }
    ox_seq_bind(s, &d->step, "bucket.side.delete");
    bp_delete_objects(d->job.place, &d->step, &keys);
    return OX_WAIT(s, ox_seq_end);
}

static void side_fini(struct bp_job *job)
{
    ox_bucket_call_fini(&CONTAINER_OF(job, struct side, job)->call);
}

void bp_side(struct ox_place *place, struct ox_side_call *call)
{
    static const ox_step_fn first[] = {
        [OX_SIDE_PUT] = side_put, [OX_SIDE_GET] = side_get, [OX_SIDE_LIST] = side_list, [OX_SIDE_DELETE] = side_delete};
    struct side *d = bp_job_start(bp_place_of(place), sizeof *d, &call->op, "bucket.side", first[call->verb], side_fini);
    d->user = call;
    snprintf(d->key, sizeof d->key, "%s%s", side_prefix(d), call->name);
    d->call = (struct ox_bucket_call){.traffic = OX_BUCKET_CONTROL, .key = d->key, .timeout_ns = SIDE_TIMEOUT_NS};
    if (call->area == OX_SIDE_SNAPSHOTS) // this class also fails at once in an outage, but delays no acknowledgement
        d->call = (struct ox_bucket_call){.traffic = OX_BUCKET_READ, .key = d->key};
}
