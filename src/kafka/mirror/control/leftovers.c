// leftovers.c - lists the source's ends, and asks about its own mirrors if one of them has moved.
#include "kafka/mirror/control/leftovers.h"

#include "kafka/mirror/copy/worker.h"
#include "kafka/mirror/source/offsets.h"
#include "kafka/mirror/state/registry.h"
#include "kafka/mirror/sync/lineage.h"

struct search {
    struct ox_seq seq;
    struct ox_mirrors *all;
    struct ox_mirror_view *view;
    struct source_offsets ends;
    struct ox_mirror_lineage lineage; // of the topics that have grown
    struct ox_mirror_item *items;     // with the indexes of the view's topics
};

static struct search *search_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct search, seq);
}

// A rescue passes the end of the copy only when the transactions that a promotion took over have ended at the source.
int64_t leftovers_lag(const struct planned_topic *t, struct oxk_mirror_record_row row)
{
    int64_t next = t ? rescued_get(&t->rescued, row.partition).next : 0;
    if (row.end >= 0 && next > row.end) {
        row.end = next;
        row.markers = 0;
    }
    return row_lag(&row);
}

bool leftovers_exist(const struct ox_mirror_topic_view *topic)
{
    bool left = topic->added_records > 0;
    for (int32_t i = 0; i < topic->n_partitions; i++)
        left |= topic->partitions[i].lag.records > 0;
    return left && !topic->taken_back;
}

static const struct planned_topic *search_find_planned(const struct search *q, const struct ox_mirror_topic_view *topic)
{
    const struct mirror *mirror = registry_find(q->all, q->view->name);
    return mirror ? plan_find(&mirror->plan, topic->name) : NULL;
}

// False for another topic that has been created under the same name.
static bool topic_is_same(const struct ox_mirror_topic_view *topic, const struct surveyed_topic *source)
{
    return source && (ox_kafka_uuid_is_zero(source->id) || ox_kafka_uuid_equal(source->id, topic->id));
}

// The records in partitions that only the source has.
static int64_t topic_count_added(const struct search *q, const struct ox_mirror_topic_view *topic)
{
    const struct surveyed_topic *source = survey_find(&q->ends.survey, topic->name);
    const struct planned_topic *t = search_find_planned(q, topic);
    int64_t records = 0;
    for (int32_t i = topic->n_partitions; i < source->n_partitions; i++) {
        int64_t left = OX_MAX(source->leaders[i].offset, 0) - (t ? rescued_get(&t->rescued, i).next : 0);
        records += OX_MIN(OX_MAX(left, 0), INT64_MAX - records);
    }
    return records;
}

static bool topic_has_more(const struct search *q, const struct ox_mirror_topic_view *topic)
{
    const struct surveyed_topic *source = survey_find(&q->ends.survey, topic->name);
    if (!topic_is_same(topic, source))
        return false;
    for (int32_t i = 0; i < topic->n_partitions; i++)
        if (source_offsets_find(&q->ends, topic->name, i) > topic->partitions[i].row.last_mirrored_offset ||
            topic->partitions[i].lag.records > 0)
            return true;
    return topic_count_added(q, topic) > 0;
}

// True if the source still has the topic, but has not told all of its ends.
static bool topic_is_unknown(const struct search *q, const struct ox_mirror_topic_view *topic)
{
    const struct surveyed_topic *source = survey_find(&q->ends.survey, topic->name);
    if (source && source->error)
        return source->error != OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    for (int32_t i = 0; topic_is_same(topic, source) && i < source->n_partitions; i++)
        if (source->leaders[i].offset < 0)
            return true;
    return false;
}

// Of two failovers, the later one has the higher last mirrored offsets.
static bool topic_was_taken_back(const struct ox_mirror_topic_view *topic, const struct ox_mirror_lineage_topic *lineage)
{
    for (int32_t i = 0; i < topic->n_partitions; i++)
        if (lineage->offsets[i] > topic->partitions[i].row.last_mirrored_offset)
            return true;
    return lineage->item->err != OX_OK;
}

static void topic_take_ends(const struct search *q, struct ox_mirror_topic_view *topic)
{
    topic->added_records = topic_count_added(q, topic);
    for (int32_t i = 0; i < topic->n_partitions; i++) {
        struct ox_mirror_partition_view *p = &topic->partitions[i];
        int64_t end = source_offsets_find(&q->ends, topic->name, i);
        if (p->row.end >= 0)
            p->row.source_end = OX_MAX(p->row.source_end, end);
    }
}

static ox_step search_take_ends(struct ox_seq *s)
{
    struct search *q = search_of(s);
    for (const struct ox_mirror_lineage_topic *l = q->lineage.topics; l < q->lineage.topics + q->lineage.n_topics; l++) {
        struct ox_mirror_topic_view *topic = &q->view->topics[l->item - q->items];
        topic->taken_back = topic_was_taken_back(topic, l);
        if (!topic->taken_back)
            topic_take_ends(q, topic);
    }
    return OX_FINISH(s, OX_OK);
}

static void search_want_lineage(struct search *q, size_t index)
{
    const struct ox_mirror_topic_view *topic = &q->view->topics[index];
    int64_t *offsets = ox_calloc((size_t)topic->n_partitions, sizeof *offsets);
    for (int32_t i = 0; i < topic->n_partitions; i++)
        offsets[i] = -1;
    q->items[index].name = topic->name;
    q->lineage.topics[q->lineage.n_topics++] =
        (struct ox_mirror_lineage_topic){.item = &q->items[index], .n_partitions = topic->n_partitions, .offsets = offsets};
}

static ox_step search_ask_lineage(struct ox_seq *s)
{
    struct search *q = search_of(s);
    q->items = ox_calloc(q->view->n_topics, sizeof *q->items);
    q->lineage.topics = ox_calloc(q->view->n_topics, sizeof *q->lineage.topics);
    for (size_t i = 0; i < q->view->n_topics; i++) {
        q->view->topics[i].source_unknown = topic_is_unknown(q, &q->view->topics[i]);
        if (topic_has_more(q, &q->view->topics[i]))
            search_want_lineage(q, i);
    }
    if (q->lineage.n_topics == 0)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &q->lineage.op, "mirror.leftovers.lineage");
    ox_kafka_mirror_lineage(q->all->server, &q->lineage);
    return OX_THEN(s, search_take_ends);
}

static ox_step search_list_ends(struct ox_seq *s)
{
    struct search *q = search_of(s);
    for (size_t i = 0; i < q->view->n_topics; i++)
        if (q->view->topics[i].state == OX_MIRROR_STOPPED)
            survey_want(&q->ends.survey, q->view->topics[i].name);
    if (ox_map_count(&q->ends.survey.topics) == 0)
        return OX_FINISH(s, OX_OK);
    q->lineage.source = ox_mirror_source(q->all, q->view->name);
    ox_seq_bind(s, &q->ends.op, "mirror.leftovers.ends");
    source_offsets_start(&q->ends, ox_mirror_source(q->all, q->view->name));
    return OX_THEN(s, search_ask_lineage);
}

// A failover does not ask the source, so only a later answer shows that nothing is missing.
static void topic_confirm(const struct search *q, struct ox_mirror_topic_view *topic)
{
    const struct surveyed_topic *source = survey_find(&q->ends.survey, topic->name);
    if (!topic_is_same(topic, source))
        return;
    ox_free(topic->source_ends);
    topic->source_ends = ox_calloc((size_t)source->n_partitions, sizeof *topic->source_ends);
    topic->n_source_ends = source->n_partitions;
    for (int32_t i = 0; i < source->n_partitions; i++)
        topic->source_ends[i] = source->leaders[i].offset;
    for (int32_t i = 0; i < topic->n_partitions; i++) {
        struct ox_mirror_partition_view *p = &topic->partitions[i];
        p->row.unconfirmed &= source_offsets_find(&q->ends, topic->name, i) < 0;
        p->lag.records = leftovers_lag(search_find_planned(q, topic), p->row);
        p->lag.ms = p->lag.records == 0 ? 0 : -1;
    }
}

static void search_done(struct ox_seq *s)
{
    struct search *q = search_of(s);
    for (size_t i = 0; !s->err && i < q->view->n_topics; i++)
        topic_confirm(q, &q->view->topics[i]);
    for (size_t i = 0; i < q->lineage.n_topics; i++)
        ox_free(q->lineage.topics[i].offsets);
    ox_free(q->lineage.topics);
    ox_free(q->items);
    ox_source_unref(q->lineage.source);
    survey_fini(&q->ends.survey);
    ox_free(q);
}

void ox_mirror_find_leftovers(struct ox_mirrors *m, struct ox_op *op, struct ox_mirror_view *view)
{
    struct search *q = ox_malloc(sizeof *q);
    q->all = m;
    q->view = view;
    ox_seq_start_op(&q->seq, op->loop, op, "mirror.leftovers", search_list_ends, search_done);
}
