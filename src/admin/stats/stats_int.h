// stats_int.h - what the files of topic statistics share. For this folder only.
#ifndef ADMIN_STATS_STATS_INT_H
#define ADMIN_STATS_STATS_INT_H

#include "admin/rest/each.h"
#include "admin/stats/members.h"

struct ox_gauges;

// What an answer leaves out, and what has been read for it.
struct stats_options {
    bool no_publishers, no_consumers;
    bool earliest;       // it says how old each backlog is
    const json_t *times; // of the oldest messages, by subscription
    uint64_t scan_ns;    // when a scan of the lags began; 0 leaves "lagSeconds" out
};

#define STATS_RANGES "keyHashRangeArrays"

// The statistics of a loaded topic. The caller owns the result, which only stats_print can print: a subscription has up
// to 65,536 ranges of hashes, so each consumer's STATS_RANGES is a string with the JSON of the list.
json_t *stats_topic(struct ox_topic *t, struct stats_options options);
// Those of its replicators, by remote cluster. The caller owns the result.
json_t *stats_replication(const struct ox_topic *t);
// For ox_gauges.add_replicators.
void stats_replication_gauges(struct ox_gauges *g, const struct ox_topic *t);

// Appends the statistics of a topic, another broker's or a sum as JSON. It may change the order of their members.
void stats_print(struct ox_str *out, json_t *stats);
// True if they list so many clients and subscriptions that printing them takes milliseconds.
bool stats_are_long(const json_t *stats);
// For a verb's `run`: a worker thread prints and frees the statistics, which share no value with anything else. The
// text is added to the response.
ox_step stats_add_aside(struct admin_each *e, json_t *take_stats);

// Adds the statistics of a partition to a sum, and changes them on the way. `cluster` is the name of this cluster.
void stats_sum_into(json_t *sum, json_t *part, const char *cluster);
// Gives a sum the form of a topic's statistics, after its last partition.
void stats_sum_finish(json_t *sum);
// Ends an answer with what the topic's node says: how many partitions, which properties.
void stats_metadata_answer(struct admin_each *e);
// Answers 404 for a topic that is not partitioned.
void stats_partitioned_plain(struct admin_each *e);

// The properties that are whole numbers, as an object. The caller owns the result.
json_t *internal_longs(const struct ox_kv *kv);
// Cursors appear under the names of their nodes. The caller's.
char *internal_name(const struct ox_cursor *c);

// The verbs of internalStats, partitioned-internalStats and internal-info.
extern const struct admin_verb internal_verb, internal_all_verb, info_verb;

#endif
