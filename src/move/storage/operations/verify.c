// verify.c - reads every ledger and retained copy in a place, and compares them with their records.
#include "move/storage/operations/audit.h"

struct verify {
    struct ox_storage_call *call;
    struct audit audit;
};

static void verify_done(struct ox_op *op)
{
    struct verify *v = CONTAINER_OF(op, struct verify, audit.op);
    const struct audit *a = &v->audit;
    enum ox_err err = op->err;
    if (err == OX_OK && !ox_router_place(a->st->p.router, a->place)) // that says nothing about its ledgers
        err = OX_E_PLACE_CLOSED;
    if (err == OX_OK)
        storage_call_answer(a->st, v->call,
                            json_pack("{s:I, s:I, s:I, s:I, s:O, s:I, s:I, s:I}", "ledgers", (json_int_t)a->ledgers, "entries",
                                      (json_int_t)a->entries, "bytes", (json_int_t)a->bytes, "gone", (json_int_t)a->gone,
                                      "bad", a->bad, "badCount", (json_int_t)a->bad_count, "schemaLedgers",
                                      (json_int_t)a->schema_ledgers, "otherLedgers", (json_int_t)a->others));
    else
        storage_call_fail(a->st, v->call, err, "verification has stopped: %s; start it again", ox_err_text(err));
    json_decref(a->bad);
    ox_free(v);
}

void ox_storage_verify(struct ox_storage *st, struct ox_storage_call *c, const char *name)
{
    uint32_t index = 0;
    if (!storage_call_begin(st, c) || !storage_call_index(st, c, name, &index))
        return;
    if (!ox_router_place(st->p.router, index)) {
        storage_call_fail(st, c, OX_E_PLACE_CLOSED,
                          "storage %s is not open, so nothing in it can be verified: register it again to open it", name);
        return;
    }
    struct verify *v = ox_malloc(sizeof *v);
    v->call = c;
    v->audit = (struct audit){.st = st, .place = index};
    ox_op_init(&v->audit.op, st->p.loop, verify_done, "storage.verify");
    audit_start(&v->audit);
}
