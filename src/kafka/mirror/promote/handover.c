// handover.c - writes, reads and deletes the nodes.
#include "kafka/mirror/promote/handover.h"

#include <stdlib.h>
#include <string.h>

#include "io/seq.h"
#include "kafka/state/state_log.h"

#define FOLDER "/oxbow/mirror-ids/%s"
#define NODE FOLDER "/%lld-%d"

struct handover {
    struct ox_seq seq;
    struct ox_meta *meta;
    const char *mirror;
    int64_t promotion;
    const struct oxk_describe_transactions_response *all;
    struct ox_meta_put puts[OX_STATE_PARTITIONS];
    struct ox_meta_children children;
    struct ox_meta_del *deletions;
};

static struct handover *handover_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct handover, seq);
}

// A log without ids gets a node too, so that a missing one is always an error.
static ox_step handover_write(struct ox_seq *s)
{
    struct handover *h = handover_of(s);
    struct oxk_describe_transactions_response logs[OX_STATE_PARTITIONS] = {0};
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, SIZE_MAX);
    for (size_t i = 0; i < h->all->n_transaction_states; i++) {
        struct oxk_describe_transactions_response *log =
            &logs[ox_state_partition(h->all->transaction_states[i].transactional_id)];
        *OX_KAFKA_APPEND(&arena, log, transaction_states) = h->all->transaction_states[i];
    }
    for (int i = 0; i < OX_STATE_PARTITIONS; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *path = ox_asprintf(NODE, h->mirror, (long long)h->promotion, i);
        OX_CLEANUP(ox_free_ptr)
        char *text = transactions_encode(&logs[i]);
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf value = ox_buf_copy(text, strlen(text));
        ox_seq_fork(s, &h->puts[i].op, "mirror.handover.put");
        ox_meta_put(h->meta, &h->puts[i], path, value, OX_META_ANY, 0);
    }
    return OX_JOIN(s, ox_seq_end);
}

static ox_step handover_delete_listed(struct ox_seq *s)
{
    struct handover *h = handover_of(s);
    h->deletions = ox_calloc(h->children.count, sizeof *h->deletions);
    for (size_t i = 0; i < h->children.count; i++) {
        if (strtoll(h->children.names[i], NULL, 10) > h->promotion)
            continue;
        OX_CLEANUP(ox_free_ptr)
        char *path = ox_asprintf(FOLDER "/%s", h->mirror, h->children.names[i]);
        ox_seq_fork(s, &h->deletions[i].op, "mirror.handover.delete");
        ox_meta_del(h->meta, &h->deletions[i], path, OX_META_ANY);
    }
    return OX_JOIN(s, ox_seq_end);
}

static ox_step handover_list(struct ox_seq *s)
{
    struct handover *h = handover_of(s);
    ox_seq_bind(s, &h->children.op, "mirror.handover.list");
    ox_meta_childrenf(h->meta, &h->children, FOLDER, h->mirror);
    return OX_THEN(s, handover_delete_listed);
}

static void handover_done(struct ox_seq *s)
{
    struct handover *h = handover_of(s);
    ox_meta_children_fini(&h->children);
    ox_free(h->deletions);
    ox_free(h);
}

bool handover_is_used(const char *text)
{
    return text && strcmp(text, HANDOVER_TEXT) == 0;
}

void handover_put(struct ox_meta *meta, struct ox_op *op, const char *mirror, int64_t promotion,
                  const struct source_transactions *t)
{
    struct handover *h = ox_malloc_raw(sizeof *h);
    *h = (struct handover){.meta = meta, .mirror = mirror, .promotion = promotion, .all = &t->all};
    ox_seq_start_op(&h->seq, meta->loop, op, "mirror.handover", handover_write, handover_done);
}

void handover_get(struct ox_meta *meta, struct ox_meta_get *get, const char *mirror, int64_t promotion, int log)
{
    ox_meta_getf(meta, get, NODE, mirror, (long long)promotion, log);
}

void handover_delete(struct ox_meta *meta, struct ox_op *op, const char *mirror, int64_t promotion)
{
    struct handover *h = ox_malloc_raw(sizeof *h);
    *h = (struct handover){.meta = meta, .mirror = mirror, .promotion = promotion};
    ox_seq_start_op(&h->seq, meta->loop, op, "mirror.handover.end", handover_list, handover_done);
}
