// assignor.h - the server-side assignors of consumer groups. They see members only as numbers.
#ifndef KAFKA_GROUPS_MEMBERSHIP_ASSIGNOR_H
#define KAFKA_GROUPS_MEMBERSHIP_ASSIGNOR_H

#include <stddef.h>
#include <stdint.h>

#define ASSIGNOR_NOBODY UINT32_MAX
#define ASSIGNOR_NOWHERE 0U // in place of a zone or a rack
#define ASSIGNORS 2

struct assignor_topic {
    uint32_t *subscribers; // at least one, ascending; it is faster if topics share the array
    size_t n_subscribers;
    uint32_t *owners; // for each partition. In: the subscriber that has it, or ASSIGNOR_NOBODY. Result: a subscriber
    size_t n_partitions;
    uint32_t *zones; // of each partition's leader; only read if the members have racks
};

struct assignor {
    const char *name;
    // `racks` has the zone of each member, or is NULL.
    void (*assign)(const struct assignor_topic *topics, size_t n_topics, const uint32_t *racks, size_t n_members);
};

// "uniform", the default, evens out the members' partition counts with few moves. "range" gives a member the same range
// of every topic, so that topics with equal partition counts and subscribers can be joined.
// Both then exchange partitions so that members read in their own zone, as far as the balance stays the same.
extern const struct assignor assignors[ASSIGNORS];
// The assignor of a name, or NULL.
const struct assignor *assignor_find(const char *name);

#endif
