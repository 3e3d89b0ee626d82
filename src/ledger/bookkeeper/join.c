// join.c - opening a cluster: checks its layout, reads its identity and finds its bookies.
#include <stdio.h>
#include <string.h>

#include "ledger/bookkeeper/cluster_int.h"

#define JOIN_PROBE_NS (2 * OX_SEC) // the longest wait for the bookies' first answers

struct join {
    struct ox_seq seq;
    struct ox_bk_open *op;
    struct bk_cluster *cluster;
    struct bk_gets nodes; // LAYOUT, INSTANCEID
    struct ox_op step;
    uint64_t deadline_ns;
    enum ox_err err;
};

static struct join *join_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct join, seq);
}

static ox_step join_closed(struct ox_seq *s)
{
    return OX_FINISH(s, join_of(s)->err);
}

__attribute__((format(printf, 3, 4))) static ox_step join_fail(struct join *j, enum ox_err err, const char *format, ...)
{
    struct ox_str why = {0};
    va_list args;
    va_start(args, format);
    ox_str_addv(&why, format, args);
    va_end(args);
    snprintf(j->op->why, sizeof j->op->why, "%s", ox_str_get(&why));
    ox_str_fini(&why);
    j->err = err;
    ox_seq_bind(&j->seq, &j->step, "bookkeeper.join.close");
    ox_place_close(&j->cluster->place, &j->step);
    return OX_WAIT(&j->seq, join_closed);
}

static ox_step join_unreadable(struct join *j, enum ox_err err)
{
    return join_fail(j, bk_meta_error(j->cluster, err), "the ledger root %s cannot be read from ZooKeeper: %s",
                     j->cluster->root, ox_err_text(err));
}

// Callers check the capacity and the frame limit right after opening, so both should be known by then.
static ox_step join_probe(struct ox_seq *s)
{
    struct join *j = join_of(s);
    uint64_t now = ox_now_ns(s->loop);
    bool waiting = false;
    OX_MAP_EACH(&j->cluster->bookies, node) {
        const struct bk_bookie *b = bk_bookie_of(node);
        waiting |= (b->total_bytes == 0 || b->frame_limit.trying) && !b->unreachable;
    }
    if (s->loop->dead)
        return join_fail(j, OX_E_SHUTDOWN, "%s", ox_err_text(OX_E_SHUTDOWN));
    if (!waiting || now >= j->deadline_ns)
        return OX_FINISH(s, OX_OK);
    return OX_PARK(s, &j->cluster->probed, j->deadline_ns - now, join_probe);
}

static ox_step join_listed(struct ox_seq *s)
{
    join_of(s)->deadline_ns = ox_now_ns(s->loop) + JOIN_PROBE_NS;
    return s->err == OX_OK ? OX_GOTO(s, join_probe) : join_unreadable(join_of(s), s->err);
}

static bool join_names(struct ox_buf layout, const char *factory)
{
    return layout.len > 0 && memmem(layout.data, layout.len, factory, strlen(factory));
}

// Pulsar's initialize-cluster-metadata writes no LAYOUT node: its driver always uses the hierarchical layout.
static enum ox_bk_layout join_layout(const struct ox_meta_get *node)
{
    if (node->op.err == OX_E_NOT_FOUND || join_names(node->value, ".HierarchicalLedgerManagerFactory:1"))
        return OX_BK_LAYOUT_HIERARCHICAL;
    if (join_names(node->value, ".LongHierarchicalLedgerManagerFactory:1"))
        return OX_BK_LAYOUT_LONG_HIERARCHICAL;
    return OX_BK_LAYOUT_ANY;
}

static ox_step join_check(struct ox_seq *s)
{
    struct join *j = join_of(s);
    struct bk_cluster *c = j->cluster;
    enum ox_err err = bk_gets_outcome(&j->nodes);
    if (err != OX_OK)
        return join_unreadable(j, err);
    const struct ox_meta_get *instance = &j->nodes.items[1];
    if (instance->op.err != OX_OK)
        return join_fail(j, OX_E_NOT_FOUND,
                         "the ledger root %s is not formatted (it has no INSTANCEID node); check the path, or run "
                         "'bookkeeper shell initnewcluster'",
                         c->root);
    enum ox_bk_layout found = join_layout(&j->nodes.items[0]);
    if (found == OX_BK_LAYOUT_ANY)
        return join_fail(j, OX_E_UNSUPPORTED,
                         "%s/LAYOUT names a ledger layout other than hierarchical or longhierarchical", c->root);
    if (c->layout != OX_BK_LAYOUT_ANY && c->layout != found)
        return join_fail(j, OX_E_UNSUPPORTED,
                         "%s has a different ledger layout from the one in the URI; begin it with zk+%s://", c->root,
                         found == OX_BK_LAYOUT_HIERARCHICAL ? "hierarchical" : "longhierarchical");
    c->layout = found;
    if (instance->value.len == OX_IDENTITY_BYTES - 1)
        memcpy(c->place.identity, instance->value.data, instance->value.len);
    if (strspn(c->place.identity, "0123456789abcdefABCDEF-") != OX_IDENTITY_BYTES - 1)
        return join_fail(j, OX_E_CORRUPT, BK_IDENTITY_PATH " does not hold a UUID", c->root);
    ox_seq_bind(s, &j->step, "bookkeeper.join.bookies");
    bk_directory_start(c, &j->step);
    return OX_WAIT(s, join_listed);
}

static ox_step join_read(struct ox_seq *s)
{
    struct join *j = join_of(s);
    struct bk_cluster *c = j->cluster;
    struct ox_quorums q = c->config.quorums;
    if (!bk_quorums_valid(q))
        return join_fail(
            j, OX_E_INVALID,
            "the default quorums %u/%u/%u must satisfy %u >= ensemble size >= write quorum >= ack quorum >= 1",
            q.ensemble, q.write, q.ack, OX_BK_ENSEMBLE_MAX);
    bk_gets_begin(&j->nodes, 2);
    bk_gets_add(s, &j->nodes, c->meta, ox_asprintf("%s/LAYOUT", c->root));
    bk_gets_add(s, &j->nodes, c->meta, ox_asprintf(BK_IDENTITY_PATH, c->root));
    return OX_JOIN(s, join_check);
}

static void join_done(struct ox_seq *s)
{
    struct join *j = join_of(s);
    j->op->place = s->err == OX_OK ? &j->cluster->place : NULL;
    bk_gets_fini(&j->nodes);
    ox_free(j);
}

void ox_bk_open(struct ox_bk_open *op, const struct ox_bk_params *params)
{
    struct join *j = ox_malloc(sizeof *j);
    op->why[0] = 0;
    j->op = op;
    j->cluster = bk_cluster_new(params);
    ox_seq_start_op(&j->seq, params->net->loop, &op->op, "bookkeeper.join", join_read, join_done);
}
