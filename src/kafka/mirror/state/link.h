// link.h - finds the mirror that relays a group or a transactional id, and records the topics and groups that they use.
//
// A use is recorded in the plan before its request goes to the source, so a promotion sees the whole connected set.
#ifndef KAFKA_MIRROR_STATE_LINK_H
#define KAFKA_MIRROR_STATE_LINK_H

#include "kafka/mirror/state/registry.h"

#define LINK_GROUPS_MAX 5000u // relayed in one plan, which must keep room for a promotion

// Borrowed until the caller returns to the loop. Both members are NULL if no plan has an entry.
struct home {
    struct mirror *mirror;
    struct relayed *entry;
};
// The entry of a group, which may have been promoted.
struct home link_find_group(const struct ox_mirrors *m, const char *group);
// The pattern that matches a transactional id.
struct home link_find_pattern(const struct ox_mirrors *m, const char *id);
// True if a topic is writable here. The offsets of all groups in it are then kept only here, because the source may
// delete its topic of that name or give the same offsets to other records. The plan may be NULL.
bool link_topic_is_here(const struct ox_mirrors *m, const struct plan *plan, const char *topic);

// Says that the ids of `pattern` use `group`, and that `group` uses `topics`. Without a group, the ids use the topics.
struct link {
    const char *group, *pattern; // in: either may be NULL; borrowed until done
    struct ox_map topics;        // in: a set of names. The caller frees them
    struct registry_update update;
};
enum link_state {
    LINK_RECORDED,
    LINK_MISSING,
    LINK_BLOCKED, // it is missing, and must wait for the end of a promotion or for a newer plan
};
// Whether the plan has the link.
enum link_state link_check(const struct plan *plan, const struct link *l);
// Records it. l->update.op must be initialised. Errors: BUSY (it is blocked), those of registry_update.
void link_record(struct mirror *mirror, struct link *l);

// Logs why a transaction is refused: its id and `subject`, a topic or a group, have different homes.
void link_warn_split(const struct mirror *mirror, const char *id, bool id_is_here, const char *subject);

#endif
