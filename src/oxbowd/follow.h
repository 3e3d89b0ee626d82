// follow.h - the running parts take changed settings, in one turn.
#ifndef OXBOWD_FOLLOW_H
#define OXBOWD_FOLLOW_H

#include "oxbowd/broker.h"

// Fills the settings of each part that is there anew from b->config and tells the parts that keep something derived from them. `before`: how it was.
void follow_settings(struct oxbowd *b, const struct ox_config *before);
// Likewise only for the parts that have defaults on which the brokers must agree (defaults.h).
void follow_defaults(struct oxbowd *b);
// Applies only the settings of fast writes, which the start needs before it opens a bucket.
void follow_fast_writes(struct backend *be);

#endif
