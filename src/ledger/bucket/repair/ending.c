// ending.c - decides, without I/O, where a journal ends whose node is not sealed, and whether it has lost rows.
#include "base/sets/search.h"
#include "ledger/bucket/repair/rebuild_int.h"

// The last object of the unbroken run that follows `committed`, or the highest object that is known to be committed.
static uint32_t ending_follow(const struct bp_found_journal *j, const struct bp_journal_node *node, uint32_t committed)
{
    uint32_t end = OX_MAX(OX_MAX(committed, j->last_cut), OX_MAX(node->head, j->trimmed));
    size_t at = OX_LOWER_BOUND(i, j->object_count, j->objects[i].object <= end);
    for (; at < j->object_count && j->objects[at].object == end + 1; at++)
        end++;
    return end;
}

static bool ending_involves_rows(const struct bp_found_journal *j, const struct bp_journal_node *node)
{
    return j->fast_phase > 0 || bp_journal_node_needs_rows(node);
}

uint32_t bp_ending_witness(const struct bp_found_journal *j, const struct bp_journal_node *node)
{
    uint32_t last = j->sealed ? j->sealed->object : j->last;
    bool is_open_to_doubt = ending_involves_rows(j, node) || ending_follow(j, node, 0) < last;
    return is_open_to_doubt && last > OX_MAX(node->head, j->trimmed) ? last : 0;
}

// An old copy of the bucket knows nothing of a later phase.
static bool ending_needs_no_rows(const struct bp_found_journal *j, const struct bp_journal_node *node,
                                 const struct bp_ending_facts *facts)
{
    return j->whole_phase >= j->fast_phase && !(facts->age == OX_REBUILD_OLD_BUCKET && bp_journal_node_needs_rows(node));
}

// Without a seal, any stored object may have been acknowledged. But uploads overtake each other, so a writer that dies
// can leave objects 41 and 43. If the footer of 43 has the head 41, then 42 was in flight, and the journal ends at 41,
// as after any crash. With the head 42, that object is lost.
struct bp_ending bp_ending_decide(const struct bp_found_journal *j, const struct bp_journal_node *node,
                                  const struct bp_ending_facts *facts)
{
    OX_ASSERT(!node->sealed);
    uint32_t witness = bp_ending_witness(j, node);
    bool is_readable = facts->footer.journal == j->id && facts->footer.object == witness;
    if (is_readable && witness == bp_rescue_sequence(facts->footer.head))
        return (struct bp_ending){.head = witness, .rows = BP_ROWS_RESCUED};
    if (j->sealed)
        return (struct bp_ending){.head = OX_MAX(node->head, j->sealed->object)};

    // Rows prove no end, because a copy of the database from a second ago looks like the original.
    uint32_t committed = OX_MAX(j->whole, is_readable ? facts->footer.head : witness);
    struct bp_ending ending = {.head = ending_follow(j, node, committed), .is_short = !ending_needs_no_rows(j, node, facts)};
    if (facts->last_row > ending.head && ending.is_short)
        ending.rows = BP_ROWS_STRANDED;
    return ending;
}
