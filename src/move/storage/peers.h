// peers.h - what the storage switch needs from a cluster of brokers, and the requests that they send each other.
#ifndef MOVE_STORAGE_PEERS_H
#define MOVE_STORAGE_PEERS_H

#include "move/storage/storage.h"

// One request. Everything is borrowed for the call that takes it.
struct ox_storage_request {
    const char *verb;   // see ox_storage_serve
    json_t *body;       // an object
    const char *broker; // the receiver's id; NULL: the owner of the log that the body's "topic" names
};

// Supplied by the program.
struct ox_storage_peers {
    struct ox_ml_owners owners;
    // True if this broker is the cluster's leader, which runs the stages of a switch.
    bool (*leads)(struct ox_storage_peers *p);
    // Has the receiver, which may be this broker, run ox_storage_serve. It begins c->op and finishes it with the
    // receiver's result, or with BUSY and a reason if there is none: the request may then have run or not.
    void (*send)(struct ox_storage_peers *p, struct ox_storage_call *c, const struct ox_storage_request *request);
};

// Tells the storage that other brokers may exist. Call it once, before ox_storage_start or while this broker is the
// leader; peers is borrowed from then on.
void ox_storage_set_peers(struct ox_storage *st, struct ox_storage_peers *peers);
// Call it whenever the answer of `leads` may have changed.
void ox_storage_leader_changed(struct ox_storage *st);

// Runs a request of another broker; verb and body are borrowed for the call. Every request may be repeated.
//
//   promote-cursor  {topic, cursorName, targetClusterName, expectedCursorsLedgerId}
//   promote-ledger  {topic, ledgerId, sourceClusterName, sourceLedgerId, targetClusterName, targetLedgerId, digest}
//   drop-copy       {topic, ledgerId, clusterName, physicalLedgerId, copyOf?} -> {left: why the delete waits, or "OK"}
//   seal-ledger     {topic}
//   roll-ledger     {topic, ledgerId}: like seal-ledger, but a loaded log is rolled over if that ledger has entries
//   tier-ledger     as promote-ledger, with `tier`, the name of the cold storage that the ledger goes to or comes from
//   promote-compacted, drop-compacted: as promote-ledger and drop-copy, for a compacted ledger
//   give-up         {topic, losses: [{kind, cursorName?, clusterName, ledgerId, physicalLedgerId, copies, open, entries,
//                   ranges?}]} -> {outcomes: [{outcome, entries, bytes}]}, as in mledger/loss.h
//   report          {reread?, stamps?, open?} -> this broker's epoch, open ledgers and bookie clusters
//
// Errors: INVALID (verb or body), NOT_OWNER, and those of the matching call in mledger/places.h.
void ox_storage_serve(struct ox_storage *st, struct ox_storage_call *c, const char *verb, json_t *body);
// The error whose ox_err_name this is. BUSY for NULL, for unknown names, and for a receiver that is stopping or is
// not the owner: the sender tries again.
enum ox_err ox_storage_peer_error(const char *name);

// Checks that another broker could serve every topic: no embedded store takes new ledgers or holds any. It may be called
// before ox_storage_start. Errors: CONFLICT (c->why says what to do), and those of the metadata store.
void ox_storage_check_shared(struct ox_storage *st, struct ox_storage_call *c, struct ox_ml_factory *f);
// Completes that check once this broker has registered, after which no switch to an embedded store can begin: none may
// have begun since the directive was read. Errors: as above.
void ox_storage_confirm_shared(struct ox_storage *st, struct ox_storage_call *c);

#endif
