// model.c - what each request does on one Kafka, and a depth-first search for their order (Wing and Gong, 1993).
#include "model.h"

#include "base/map.h"
#include "base/random.h"

#define UNSEEN_ID (MODEL_IDS_MAX + 1) // of a topic whose id no client has learned
#define UNSEEN_CONFIG (-1)
#define STATES_MAX 300000 // a search that visits more fails

struct kafka {
    uint64_t ids; // a bit for each one that has been used
    struct topic {
        int64_t ends[MODEL_PARTITIONS_MAX];
        int id; // 0: there is no topic
        int partitions, config, offset;
        bool has_kept, has_lost; // records that READ has found, and acknowledged ones that it has not
    } topic;
};

// ---- one Kafka

static bool kafka_create(struct kafka *k, const struct event *e, int id)
{
    uint64_t bit = id == UNSEEN_ID ? 0 : UINT64_C(1) << id;
    if (k->topic.id || (k->ids & bit))
        return false;
    k->ids |= bit;
    k->topic = (struct topic){.id = id, .partitions = e->partitions, .config = e->seen};
    return true;
}

static bool topic_append(struct topic *t, const struct event *e)
{
    if (e->partitions >= t->partitions || e->offset < t->ends[e->partitions])
        return false;
    t->ends[e->partitions] = e->offset + 1;
    t->has_kept |= e->kept;
    t->has_lost |= !e->kept;
    return true;
}

// A coordinator that has yet to learn of a deletion takes and tells offsets of the old topic, and drops them when it does.
static bool topic_has_offset(const struct topic *t, const struct event *e, const struct event *events)
{
    if (e->id == t->id)
        return e->seen == t->offset;
    return !e->seen || !events[e->seen - 1].id || events[e->seen - 1].id == e->id;
}

// False if the event cannot happen now. `id` is the one that CREATE gives the topic.
static bool kafka_apply(struct kafka *k, const struct event *e, int id, const struct event *events)
{
    struct topic *t = &k->topic;
    struct topic before = *t;
    if (e->outcome == OUTCOME_ABSENT)
        return !t->id;
    if (e->outcome == OUTCOME_PRESENT)
        return t->id && (e->kind == EVENT_CREATE || t->partitions >= e->partitions);
    switch ((int)e->kind) {
    case EVENT_CREATE: return kafka_create(k, e, id);
    case EVENT_DELETE: *t = (struct topic){0}; return before.id && !before.has_kept;
    case EVENT_GROW: t->partitions = e->partitions; return t->id && before.partitions < t->partitions;
    case EVENT_CONFIGURE: t->config = e->serial; return t->id;
    case EVENT_PRODUCE: return topic_append(t, e);
    case EVENT_COMMIT: t->offset = t->id && (!e->id || e->id == t->id) ? e->serial : t->offset; return true;
    case EVENT_LOOK: return t->id == e->id && t->partitions == e->partitions;
    case EVENT_DESCRIBE: return t->id && t->config == e->seen;
    case EVENT_RESUME: return topic_has_offset(t, e, events);
    default: return t->id == e->id && !t->has_lost;
    }
}

// ---- the search

struct search {
    const struct event *events;
    size_t count;
    bool *placed;
    uint64_t *keys;     // a random number for each event
    uint64_t orphans;   // a bit for each id that no answer to CREATE has
    struct ox_map dead; // the hashes of the states and sets of placed events that lead nowhere
    const struct event *furthest;
};

static bool event_only_reads(const struct event *e)
{
    return e->kind >= EVENT_LOOK || e->outcome == OUTCOME_ABSENT || e->outcome == OUTCOME_PRESENT;
}

// Of the events that must still be placed, the one that ends first, or NULL.
static const struct event *search_due(const struct search *s)
{
    const struct event *due = NULL;
    for (const struct event *e = s->events; e < s->events + s->count; e++)
        if (!s->placed[e - s->events] && e->outcome != OUTCOME_UNKNOWN && (!due || e->ended_ns < due->ended_ns))
            due = e;
    return due;
}

// False if the search has been here before.
static bool search_enter(struct search *s, const struct kafka *k, uint64_t hash)
{
    const struct topic *t = &k->topic;
    const int64_t words[] = {(int64_t)k->ids, t->id,      t->partitions, t->config,  t->offset, t->has_kept,
                             t->has_lost,     t->ends[0], t->ends[1],    t->ends[2], t->ends[3]};
    for (size_t i = 0; i < OX_COUNT(words); i++)
        hash = (hash ^ hash >> 29 ^ (uint64_t)words[i]) * UINT64_C(0x9e3779b97f4a7c15);
    if (ox_map_find_u64(&s->dead, hash) || ox_map_count(&s->dead) == STATES_MAX)
        return false;
    ox_map_put_u64(&s->dead, ox_malloc(sizeof(struct ox_map_node)), hash);
    return true;
}

static bool search_from(struct search *s, const struct kafka *k, uint64_t hash);

// NOLINTNEXTLINE(misc-no-recursion): one level for each event
static bool search_place(struct search *s, struct kafka k, uint64_t hash, size_t at, int id)
{
    if (!kafka_apply(&k, &s->events[at], id, s->events))
        return false;
    s->placed[at] = true;
    bool found = search_from(s, &k, hash ^ s->keys[at]);
    s->placed[at] = false;
    return found;
}

// NOLINTNEXTLINE(misc-no-recursion): as above
static bool search_try(struct search *s, const struct kafka *k, uint64_t hash, size_t at)
{
    const struct event *e = &s->events[at];
    if (e->kind != EVENT_CREATE || e->id)
        return search_place(s, *k, hash, at, e->id);
    if (search_place(s, *k, hash, at, UNSEEN_ID)) // first, because an id that is used too early is missed only much later
        return true;
    for (int id = 1; id <= MODEL_IDS_MAX; id++)
        if ((s->orphans >> id & 1U) && search_place(s, *k, hash, at, id))
            return true;
    return false;
}

// Changes of unknown outcome that nobody can tell apart are placed in the order of their serials.
static bool search_has_twin(const struct search *s, const struct event *e)
{
    for (const struct event *other = s->events; e->outcome == OUTCOME_UNKNOWN && other < e; other++)
        if (!s->placed[other - s->events] && other->outcome == OUTCOME_UNKNOWN && other->kind == e->kind &&
            other->id == e->id && other->partitions == e->partitions && other->seen == e->seen)
            return true;
    return false;
}

// A read that fits is placed at once, because that rules out no order. Events of unknown outcome are tried last.
// NOLINTNEXTLINE(misc-no-recursion): as above
static bool search_from(struct search *s, const struct kafka *k, uint64_t hash)
{
    const struct event *due = search_due(s);
    if (!due || !search_enter(s, k, hash))
        return !due;
    if (!s->furthest || due->ended_ns > s->furthest->ended_ns)
        s->furthest = due;
    for (int pass = 0; pass < 3; pass++) {
        for (size_t i = 0; i < s->count; i++) {
            const struct event *e = &s->events[i];
            if (s->placed[i] || e->began_ns > due->ended_ns || pass != !event_only_reads(e) + (e->outcome == OUTCOME_UNKNOWN))
                continue;
            struct kafka copy = *k;
            if (pass == 0 && kafka_apply(&copy, e, 0, s->events))
                return search_place(s, *k, hash, i, 0);
            if (pass > 0 && !search_has_twin(s, e) && search_try(s, k, hash, i))
                return true;
        }
    }
    return false;
}

// A write of unknown outcome has happened if somebody has seen its value. Otherwise it would explain nothing.
// If it was answered, it happened before that answer.
static void event_decide(struct event *e, const struct event *events, size_t count)
{
    bool seen = e->kept;
    for (const struct event *other = events; other < events + count; other++)
        seen |= other->kind >= EVENT_LOOK && other->outcome == OUTCOME_DONE && other->seen == e->serial;
    if (!e->answered || e->kind < EVENT_CONFIGURE)
        e->ended_ns = MODEL_NEVER;
    if (e->kind == EVENT_CREATE && e->seen && !seen)
        e->seen = UNSEEN_CONFIG;
    if (e->kind >= EVENT_CONFIGURE)
        e->outcome = seen && e->kind < EVENT_LOOK ? OUTCOME_DONE : OUTCOME_VOID;
}

const struct event *model_check(struct event *events, size_t count)
{
    struct search s = {events, count, ox_calloc(count, sizeof(bool)), ox_calloc(count, sizeof(uint64_t)), 0, {0}, NULL};
    struct ox_random random;
    uint64_t created = 0;
    ox_random_seed(&random, 1);
    for (size_t i = 0; i < count; i++) {
        struct event *e = &events[i];
        if (e->outcome == OUTCOME_UNKNOWN)
            event_decide(e, events, count);
        s.keys[i] = ox_random_next(&random);
        s.placed[i] = e->outcome == OUTCOME_VOID;
        *(e->kind == EVENT_CREATE ? &created : &s.orphans) |= (uint64_t)!s.placed[i] << e->id;
    }
    s.orphans &= ~created;
    bool found = search_from(&s, &(struct kafka){0}, 0);
    OX_MAP_EACH(&s.dead, node) {
        ox_map_remove(&s.dead, node);
        ox_free(node);
    }
    ox_free(s.placed);
    ox_free(s.keys);
    return found ? NULL : s.furthest;
}
