// router.h - the one door to ledgers: a location names place and ledger, the router finds the place.
#ifndef LEDGER_ROUTER_H
#define LEDGER_ROUTER_H

#include "base/stats/metrics.h"
#include "ledger/place.h"

// The only reference to a ledger anywhere. place: index in the router's registry (0 = the bootstrap place). id: the logical id, as in message ids.
// physical: the id in the place, the same unless the place refused it.
struct ox_location {
    uint32_t place;
    int64_t id;
    int64_t physical;
};
#define OX_PLACE_UNKNOWN UINT32_MAX                  // the place of a location whose storage is not registered
#define OX_NOWHERE ((struct ox_location){0, -1, -1}) // stands for no ledger

// What an operator can do about storage that is down: an active one, and one that a topic waits for.
#define OX_REMEDY_ROLL_BACK "bring it back, or leave it with 'oxbowctl storage rollback' or 'switch NAME'"
#define OX_REMEDY_GIVE_UP \
    "bring the storage back, or if it is lost for good, run 'oxbowctl storage give-up NAME --accept-loss'"

// What became of the reads that went to a place. Noted by whoever reads, shown as metrics.
struct ox_router_reads {
    int64_t answered, failed;
    int64_t misrouted; // of the failed: what is there is somebody else's
};

// Reads that a retained copy served because the primary was unreadable (sealed.h).
struct ox_copy_reads {
    struct ox_metric total; // counted here, and registered by the metrics server
    uint64_t last_ms;       // wall time of the last one
    char last[512];         // a sentence about it
};

// How long clients' appends to a place take. One append at a time is timed, by mledger.
struct ox_append_timing {
    const void *probe; // the append that is being timed, or NULL
    uint64_t began_ns; // of that append
    uint64_t ended_ns; // of the last one
    uint64_t mean_ns;  // a moving mean
};

// One registered place. Its index is kept for the life of the process, whatever becomes of the place.
struct ox_router_slot {
    char *name;             // as registered
    struct ox_place *place; // or NULL: not open here
    enum ox_err err; // what every use answers while place is NULL: PLACE_CLOSED, PLACE_CHANGED; NO_PLACE once it is unregistered
    struct ox_router_reads reads;    // since the start
    struct ox_append_timing appends; // public
    char *uri;                       // public: its address for error messages, or NULL; freed by ox_router_close
    uint64_t commits;                // public: counts the metadata writes that the generation has to follow
    uint32_t openings;               // how often it was added or attached
    bool reads_blocked;              // by the read mode: opens for reading answer PLACE_BLOCKED
};

// Records creates in places of several brokers, so that a crash leaves no ledger that nobody knows of. Copies are not recorded.
struct ox_create_journal {
    // Called before the create, which waits for op and fails with its error. It may add pairs to custom.
    void (*before)(struct ox_create_journal *j, struct ox_op *op, struct ox_location where, struct ox_kv *custom);
    // Called once after each `before`, with the outcome of the create.
    void (*after)(struct ox_create_journal *j, struct ox_location where, enum ox_err err);
};

// Advances the generations, by which a broker recognizes metadata from a backup.
struct ox_generations {
    // Begins op. Once it has succeeded, the place refuses every copy of the metadata that is older than this call.
    // Errors: PLACE_CLOSED, BUSY, and those of the metadata store and the place.
    void (*advance)(struct ox_generations *g, struct ox_op *op, uint32_t place);
    // Likewise, for the copies that lack a commit which the slot's `commits` has counted. It needs no request if an
    // advance has covered them all. It ends as soon as the place has the generation, which is enough for an upload. An
    // acknowledgement or a delete needs `advance`.
    void (*catch_up)(struct ox_generations *g, struct ox_op *op, uint32_t place);
};

struct ox_router_create;
// Supplies the placement that policies ask for. It is consulted before every create in a place that has bookies.
struct ox_placer {
    // Must call ox_router_placed once. custom is the new ledger's custom metadata, borrowed until then.
    void (*place)(struct ox_placer *p, struct ox_router_create *create, const struct ox_kv *custom);
};
// Continues the create with this placement (copied), or fails it with err. Without an ensemble size in the placement,
// the quorums that the create's caller gave stay in force.
void ox_router_placed(struct ox_router_create *create, enum ox_err err, const struct ox_placement *placement);

// The registered places of this process; level 4 and above hold a router, never a place.
struct ox_router {
    struct ox_loop *loop;         // read-only
    struct ox_router_slot *slots; // private
    uint32_t count;               // read-only: slots, whatever their state
    bool awaits_metadata;         // public: appends outlast an outage of the metadata store instead of timing out
    uint32_t active;              // read-only: index of the place where new ledgers are made; ox_router_activate
    int64_t id_floor;             // private: largest id seen in this process
    bool inherited;               // public: the bootstrap place has or had caps.pulsar, even if it is unregistered now
    struct ox_racks racks;        // public: read by every place when it chooses bookies; freed by ox_router_close

    struct ox_create_journal *journal;  // public, borrowed; may be NULL
    struct ox_placer *placer;           // public, borrowed; may be NULL
    struct ox_generations *generations; // public, borrowed; may be NULL

    struct ox_copy_reads copy_reads; // read-only
    uint32_t holds;                  // private
    struct router_closing *closing;  // private: waits for the holds
};

// Makes a router without places.
void ox_router_init(struct ox_router *r, struct ox_loop *loop);
// Registers an open place (taken over) and returns its index; the first one is the bootstrap place and active.
uint32_t ox_router_add(struct ox_router *r, struct ox_place *take_place);
// Registers a place that is not open: everything that needs it answers err until ox_router_attach. Returns its index (that of the name if it is known).
uint32_t ox_router_reserve(struct ox_router *r, const char *name, enum ox_err err);
// The place of a reserved index is open now (taken over); its name must be the slot's (asserted).
void ox_router_attach(struct ox_router *r, uint32_t index, struct ox_place *take_place);
// Closes a place whose handles have all been released and where no call is under way, which may end with a handle (else BUSY, nothing changes; see
// ox_router_holders); from then on its uses answer err. The active one: CONFLICT.
void ox_router_detach(struct ox_router *r, struct ox_op *op, uint32_t index, enum ox_err err);
// A slot that is not open is unregistered: its name is not found any more, its uses answer NO_PLACE.
void ox_router_forget(struct ox_router *r, uint32_t index);
// New ledgers are made in this place from now on; while it is not open, creates fail. Creates that have begun elsewhere
// end there, and say so in their location.
void ox_router_activate(struct ox_router *r, uint32_t index);
// The read mode lets nobody open ledgers of a place for reading (on), or lets them again.
void ox_router_block_reads(struct ox_router *r, uint32_t index, bool on);
// The index of a named place. Errors: NO_PLACE.
enum ox_err ox_router_find(const struct ox_router *r, const char *name, uint32_t *ret_index) OX_CHECKED;
// The location that a record gives a ledger. This is the only way from metadata to a location. stamp is the name of the
// place as the record has it; NULL if the record has none, which means the bootstrap place. If no such place is
// registered, the location has OX_PLACE_UNKNOWN, and every open or delete of it answers NO_PLACE.
struct ox_location ox_router_locate(const struct ox_router *r, const char *stamp, int64_t id, int64_t physical);
// A registered place, or NULL while it is not open here. Borrowed.
struct ox_place *ox_router_place(const struct ox_router *r, uint32_t index);
// Which opening of a registered place this is, from 1; 0 while it is not open here.
uint32_t ox_router_opening(const struct ox_router *r, uint32_t index);
// Notes the outcome of a read (or of the open before it) at a place.
void ox_router_note_read(struct ox_router *r, uint32_t index, enum ox_err err);
// What has been noted. Borrowed for the moment.
const struct ox_router_reads *ox_router_reads(const struct ox_router *r, uint32_t index);
// A registered place's name, open or not. Borrowed.
const char *ox_router_name(const struct ox_router *r, uint32_t index);
// A sentence with the name and address of each registered place that is not open, to be freed; NULL if all are open.
char *ox_router_closed_dup(const struct ox_router *r);
// If err says that a place is not open, its bookies have failed or it has lost a ledger: the cause and the remedies,
// to be freed. Otherwise NULL.
char *ox_router_explain_dup(const struct ox_router *r, enum ox_err err);
// Who holds open handles on ledgers of a place: visit is called for each (ledger handles are borrowed for the call). Returns how many there are.
size_t ox_router_holders(const struct ox_router *r, uint32_t index, void (*visit)(void *ctx, const struct ox_ledger *l),
                         void *ctx);

// Makes a ledger in the active place: takes an id above `above` (an id that isn't is thrown away and the generator pushed past it), creates it, and returns location and handle as one value.
struct ox_router_create {
    struct ox_op op;                // Errors: those of next_id, push_id and create
    struct ox_location location;    // result
    struct ox_ledger *ledger;       // result
    struct ox_router *router;       // private
    int64_t above;                  // private
    uint32_t tries;                 // private: ids that were taken already
    bool copy;                      // private: the logical id is given
    bool journaled;                 // private: the journal waits for the outcome
    struct ox_kv custom;            // private
    bool bulk;                      // private
    struct ox_quorums quorums;      // private
    char *primary, *secondary;      // private
    struct ox_next_id next;         // private
    struct ox_ledger_create create; // private
    struct ox_op push;              // private
};
void ox_router_create(struct ox_router *r, struct ox_router_create *op, int64_t above, const struct ox_kv *custom);
// The same in a chosen place, active or not. Errors: also those of places that are not open; no other place is taken instead.
void ox_router_create_in(struct ox_router *r, struct ox_router_create *op, uint32_t place, int64_t above,
                         const struct ox_kv *custom);
// Makes a ledger of a chosen logical id in a chosen place, for a copy: the physical id is the same where it is free there else the next of that place's generator (with caps.multi_broker: LEDGER_EXISTS). custom must tell the copy apart. Errors: those of next_id and create, and of places that are not open.
void ox_router_create_copy(struct ox_router *r, struct ox_router_create *op, uint32_t place, int64_t id,
                           const struct ox_kv *custom);
// ox_router_create_copy with a placement (copied; NULL: the place's defaults).
void ox_router_create_copy_placed(struct ox_router *r, struct ox_router_create *op, uint32_t place, int64_t id,
                                  const struct ox_kv *custom, const struct ox_placement *placement);
// Opens the ledger at a location. Errors: NO_PLACE, PLACE_CLOSED, PLACE_CHANGED, PLACE_BLOCKED (mode READ_ONLY), and those of ox_ledger_open.
void ox_router_open(struct ox_router *r, struct ox_ledger_open *op, struct ox_location where, enum ox_open_mode mode,
                    const struct ox_kv *expected);
// Deletes the ledger at a location. Errors: NO_PLACE, PLACE_CLOSED, PLACE_CHANGED, and those of ox_ledger_delete.
void ox_router_delete(struct ox_router *r, struct ox_ledger_delete *op, struct ox_location where,
                      const struct ox_kv *expected);
// Delays ox_router_close until the matching ox_router_unhold: for a call to a place that nobody waits for any more.
void ox_router_hold(struct ox_router *r);
// Ends one hold.
void ox_router_unhold(struct ox_router *r);
// Closes all places one after another.
void ox_router_close(struct ox_router *r, struct ox_op *op);

#endif
