// put.c - repeats a settled write (metastore/settle.h) or an update until an outage of the metadata store is over.
#include "metastore/settle.h"
#include "move/storage/core/storage_int.h"

#define PUT_TRIES 30

static ox_step put_write(struct ox_seq *s);

static struct storage_put *put_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct storage_put, seq);
}

// If the error may pass, the write is repeated after a pause.
static ox_step put_failed(struct ox_seq *s)
{
    struct storage_put *p = put_of(s);
    if (s->err != OX_E_DISCONNECTED && s->err != OX_E_SESSION_EXPIRED && s->err != OX_E_UNKNOWN_OUTCOME)
        return OX_FINISH(s, s->err);
    if (p->err != OX_E_UNKNOWN_OUTCOME)
        p->err = s->err;
    if (p->tries++ >= PUT_TRIES || p->st->stopping)
        return OX_FINISH(s, p->err);
    return OX_SLEEP(s, p->tries == 1 ? 10 * OX_MS : STORAGE_RETRY_NS, put_write);
}

// The put was rejected, but an earlier attempt, or an interrupted run of the caller, may have stored the same bytes.
static ox_step put_read(struct ox_seq *s)
{
    struct storage_put *p = put_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return put_failed(s);
    bool same = s->err == OX_OK && ox_buf_equal(p->get.value, p->steps[0].value);
    p->version = s->err == OX_OK ? p->get.stat.version : OX_META_ABSENT;
    ox_buf_unref(&p->get.value);
    if (same)
        return OX_FINISH(s, OX_OK);
    return p->version == p->steps[0].expected ? OX_GOTO(s, put_write) : OX_FINISH(s, OX_E_BAD_VERSION);
}

static ox_step put_written(struct ox_seq *s)
{
    struct storage_put *p = put_of(s);
    if (s->err == OX_OK) {
        p->version = p->change ? p->update.stat.version : p->steps[0].ret_version;
        return OX_FINISH(s, OX_OK);
    }
    if (s->err != OX_E_BAD_VERSION || p->steps[0].kind != OX_META_PUT)
        return put_failed(s);
    if (p->multi.failed == 1)
        return OX_FINISH(s, OX_E_CONFLICT);
    storage_read(p->st, s, &p->get, ox_strdup(p->path));
    return OX_WAIT(s, put_read);
}

static ox_step put_write(struct ox_seq *s)
{
    struct storage_put *p = put_of(s);
    if (p->change) {
        ox_seq_bind(s, &p->update.op, "storage.put.update");
        ox_meta_update(p->st->p.meta, &p->update, p->path, p->change);
    } else {
        p->multi = (struct ox_meta_multi){.steps = p->steps, .count = p->guard.path ? 2 : 1};
        ox_seq_bind(s, &p->multi.op, "storage.put.write");
        ox_meta_multi_settled(p->st->p.meta, &p->multi);
    }
    return OX_WAIT(s, put_written);
}

static void put_done(struct ox_seq *s)
{
    struct storage_put *p = put_of(s);
    ox_buf_unref(&p->steps[0].value);
    ox_free(p->path);
}

static void put_start(struct ox_storage *st, struct ox_seq *s, struct storage_put *p, char *give_path, struct ox_meta_step step)
{
    step.path = give_path;
    *p = (struct storage_put){.guard = p->guard, .steps = {step, p->guard}, .st = st, .path = give_path};
    ox_seq_bind(s, &p->op, "storage.put");
    ox_seq_start_op(&p->seq, st->p.loop, &p->op, "storage.put", put_write, put_done);
}

void storage_put(struct ox_storage *st, struct ox_seq *s, struct storage_put *p, char *give_path,
                 struct ox_buf give_value, int64_t expected)
{
    put_start(st, s, p, give_path, (struct ox_meta_step){.kind = OX_META_PUT, .value = give_value, .expected = expected});
}

void storage_delete(struct ox_storage *st, struct ox_seq *s, struct storage_put *p, char *give_path, int64_t expected)
{
    put_start(st, s, p, give_path, (struct ox_meta_step){.kind = OX_META_DELETE, .expected = expected});
}

void storage_update(struct ox_storage *st, struct ox_seq *s, struct storage_put *p, char *give_path, ox_meta_change_fn change)
{
    put_start(st, s, p, give_path, (struct ox_meta_step){0});
    p->change = change;
}
