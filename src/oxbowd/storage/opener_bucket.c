// opener_bucket.c - opens a bucket: a connection, its check if the bucket is new, and then the place.
#include <string.h>

#include "bucket/check.h"
#include "bucket/retry.h"
#include "oxbowd/storage/opener.h"
#include "oxbowd/storage/store_settings.h"

#define OUTER_TIMEOUT_NS (5 * OX_SEC)

struct bucket_opening {
    struct ox_seq seq;
    const struct opener *opener;
    char *name, *uri;
    bool existing;
    struct ox_str *why;
    struct ox_place **ret; // NULL: only the check is wanted
    struct ox_bucket *bucket;
    struct ox_op op;
    enum ox_err err; // of the check
    struct ox_bucket_place_open open;
    size_t outer_len;        // of the part of `uri` that names the surrounding prefix in hand
    struct ox_bucket *outer; // a connection to that prefix
    struct ox_bucket_call get;
};

static struct bucket_opening *opening_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct bucket_opening, seq);
}

enum ox_err opener_connect_bucket(const struct opener *o, const char *uri, struct ox_str *why, struct ox_bucket **ret)
{
    if (o->buckets.http_new) {
        struct ox_s3_options options = settings_cloud(o->config);
        options.http_new = o->buckets.http_new;
        options.environment = o->buckets.environment;
        return ox_cloud_open(o->loop, uri, &options, why, ret);
    }
    *ret = o->buckets.connect ? o->buckets.connect(o->buckets.ctx, o->loop, uri) : NULL;
    if (!*ret)
        ox_str_adds(why, ox_err_text(OX_E_NO_BUCKET));
    return *ret ? OX_OK : OX_E_NO_BUCKET;
}

static ox_step opening_opened(struct ox_seq *s)
{
    struct bucket_opening *b = opening_of(s);
    if (s->err == OX_OK)
        *b->ret = b->open.place;
    else
        ox_str_adds(b->why, b->open.why);
    return OX_FINISH(s, s->err);
}

static ox_step opening_open(struct ox_seq *s)
{
    struct bucket_opening *b = opening_of(s);
    const struct ox_bucket_place_params params = {.give_bucket = b->bucket,
                                                  .meta = b->opener->meta,
                                                  .metrics = b->opener->metrics,
                                                  .user = b->opener->user,
                                                  .fast = b->opener->fast,
                                                  .name = b->name,
                                                  .uri = b->uri,
                                                  .instance = b->opener->instance,
                                                  .create = !b->existing && !b->opener->used_only,
                                                  .adopt = b->opener->restoring,
                                                  .config = settings_bucket(b->opener->config)};
    ox_seq_bind(s, &b->open.op, "opener.bucket.place");
    ox_bucket_place_open(&b->open, &params);
    return OX_WAIT(s, opening_opened);
}

static ox_step opening_closed(struct ox_seq *s)
{
    return OX_FINISH(s, opening_of(s)->err);
}

static ox_step opening_close(struct bucket_opening *b, enum ox_err err)
{
    b->err = err;
    ox_seq_bind(&b->seq, &b->op, "opener.bucket.close");
    ox_bucket_close(b->bucket, &b->op);
    return OX_WAIT(&b->seq, opening_closed);
}

// ---- a new place must not lie within another, because whoever deletes that prefix would delete both

static ox_step outer_next(struct ox_seq *s);

// The credentials need not reach beyond the place's own prefix, so a refusal is accepted.
static ox_step outer_judge(struct ox_seq *s)
{
    struct bucket_opening *b = opening_of(s);
    enum ox_err err = b->get.op.err;
    if (err == OX_OK)
        ox_str_addf(b->why, "it lies within %.*s, which is a storage too: choose a prefix of its own",
                    (int)b->outer_len, b->uri);
    else if (err == OX_E_BUCKET_UNAVAILABLE)
        ox_str_adds(b->why, b->get.why);
    ox_bucket_call_fini(&b->get);
    if (err == OX_OK || err == OX_E_BUCKET_UNAVAILABLE)
        return opening_close(b, err == OX_OK ? OX_E_INVALID : err);
    return OX_GOTO(s, outer_next);
}

static ox_step outer_close(struct ox_seq *s)
{
    struct bucket_opening *b = opening_of(s);
    ox_seq_bind(s, &b->op, "opener.bucket.outer.close");
    ox_bucket_close(b->outer, &b->op);
    return OX_WAIT(s, outer_judge);
}

static ox_step outer_next(struct ox_seq *s)
{
    struct bucket_opening *b = opening_of(s);
    size_t path_len = strcspn(b->uri, "?");
    b->outer_len += 1 + strcspn(b->uri + b->outer_len + 1, "/?");
    if (b->outer_len + 1 >= path_len)
        return OX_GOTO(s, opening_open);
    OX_CLEANUP(ox_free_ptr)
    char *uri = ox_asprintf("%.*s%s", (int)b->outer_len, b->uri, b->uri + path_len);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (opener_connect_bucket(b->opener, uri, &why, &b->outer) != OX_OK)
        return OX_GOTO(s, outer_next);
    b->outer = ox_bucket_retry_new(b->outer, b->name, NULL);
    b->get = (struct ox_bucket_call){
        .traffic = OX_BUCKET_READ, .key = OX_BUCKET_PLACE_IDENTITY_KEY, .timeout_ns = OUTER_TIMEOUT_NS};
    ox_seq_bind(s, &b->get.op, "opener.bucket.outer.get");
    ox_bucket_get(b->outer, &b->get, 0, 1);
    return OX_WAIT(s, outer_close);
}

// ---- the start

static ox_step opening_checked(struct ox_seq *s)
{
    struct bucket_opening *b = opening_of(s);
    b->outer_len = strcspn(b->uri, "/") + 1;
    return s->err == OX_OK && b->ret ? OX_GOTO(s, outer_next) : opening_close(b, s->err);
}

// A bucket that holds data is opened without the check: its data stays readable even if it takes no writes.
static ox_step opening_begin(struct ox_seq *s)
{
    struct bucket_opening *b = opening_of(s);
    struct ox_bucket *connection = NULL;
    enum ox_err err = opener_connect_bucket(b->opener, b->uri, b->why, &connection);
    if (err != OX_OK)
        return OX_FINISH(s, err);
    b->bucket = ox_bucket_retry_new(connection, b->name, b->ret ? b->opener->metrics : NULL);
    if (b->existing)
        return OX_GOTO(s, opening_open);
    ox_seq_bind(s, &b->op, "opener.bucket.check");
    ox_bucket_check(b->bucket, &b->op, b->why);
    return OX_WAIT(s, opening_checked);
}

static void opening_done(struct ox_seq *s)
{
    struct bucket_opening *b = opening_of(s);
    ox_free(b->name);
    ox_free(b->uri);
    ox_free(b);
}

void opener_open_bucket(const struct opener *o, struct ox_op *op, const char *name, const char *uri, bool existing,
                        struct ox_str *why, struct ox_place **ret)
{
    struct bucket_opening *b = ox_malloc(sizeof *b);
    *b = (struct bucket_opening){
        .opener = o, .name = ox_strdup(name), .uri = ox_strdup(uri), .existing = existing, .why = why, .ret = ret};
    ox_seq_start_op(&b->seq, o->loop, op, "opener.bucket", opening_begin, opening_done);
}

void opener_check_bucket(const struct opener *o, struct ox_op *op, const char *uri, struct ox_str *why)
{
    opener_open_bucket(o, op, "precheck", uri, false, why, NULL);
}
