// saved.c - the file "changes" in the data directory: {"instance": ID, "processes": [ID], "deferred": {SERIES: RECORD}}.
#include "recovery/changes/changes_int.h"

#define PROCESSES_MAX 256u
#define FILE_BYTES_MAX ((uint64_t)64 << 20)

struct saved {
    struct changes_job job;
    char *path, *draft_path;
    struct ox_file *file;
    uint64_t bytes;
    json_t *content;
    struct ox_str text;
    struct iovec part;
    struct ox_op step;
};

static struct ox_op *saved_step(struct saved *f)
{
    ox_seq_bind(&f->job.seq, &f->step, "changes.file");
    return &f->step;
}

static ox_step load_parse(struct ox_seq *s)
{
    struct saved *f = changes_job_of(s);
    struct changes_state *c = f->job.state;
    f->content = ox_json_parse(ox_buf_static(f->part.iov_base, f->part.iov_len));
    if (!ox_json_text_is(f->content, "instance", c->owner->instance))
        return OX_FINISH(s, OX_OK);
    json_array_extend(c->processes, json_object_get(f->content, "processes"));
    OX_JSON_MEMBERS(json_object_get(f->content, "deferred"), series, record)
        changes_defer(c, series, record);
    return OX_FINISH(s, OX_OK);
}

static ox_step load_read(struct ox_seq *s)
{
    struct saved *f = changes_job_of(s);
    if (s->err != OX_OK || f->bytes == 0 || f->bytes > FILE_BYTES_MAX)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
    f->part.iov_base = ox_str_reserve(&f->text, f->bytes);
    ox_file_read(f->file, saved_step(f), f->part.iov_base, f->bytes, 0, &f->part.iov_len);
    return OX_THEN(s, load_parse);
}

static ox_step load_open(struct ox_seq *s)
{
    struct saved *f = changes_job_of(s);
    ox_file_open(f->job.state->owner->fs, saved_step(f), OX_LANE_POOL, f->path, OX_OPEN_READ, &f->file, &f->bytes);
    return OX_WAIT(s, load_read);
}

static ox_step store_done(struct ox_seq *s)
{
    struct saved *f = changes_job_of(s);
    json_decref(f->job.state->file);
    f->job.state->file = json_incref(f->content);
    return OX_FINISH(s, OX_OK);
}

static ox_step store_sync(struct ox_seq *s)
{
    struct saved *f = changes_job_of(s);
    ox_fs_sync_dir(f->file->fs, saved_step(f), f->job.state->owner->dir);
    return OX_THEN(s, store_done);
}

static ox_step store_rename(struct ox_seq *s)
{
    struct saved *f = changes_job_of(s);
    ox_fs_rename(f->file->fs, saved_step(f), f->draft_path, f->path);
    return OX_THEN(s, store_sync);
}

static ox_step store_write(struct ox_seq *s)
{
    struct saved *f = changes_job_of(s);
    ox_json_append(&f->text, f->content, 0);
    f->part = (struct iovec){f->text.data, f->text.len};
    ox_file_write(f->file, saved_step(f), &f->part, 1, 0, true);
    return OX_THEN(s, store_rename);
}

static ox_step store_truncate(struct ox_seq *s)
{
    struct saved *f = changes_job_of(s);
    ox_file_truncate(f->file, saved_step(f), 0);
    return OX_THEN(s, store_write);
}

static void store_note_processes(struct changes_state *c)
{
    for (uint32_t slot = 0; slot < c->owner->router->count; slot++) {
        const struct ox_place *place = ox_router_place(c->owner->router, slot);
        if (place && place->body->side && ox_json_index(c->processes, place->process) < 0)
            json_array_append_new(c->processes, json_string(place->process));
    }
    while (json_array_size(c->processes) > PROCESSES_MAX)
        json_array_remove(c->processes, 0);
}

static ox_step store_open(struct ox_seq *s)
{
    struct saved *f = changes_job_of(s);
    struct changes_state *c = f->job.state;
    store_note_processes(c);
    f->content = json_pack("{s:o, s:o, s:o}", "instance", ox_json_string(c->owner->instance), "processes",
                           json_copy(c->processes), "deferred", json_copy(c->deferred));
    if (json_equal(f->content, c->file) || json_array_size(c->processes) + json_object_size(c->known) == 0)
        return OX_FINISH(s, OX_OK);
    ox_file_open(c->owner->fs, saved_step(f), OX_LANE_POOL, f->draft_path, OX_OPEN_WRITE | OX_OPEN_CREATE, &f->file,
                 &f->bytes);
    return OX_THEN(s, store_truncate);
}

static void saved_fini(void *job)
{
    struct saved *f = job;
    if (f->file)
        ox_file_close(f->file);
    json_decref(f->content);
    ox_str_fini(&f->text);
    ox_free(f->path);
    ox_free(f->draft_path);
}

static void saved_start(struct changes_state *c, struct ox_op *op, ox_step_fn first)
{
    struct saved *f = changes_job_start(c, sizeof *f, op, first, saved_fini);
    f->path = ox_asprintf("%s/changes", c->owner->dir);
    f->draft_path = ox_asprintf("%s.new", f->path);
}

void saved_load(struct changes_state *c, struct ox_op *op)
{
    saved_start(c, op, load_open);
}

void saved_store(struct changes_state *c, struct ox_op *op)
{
    saved_start(c, op, store_open);
}
