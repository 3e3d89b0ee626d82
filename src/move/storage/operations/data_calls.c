// data_calls.c - the short orders about data: move it, what failed, close a place.
#include "move/storage/switch/control_int.h"

// ---- move-data

struct move_call {
    struct ox_storage *st;
    struct ox_storage_call *call;
    struct data_walk walk;
    struct ox_storage_call directive;
    uint32_t target;
    uint64_t ledgers, bytes;
};

static void move_visit(void *ctx, const struct ox_ml_walk *w, const struct ox_ml_found *f)
{
    struct move_call *m = ctx;
    if (!data_must_move(m->st, w->log, f))
        return;
    m->ledgers++;
    data_walk_measure(&m->walk, f, &m->bytes);
}

// A switch that is over goes on with its data stage; a paused one does when it is resumed.
static void move_order(struct ox_storage *st)
{
    st->move_data = true;
    if (st->state != STORAGE_RUNNING && st->state != STORAGE_PAUSED) {
        st->state = STORAGE_RUNNING;
        st->finished_ms = 0;
        st->data = (struct storage_progress){0};
        st->failures_dropped = 0; // the stages count them again
    }
    storage_orchestrate(st);
}

// The order is answered once it is stored, so that a restart or the next leader carries it out.
static void move_answer(struct move_call *m)
{
    const char *id = m->st->directive.switch_id;
    if (id) // without a switch there is nothing to follow, and nowhere to note it
        move_order(m->st);
    json_t *answer =
        json_pack("{s:s?, s:I, s:I}", "switchId", id, "ledgers", (json_int_t)m->ledgers, "bytes", (json_int_t)m->bytes);
    storage_header_answer(m->st, m->call, answer, "the request to move data could not be stored", "; try again");
}

static void move_directed(struct ox_op *op)
{
    struct move_call *m = CONTAINER_OF(op, struct move_call, directive.op);
    if (op->err != OX_OK)
        storage_call_fail(m->st, m->call, op->err, "%s", ox_str_get(&m->directive.why));
    else if (!m->st->directive.switch_id)
        storage_call_fail(m->st, m->call, OX_E_PLACE_CLOSED, "the active storage is not open: make it reachable");
    else
        move_answer(m);
    ox_storage_call_fini(&m->directive);
    ox_free(m);
}

static void move_counted(struct ox_op *op)
{
    struct move_call *m = CONTAINER_OF(op, struct move_call, walk.op);
    struct ox_storage *st = m->st;
    if (op->err != OX_OK) {
        storage_call_fail(st, m->call, op->err, "the ledgers cannot be counted: %s; try again", ox_err_text(op->err));
    } else if (!storage_is_home(st, m->target)) {
        storage_call_fail(st, m->call, OX_E_CONFLICT, "new data no longer goes to %s: see `oxbowctl storage status`",
                          ox_router_name(st->p.router, m->target));
    } else if (st->activated && !st->directive.switch_id && m->ledgers > 0) {
        ox_op_init(&m->directive.op, op->loop, move_directed, "storage.move_data.directive");
        storage_switch_in_place(st, &m->directive);
        return;
    } else {
        move_answer(m);
    }
    ox_free(m);
}

void ox_storage_move_data(struct ox_storage *st, struct ox_storage_call *c, const char *target)
{
    uint32_t index = 0;
    if (!storage_call_begin(st, c) || !storage_call_index(st, c, target, &index))
        return;
    if (!storage_is_home(st, index)) {
        storage_call_fail(st, c, OX_E_CONFLICT,
                          "%s is not active, %s is: data moves only to where new data goes, so switch to %s or make it "
                          "a target first",
                          target, storage_active(st), target);
        return;
    }
    struct move_call *m = ox_malloc(sizeof *m);
    m->st = st;
    m->call = c;
    m->target = index;
    m->walk = (struct data_walk){.st = st, .each = move_visit, .ctx = m};
    ox_op_init(&m->walk.op, st->p.loop, move_counted, "storage.move_data");
    data_walk_start(&m->walk, false);
}

// ---- failures

void ox_storage_failures(struct ox_storage *st, struct ox_storage_call *c)
{
    if (storage_call_begin(st, c))
        storage_call_answer(st, c, storage_failures_json(st));
}

// ---- closing a place

#define HOLDERS_SAID 10u

struct close_call {
    struct ox_storage *st;
    struct ox_storage_call *call;
    struct ox_op op;
    char *name;
    struct ox_str holders;
    size_t said;
};

static void close_visit(void *ctx, const struct ox_ledger *l)
{
    struct close_call *k = ctx;
    const char *log = ox_kv_find(&l->info.custom, "pulsar/managed-ledger");
    if (k->said++ < HOLDERS_SAID)
        ox_str_addf(&k->holders, "%s%s ledger %lld", k->said > 1 ? ", " : "", log ? log : "(no topic)",
                    (long long)l->info.id);
}

static void close_free(struct close_call *k)
{
    ox_str_fini(&k->holders);
    ox_free(k->name);
    ox_free(k);
}

static void close_done(struct ox_op *op)
{
    struct close_call *k = CONTAINER_OF(op, struct close_call, op);
    if (op->err == OX_OK)
        storage_call_answer(k->st, k->call, NULL);
    else
        storage_call_fail(k->st, k->call, op->err, "closing %s: %s", k->name, ox_err_text(op->err));
    close_free(k);
}

void ox_storage_close_client(struct ox_storage *st, struct ox_storage_call *c, const char *name)
{
    uint32_t index = 0;
    if (!storage_call_begin(st, c) || !storage_call_index(st, c, name, &index))
        return;
    if (!storage_call_check_unused(st, c, index))
        return;
    if (!ox_router_place(st->p.router, index)) {
        storage_call_answer(st, c, NULL); // closed already
        return;
    }
    struct close_call *k = ox_malloc(sizeof *k);
    k->st = st;
    k->call = c;
    k->name = ox_strdup(name);
    size_t holders = ox_router_holders(st->p.router, index, close_visit, k);
    if (holders > 0) {
        storage_call_fail(st, c, OX_E_CONFLICT,
                          "%s is in use by %zu open ledgers: %s%s; an idle ledger is closed after a minute", name,
                          holders, ox_str_get(&k->holders), holders > HOLDERS_SAID ? ", ..." : "");
        close_free(k);
        return;
    }
    ox_op_init(&k->op, st->p.loop, close_done, "storage.close_client");
    ox_router_detach(st->p.router, &k->op, index, OX_E_PLACE_CLOSED);
}
