// record.h - the nodes through which brokers agree on a move.
//
//   in the source
//     /oxbow/instance               the fence: each change of the record rewrites it, and each write checks its version.
//                                   Its value is the cluster's id. The commit replaces that, so that a release
//                                   without moves sees another cluster here
//     /oxbow-move                   the record of the latest move
//     /oxbow-move/progress          {"id", "nodes"}
//     /oxbow-move/changes/RANDOM    the paths of one write during the copy, each followed by a zero byte
//     /oxbow-move/reports/BROKER    ephemeral: {"id", "state"}, the state for which that broker has done its part
//     /oxbow-unfinished-copy        the notice: the text MOVE_NOTICE, unless the move was aborted. It has the
//                                   reservation's path, because no release starts if that exists
//   in the target
//     /oxbow-unfinished-copy        the reservation: {"instance", "id", "source"}. Each write of the copy checks it
//     /oxbow-move                   the record, as "completed"; it is valid once the reservation is gone
//     /oxbow-move/switching/BROKER  ephemeral: that broker still needs the source
//
// The record is {"format": 1, "id", "state", "instance", "source", "target", "coordinator", "startedAt", "holdLimitMs",
// "skipped"}. Later states add "claim" (the reservation's version), "nodes", "holdMs" and "error". Ids count up, also
// across stores. Unknown members are kept. If a later release adds something that this one must not ignore, it has to
// raise "format". This release refuses a record with a higher format.
#ifndef MOVE_METADATA_RECORD_H
#define MOVE_METADATA_RECORD_H

#include "base/encoding/json.h"
#include "metastore/metastore.h"

#define MOVE_FORMAT 1
#define MOVE_FENCE_PATH "/oxbow/instance"
#define MOVE_FENCE_MOVED "moved" // its value after the commit
#define MOVE_RECORD_PATH "/oxbow-move"
#define MOVE_PROGRESS_PATH MOVE_RECORD_PATH "/progress"
#define MOVE_CHANGES_PATH MOVE_RECORD_PATH "/changes"
#define MOVE_REPORTS_PATH MOVE_RECORD_PATH "/reports"
#define MOVE_SWITCHING_PATH MOVE_RECORD_PATH "/switching"
#define MOVE_CLAIM_PATH "/oxbow-unfinished-copy"
#define MOVE_NOTICE "The metadata is moving or has moved. The node " MOVE_RECORD_PATH " says where."
#define MOVE_BROKERS_PATH "/loadbalance/brokers"
#define MOVE_JOINS_PATH "/oxbow/node-ids" // every broker that registers writes it, so its version shows a join

enum move_state {
    MOVE_NONE,      // there is no record
    MOVE_COPYING,   // brokers list what they change
    MOVE_HOLDING,   // brokers wait for the commit or the abort
    MOVE_MOVED,     // committed: this store is never used again
    MOVE_ABORTED,   // this store stays in use
    MOVE_COMPLETED, // the metadata has come to this store
};

// The name of a state in the record.
const char *move_state_name(enum move_state state);
// The state of a record, which may be NULL.
enum move_state move_state_of(const json_t *record);
// True while a move is neither committed nor aborted.
bool move_is_undecided(const json_t *record);
// Parses and checks a record. Errors: CORRUPT, UNSUPPORTED (a later format).
enum ox_err move_record_parse(struct ox_buf text, json_t **ret) OX_CHECKED;

// What a store says about moves. The record is read after the fence, so it is at least as new. Zeroed memory is valid.
struct move_view {
    int64_t fence;         // the version, or OX_META_ABSENT
    char *instance;        // the fence's value, or NULL
    json_t *record;        // or NULL
    bool has_notice;       // MOVE_CLAIM_PATH holds MOVE_NOTICE
    bool is_claimed;       // it holds a reservation, so no broker may use this store
    json_t *claim;         // the reservation; NULL if the offline `oxbowd --copy-metadata-to` has reserved the store
    int64_t claim_version; // its version, if is_claimed
};
// Reads a view, which stays unchanged after an error. Errors: those of move_record_parse and of the store.
void move_view_read(struct ox_meta *store, struct ox_op *op, struct move_view *view);
// Frees the members and zeroes the view.
void move_view_fini(struct move_view *view);

// A transaction that owns its paths and values. If its answer is lost, it finds out whether it took effect
// (metastore/settle.h).
struct move_write;
// Begins one that takes effect only if the node `path` has this version.
struct move_write *move_write_new(const char *path, int64_t version);
// Begins one that stores `record` in this state, if the fence is still that of the view. The fence's version then rises
// by one.
struct move_write *move_write_new_state(const struct move_view *view, const json_t *record, enum move_state state);
// Begins one that aborts the undecided move of a view.
struct move_write *move_write_new_abort(const struct move_view *view, const char *error);
// Adds a step, whose value it takes over. The path is given as for printf. If the step imports a node with its original
// version (metastore.h), that description is borrowed until the transaction is done.
void move_write_add(struct move_write *w, struct ox_meta_step give_step, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// A step that creates or replaces a node.
struct ox_meta_step move_step_put(json_t *give_value, int flags);
// Runs and frees the transaction. Errors: those of ox_meta_multi_settled.
void move_write_send(struct move_write *give_w, struct ox_meta *store, struct ox_op *op);

#endif
