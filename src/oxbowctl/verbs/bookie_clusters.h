// bookie_clusters.h - what the commands of "bookie-clusters" share: tables, one request, watching a move.
#ifndef OXBOWCTL_VERBS_BOOKIE_CLUSTERS_H
#define OXBOWCTL_VERBS_BOOKIE_CLUSTERS_H

#include "oxbowctl/verbs/verbs.h"

// ---- bookie_clusters.c

// Asks for a path below /admin/v2/bookie-clusters; as ctl_get.
int ctl_clusters_ask(struct ctl *ctl, const char *path, const char *what, json_t **ret);

// ---- clusters_loss.c

// Sets the member `ledgers` of an order's body to the losses and promotions of a plan, so that the broker gives up nothing
// else. False if only the first of them fit into a request.
bool ctl_clusters_limit_loss(json_t *body, const json_t *plan);
// Prints what the bookie cluster has lost, sends the row's request for exactly those ledgers, and prints the result.
// Returns the exit status; *ret is as with ctl_row_ask.
int ctl_clusters_accept_loss(struct ctl *ctl, bool whole_ledgers, json_t **ret);

// ---- clusters_show.c: the tables of answers, on standard output

void ctl_show_clusters(const json_t *list);
void ctl_show_cluster(const json_t *cluster);
void ctl_show_precheck(const json_t *precheck);
void ctl_show_plan(const json_t *plan);
void ctl_show_order(const json_t *answer);
void ctl_show_status(const json_t *status);
void ctl_show_target(const json_t *target);
void ctl_show_throttle(const json_t *throttle);
void ctl_show_inventory(const json_t *inventory);
void ctl_show_failures(const json_t *failures);
void ctl_show_verify(const json_t *verify);
void ctl_show_safe_to_release(const json_t *answer);
void ctl_show_cleanup_targets(const json_t *items);
void ctl_show_cleanup(const json_t *answer);

// ---- clusters_tiers.c

// Prints the tier rules and their progress.
void ctl_show_tiers(const json_t *tiers);
// Prints only the progress, which may be NULL or null.
void ctl_show_tiering(const json_t *progress);

// ---- progress.c

// One stage as it is drawn.
struct ctl_stage {
    const char *name;    // of the stage, static
    bool known;          // the broker has said something about it
    bool over;           // nothing is left to do
    bool asked;          // it is, or will be, worked on
    bool in_bytes;       // done and total are bytes
    double done, total;  // of items, or of bytes
    double failures;     // could not be moved
    double rate;         // a second; 0: not known
    double left_seconds; // below 0: not known
};
// Appends one line without its end: with a bar of ASCII characters, never wider than width; or, width 0, as plain words.
void ctl_stage_draw(struct ox_str *out, const struct ctl_stage *stage, size_t width);
// Finds a stage in the broker's status.
struct ctl_stage ctl_stage_read(const json_t *status, const char *name);

enum ctl_verdict {
    CTL_VERDICT_GO_ON,    // not over yet
    CTL_VERDICT_OVER,     // what was asked for is done
    CTL_VERDICT_FAILED,   // it ended with failures
    CTL_VERDICT_ABORTED,  // somebody ended it
    CTL_VERDICT_REPLACED, // another switch has taken over
    CTL_VERDICT_NOTHING,  // there is no switch
};
// What a status means for somebody who waits until a stage of a switch is over; until NULL: the whole switch, switch_id NULL: whichever there is.
enum ctl_verdict ctl_progress_judge(const json_t *status, const char *until, const char *switch_id);
// Draws how a switch goes on until it is over, or Ctrl-C; prints the way on. Returns the exit status.
int ctl_progress_run(struct ctl *ctl, const char *until, const char *switch_id);

#endif
