// decision.c - the conditions of an automatic restore, in the order in which they are checked.
#include "recovery/restore/decision.h"

#include "base/assert.h"

static enum triage_decision decision_of(const struct triage_facts *f)
{
    if (f->doubt == OX_DOUBT_DUMP)
        return TRIAGE_DUMP;
    // A wrong SETTLED is harmless, because the next start makes all checks again.
    if (f->stage == TRIAGE_AT_SERVER && f->doubt == OX_DOUBT_NONE && (!f->has_connected || f->restored_since))
        return TRIAGE_SETTLED;
    if (f->old_writer)
        return TRIAGE_OLD_RELEASE;
    if (f->storage_closed)
        return TRIAGE_AWAIT_STORAGE;
    if (f->unrecorded)
        return TRIAGE_UNRECORDED;
    if (f->other_address || (f->stage >= TRIAGE_AT_BUCKETS && f->refused_as_copy && !f->has_served))
        return TRIAGE_FOREIGN;
    if (f->bucket_behind)
        return TRIAGE_OLD_BUCKET;
    if (f->stage < TRIAGE_AT_CHANGES)
        return TRIAGE_UNDECIDED;
    if (f->change_lost) // the restore shows its plan, and refuses
        return TRIAGE_RESTORE;
    if (f->broker_missing)
        return TRIAGE_AWAIT_BROKER;
    bool has_seen_loss = f->was_stale && !f->restored_since;
    return has_seen_loss || f->doubt == OX_DOUBT_LOST || f->metadata_behind ? TRIAGE_RESTORE : TRIAGE_COMPLETE;
}

enum triage_decision triage_judge(const struct triage_facts *f)
{
    OX_ASSERT(f->doubt <= OX_DOUBT_DUMP && (f->has_connected || !f->was_stale));
    OX_ASSERT(f->stage >= TRIAGE_AT_REGISTRY || !(f->storage_closed || f->unrecorded || f->metadata_behind));
    OX_ASSERT(f->stage >= TRIAGE_AT_BUCKETS || !(f->old_writer || f->other_address || f->bucket_behind));
    OX_ASSERT(f->stage == TRIAGE_AT_CHANGES || !(f->change_lost || f->broker_missing));
    enum triage_decision decision = decision_of(f);
    bool acts = decision == TRIAGE_COMPLETE || decision == TRIAGE_RESTORE;
    OX_ASSERT(f->stage == TRIAGE_AT_CHANGES ? decision != TRIAGE_UNDECIDED : !acts);
    OX_ASSERT(!acts || !(f->other_address || f->bucket_behind || f->storage_closed));
    OX_ASSERT(decision != TRIAGE_COMPLETE || !(f->change_lost || f->broker_missing || f->metadata_behind));
    return decision;
}
