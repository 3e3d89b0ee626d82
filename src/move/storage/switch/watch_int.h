// watch_int.h - what the parts of a round of the watch share.
#ifndef MOVE_STORAGE_SWITCH_WATCH_INT_H
#define MOVE_STORAGE_SWITCH_WATCH_INT_H

#include "move/storage/switch/control_int.h"

// The first step of each part, in the order of a round.
ox_step look_bootstrap(struct ox_seq *s);
ox_step look_directive(struct ox_seq *s);
ox_step look_ack(struct ox_seq *s);
ox_step look_names(struct ox_seq *s);
ox_step look_closed(struct ox_seq *s);
ox_step look_header(struct ox_seq *s);
ox_step look_brokers(struct ox_seq *s);
ox_step look_copy_reads(struct ox_seq *s);

// The watch whose round this is.
static inline struct storage_watch *look_watch(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct storage_watch, seq);
}

// A verb at work here changes the registry itself: it is left alone.
static inline bool look_may_touch(const struct storage_watch *w)
{
    return w->st->watching && !w->st->busy;
}

// Reads a node into the watch's `get`, and continues at `then`.
ox_step look_read(struct ox_seq *s, char *take_path, ox_step_fn then);
// Something is wrong with a record: said once until it is right again.
bool look_alarm(struct storage_watch *w, bool *said);
// Adds a place that was registered at another broker.
struct storage_place *look_learn(struct ox_storage *st, const char *name, struct storage_entry *take_entry, int64_t version);
// Puts the place that `opening` has opened into the router, and continues at `then`. The place was opened for a name
// that may be registered no more, or be open by now: then it is closed again.
ox_step look_attach(struct ox_seq *s, const char *name, ox_step_fn then);

#endif
