// split.c - the parts of a call run in batches, and the call succeeds only if all of them do.
#include "bucket/cloud/provider.h"

#define PARTS_MAX 32u
#define FIRST_GET_BYTES ((size_t)64 * 1024)

struct split {
    struct ox_seq seq;
    struct ox_bucket *bucket;
    struct ox_bucket_call *call;
    size_t started;                     // parts of the current batch, or gets
    size_t next_key, key_of[PARTS_MAX]; // indexes among a delete's keys
    enum ox_err err;                    // of a part that has failed; the call has its cause
    bool fresh;                         // the batch must use new connections
    bool canceled;
    struct ox_bucket_call parts[PARTS_MAX];
};

static struct split *split_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct split, seq);
}

static struct ox_bucket_call *split_fork(struct split *p, const char *key)
{
    struct ox_bucket_call *part = &p->parts[p->started++];
    *part = (struct ox_bucket_call){.traffic = p->call->traffic, .key = key, .fresh = p->fresh};
    ox_seq_fork(&p->seq, &part->op, "a part of a bucket's call");
    return part;
}

// Notes what the last batch has deleted. Returns false after a refusal, and if the server has failed most of it.
static bool split_note_deletes(struct split *p)
{
    size_t failures = 0;
    for (size_t i = 0; i < p->started; i++) {
        const struct ox_bucket_call *part = &p->parts[i];
        failures += part->op.err != OX_OK;
        if (part->op.err != OX_OK && (p->err == OX_OK || p->err == OX_E_BUCKET_UNAVAILABLE))
            p->err = ox_bucket_explain(p->call, part->op.err, "%s", part->why);
        if (p->call->request.deleted)
            p->call->request.deleted[p->key_of[i]] = part->op.err == OX_OK;
        if (part->signs.deletion != OX_DELETION_UNKNOWN)
            p->call->signs.deletion = part->signs.deletion;
    }
    return p->err == OX_OK || (p->err == OX_E_BUCKET_UNAVAILABLE && failures <= p->started / 2);
}

static ox_step split_delete(struct ox_seq *s)
{
    struct split *p = split_of(s);
    const struct ox_bucket_request *asked = &p->call->request;
    bool continues = split_note_deletes(p);
    if (p->canceled)
        return OX_FINISH(s, OX_E_CANCELED);
    if (!continues || p->next_key == asked->count)
        return OX_FINISH(s, p->err);
    for (p->started = 0; p->started < PARTS_MAX && p->next_key < asked->count; p->next_key++) {
        p->key_of[p->started] = p->next_key;
        if (!asked->deleted || !asked->deleted[p->next_key])
            ox_bucket_delete(p->bucket, split_fork(p, asked->keys[p->next_key]));
    }
    p->fresh = false;
    return OX_JOIN(s, split_delete);
}

// Runs after each get, until one has returned the suffix.
static ox_step split_get_end(struct ox_seq *s)
{
    struct split *p = split_of(s);
    const struct ox_bucket_call *last = &p->parts[p->started - 1];
    if (s->err != OX_OK || p->canceled)
        return OX_FINISH(s, p->canceled ? OX_E_CANCELED : ox_bucket_explain(p->call, s->err, "%s", last->why));
    if (last->object_bytes != p->parts[0].object_bytes)
        return OX_FINISH(s, ox_bucket_explain(p->call, OX_E_BUCKET_UNAVAILABLE,
                                              "the size of the object %s changed between two requests", last->key));
    size_t length = OX_MIN(p->call->request.length, last->object_bytes);
    if (last->request.offset + last->data.len < last->object_bytes) {
        ox_bucket_get(p->bucket, split_fork(p, last->key), last->object_bytes - length, length);
        return OX_JOIN(s, split_get_end);
    }
    OX_ASSERT(last->data.len == length);
    p->call->data = ox_buf_ref(last->data);
    p->call->object_bytes = last->object_bytes;
    return OX_FINISH(s, OX_OK);
}

static ox_step split_get_start(struct ox_seq *s)
{
    struct split *p = split_of(s);
    if (p->canceled)
        return OX_FINISH(s, OX_E_CANCELED);
    ox_bucket_get(p->bucket, split_fork(p, p->call->key), 0, OX_MIN(p->call->request.length, FIRST_GET_BYTES));
    return OX_JOIN(s, split_get_end);
}

static void split_done(struct ox_seq *s, enum ox_err err)
{
    struct split *p = split_of(s);
    ox_op_finish(&p->call->op, err == OX_E_CANCELED ? ox_bucket_explain(p->call, err, "%s", ox_err_text(err)) : err);
    for (size_t i = 0; i < PARTS_MAX; i++)
        ox_bucket_call_fini(&p->parts[i]);
    ox_free(p);
}

static void split_cancel(struct ox_op *op)
{
    struct split *p = CONTAINER_OF(op, struct ox_bucket_call, op)->state;
    p->canceled = true;
    for (size_t i = 0; i < PARTS_MAX; i++)
        ox_op_cancel(&p->parts[i].op);
}

void cloud_split_start(struct ox_bucket *bucket, struct ox_bucket_call *call)
{
    OX_ASSERT(call->request.keys || call->request.suffix);
    struct split *p = ox_malloc(sizeof *p);
    p->bucket = bucket;
    p->call = call;
    p->fresh = call->fresh;
    call->state = p;
    call->op.cancel = split_cancel;
    ox_seq_start(&p->seq, bucket->loop, "split a call", call->request.keys ? split_delete : split_get_start, split_done);
}
