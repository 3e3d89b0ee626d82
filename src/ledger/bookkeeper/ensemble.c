// ensemble.c - what a writer does about failed bookies: it replaces them, goes on without them, or takes them back.
#include "ledger/bookkeeper/ledger_int.h"

#define ENSEMBLE_PATIENCE_NS (3 * OX_SEC) // appends wait this long for an ack quorum of working bookies
#define ENSEMBLE_IDS_MAX 2048u // bookie ids in all segments, which keeps the node far below ZooKeeper's limit

uint32_t bk_most_in_write_set(const struct ox_bk_metadata *m, uint64_t members)
{
    uint32_t most = 0;
    for (uint32_t entry = 0; entry < m->ensemble; entry++)
        most = OX_MAX(most, bk_count(ox_bk_write_set(m, entry) & members));
    return most;
}

void bk_segment_set(struct ox_bk_metadata *m, int64_t first, struct bk_bookie *const *members)
{
    char *ids[OX_BK_ENSEMBLE_MAX];
    for (uint32_t i = 0; i < m->ensemble; i++)
        ids[i] = members[i]->id;
    ox_bk_metadata_set_segment(m, first, ids);
}

void bk_ensemble_exclude(struct bk_writer *w, uint64_t members, enum ox_err why)
{
    members &= ~w->failed;
    if (!members)
        return;
    w->failed |= members;
    for (; members; members &= members - 1)
        bk_bookie_failed(w->members[__builtin_ctzll(members)], why);
    ox_timer_start(&w->repair, 0);
}

// These members are sent every pending append that they have not stored. What `replaced` ones stored no longer counts.
static void ensemble_admit(struct bk_writer *w, uint64_t members, uint64_t replaced)
{
    w->failed &= ~members;
    w->unsent = ox_list_first(&w->appends);
    OX_LIST_EACH(&w->appends, link) {
        uint64_t *state = bk_append_of(link)->private_;
        state[BK_APPEND_STORED] &= ~replaced;
        state[BK_APPEND_SENT] &= ~members | state[BK_APPEND_STORED];
    }
}

static void ensemble_adopt(struct bk_writer *w)
{
    struct bk_ledger *l = w->ledger;
    uint64_t replaced = 0;
    for (uint32_t i = 0; i < l->metadata.ensemble; i++) {
        if (w->members[i] == w->chosen[i])
            continue;
        ox_info(w->repair.loop->log, "bookkeeper.ensemble.changed", "cluster=%s ledger=%lld entry=%lld old=%s new=%s",
                l->cluster->place.name, (long long)l->handle.info.id, (long long)l->handle.info.last_entry + 1,
                w->members[i]->id, w->chosen[i]->id);
        w->members[i] = w->chosen[i];
        replaced |= bk_member(i);
    }
    l->cluster->metrics.changes.value++;
    ensemble_admit(w, replaced, replaced);
}

static enum ox_err ensemble_edit(struct ox_op *op, struct ox_bk_metadata *draft)
{
    struct bk_writer *w = CONTAINER_OF(op, struct bk_writer, update);
    int64_t first = w->ledger->handle.info.last_entry + 1;
    if (draft->state != OX_BK_OPEN || bk_last_segment(draft)->first > first)
        return OX_E_FENCED;
    bk_segment_set(draft, first, w->chosen);
    return OX_OK;
}

// After a change that certainly had no effect the old ensemble goes on. After an unknown outcome neither can.
static void ensemble_changed(struct ox_op *op)
{
    struct bk_writer *w = CONTAINER_OF(op, struct bk_writer, update);
    w->state = BK_WRITING;
    if (op->err == OX_OK)
        ensemble_adopt(w);
    else if (op->err == OX_E_UNKNOWN_OUTCOME)
        bk_writer_fail(w, OX_E_BOOKIES_UNAVAILABLE);
    else if (op->err != OX_E_BOOKIES_UNAVAILABLE)
        bk_writer_fail(w, op->err == OX_E_NO_LEDGER ? OX_E_FENCED : op->err);
    bk_writer_advance(w);
    bk_ledger_drop(w->ledger);
}

// A change holds up acknowledgements, so none is begun while the metadata store is away.
static void ensemble_replace(struct bk_writer *w, enum bk_health worst)
{
    struct bk_ledger *l = w->ledger;
    struct ox_placement placement = {.quorums = l->handle.info.quorums, .primary = w->primary, .secondary = w->secondary};
    if (l->cluster->meta->session != OX_META_CONNECTED || l->metadata.segment_count * l->metadata.ensemble >= ENSEMBLE_IDS_MAX)
        return;
    ox_free(w->chosen);
    w->chosen = ox_memdup(w->members, l->metadata.ensemble * sizeof *w->members);
    if (!bk_choose(l->cluster, &placement, w->chosen, w->failed, worst))
        return;
    if (w->recovered) {
        bk_segment_set(w->recovered, l->handle.info.last_entry + 1, w->chosen);
        ensemble_adopt(w);
        return;
    }
    w->state = BK_CHANGING;
    ox_op_init(&w->update, w->repair.loop, ensemble_changed, "bookkeeper.ensemble.change");
    bk_update(bk_ledger_hold(l), &w->update, ensemble_edit);
}

static void ensemble_readmit(struct bk_writer *w)
{
    for (uint32_t i = 0; i < w->ledger->metadata.ensemble; i++)
        if ((w->failed & bk_member(i)) && bk_bookie_takes_adds(w->members[i], w->use))
            ensemble_admit(w, bk_member(i), 0);
}

// True if the first pending append cannot reach its ack quorum with the members that have not failed.
static bool ensemble_is_short(struct bk_writer *w)
{
    const struct ox_append *a = bk_append_of(ox_list_first(&w->appends));
    return a &&
           bk_count((a->private_[BK_APPEND_SET] & ~w->failed) | a->private_[BK_APPEND_STORED]) < w->ledger->metadata.ack;
}

void bk_ensemble_repair(struct ox_timer *t)
{
    struct bk_writer *w = CONTAINER_OF(t, struct bk_writer, repair);
    uint64_t now = ox_now_ns(t->loop);
    if (w->state != BK_WRITING)
        return;
    ensemble_readmit(w);
    bool is_short = ensemble_is_short(w);
    if (is_short && !w->give_up_ns)
        w->give_up_ns = now + ENSEMBLE_PATIENCE_NS;
    if (bk_stopping(w->ledger->cluster))
        bk_writer_fail(w, OX_E_SHUTDOWN);
    else if (is_short && now >= w->give_up_ns)
        bk_writer_fail(w, OX_E_NOT_ENOUGH_BOOKIES);
    else if (w->failed)
        ensemble_replace(w, is_short ? BK_QUARANTINED : BK_HEALTHY);
    bk_writer_advance(w);
}
