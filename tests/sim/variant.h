// variant.h - the one place where a seed draws the brokers' options, and the counts of what those have caused.
//
// A mode calls variant_draw once for each seed, with the options that it can have. On a rig, rig_use_variant does the
// rest. The draws have a random stream of their own, so fixing one option changes no other choice of the seed.
#ifndef TESTS_SIM_VARIANT_H
#define TESTS_SIM_VARIANT_H

#include <stdbool.h>
#include <stdint.h>

#define VARIANT_BUCKET_URI "s3://streams/oxbow?endpoint=http://s3.test"

struct ox_config;
struct ox_meta_memory_tree;
struct ox_sim;
struct ox_sim_bucket;
struct ox_sim_node;
struct oxbowd;

// A variant is a set of these bits.
enum variant_option {
    VARIANT_BUCKET = 1U << 0U,      // otherwise the mode's other storage, which is BookKeeper or the embedded store
    VARIANT_FAST_WRITES = 1U << 1U, // needs the bucket
    VARIANT_BALANCER = 1U << 2U,
    VARIANT_ZONES = 1U << 3U, // needs the balancer
    VARIANT_IDLE_DELETION = 1U << 4U,
    VARIANT_DELAY = 1U << 5U, // of the link to a mirror's source. It is no option of a broker, and not in VARIANT_ALL
};
#define VARIANT_ONE_BROKER (VARIANT_BUCKET | VARIANT_FAST_WRITES | VARIANT_IDLE_DELETION)
#define VARIANT_ALL (VARIANT_ONE_BROKER | VARIANT_BALANCER | VARIANT_ZONES)

// Switches options on or off for all later seeds. `names` is "all" or a list such as "bucket,zones". Switching an option
// on includes the one that it needs. False if a name is unknown.
bool variant_fix(const char *names, bool is_on);
// Returns the seed's variant without counting it. It has all `required` options, and otherwise only `possible` ones.
unsigned variant_peek(uint64_t seed, unsigned possible, unsigned required);
// Like variant_peek, at the start of a seed. The effects that are noted from now on count for that seed.
unsigned variant_draw(uint64_t seed, unsigned possible, unsigned required);
// Applies a variant to the settings of a cluster's broker with this index. The caller sets the storage up.
void variant_configure(unsigned variant, struct ox_config *config, unsigned broker);
// Returns the variant's bucket, which the caller frees, or NULL if it has none. With fast
// writes, it gives the metadata its table of rows.
struct ox_sim_bucket *variant_new_bucket(unsigned variant, struct ox_sim *sim, struct ox_meta_memory_tree *tree);
// Makes that bucket the storage of a broker outside a rig, before its start. NULL changes nothing.
void variant_use_bucket(struct ox_sim_bucket *bucket, struct oxbowd *broker, struct ox_config *config);
// With VARIANT_DELAY, adds up to 30 ms to the round trips to a node. Returns what it has added, in ms.
unsigned variant_delay(unsigned variant, struct ox_sim *sim, struct ox_sim_node *node);
// True if the reason of a bundle's move, which may be NULL, is one of the balancer's.
bool variant_is_balancing(const char *reason);

// Notes the effects that a broker's log line shows. It needs the lines of level INFO.
void variant_note_line(const char *line, unsigned len);
// Notes the effects that the counters of a broker show, once it has ended.
void variant_note_end(const struct oxbowd *broker);
// Prints the variant that was drawn last, if there is one.
void variant_print(uint64_t seed);

// Starts counting from zero. Processes that are forked afterwards add to the same counts.
void variants_start(void);
// Adds the seed that was drawn last to the counts.
void variants_count_seed(void);
// Prints the counts. False if an option has had no effect in many seeds, or was switched on and is in no seed.
bool variants_report(void);

#endif
