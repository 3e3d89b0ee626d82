// variant.c - the chances of the options, their settings, and their counts.
#include "variant.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#include "base/sets/search.h"
#include "base/text.h"
#include "metastore/memory.h"
#include "oxbowd/broker.h"
#include "sim/bucket/sim_bucket.h"
#include "sim/sim_net.h"

#define SEEDS_FOR_AN_EFFECT 30U
#define DELAY_MS_MAX 30U
#define DELAY_MS_FAR 20U

// In the order of the bits. What is on by default is on in four seeds of five.
static const struct {
    const char *name;
    unsigned percent, needs;
    const char *effect;
} options[] = {
    {"bucket", 50, 0, "a bucket took an entry"},
    {"fast-writes", 80, VARIANT_BUCKET, "a row acknowledged an entry"},
    {"balancer", 80, 0, "the balancer moved a bundle"},
    {"zones", 50, VARIANT_BALANCER, "a bundle moved to its home zone"},
    {"idle-deletion", 80, 0, "a broker began to delete an idle topic"},
    {"delay", 80, 0, "the source was 20 ms away or more"},
};

// A seed lasts for seconds, so the timers are shortened.
static const struct {
    enum variant_option option;
    const char *key, *value;
} settings[] = {
    {VARIANT_BALANCER, "statsUpdateFrequencyInSecs", "1"},
    {VARIANT_BALANCER, "loadBalancerReportUpdateMinIntervalMillis", "1000"},
    {VARIANT_BALANCER, "loadBalancerHistoryResourcePercentage", "0.5"},
    {VARIANT_BALANCER, "loadBalancerSheddingIntervalMinutes", "0.025"},
    {VARIANT_BALANCER, "loadBalancerSheddingConditionHitCountThreshold", "0"},
    {VARIANT_BALANCER, "loadBalanceSheddingDelayInSeconds", "1"},
    {VARIANT_BALANCER, "loadBalancerSheddingGracePeriodMinutes", "0.03"},
    // Simulated brokers use no processor time. Their usage is their share of 25 KB a second.
    {VARIANT_BALANCER, "loadBalancerOverrideBrokerNicSpeedGbps", "0.0002"},
    {VARIANT_IDLE_DELETION, "brokerDeleteInactiveTopicsFrequencySeconds", "1"},
};

static const char *const balancer_reasons[] = {"HomeZone", "UnevenShares", "Overloaded", "Underloaded"};

static unsigned fixed_on, fixed_off;
static struct {
    unsigned possible, variant, effects;
} current;
static struct {
    atomic_uint possible, drawn, effective;
} *counts; // for each option

// ---- drawing

bool variant_fix(const char *names, bool is_on)
{
    unsigned all = is_on ? VARIANT_ALL : VARIANT_ALL | VARIANT_DELAY; // most modes cannot have a delay
    for (size_t len; *names; names += len + (names[len] == ',')) {
        unsigned bits = strcmp(names, "all") == 0 ? all : 0;
        len = strcspn(names, ",");
        for (size_t i = 0; i < OX_COUNT(options); i++)
            if (strlen(options[i].name) == len && strncmp(options[i].name, names, len) == 0)
                bits = 1U << i | (is_on ? options[i].needs : 0);
        if (!bits)
            return false;
        fixed_on = is_on ? fixed_on | bits : fixed_on & ~bits;
        fixed_off = is_on ? fixed_off & ~bits : fixed_off | bits;
    }
    return true;
}

unsigned variant_peek(uint64_t seed, unsigned possible, unsigned required)
{
    struct ox_random random;
    unsigned variant = required;
    ox_random_seed(&random, seed * UINT64_C(0xe7037ed1a0b428db) + 13);
    for (size_t i = 0; i < OX_COUNT(options); i++) {
        bool is_wanted = ox_random_below(&random, 100) < options[i].percent || (fixed_on >> i & 1U);
        if (is_wanted && (variant & options[i].needs) == options[i].needs)
            variant |= 1U << i & possible & ~fixed_off;
    }
    return variant;
}

unsigned variant_draw(uint64_t seed, unsigned possible, unsigned required)
{
    current.possible = possible | required;
    current.variant = variant_peek(seed, possible, required);
    current.effects = 0;
    return current.variant;
}

static void config_set(struct ox_config *config, const char *key, const char *value)
{
    struct ox_str error = {0};
    enum ox_err err = ox_config_set(config, key, value, &error);
    OX_ASSERT(err == OX_OK);
}

void variant_configure(unsigned variant, struct ox_config *config, unsigned broker)
{
    static const char *const zones[] = {"a", "b", "c"};
    if (!(variant & VARIANT_BALANCER))
        config_set(config, "loadBalancerEnabled", "false");
    if (!(variant & VARIANT_IDLE_DELETION))
        config_set(config, "brokerDeleteInactiveTopicsEnabled", "false");
    if (variant & VARIANT_ZONES)
        config_set(config, "brokerZone", zones[broker % OX_COUNT(zones)]);
    for (size_t i = 0; i < OX_COUNT(settings); i++)
        if (variant & settings[i].option)
            config_set(config, settings[i].key, settings[i].value);
}

struct ox_sim_bucket *variant_new_bucket(unsigned variant, struct ox_sim *sim, struct ox_meta_memory_tree *tree)
{
    if (!(variant & VARIANT_BUCKET))
        return NULL;
    if (variant & VARIANT_FAST_WRITES)
        ox_meta_memory_tree_set_rows(tree, (struct ox_rows_advice){.budget_percent = 100});
    struct ox_sim_bucket *bucket = ox_sim_bucket_new(sim, "s3");
    ox_sim_bucket_faults(bucket)->put_ns = 40 * OX_MS;
    return bucket;
}

static struct ox_bucket *bucket_connect(void *ctx, struct ox_loop *loop, const char *uri)
{
    return ox_starts_with(uri, "s3://streams/") ? ox_sim_bucket_connect(ctx, loop) : NULL;
}

void variant_use_bucket(struct ox_sim_bucket *bucket, struct oxbowd *broker, struct ox_config *config)
{
    if (!bucket)
        return;
    broker->buckets.connect = bucket_connect;
    broker->buckets.ctx = bucket;
    config_set(config, "storageUrl", VARIANT_BUCKET_URI);
    config_set(config, "bucketRepackIntervalSeconds", "8");
}

unsigned variant_delay(unsigned variant, struct ox_sim *sim, struct ox_sim_node *node)
{
    if (!(variant & VARIANT_DELAY))
        return 0;
    unsigned ms = 1 + (unsigned)ox_random_below(ox_sim_random(sim), DELAY_MS_MAX);
    ox_sim_net_set_distance(node, ms * OX_MS);
    if (ms >= DELAY_MS_FAR)
        current.effects |= VARIANT_DELAY;
    return ms;
}

bool variant_is_balancing(const char *reason)
{
    return reason && ox_strings_have(balancer_reasons, OX_COUNT(balancer_reasons), reason);
}

// ---- effects

static bool line_has(const char *line, unsigned len, const char *text)
{
    return memmem(line, len, text, strlen(text)) != NULL;
}

void variant_note_line(const char *line, unsigned len)
{
    if (line_has(line, len, " topic.inactive "))
        current.effects |= VARIANT_IDLE_DELETION;
    if (!line_has(line, len, " kind=transfer ") || !line_has(line, len, " error=\"\""))
        return;
    if (line_has(line, len, "HomeZone"))
        current.effects |= VARIANT_ZONES;
    for (size_t i = 0; i < OX_COUNT(balancer_reasons); i++)
        if (line_has(line, len, balancer_reasons[i]))
            current.effects |= VARIANT_BALANCER;
}

void variant_note_end(const struct oxbowd *broker)
{
    const struct ox_fast_writes *writes = &broker->backend.fast_writes.shared;
    if (writes->entries_by_rows > 0)
        current.effects |= VARIANT_BUCKET | VARIANT_FAST_WRITES;
    if (writes->entries_by_objects > 0)
        current.effects |= VARIANT_BUCKET;
}

void variant_print(uint64_t seed)
{
    if (!current.possible)
        return;
    printf("    options of %" PRIu64 ":", seed);
    for (size_t i = 0; i < OX_COUNT(options); i++)
        if (current.variant >> i & 1U)
            printf(" %s", options[i].name);
    puts(current.variant ? "" : " none");
}

// ---- counts

void variants_start(void)
{
    OX_ASSERT(!counts);
    counts = mmap(NULL, OX_COUNT(options) * sizeof *counts, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    OX_ASSERT(counts != MAP_FAILED);
}

void variants_count_seed(void)
{
    for (size_t i = 0; i < OX_COUNT(options); i++) {
        counts[i].possible += current.possible >> i & 1U;
        counts[i].drawn += current.variant >> i & 1U;
        counts[i].effective += current.effects >> i & 1U;
    }
}

bool variants_report(void)
{
    const char *unused = NULL;
    printf("%-15s%9s%7s  seeds in which\n", "option", "possible", "drawn");
    for (size_t i = 0; i < OX_COUNT(options); i++) {
        unsigned possible = counts[i].possible, drawn = counts[i].drawn, effective = counts[i].effective;
        printf("%-15s%9u%7u%7u %s\n", options[i].name, possible, drawn, effective, options[i].effect);
        if ((drawn >= SEEDS_FOR_AN_EFFECT && effective == 0) || (drawn == 0 && (fixed_on >> i & 1U)))
            unused = options[i].name;
    }
    if (unused)
        printf("the option %s has had no effect in these seeds\n", unused);
    return !unused;
}
