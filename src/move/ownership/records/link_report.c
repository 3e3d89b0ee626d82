// link_report.c - the codec of link reports, and the verdict on them.
#include "move/ownership/records/link_report.h"

#include <string.h>

static json_t *unless_empty(json_t *value)
{
    return json_array_size(value) || json_object_size(value) ? value : NULL;
}

struct link_report link_report_decode(const json_t *registration)
{
    const json_t *links = json_object_get(json_object_get(registration, "oxbow"), "links");
    return (struct link_report){.number = ox_json_int(links, "number"),
                                .storage = ox_json_text(links, "storage"),
                                .silent = unless_empty(json_object_get(links, "silent")),
                                .cut = unless_empty(json_object_get(links, "cut")),
                                .answers = unless_empty(json_object_get(links, "answers"))};
}

json_t *link_report_encode(const struct link_report *report)
{
    return json_pack("{s:o*, s:s*, s:O*, s:O*, s:O*}", "number", report->number ? json_integer(report->number) : NULL,
                     "storage", report->storage, "silent", unless_empty(report->silent), "cut",
                     unless_empty(report->cut), "answers", unless_empty(report->answers));
}

// A link that fails in one direction counts against both of its ends.
static size_t broker_count_cuts(const struct link_broker *b, const struct link_broker *brokers, size_t count)
{
    size_t cuts = 0;
    for (const struct link_broker *other = brokers; other < brokers + count; other++)
        cuts += !other->unfit &&
                (ox_json_index(b->report.cut, other->id) >= 0 || ox_json_index(other->report.cut, b->id) >= 0);
    return cuts;
}

// Of two brokers with equally many cuts, the one that has yielded stays the unfit one. Otherwise it is the newer one,
// whose address may not work for clients either.
static bool broker_goes_first(const struct link_broker *a, const struct link_broker *b)
{
    if (a->draining != b->draining)
        return a->draining;
    return a->started_ms != b->started_ms ? a->started_ms > b->started_ms : strcmp(a->id, b->id) > 0;
}

static struct link_broker *brokers_find_worst(struct link_broker *brokers, size_t count)
{
    struct link_broker *worst = NULL;
    size_t most = 0;
    for (struct link_broker *b = brokers; b < brokers + count; b++) {
        size_t cuts = b->unfit ? 0 : broker_count_cuts(b, brokers, count);
        if (cuts > most || (worst && cuts == most && broker_goes_first(b, worst))) {
            worst = b;
            most = cuts;
        }
    }
    return worst;
}

// Returns how many have the storage.
static size_t brokers_judge_storage(struct link_broker *brokers, size_t count)
{
    size_t fit = 0;
    for (struct link_broker *b = brokers; b < brokers + count; b++) {
        b->unfit = b->report.storage != NULL;
        fit += !b->unfit;
    }
    return fit;
}

void link_brokers_judge(struct link_broker *brokers, size_t count)
{
    size_t with_storage = brokers_judge_storage(brokers, count), removed = 0;
    for (struct link_broker *worst; (worst = brokers_find_worst(brokers, count)); removed++)
        worst->unfit = true;
    if (2 * removed > with_storage)
        (void)brokers_judge_storage(brokers, count);
}
