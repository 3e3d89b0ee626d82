// verify.c - reads every ledger and retained copy in a place, and compares them with their records.
#include "move/storage/operations/audit.h"

struct verify {
    struct ox_storage_call *call;
    struct audit audit;
    struct ox_place_give_up objects; // none is accepted, so they are only listed
};

static void verify_finish(struct verify *v, enum ox_err err)
{
    const struct audit *a = &v->audit;
    if (err == OX_OK)
        storage_call_answer(a->st, v->call,
                            json_pack("{s:I, s:I, s:I, s:I, s:O, s:I, s:I, s:I}", "ledgers", (json_int_t)a->ledgers, "entries",
                                      (json_int_t)a->entries, "bytes", (json_int_t)a->bytes, "gone", (json_int_t)a->gone,
                                      "bad", a->bad, "badCount", (json_int_t)a->bad_count, "schemaLedgers",
                                      (json_int_t)a->schema_ledgers, "otherLedgers", (json_int_t)a->others));
    else
        storage_call_fail(a->st, v->call, err, "verification has stopped: %s; start it again", ox_err_text(err));
    json_decref(a->bad);
    ox_place_give_up_fini(&v->objects);
    ox_free(v);
}

// A failed listing does not hide the bad ledgers, which name its cause too.
static void verify_objects_listed(struct ox_op *op)
{
    struct verify *v = CONTAINER_OF(op, struct verify, objects.op);
    const struct ox_kv *lost = &v->objects.lost;
    for (size_t i = 0; i < lost->count; i++)
        audit_bad(&v->audit, lost->pairs[i].key, OX_NOWHERE, -1, lost->pairs[i].value);
    verify_finish(v, v->audit.bad_count > 0 ? OX_OK : op->err);
}

// A lost object may have held entries of ledgers that the audit does not read, such as those of cursors.
static void verify_audited(struct ox_op *op)
{
    struct verify *v = CONTAINER_OF(op, struct verify, audit.op);
    struct ox_place *place = ox_router_place(v->audit.st->p.router, v->audit.place);
    if (op->err != OX_OK || !place) { // a closed place says nothing about its ledgers
        verify_finish(v, op->err != OX_OK ? op->err : OX_E_PLACE_CLOSED);
        return;
    }
    ox_op_init(&v->objects.op, op->loop, verify_objects_listed, "storage.verify.objects");
    ox_place_give_up(place, &v->objects);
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
    ox_op_init(&v->audit.op, st->p.loop, verify_audited, "storage.verify");
    audit_start(&v->audit);
}
