// fast_requests.c - the operator's requests: switching fast writes on and off, and their status.
#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "metastore/postgres/postgres.h"
#include "metastore/update.h"
#include "oxbowd/storage/fast_writes.h"

struct request {
    struct ox_seq seq;
    struct fast_writes *fast;
    struct ox_admin_fast_call *call;
    struct ox_op step;
    struct ox_meta_update update;
    size_t journals;
};

static struct request *request_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct request, seq);
}

static ox_step request_answer(struct ox_seq *s)
{
    static const char *const states[] = {[FAST_OFF] = "off",
                                         [FAST_UNUSED] = "unused",
                                         [FAST_CHECKING] = "checking",
                                         [FAST_ACTIVE] = "active",
                                         [FAST_FALLBACK] = "fallback"};
    struct request *r = request_of(s);
    struct fast_writes *f = r->fast;
    fast_writes_refresh(f);
    r->call->status =
        json_pack("{s:b, s:s, s:s*, s:o*, s:b, s:I}", "enabled", f->is_on, "state", states[f->state], "cause",
                  *f->cause ? f->cause : NULL, "reason", *f->cause ? ox_json_string(f->reason) : NULL, "installed",
                  f->postgres && ox_meta_pg_has_rows(f->postgres), "journalsNeedingRows", (json_int_t)r->journals);
    return OX_FINISH(s, OX_OK);
}

static ox_step request_count(struct ox_seq *s)
{
    struct request *r = request_of(s);
    ox_seq_bind(s, &r->step, "fast_writes.request.count");
    ox_storage_count_rows(r->fast->storage, &r->step, r->fast->meta, &r->journals);
    return OX_THEN(s, request_answer);
}

static ox_step request_read(struct ox_seq *s)
{
    struct request *r = request_of(s);
    ox_seq_bind(s, &r->step, "fast_writes.request.read");
    subtree_sync(&r->fast->node, &r->step, "");
    return OX_THEN(s, request_count);
}

static enum ox_err request_change(struct ox_meta_update *u)
{
    return ox_meta_update_put(u, fast_writes_encode(CONTAINER_OF(u, struct request, update)->call->action == OX_FAST_ON));
}

static ox_step request_store(struct ox_seq *s)
{
    struct request *r = request_of(s);
    ox_seq_bind(s, &r->update.op, "fast_writes.request.store");
    ox_meta_update(r->fast->meta, &r->update, FAST_WRITES_PATH, request_change);
    return OX_THEN(s, request_read);
}

static ox_step request_installed(struct ox_seq *s)
{
    if (s->err == OX_E_CONFLICT || s->err == OX_E_ACCESS || s->err == OX_E_UNSUPPORTED)
        request_of(s)->call->refusal = fast_writes_explain_install(s->err);
    return s->err == OX_OK ? OX_GOTO(s, request_store) : OX_FINISH(s, s->err);
}

// The table comes first, so that a refusal leaves the switch as it was.
static ox_step request_install(struct ox_seq *s)
{
    struct request *r = request_of(s);
    fast_writes_refresh(r->fast);
    if (strcmp(r->fast->cause, "unsupported") == 0) {
        r->call->refusal = "the metadata is not in PostgreSQL; move it there first with oxbowctl metadata move";
        return OX_FINISH(s, OX_E_UNSUPPORTED);
    }
    if (!r->fast->postgres) // a simulated store has its table already
        return OX_GOTO(s, request_store);
    ox_seq_bind(s, &r->step, "fast_writes.request.install");
    ox_meta_pg_install_rows(r->fast->postgres, &r->step);
    return OX_WAIT(s, request_installed);
}

static void request_free(struct ox_seq *s)
{
    ox_free(request_of(s));
}

static void request_start(void *ctx, struct ox_admin_fast_call *call)
{
    static const ox_step_fn first[] = {
        [OX_FAST_STATUS] = request_read, [OX_FAST_ON] = request_install, [OX_FAST_OFF] = request_store};
    struct request *r = ox_malloc(sizeof *r);
    *r = (struct request){.fast = ctx, .call = call};
    ox_seq_start_op(&r->seq, call->op.loop, &call->op, "fast_writes.request", first[call->action], request_free);
}

static const char *request_refresh(void *ctx)
{
    struct fast_writes *f = ctx;
    fast_writes_refresh(f);
    return f->warning.data;
}

struct ox_admin_fast_writes fast_writes_port(struct fast_writes *f)
{
    return (struct ox_admin_fast_writes){.call = request_start, .refresh = request_refresh, .ctx = f};
}
