// plan_drops.c - lists the entries that a storage still has, but that a topic's new record leaves out.
//
// This step compares the result with the evidence, so no earlier step can drop a ledger silently. A drop needs the
// operator's consent unless a broker has stored that it removed that very ledger: in the record of a deletion, or in the
// link of a later ledger of the same log. A newer log of the same name is no such evidence, because brokers on another
// copy of the metadata may have created it.
#include "mledger/format/compacted_record.h"
#include "recovery/restore/plan_int.h"

// The ledgers that a record references.
struct contents {
    const struct ox_record *record;
    struct ox_compacted_list compacted;
};

struct audit {
    const struct draft *draft;
    struct contents before, after;
    struct ox_ranges listed; // the ledgers that are listed as lost
};

static struct contents contents_read(const struct ox_record *record)
{
    struct contents c = {.record = record};
    enum ox_err err = ox_record_compacted(record, &c.compacted);
    OX_ASSERT(err == OX_OK); // the draft has checked it
    return c;
}

// How many of a ledger's entries belong to the log. INT64_MAX stands for all.
static int64_t contents_count(const struct contents *c, const struct held *l)
{
    if (l->kind == OX_ML_KIND_COMPACTED)
        return ox_compacted_list_find(&c->compacted, l->where.id) ? INT64_MAX : 0;
    size_t at = ox_record_at(c->record, l->where.id);
    if (at == ox_record_count(c->record))
        return 0;
    int64_t entries = ox_record_get(c->record, at).entries;
    return entries > 0 ? entries : INT64_MAX;
}

static void drops_add(struct restore_plan *p, struct drop drop)
{
    OX_ASSERT(drop.ledger->was_deleted == (drop.reason == DROP_DELETED) || drop.first > 0);
    *OX_APPEND(p->drops, p->drop_count, p->drop_cap) = drop;
}

void drops_add_former(struct restore_plan *p, const struct holder *h, const struct held *l)
{
    if (l->was_deleted)
        drops_add(p, (struct drop){DROP_DELETED, h, l, 0});
    else
        losses_add(&p->losses, (struct loss){.kind = LOSS_LEDGER_REPLACED,
                                             .holder = h->path,
                                             .ledger = l->where.id,
                                             .count = l->entries,
                                             .first = l->first_offset,
                                             .last = l->end_offset - 1});
}

// How many of a ledger's entries the backup references, or has yet to learn of.
static int64_t audit_count_expected(const struct audit *a, const struct held *l)
{
    int64_t recorded = contents_count(&a->before, l);
    bool is_newer = l->ours && !l->has_intent && l->where.id > a->draft->backup_until;
    return recorded == 0 && (is_newer || l->is_dropped) ? INT64_MAX : recorded;
}

static bool audit_is_former(const struct audit *a, const struct held *l)
{
    const struct draft *d = a->draft;
    bool is_of_another_log = l->link.incarnation > 0 && l->link.incarnation != d->incarnation;
    return l->was_deleted || l->where.id < d->incarnation || is_of_another_log ||
           (d->recreated && contents_count(&a->before, l) > 0);
}

static bool audit_has_later_compaction(const struct audit *a, int64_t id)
{
    const struct ox_compacted_list *list = &a->before.compacted;
    return list->count > 0 && id < list->items[list->count - 1].id;
}

static void audit_whole_ledger(const struct audit *a, const struct held *l)
{
    const struct draft *d = a->draft;
    int64_t id = l->where.id;
    bool is_compacted = l->kind == OX_ML_KIND_COMPACTED;
    if (audit_is_former(a, l))
        drops_add_former(d->plan, d->holder, l);
    else if (is_compacted ? d->restarted : ox_ranges_has(&d->unlinked, id))
        drops_add(d->plan, (struct drop){DROP_UNLINKED, d->holder, l, 0});
    else if (is_compacted ? audit_has_later_compaction(a, id) : id < d->start)
        drops_add(d->plan, (struct drop){DROP_TRIMMED, d->holder, l, 0});
    else
        losses_add(&d->plan->losses, (struct loss){.kind = LOSS_LEDGER_BYPASSED,
                                                   .holder = d->holder->path,
                                                   .ledger = id,
                                                   .count = l->entries,
                                                   .place = l->where.place});
}

static void audit_ledger(const struct audit *a, const struct held *l)
{
    int64_t expected = audit_count_expected(a, l), kept = contents_count(&a->after, l);
    if (kept == 0 && expected > 0 && !ox_ranges_has(&a->listed, l->where.id))
        audit_whole_ledger(a, l);
    else if (kept > 0 && kept < OX_MIN(expected, l->entries))
        drops_add(a->draft->plan, (struct drop){DROP_UNLINKED, a->draft->holder, l, kept});
}

// The location with the most entries of the ledger at index *at, or NULL if none has a message. Advances *at to the next
// ledger. No reader has seen a compacted ledger that is not closed.
static const struct held *audit_next_ledger(const struct holder *h, size_t *at)
{
    const struct held *fullest = NULL;
    for (int64_t id = h->ledgers[*at].where.id; *at < h->count && h->ledgers[*at].where.id == id; ++*at) {
        const struct held *l = &h->ledgers[*at];
        bool has_messages = l->kind == OX_ML_KIND_DATA || (l->kind == OX_ML_KIND_COMPACTED && l->closed);
        if (has_messages && held_may_have_entries(l) && (!fullest || l->entries > fullest->entries))
            fullest = l;
    }
    return fullest;
}

void drops_audit(const struct draft *d, const struct ox_record *backup)
{
    struct audit a = {d, contents_read(backup), contents_read(d->record), {0}};
    const struct losses *losses = &d->plan->losses;
    for (size_t i = losses->count; i-- > 0 && losses->items[i].holder == d->holder->path;)
        ox_ranges_add(&a.listed, losses->items[i].ledger, losses->items[i].ledger);
    for (size_t at = 0; at < d->holder->count;) {
        const struct held *l = audit_next_ledger(d->holder, &at);
        if (l)
            audit_ledger(&a, l);
    }
    ox_compacted_list_fini(&a.before.compacted);
    ox_compacted_list_fini(&a.after.compacted);
    ox_ranges_fini(&a.listed);
}
