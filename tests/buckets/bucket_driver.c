// bucket_driver.c - runs calls of the bucket port against a real server, for test_s3_port.py.
//
//     bucket_driver URI COMMAND...
//
//   check                          ox_bucket_check
//   put KEY FILE                   in parts of odd sizes
//   fill PREFIX COUNT              that many empty objects at once
//   get KEY OFFSET LENGTH FILE     the offset "end" asks for a suffix; prints the object's size
//   delete KEY...
//   list PREFIX                    prints KEY:BYTES for all pages
//
// Each command is one argument, and prints one line: the name of its outcome, then its results or the cause.
// DRIVER_CREDENTIALS names the source of credentials, DRIVER_SKEW_MS moves the clock, and DRIVER_TIMEOUT_MS limits calls.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bucket/check.h"
#include "bucket/cloud.h"
#include "bucket/retry.h"
#include "io/disk/whole_file.h"
#include "io/posix/posix.h"

#define WORDS_MAX 8
#define PART_BYTES 100003u

struct driver {
    struct ox_loop_body body; // the real one, with another wall clock
    const struct ox_loop_body *real;
    struct ox_bucket *bucket;
    struct ox_bucket_call call;
    struct ox_str out;
};

static long long variable(const char *name)
{
    const char *text = getenv(name);
    return text ? strtoll(text, NULL, 10) : 0;
}

static uint64_t driver_wall_ms(struct ox_loop *loop)
{
    return CONTAINER_OF(loop->body, struct driver, body)->real->wall_ms(loop) + (uint64_t)variable("DRIVER_SKEW_MS");
}

static void op_done(struct ox_op *op)
{
    ox_posix_stop(op->loop);
}

static enum ox_err op_wait(struct ox_op *op)
{
    while (ox_op_pending(op))
        ox_posix_run(op->loop);
    return op->err;
}

static enum ox_err driver_put(struct driver *d, const char *path)
{
    struct ox_str file = {0};
    OX_ASSERT(ox_whole_file_read(path, SIZE_MAX / 2, &file) == 0);
    struct ox_buf *parts = NULL;
    size_t count = 0, cap = 0;
    for (size_t at = 0; at < file.len; at += PART_BYTES) {
        *OX_APPEND(parts, count, cap) = ox_buf_static(file.data + at, OX_MIN(PART_BYTES, file.len - at));
        *OX_APPEND(parts, count, cap) = ox_buf_empty();
    }
    ox_bucket_put(d->bucket, &d->call, parts, count);
    enum ox_err err = op_wait(&d->call.op);
    ox_free(parts);
    ox_str_fini(&file);
    return err;
}

static enum ox_err driver_fill(struct driver *d, size_t count)
{
    struct filling {
        struct ox_bucket_call call;
        char key[OX_BUCKET_KEY_BYTES_MAX];
    } *all = ox_calloc(count, sizeof *all);
    for (size_t i = 0; i < count; i++) {
        snprintf(all[i].key, sizeof all[i].key, "%s%zu", d->call.key, i);
        all[i].call.key = all[i].key;
        ox_op_init(&all[i].call.op, d->bucket->loop, op_done, "fill");
        ox_bucket_put(d->bucket, &all[i].call, NULL, 0);
    }
    enum ox_err err = OX_OK;
    for (size_t i = 0; i < count; i++)
        if (op_wait(&all[i].call.op) != OX_OK)
            err = all[i].call.op.err;
    ox_free(all);
    return err;
}

static enum ox_err driver_get(struct driver *d, const char *offset, size_t length, const char *path)
{
    if (strcmp(offset, "end") == 0)
        ox_bucket_get_suffix(d->bucket, &d->call, length);
    else
        ox_bucket_get(d->bucket, &d->call, strtoull(offset, NULL, 10), length);
    if (op_wait(&d->call.op) != OX_OK)
        return d->call.op.err;
    FILE *file = fopen(path, "w");
    OX_ASSERT(file && fwrite(d->call.data.data, d->call.data.len, 1, file) == 1 && fclose(file) == 0);
    ox_str_addf(&d->out, "%llu", (unsigned long long)d->call.object_bytes);
    return OX_OK;
}

static enum ox_err driver_list(struct driver *d)
{
    do {
        ox_bucket_list(d->bucket, &d->call, d->call.next);
        (void)op_wait(&d->call.op);
        for (size_t i = 0; i < d->call.object_count; i++)
            ox_str_addf(&d->out, "%s:%llu ", d->call.objects[i].key, (unsigned long long)d->call.objects[i].bytes);
    } while (d->call.next);
    return d->call.op.err;
}

static enum ox_err driver_run(struct driver *d, char *command)
{
    const char *words[WORDS_MAX] = {0}, *verb = strsep(&command, " ");
    size_t count = 0;
    while (command && count < WORDS_MAX)
        words[count++] = strsep(&command, " ");
    d->call.key = count > 0 ? words[0] : "";
    if (strcmp(verb, "put") == 0 && count == 2)
        return driver_put(d, words[1]);
    if (strcmp(verb, "fill") == 0 && count == 2)
        return driver_fill(d, strtoull(words[1], NULL, 10));
    if (strcmp(verb, "get") == 0 && count == 4)
        return driver_get(d, words[1], strtoull(words[2], NULL, 10), words[3]);
    if (strcmp(verb, "list") == 0)
        return driver_list(d);
    if (strcmp(verb, "delete") == 0 && count == 1)
        ox_bucket_delete(d->bucket, &d->call);
    else if (strcmp(verb, "delete") == 0)
        ox_bucket_delete_many(d->bucket, &d->call, words, count);
    else if (strcmp(verb, "check") == 0)
        ox_bucket_check(d->bucket, &d->call.op, &d->out);
    else
        return OX_E_UNSUPPORTED;
    return op_wait(&d->call.op);
}

int main(int argc, char **argv)
{
    OX_ASSERT(argc >= 2);
    struct ox_loop *loop = ox_posix_loop_new(NULL);
    struct driver d = {.body = *loop->body, .real = loop->body};
    d.body.wall_ms = driver_wall_ms;
    loop->body = &d.body;
    struct ox_s3_options options = {.http_new = ox_posix_http_new,
                                    .environment = (const char *const *)environ,
                                    .credentials = getenv("DRIVER_CREDENTIALS")};
    if (ox_cloud_open(loop, argv[1], &options, &d.out, &d.bucket) != OX_OK) {
        fprintf(stderr, "%s\n", d.out.data);
        return 1;
    }
    d.bucket = ox_bucket_retry_new(d.bucket, "test", NULL);
    d.call.timeout_ns = (uint64_t)variable("DRIVER_TIMEOUT_MS") * OX_MS;
    ox_op_init(&d.call.op, loop, op_done, "command");
    for (int i = 2; i < argc; i++) {
        enum ox_err err = driver_run(&d, argv[i]);
        printf("%s %s%s\n", ox_err_name(err), ox_str_get(&d.out), d.call.why);
        *d.call.why = 0;
        ox_str_fini(&d.out);
        ox_bucket_call_fini(&d.call);
    }
    ox_bucket_close(d.bucket, &d.call.op);
    OX_ASSERT(op_wait(&d.call.op) == OX_OK);
    ox_posix_loop_free(loop);
    return 0;
}
