// check.c - the life of one small object, with every kind of request that a broker sends.
#include "bucket/check.h"

#include <stdio.h>
#include <string.h>

#include "io/seq.h"

#define CHECK_CALL_NS (5 * OX_SEC)

struct check {
    struct ox_seq seq;
    struct ox_bucket *bucket;
    struct ox_bucket_call call;
    struct ox_str *why;
    char key[32];
    const char *keys[1];
    struct ox_buf content; // the key's own text
    enum ox_err err;       // the first failure
};

static struct check *check_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct check, seq);
}

// Keeps the first failure. `contradiction` is NULL unless the call's results are wrong.
static void check_judge(struct check *c, enum ox_err expected, const char *contradiction)
{
    enum ox_err err = c->seq.err;
    if (c->err != OX_OK || (err == expected && !contradiction))
        return;
    if (err == OX_OK || err == OX_E_NOT_FOUND || err == OX_E_END_OF_FILE) {
        c->err = OX_E_BUCKET_MISCONFIGURED;
        ox_str_addf(c->why, "the bucket is not consistent: %s", contradiction);
    } else {
        c->err = err;
        ox_str_adds(c->why, c->call.why);
    }
}

static ox_step check_missed(struct ox_seq *s)
{
    struct check *c = check_of(s);
    check_judge(c, OX_E_NOT_FOUND, s->err == OX_E_NOT_FOUND ? NULL : "a deleted test object can still be read");
    return OX_FINISH(s, c->err);
}

static ox_step check_deleted(struct ox_seq *s)
{
    struct check *c = check_of(s);
    check_judge(c, OX_OK, s->err == OX_OK ? NULL : "a test object cannot be deleted");
    if (c->err != OX_OK)
        return OX_FINISH(s, c->err);
    ox_seq_bind(s, &c->call.op, "read the deleted test object");
    ox_bucket_get(c->bucket, &c->call, 0, 1);
    return OX_WAIT(s, check_missed);
}

static ox_step check_delete(struct ox_seq *s)
{
    struct check *c = check_of(s);
    ox_seq_bind(s, &c->call.op, "delete the test object");
    ox_bucket_delete_many(c->bucket, &c->call, c->keys, 1);
    return OX_WAIT(s, check_deleted);
}

static ox_step check_listed(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err == OX_OK && c->call.object_count == 0 && c->call.next) {
        ox_seq_bind(s, &c->call.op, "list the next page");
        ox_bucket_list(c->bucket, &c->call, c->call.next);
        return OX_WAIT(s, check_listed);
    }
    bool found = c->call.object_count == 1 && strcmp(c->call.objects[0].key, c->key) == 0;
    check_judge(c, OX_OK, found ? NULL : "its listing lacks a test object that was just written");
    return OX_GOTO(s, check_delete);
}

static ox_step check_read(struct ox_seq *s)
{
    struct check *c = check_of(s);
    bool same = ox_buf_equal(c->call.data, ox_buf_static(c->key + 1, c->content.len - 1));
    check_judge(c, OX_OK, same ? NULL : "a test object that was just written does not read the same");
    if (c->err != OX_OK)
        return OX_GOTO(s, check_delete);
    ox_seq_bind(s, &c->call.op, "list the test object");
    ox_bucket_list(c->bucket, &c->call, NULL);
    return OX_WAIT(s, check_listed);
}

static ox_step check_written(struct ox_seq *s)
{
    struct check *c = check_of(s);
    check_judge(c, OX_OK, s->err == OX_OK ? NULL : "a test object cannot be written");
    if (c->err != OX_OK)
        return OX_FINISH(s, c->err);
    ox_seq_bind(s, &c->call.op, "read the test object");
    ox_bucket_get_suffix(c->bucket, &c->call, c->content.len - 1);
    return OX_WAIT(s, check_read);
}

static ox_step check_write(struct ox_seq *s)
{
    struct check *c = check_of(s);
    ox_seq_bind(s, &c->call.op, "write the test object");
    ox_bucket_put(c->bucket, &c->call, &c->content, 1);
    return OX_WAIT(s, check_written);
}

static void check_free(struct ox_seq *s)
{
    struct check *c = check_of(s);
    ox_bucket_call_fini(&c->call);
    ox_free(c);
}

void ox_bucket_check(struct ox_bucket *bucket, struct ox_op *op, struct ox_str *why)
{
    struct check *c = ox_malloc(sizeof *c);
    c->bucket = bucket;
    c->why = why;
    snprintf(c->key, sizeof c->key, "probe/%016llx", (unsigned long long)ox_loop_random(bucket->loop));
    c->keys[0] = c->key;
    c->content = ox_buf_static(c->key, strlen(c->key));
    c->call = (struct ox_bucket_call){.traffic = OX_BUCKET_BACKGROUND, .key = c->key, .timeout_ns = CHECK_CALL_NS};
    ox_seq_start_op(&c->seq, bucket->loop, op, "check a bucket", check_write, check_free);
}
