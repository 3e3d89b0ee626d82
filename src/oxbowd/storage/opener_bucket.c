// opener_bucket.c - opens a bucket: a connection, its check if the bucket is new, and then the place.
#include "bucket/check.h"
#include "bucket/retry.h"
#include "oxbowd/storage/opener.h"
#include "oxbowd/storage/store_settings.h"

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
};

static struct bucket_opening *opening_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct bucket_opening, seq);
}

static enum ox_err opening_connect(const struct bucket_opening *b, struct ox_bucket **ret)
{
    const struct opener *o = b->opener;
    if (o->buckets.http_new) {
        struct ox_s3_options options = settings_s3(o->config);
        options.http_new = o->buckets.http_new;
        options.environment = o->buckets.environment;
        return ox_s3_open(o->loop, b->uri, &options, b->why, ret);
    }
    *ret = o->buckets.connect ? o->buckets.connect(o->buckets.ctx, o->loop, b->uri) : NULL;
    if (!*ret)
        ox_str_adds(b->why, ox_err_text(OX_E_NO_BUCKET));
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
                                                  .name = b->name,
                                                  .uri = b->uri,
                                                  .create = !b->existing,
                                                  .adopt = b->existing && b->opener->restoring,
                                                  .config = settings_bucket(b->opener->config)};
    ox_seq_bind(s, &b->open.op, "opener.bucket.place");
    ox_bucket_place_open(&b->open, &params);
    return OX_WAIT(s, opening_opened);
}

static ox_step opening_closed(struct ox_seq *s)
{
    return OX_FINISH(s, opening_of(s)->err);
}

static ox_step opening_checked(struct ox_seq *s)
{
    struct bucket_opening *b = opening_of(s);
    if (s->err == OX_OK && b->ret)
        return OX_GOTO(s, opening_open);
    b->err = s->err;
    ox_seq_bind(s, &b->op, "opener.bucket.close");
    ox_bucket_close(b->bucket, &b->op);
    return OX_WAIT(s, opening_closed);
}

// A bucket that holds data is opened without the check: its data stays readable even if it takes no writes.
static ox_step opening_begin(struct ox_seq *s)
{
    struct bucket_opening *b = opening_of(s);
    struct ox_bucket *connection = NULL;
    enum ox_err err = opening_connect(b, &connection);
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
