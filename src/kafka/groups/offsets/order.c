// order.c - compares the connection of a commit with the one on which each of its offsets was last committed.
#include "kafka/groups/offsets/order.h"

#include "base/encoding/crc32c.h"
#include "kafka/groups/offsets/change.h"
#include "kafka/server/tie.h"

static const char *order_member_id(const struct ox_kafka_request *r)
{
    const struct oxk_offset_commit_request *request = r->body;
    return request->generation_id_or_member_epoch >= 0 && *request->member_id ? request->member_id : NULL;
}

static struct offset_sender order_sender(const struct group_call *c)
{
    const char *member_id = order_member_id(c->r);
    uint32_t client = member_id ? ox_crc32c(0, member_id, strlen(member_id)) | 1 : change_writer(c->r, c->group_id);
    return (struct offset_sender){.connected_ns = ox_kafka_connected_ns(c->r), .client = client};
}

static struct offset_partition *order_find(const struct offset_topic *topic, const struct oxk_offsets_record *record,
                                           size_t at)
{
    bool is_same = topic && ox_kafka_uuid_equal(topic->id, record->topic_id);
    return is_same ? offset_partition_find(topic, record->commits[at].partition) : NULL;
}

// The log does not say which member has committed an offset. After a load, each is assumed to have done so itself.
static bool order_is_overtaken(const struct group_call *c, struct offset_partition *p, int64_t offset)
{
    const struct oxk_offsets_record_commit *old = offset_committed(p);
    if (!old || offset >= old->offset || ox_kafka_connected_ns(c->r) == p->sender.connected_ns)
        return false;
    uint32_t client = order_sender(c).client;
    bool is_same = p->sender.client ? p->sender.client == client : order_member_id(c->r) || old->writer == client;
    return (is_same && ox_kafka_connected_ns(c->r) < p->sender.connected_ns) || ox_kafka_has_hung_up(c->r);
}

enum ox_kafka_error order_check(const struct group_call *c, const struct group *g)
{
    const struct offset_commits *all = c->out;
    const struct offset_topic *topic = NULL;
    for (const struct oxk_offsets_record *record = all->records; record < all->records + all->n_records; record++) {
        topic = commit_find_topic(g, topic, record->topic);
        for (size_t i = 0; c->r->identity && i < record->n_commits; i++) {
            if (!order_is_overtaken(c, order_find(topic, record, i), record->commits[i].offset))
                continue;
            ox_info(c->r->loop->log, "kafka.offsets.overtaken", "peer=%s topic=%s partition=%d offset=%lld", c->r->peer,
                    record->topic, record->commits[i].partition, (long long)record->commits[i].offset);
            c->r->disconnect = true;
            return OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
        }
    }
    return OX_KAFKA_NONE;
}

void order_note(const struct group_call *c, const struct group_table *table)
{
    const struct offset_commits *all = c->out;
    const struct group *g = group_find(table, c->group_id);
    struct offset_sender sender = order_sender(c);
    const struct offset_topic *topic = NULL;
    for (const struct oxk_offsets_record *record = all->records; record < all->records + all->n_records; record++) {
        topic = commit_find_topic(g, topic, record->topic);
        for (size_t i = 0; i < record->n_commits; i++) {
            struct offset_partition *p = order_find(topic, record, i);
            if (p && (p->sender.client != sender.client || p->sender.connected_ns < sender.connected_ns))
                p->sender = sender;
        }
    }
}
