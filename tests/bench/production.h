// production.h - what the clients of the production load share: their options and their records.
#ifndef BENCH_PRODUCTION_H
#define BENCH_PRODUCTION_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/kv.h"
#include "base/str.h"

// Ends the program unless `holds`.
static inline void require(bool holds, const char *what, const char *why)
{
    if (holds)
        return;
    fprintf(stderr, "the production load: %s: %s\n", what, why);
    exit(1);
}

// Reads arguments of the form NAME=VALUE.
static inline void options_read(struct ox_kv *options, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        char *value = argv[i], *name = strsep(&value, "=");
        require(value != NULL, name, "expected NAME=VALUE");
        ox_kv_set(options, name, value);
    }
}

// The value of an option that must be there. Borrowed.
static inline const char *option_text(const struct ox_kv *options, const char *name)
{
    const char *value = ox_kv_find(options, name);
    require(value != NULL, name, "this option is missing");
    return value;
}

// The same as a number.
static inline uint64_t option(const struct ox_kv *options, const char *name)
{
    return strtoull(option_text(options, name), NULL, 10);
}

// The next number of a fixed pseudo-random series.
static inline unsigned draw(uint64_t *state, unsigned below)
{
    *state = *state * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)(*state >> 33) % below;
}

// Appends an order of 100 to 500 bytes of JSON.
static inline void order_add(struct ox_str *to, uint64_t *state, const char *customer, int64_t now_ms)
{
    static const char *const states[] = {"created", "paid", "packed", "shipped", "returned"};
    unsigned order = draw(state, INT32_MAX);
    ox_str_addf(to, "{\"order\":\"%08x\",\"customer\":\"%s\",\"state\":\"%s\",\"time\":%" PRId64 ",\"items\":[", order,
                customer, states[order % 5], now_ms - draw(state, 100000));
    for (unsigned items = draw(state, 7); items > 0; items--) {
        unsigned article = draw(state, INT32_MAX);
        ox_str_addf(to, "{\"article\":\"%08x\",\"quantity\":%u,\"cents\":%u,\"currency\":\"EUR\"}%s", article,
                    1 + article % 9, draw(state, 20000), items > 1 ? "," : "");
    }
    ox_str_adds(to, "]}");
}

#endif
