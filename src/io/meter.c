// meter.c - marks in the loop's ready queue say who pays for the operations behind them.
//
// If A's handler finishes the operations x and y, the queue becomes [mark A, x, y, mark nobody]. Running a mark is itself
// a switch, so what x and y finish is enclosed likewise. A pair of marks that would enclose nothing is left out. The order
// of the operations never changes.
#include "io/meter.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/pool.h"

struct ox_payer {
    uint64_t time_ns;
    size_t refs;
};

struct ox_meter {
    struct ox_loop *loop;
    struct ox_payer *payer;  // of the running code, and of the next operation that joins the ready queue
    struct ox_payer *marked; // of the last mark that has run, with its reference
    struct mark *opening;    // the mark of `payer`, which is not closed yet; NULL for nobody
    uint64_t since_ns;
    size_t marks; // in the ready queue
    struct ox_pool spare;
    bool is_freed;
};

struct mark {
    struct ox_op op;
    struct ox_meter *meter;
    struct ox_payer *payer; // with a reference
};

struct ox_payer *ox_payer_new(void)
{
    struct ox_payer *payer = ox_malloc(sizeof *payer);
    payer->refs = 1;
    return payer;
}

void ox_payer_unref(struct ox_payer *payer)
{
    if (payer && --payer->refs == 0)
        ox_free(payer);
}

static void mark_free(struct mark *mark)
{
    mark->meter->marks--;
    ox_payer_unref(mark->payer);
    ox_pool_free(&mark->meter->spare, mark);
}

static void mark_run(struct ox_op *op)
{
    struct mark *mark = CONTAINER_OF(op, struct mark, op);
    struct ox_meter *meter = mark->meter;
    ox_meter_switch(meter, mark->payer);
    mark->payer = meter->marked;
    meter->marked = meter->payer;
    mark_free(mark);
    if (meter->is_freed)
        ox_meter_free(meter);
}

static struct mark *meter_add_mark(struct ox_meter *meter, struct ox_payer *payer)
{
    struct mark *mark = ox_pool_alloc(&meter->spare, sizeof *mark);
    mark->meter = meter;
    mark->payer = payer;
    if (payer)
        payer->refs++;
    meter->marks++;
    ox_op_init(&mark->op, meter->loop, mark_run, "meter.mark");
    ox_op_complete(&mark->op, OX_OK);
    return mark;
}

static void meter_close_pair(struct ox_meter *meter)
{
    struct ox_link *opening = &meter->opening->op.link;
    if (ox_list_last(&meter->loop->ready) == opening) {
        ox_list_remove(&meter->loop->ready, opening);
        mark_free(meter->opening);
    } else {
        meter_add_mark(meter, NULL);
    }
}

struct ox_meter *ox_meter_new(struct ox_loop *loop)
{
    struct ox_meter *meter = ox_malloc(sizeof *meter);
    meter->loop = loop;
    return meter;
}

void ox_meter_free(struct ox_meter *meter)
{
    meter->is_freed = true;
    if (meter->marks > 0)
        return;
    OX_ASSERT(!meter->payer && !meter->marked);
    ox_pool_fini(&meter->spare);
    ox_free(meter);
}

struct ox_payer *ox_meter_switch(struct ox_meter *meter, struct ox_payer *payer)
{
    struct ox_payer *previous = meter->payer;
    if (payer == previous)
        return previous;
    uint64_t now_ns = ox_now_ns(meter->loop);
    if (previous) {
        previous->time_ns += now_ns - meter->since_ns;
        meter_close_pair(meter);
    }
    meter->since_ns = now_ns;
    meter->opening = payer ? meter_add_mark(meter, payer) : NULL;
    meter->payer = payer;
    return previous;
}

uint64_t ox_meter_read_ns(struct ox_meter *meter, const struct ox_payer *payer)
{
    return payer->time_ns + (payer == meter->payer ? ox_now_ns(meter->loop) - meter->since_ns : 0);
}
