// mirrors.h - the verbs of `oxbowctl mirrors`.
#ifndef OXBOWCTL_VERBS_MIRRORS_H
#define OXBOWCTL_VERBS_MIRRORS_H

#include "oxbowctl/verbs/bookie_clusters.h"

// The rows' own functions, in mirrors.c. Each returns the exit status.
int ctl_mirrors_configure(struct ctl *ctl);
int ctl_mirrors_add(struct ctl *ctl);
int ctl_mirrors_remove(struct ctl *ctl);
int ctl_mirrors_watch(struct ctl *ctl);

// These print the answers of the routes, in mirrors_show.c.
void ctl_show_mirrors(const json_t *mirrors);
void ctl_show_mirror(const json_t *mirror);
void ctl_show_mirror_ready(const json_t *answer);
void ctl_show_mirror_verify(const json_t *answer);
// Prints one line for each topic of a mirror, and then its errors, gaps and groups.
void ctl_show_mirror_topics(const json_t *mirror);

#endif
