// dedup_source.c - the last position of each cluster that replicates into a topic.
#include "broker/producer/dedup_source.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "broker/core/topic_int.h"
#include "broker/producer/dedup_int.h"
#include "broker/producer/producer.h"

#define KEY_TAIL_FORMAT "-->%s_%s" // this cluster and the field
#define CLOCK_AHEAD_MS_MAX 60000   // less than it takes to rebuild a cluster

enum source_field { FIELD_LEDGER, FIELD_ENTRY, FIELD_TIME, FIELD_TIMED_AT, FIELD_COUNT };
static const char *const field_names[FIELD_COUNT] = {"LID", "EID", "TIME", "AT"};

bool dedup_origin_of(const struct ox_entry_view *view, struct dedup_origin *ret)
{
    const struct ox_message_meta *m = &view->meta;
    struct ox_source_position position;
    if (m->has_marker || !m->replicated_from.data ||
        !ox_message_source_position(view->parts.metadata.data, view->parts.metadata.len, &position))
        return false;
    *ret = (struct dedup_origin){m->replicated_from, m->producer_name, position, (int64_t)m->publish_time_ms};
    return true;
}

struct dedup_name *dedup_origin_name(struct ox_topic *t, const struct dedup_origin *origin)
{
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_asprintf(OX_REPLICATOR_PREFIX "%.*s/%.*s", (int)origin->cluster.len, (const char *)origin->cluster.data,
                             (int)origin->producer.len, (const char *)origin->producer.data);
    return ox_dedup_name(t, name, strlen(name));
}

struct dedup_source *dedup_source_find(struct ox_topic *t, struct ox_span cluster)
{
    struct ox_list *sources = &t->producer.dedup->sources;
    OX_LIST_EACH_OF(sources, struct dedup_source, link, known)
        if (strlen(known->cluster) == cluster.len && memcmp(known->cluster, cluster.data, cluster.len) == 0)
            return known;
    if (topic_exceeds(t, "replicationSources", sources->count + 1, OX_SOURCES_MAX) ||
        topic_exceeds(t, "replicationSources", cluster.len, OX_SOURCE_NAME_BYTES_MAX) ||
        memchr(cluster.data, 0, cluster.len) || !ox_utf8_valid((const char *)cluster.data, cluster.len))
        return NULL;
    struct dedup_source *s = ox_malloc(sizeof *s + cluster.len + 1);
    memcpy(s->cluster, cluster.data, cluster.len);
    s->pushed = s->stored = OX_POS_EARLIEST;
    s->timed_at = -1;
    ox_list_push_back(sources, &s->link);
    return s;
}

// A message that was published after all that we have seen cannot be a duplicate. If its position is old, then the
// source has been rebuilt and counts its ledgers from the start again.
bool dedup_source_covers(const struct dedup_source *s, const struct dedup_origin *origin)
{
    return ox_pos_cmp(origin->position.own, s->pushed) <= 0 && origin->publish_ms <= s->latest_ms;
}

// Clients set the publish time. If one in the future counted, it would hide a rebuilt source until then.
static void source_advance(const struct ox_topic *t, struct dedup_source *s, const struct dedup_origin *origin)
{
    s->pushed = origin->position.own;
    if (origin->publish_ms <= (int64_t)ox_wall_ms(t->shard->loop) + CLOCK_AHEAD_MS_MAX)
        s->latest_ms = OX_MAX(s->latest_ms, origin->publish_ms);
}

void dedup_source_push(const struct ox_topic *t, struct dedup_source *s, const struct dedup_origin *origin)
{
    if (ox_pos_cmp(origin->position.own, s->pushed) <= 0) {
        ox_info(t->shard->log, "dedup.source.rewound", "topic=%s source=" OX_LOG_Q " from=" OX_POS_FMT " to=" OX_POS_FMT,
                t->name.full, s->cluster, OX_POS_ARG(s->pushed), OX_POS_ARG(origin->position.own));
        s->stored = OX_POS_EARLIEST; // a snapshot must not pair the former position with the new time
    }
    source_advance(t, s, origin);
}

void dedup_source_replay(struct ox_topic *t, const struct dedup_origin *origin)
{
    struct dedup_source *s = dedup_source_find(t, origin->cluster);
    if (!s)
        return;
    source_advance(t, s, origin);
    s->stored = s->pushed;
}

void dedup_sources_forget(struct ox_topic *t)
{
    OX_LIST_EACH_OF(&t->producer.dedup->sources, struct dedup_source, link, s) {
        s->pushed = s->stored = OX_POS_EARLIEST;
        s->latest_ms = 0;
        s->timed_at = -1;
    }
}

// ---- snapshots

static int64_t position_digest(struct ox_pos pos)
{
    return (int64_t)((uint64_t)pos.ledger << 32 ^ (uint64_t)pos.entry);
}

void dedup_sources_save(const struct ox_topic *t, struct ox_kv *snapshot)
{
    OX_LIST_EACH_OF(&t->producer.dedup->sources, struct dedup_source, link, s) {
        const int64_t values[FIELD_COUNT] = {s->stored.ledger, s->stored.entry, s->latest_ms, position_digest(s->stored)};
        for (size_t i = 0; i < FIELD_COUNT && s->stored.ledger >= 0; i++) {
            char number[24];
            snprintf(number, sizeof number, "%" PRId64, values[i]);
            OX_CLEANUP(ox_free_ptr)
            char *key = ox_asprintf(OX_REPLICATOR_PREFIX "%s" KEY_TAIL_FORMAT, s->cluster, t->shard->config.cluster,
                                    field_names[i]);
            ox_kv_set(snapshot, key, number);
        }
    }
}

// NULL if the key is not that of this field.
static struct dedup_source *source_of_key(struct ox_topic *t, const char *key, enum source_field field)
{
    if (strncmp(key, OX_REPLICATOR_PREFIX, strlen(OX_REPLICATOR_PREFIX)) != 0)
        return NULL;
    const char *name = key + strlen(OX_REPLICATOR_PREFIX);
    OX_CLEANUP(ox_free_ptr)
    char *tail = ox_asprintf(KEY_TAIL_FORMAT, t->shard->config.cluster, field_names[field]);
    if (strlen(name) < strlen(tail))
        return NULL;
    struct ox_span cluster = {(const uint8_t *)name, strlen(name) - strlen(tail)};
    return strcmp(name + cluster.len, tail) == 0 ? dedup_source_find(t, cluster) : NULL;
}

// If one half of a position is missing, the other covers only messages that are stored.
bool dedup_sources_load(struct ox_topic *t, const char *key, int64_t value)
{
    for (enum source_field field = 0; field < FIELD_COUNT; field++) {
        struct dedup_source *s = source_of_key(t, key, field);
        if (!s)
            continue;
        int64_t *values[FIELD_COUNT] = {&s->stored.ledger, &s->stored.entry, &s->latest_ms, &s->timed_at};
        *values[field] = value;
        s->pushed = s->stored;
        return true;
    }
    return false;
}

// Pulsar advances the position, but writes no time or copies our old one. What it has stored was published before now.
void dedup_sources_loaded(struct ox_topic *t)
{
    OX_LIST_EACH_OF(&t->producer.dedup->sources, struct dedup_source, link, s)
        if (s->stored.ledger >= 0 && s->timed_at != position_digest(s->stored))
            s->latest_ms = OX_MAX(s->latest_ms, (int64_t)ox_wall_ms(t->shard->loop));
}
