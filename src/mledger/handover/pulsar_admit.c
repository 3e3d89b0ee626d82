// pulsar_admit.c - refuses logs with Pulsar state that Oxbow cannot honour.
#include <string.h>

#include "mledger/gc/journal.h"
#include "mledger/handover/pulsar_transactions.h"
#include "mledger/pulsar.h"

#define REFUSAL(cause) cause ", which Oxbow does not support: the topic is left unchanged for Pulsar to serve"

struct admit {
    struct ox_seq seq;
    struct ox_ml_factory *factory;
    struct ox_ml_admit *result;
    const char *log;
    char *path;
    const struct ml_transactions *transactions;
    struct ox_op load;
    struct ox_meta_get get;
    struct ox_meta_children cursors;
};

static ox_step admit_record_read(struct ox_seq *s);
static ox_step admit_transactions_loaded(struct ox_seq *s);
static ox_step admit_cursors_listed(struct ox_seq *s);

static struct admit *admit_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct admit, seq);
}

static ox_step admit_refuse(struct admit *a, const char *refusal)
{
    a->result->refusal = refusal;
    ox_warn(a->factory->log, "mledger.refused", "log=%s reason=" OX_LOG_Q, a->log, refusal);
    return OX_FINISH(&a->seq, OX_E_UNSUPPORTED);
}

static ox_step admit_start(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    if (ml_transactions_own(strrchr(a->log, '/') + 1))
        return admit_refuse(a, REFUSAL("the topic holds the state of Pulsar's transactions"));
    ox_seq_bind(s, &a->get.op, "mledger.admit.node");
    ox_meta_get(a->factory->meta, &a->get, a->path);
    return OX_WAIT(s, admit_record_read);
}

// A record that cannot be decoded is reported by the caller, which decodes it next.
static ox_step admit_record_read(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    struct ox_record *record = ox_record_new();
    bool offloaded = ox_record_decode(record, a->get.value) == OX_OK && ox_record_is_offloaded(record);
    ox_record_free(record);
    if (offloaded)
        return admit_refuse(a, REFUSAL("the topic has ledgers offloaded to tiered storage"));
    ox_seq_bind(s, &a->load, "mledger.admit.transactions");
    a->transactions = ml_transactions_load(a->factory, &a->load, a->log);
    return OX_WAIT(s, admit_transactions_loaded);
}

static ox_step admit_transactions_loaded(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    if (s->err != OX_OK || ml_transactions_empty(a->transactions))
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &a->cursors.op, "mledger.admit.cursors");
    ox_meta_children(a->factory->meta, &a->cursors, a->path);
    return OX_WAIT(s, admit_cursors_listed);
}

static ox_step admit_cursors_listed(struct ox_seq *s)
{
    struct admit *a = admit_of(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    bool touched = ml_transactions_touch(a->transactions, a->log, a->cursors.names, a->cursors.count);
    ox_meta_names_free(a->cursors.names, a->cursors.count);
    return touched ? admit_refuse(a, REFUSAL("the topic has been used with transactions")) : OX_FINISH(s, OX_OK);
}

static void admit_done(struct ox_seq *s, enum ox_err err)
{
    struct admit *a = admit_of(s);
    a->result->has_node = err == OX_OK && a->result->node;
    if (a->result->has_node) {
        a->result->node->value = ox_buf_ref(a->get.value);
        a->result->node->stat = a->get.stat;
    }
    ox_buf_unref(&a->get.value);
    ox_op_finish(&a->result->op, err == OX_E_NOT_FOUND ? OX_OK : err);
    ox_free(a->path);
    ox_free(a);
}

void ox_ml_admit(struct ox_ml_factory *f, struct ox_ml_admit *a, const char *log)
{
    ox_op_begin(&a->op);
    a->refusal = NULL;
    a->has_node = false;
    if (!ox_ml_may_inherit(f) || !strchr(log, '/')) {
        ox_op_finish(&a->op, OX_OK);
        return;
    }
    struct admit *job = ox_malloc(sizeof *job);
    *job = (struct admit){.factory = f, .result = a, .log = log, .path = ox_asprintf("/managed-ledgers/%s", log)};
    ox_seq_start(&job->seq, f->loop, "mledger.admit", admit_start, admit_done);
}
