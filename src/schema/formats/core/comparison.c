// comparison.c - remembers results, counts steps and collects reasons.
#include "schema/formats/core/comparison.h"

#include <string.h>

#include "base/log/printable.h"
#include "base/mem.h"

enum {
    PAIR_STEPS = 16,      // a new result takes about 150 bytes, so the steps also limit the memory
    PATH_BYTES_MAX = 500, // of a longer path, a reason shows the end
};

enum result { RESULT_UNKNOWN, RESULT_PENDING, RESULT_ASSUMED, RESULT_PASSED, RESULT_FAILED, RESULT_REPORTED };

bool comparison_spend(struct comparison *c, size_t steps)
{
    c->steps += steps;
    return c->steps < COMPARISON_STEPS_MAX;
}

bool comparison_spend_on(struct comparison *c, const char *name)
{
    return comparison_spend(c, 1) && comparison_spend(c, strlen(name) / COMPARISON_BYTES_PER_STEP);
}

static json_t *comparison_get_result(struct comparison *c, struct comparison_pair pair)
{
    if (!c->results) {
        c->results = json_object();
        c->passed = json_array();
    }
    json_t *result = json_object_getn(c->results, (const char *)&pair, sizeof pair);
    if (!result) {
        result = json_integer(RESULT_UNKNOWN);
        json_object_setn_new_nocheck(c->results, (const char *)&pair, sizeof pair, result);
    }
    return result;
}

static void comparison_forget_since(struct comparison *c, size_t mark)
{
    for (size_t i = json_array_size(c->passed); i-- > mark;) {
        json_integer_set(json_array_get(c->passed, i), RESULT_UNKNOWN);
        json_array_remove(c->passed, i);
    }
}

bool comparison_judge(struct comparison *c, struct comparison_pair pair,
                      bool (*judge)(struct comparison *, struct comparison_pair))
{
    if (!comparison_spend(c, c->depth < COMPARISON_DEPTH_MAX ? 1 : COMPARISON_STEPS_MAX))
        return false;
    json_t *result = comparison_get_result(c, pair);
    json_int_t known = json_integer_value(result);
    if (known == RESULT_PENDING)
        json_integer_set(result, RESULT_ASSUMED);
    bool needs_reasons = known == RESULT_FAILED && !c->trials;
    if (known != RESULT_UNKNOWN && !needs_reasons)
        return known <= RESULT_PASSED;
    size_t mark = json_array_size(c->passed);
    json_integer_set(result, RESULT_PENDING);
    c->depth++;
    bool passed = comparison_spend(c, PAIR_STEPS) && judge(c, pair) && !needs_reasons;
    c->depth--;
    if (passed)
        json_array_append(c->passed, result);
    else if (json_integer_value(result) == RESULT_ASSUMED)
        comparison_forget_since(c, mark);
    json_integer_set(result, passed ? RESULT_PASSED : c->trials ? RESULT_FAILED : RESULT_REPORTED);
    return passed;
}

size_t comparison_enter(struct comparison *c, const char *segment)
{
    size_t mark = c->path.len;
    ox_str_adds(&c->path, "/");
    ox_str_add(&c->path, segment, strnlen(segment, PATH_BYTES_MAX));
    return mark;
}

bool comparison_leave(struct comparison *c, size_t mark, bool result)
{
    ox_str_truncate(&c->path, mark);
    return result;
}

bool comparison_refuse(struct comparison *c, const char *format, ...)
{
    if (c->trials || !comparison_spend(c, 0) || ++c->reasons > COMPARISON_REASONS_MAX)
        return false;
    OX_CLEANUP(ox_str_fini)
    struct ox_str line = {0};
    size_t hidden = c->path.len - OX_MIN(c->path.len, PATH_BYTES_MAX);
    ox_str_addf(&line, "at %s%s: ", hidden ? "..." : "", c->path.len ? c->path.data + hidden : "the top");
    va_list args;
    va_start(args, format);
    ox_str_addv(&line, format, args);
    va_end(args);
    ox_printable_add(c->why, line.data, line.len);
    ox_str_adds(c->why, "\n");
    return false;
}

bool comparison_finish(struct comparison *c, bool result)
{
    if (!result && !c->reasons)
        comparison_refuse(c, "the reader does not accept all of the writer's data");
    if (c->reasons > COMPARISON_REASONS_MAX)
        ox_str_addf(c->why, "and %zu more\n", c->reasons - COMPARISON_REASONS_MAX);
    bool is_complete = comparison_spend(c, 0);
    if (!is_complete)
        ox_str_addf(c->why, "the comparison needs more than %d steps or %d levels", COMPARISON_STEPS_MAX,
                    COMPARISON_DEPTH_MAX);
    json_decref(c->results);
    json_decref(c->passed);
    ox_str_fini(&c->path);
    return result && is_complete;
}
