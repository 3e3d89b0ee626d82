// list.c - lists ledgers from their nodes. The bucket is not asked.
#include "ledger/bucket/core/scan.h"
#include "ledger/bucket/place/parts.h"
#include "ledger/bucket/write/writer.h"

#define NODES_AT_ONCE 256u

struct lister {
    struct bp_job job;
    struct ox_ledger_list *op;
    size_t cap;    // of op->items
    size_t wanted; // from the scan
    struct bp_scan scan;
    size_t from, to;       // the ids of the scan whose nodes are being read
    struct bp_edit *nodes; // of those
};

static ox_step lister_read(struct ox_seq *s);
static ox_step lister_scan(struct ox_seq *s);

// A node that cannot be decoded is listed without custom metadata, so that nobody takes it for their own.
static enum ox_err lister_add(struct lister *l, int64_t id, const struct bp_edit *read)
{
    enum ox_err err = read->op.err;
    if (err == OX_E_NO_LEDGER || read->node.state == BP_DELETING)
        return OX_OK;
    if (err != OX_OK && err != OX_E_CORRUPT && err != OX_E_UNSUPPORTED)
        return err;
    struct ox_ledger_info info = {0};
    const struct bp_writer *w = bp_writer_find(l->job.place, read->node.nonce);
    bp_info_fill(&info, id, &read->node);
    if (w && info.state == OX_LEDGER_OPEN) {
        info.last_entry = w->ledger.handle.info.last_entry;
        info.length = w->ledger.handle.info.length;
    }
    *OX_APPEND(l->op->items, l->op->count, l->cap) = info;
    return OX_OK;
}

static ox_step lister_collect(struct ox_seq *s)
{
    struct lister *l = bp_job_of(s);
    enum ox_err err = OX_OK;
    for (size_t i = 0; i < l->to - l->from; i++) {
        if (err == OX_OK)
            err = lister_add(l, l->scan.ids[l->from + i], &l->nodes[i]);
        bp_node_fini(&l->nodes[i].node);
    }
    ox_free(l->nodes);
    return err == OX_OK ? OX_GOTO(s, lister_read) : OX_FINISH(s, err);
}

static ox_step lister_read(struct ox_seq *s)
{
    struct lister *l = bp_job_of(s);
    if (l->to == l->scan.count)
        return l->scan.count < l->wanted ? OX_FINISH(s, OX_OK) : OX_GOTO(s, lister_scan);
    l->from = l->to;
    l->to = OX_MIN(l->from + NODES_AT_ONCE, l->scan.count);
    l->nodes = ox_calloc(l->to - l->from, sizeof *l->nodes);
    for (size_t i = 0; i < l->to - l->from; i++) {
        ox_seq_fork(s, &l->nodes[i].op, "bucket.list.node");
        bp_edit(l->job.place, &l->nodes[i], (struct bp_ref){.id = l->scan.ids[l->from + i]}, NULL);
    }
    return OX_JOIN(s, lister_collect);
}

// Ledgers that are being deleted leave room in the page, which further scans fill.
static ox_step lister_scan(struct ox_seq *s)
{
    struct lister *l = bp_job_of(s);
    l->wanted = l->op->max - l->op->count;
    l->to = 0;
    if (l->wanted == 0)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &l->scan.op, "bucket.list.scan");
    bp_scan(l->job.place, &l->scan, l->scan.count ? l->scan.ids[l->scan.count - 1] : l->op->after, l->wanted);
    return OX_THEN(s, lister_read);
}

static void lister_fini(struct bp_job *job)
{
    struct lister *l = CONTAINER_OF(job, struct lister, job);
    if (job->seq.err != OX_OK)
        ox_ledger_list_fini(l->op);
    ox_free(l->scan.ids);
}

void bp_list(struct ox_place *place, struct ox_ledger_list *op)
{
    struct lister *l =
        bp_job_busy(bp_job_start(bp_place_of(place), sizeof *l, &op->op, "bucket.list", lister_scan, lister_fini));
    l->op = op;
}
