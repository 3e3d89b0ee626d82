// lease.h - the right to acknowledge appends and to delete objects, which a restore of the metadata takes away.
//
// A broker that runs on another copy of the metadata cannot be fenced through the metadata. So a restore stores a
// *takeover* among the marks, and waits for BP_LEASE_NS before it lists the bucket. A listing of the marks that shows no
// takeover unknown to the metadata grants a lease, which lasts BP_LEASE_NS from the start of that listing. Whatever was
// stored under a lease is therefore in the restore's listing. Only the rates of the machines' clocks must agree.
// The monotonic clock stands still while a machine is suspended, so a lease also ends by the wall clock.
//
// Brokers that start together on two copies of the metadata both find the mark that they expect. So before its first
// lease a process *claims* that mark: it creates a node, stores m/start/<mark>-<random>, and then lists. Of any two, at
// least one sees a claim that its metadata lacks, and stops. A higher mark outdates the loser's claim.
//
// A process with a heartbeat *ties* its lease to it: the lease also ends BP_LEASE_NS after the start of the last beat
// that was stored before the listing began, and at once when the heartbeat ends. Suppose that a restore sees beat 7,
// stores its takeover, and 16 s after the first look still sees beat 7. The lease from that beat has ended. A new one
// needs beat 8 and then a listing, which shows the takeover. The random part of such a process's claim is even, and
// that of any other odd.
#ifndef LEDGER_BUCKET_CORE_LEASE_H
#define LEDGER_BUCKET_CORE_LEASE_H

#include "ledger/bucket/core/place_int.h"

#define BP_MARKS_PREFIX "m/"
// A broker that writes reads its mark every 10 s anyway. A later release must not make it longer.
#define BP_LEASE_NS (15 * OX_SEC)
#define BP_LEASE_OVER_NS (BP_LEASE_NS + OX_SEC) // on another machine, whose clock may run at another rate

// The value of a mark of the instance that uses this place, -1 for any other mark, and 0 for a key that is no mark.
int64_t bp_mark_value(const struct bp_place *p, const char *key);

// A listing of the marks. Set the inputs. Errors: PLACE_CHANGED, and those of the bucket and the metadata store.
struct bp_marks {
    struct ox_op op;
    enum ox_bucket_traffic traffic; // in
    uint64_t timeout_ns;            // in: of each request
    bool prune;                     // in: smaller marks may be deleted
    bool claim;                     // in: make the claim first, if it is still needed
    uint64_t mark;                  // result: the largest of this instance, or 0
    uint64_t takeover;              // result: the largest, or 0
    bool overtaken;                 // result: the metadata does not know that takeover
    bool untied_claim;              // result: the last process that started has no heartbeat
    char why[BP_WHY_BYTES];         // result of a failure
};
// Lists the marks, and renews the lease unless the place is overtaken. Without a mark, it checks the identity too.
void bp_marks_read(struct bp_place *p, struct bp_marks *marks);
// Like bp_marks_read with `claim`. If the place is overtaken, or claimed for other metadata, it declares the metadata
// stale and fails with PLACE_CHANGED. A failure of the bucket counts as that of a write.
void bp_lease_renew(struct bp_place *p, struct bp_marks *marks);
// Begins the heartbeat and ties the lease to it, if the place's user wants one and that has not been done.
void bp_lease_tie(struct bp_place *p);
// The end of a lease that begins now.
struct bp_expiry bp_expiry_from_now(const struct bp_place *p);
// True if `expiry` is more than `ns` from now on both clocks.
bool bp_expiry_is_after(const struct bp_place *p, struct bp_expiry expiry, uint64_t ns);
// True if the lease lasts for more than `ns` from now.
bool bp_lease_lasts(const struct bp_place *p, uint64_t ns);
// True if the lease lasts, or has run out less than `ns` ago. False for one that was taken away or given up.
bool bp_lease_was_held(const struct bp_place *p, uint64_t ns);
// Finishes `op` after a renewal, which all callers share. The caller must then check the lease again.
// Errors: those of bp_lease_renew.
void bp_lease_await(struct bp_place *p, struct ox_op *op);

// Stores a takeover, and waits until every lease that rests on other metadata has ended. It does neither if the last
// takeover is this process's own.
// It relies on heartbeats only if p->roster has some. Errors: LOCKED (see p->roster.why), and those of bp_marks_read.
void bp_take_over(struct bp_place *p, struct ox_op *op);

#endif
