// offsets.c - the APIs that commit, fetch and delete the offsets of a relayed group.
//
// Leader epochs are left out in both directions. They are higher here, and a Java consumer at the source would wait for
// its partition to reach the committed one. A commit is also stored here, so that it survives the death of the source.
#include <string.h>

#include "kafka/groups/model/offsets.h"
#include "kafka/groups/offsets/handlers.h"
#include "kafka/mirror/relay/request.h"
#include "kafka/mirror/relay/txn_offsets.h"
#include "kafka/security/permit.h"
#include "kafka/topics/catalog.h"

#define COMMIT_WITH_NAMES 9  // the last version of OffsetCommit that names its topics
#define COMMIT_WITH_EPOCHS 9 // the first that has the errors of the consumer protocol
#define TXN_COMMIT_IMPLICIT_ADD 5
#define FETCH_SINGLE 7 // the last version of OffsetFetch for one group

static bool incarnation_is_gone(enum incarnation found)
{
    return found == INCARNATION_OTHER || found == INCARNATION_ABSENT;
}

// ---- OffsetCommit and TxnOffsetCommit

// Builds the topics of either request from the commits that have passed the local checks.
#define COMMITS_LIST(v, request)                                                                                             \
    do {                                                                                                                     \
        const struct offset_commits *all = (v)->group->out;                                                                  \
        (request)->topics = NULL;                                                                                            \
        (request)->n_topics = 0;                                                                                             \
        for (const struct oxk_offsets_record *from = all->records; from < all->records + all->n_records; from++) {           \
            __typeof__((request)->topics) to = from->n_commits ? OX_KAFKA_APPEND(&(v)->r->arena, request, topics) : NULL;    \
            for (const struct oxk_offsets_record_commit *c = from->commits; c && c < from->commits + from->n_commits; c++) { \
                to->name = from->topic;                                                                                      \
                *OX_KAFKA_APPEND(&(v)->r->arena, to, partitions) =                                                           \
                    (__typeof__(*to->partitions)){c->partition, c->offset, -1, c->metadata};                                 \
            }                                                                                                                \
        }                                                                                                                    \
    } while (0)

static enum ox_kafka_error commit_name(struct relay *v)
{
    const struct offset_commits *all = v->group->out;
    for (size_t i = 0; i < all->n_records; i++)
        if (all->records[i].n_commits)
            relay_name(v, all->records[i].topic);
    if (v->api->key == OX_KAFKA_API_TXN_OFFSET_COMMIT) {
        const struct oxk_txn_offset_commit_request *request = v->r->body;
        v->transactional_id = request->transactional_id;
        v->producer_id = request->producer_id;
    }
    return OX_KAFKA_NONE;
}

static void *relay_copy_request(struct relay *v)
{
    size_t size = v->r->api->request->size;
    void *request = memcpy(ox_kafka_alloc(v->r, 1, size), v->r->body, size);
    v->routed.request = request;
    return request;
}

static enum ox_kafka_error commit_want_topics(struct relay *v)
{
    OX_MAP_EACH_OF(&v->named, const struct note, node, named)
        incarnations_want(&v->topics, &v->r->arena, named->name);
    return OX_KAFKA_NONE;
}

// Refuses the commits for topics that the source no longer has, as it would for a deleted one. Any other counts as failed
// until the source's response has it. True if the source knows all those topics by their ids.
static bool commits_screen(struct relay *v)
{
    struct offset_commits *all = v->group->out;
    bool by_id = v->api->key == OX_KAFKA_API_OFFSET_COMMIT && v->r->version >= OFFSETS_TOPIC_ID_VERSION, shared = true;
    int16_t refusal = by_id ? OX_KAFKA_UNKNOWN_TOPIC_ID : OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION, **codes = all->error_codes;
    all->n_error_codes = 0;
    for (struct oxk_offsets_record *r = all->records; r < all->records + all->n_records; r++) {
        if (!r->n_commits)
            continue;
        enum incarnation found = incarnations_compare(&v->topics, relay_plan(v), r->topic, r->topic_id);
        bool gone = incarnation_is_gone(found);
        for (size_t i = 0; i < r->n_commits; i++, codes++) {
            **codes = gone ? refusal : OX_KAFKA_UNKNOWN_SERVER_ERROR;
            if (!gone)
                all->error_codes[all->n_error_codes++] = *codes;
        }
        r->n_commits = gone ? 0 : r->n_commits;
        shared &= found != INCARNATION_UNTOLD;
    }
    return shared;
}

// The topics go by id whatever the client's version, so that a source which knows that form checks them as it commits.
// Only early versions can carry a retention.
static void commit_prepare(struct relay *v)
{
    const struct offset_commits *commits = v->group->out;
    struct oxk_offset_commit_request *request = relay_copy_request(v);
    bool by_id = commits_screen(v) && request->retention_time_ms == -1;
    v->routed.call.version_max = by_id ? OFFSETS_TOPIC_ID_VERSION : OX_MIN(v->r->version, COMMIT_WITH_NAMES);
    COMMITS_LIST(v, request);
    for (size_t i = 0, listed = 0; i < commits->n_records && listed < request->n_topics; i++)
        if (commits->records[i].n_commits)
            request->topics[listed++].topic_id = commits->records[i].topic_id;
}

static void txn_commit_prepare(struct relay *v)
{
    struct oxk_txn_offset_commit_request *request = relay_copy_request(v);
    commits_screen(v);
    COMMITS_LIST(v, request);
    v->routed.call.version_min = v->r->version >= TXN_COMMIT_IMPLICIT_ADD ? TXN_COMMIT_IMPLICIT_ADD : 0;
}

// Sets the outcome of a partition, which is probably the topic's commit number `hint`. Returns an error of the group.
static enum ox_kafka_error commits_settle(const struct offset_commits *all, const char *topic, int32_t partition,
                                          size_t hint, int16_t code)
{
    int16_t **codes = all->error_codes;
    for (const struct oxk_offsets_record *r = all->records; r < all->records + all->n_records; codes += r++->n_commits)
        for (size_t i = 0; r->n_commits && i < r->n_commits && strcmp(r->topic, topic) == 0; i++) {
            size_t at = (hint + i) % r->n_commits;
            if (r->commits[at].partition != partition || *codes[at] != OX_KAFKA_UNKNOWN_SERVER_ERROR)
                continue;
            *codes[at] = code;
            break;
        }
    bool of_group = code == OX_KAFKA_NOT_COORDINATOR || code == OX_KAFKA_COORDINATOR_NOT_AVAILABLE ||
                    code == OX_KAFKA_GROUP_AUTHORIZATION_FAILED;
    return of_group ? code : OX_KAFKA_NONE;
}

static const char *commit_topic_name(const struct relay *v, const struct oxk_offset_commit_response_topic *t)
{
    const struct offset_commits *all = v->group->out;
    for (size_t i = 0; v->routed.call.call.version >= OFFSETS_TOPIC_ID_VERSION && i < all->n_records; i++)
        if (all->records[i].n_commits && ox_kafka_uuid_equal(all->records[i].topic_id, t->topic_id))
            return all->records[i].topic;
    return t->name;
}

// The error as the client's version has it.
static int16_t commit_error(const struct relay *v, int16_t code)
{
    if (code == OX_KAFKA_UNKNOWN_TOPIC_ID && v->r->version < OFFSETS_TOPIC_ID_VERSION)
        return OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    return code == OX_KAFKA_GROUP_ID_NOT_FOUND && v->r->version < COMMIT_WITH_EPOCHS ? OX_KAFKA_ILLEGAL_GENERATION : code;
}

static enum ox_kafka_error commit_take(struct relay *v, void *answer)
{
    const struct oxk_offset_commit_response *response = answer;
    enum ox_kafka_error error = OX_KAFKA_NONE;
    for (const struct oxk_offset_commit_response_topic *t = response->topics; t < response->topics + response->n_topics; t++) {
        const char *name = commit_topic_name(v, t);
        for (size_t i = 0; !error && i < t->n_partitions; i++)
            error = commits_settle(v->group->out, name, t->partitions[i].partition_index, i,
                                   commit_error(v, t->partitions[i].error_code));
    }
    return error;
}

static enum ox_kafka_error txn_commit_take(struct relay *v, void *answer)
{
    const struct oxk_txn_offset_commit_response *response = answer;
    enum ox_kafka_error error = OX_KAFKA_NONE;
    for (const struct oxk_txn_offset_commit_response_topic *t = response->topics;
         t < response->topics + response->n_topics; t++)
        for (size_t i = 0; !error && i < t->n_partitions; i++)
            error = commits_settle(v->group->out, t->name, t->partitions[i].partition_index, i, t->partitions[i].error_code);
    return error;
}

static void commit_store(struct relay *v, struct ox_state_log *log)
{
    const struct offset_commits *all = v->group->out;
    int16_t **codes = all->error_codes;
    for (struct oxk_offsets_record *r = all->records; r < all->records + all->n_records; r++) {
        size_t count = r->n_commits;
        r->n_commits = 0;
        for (size_t i = 0; i < count; i++)
            if (*codes[i] == OX_KAFKA_NONE)
                r->commits[r->n_commits++] =
                    offset_relayed(v->r->loop, r->commits[i].partition, r->commits[i].offset, r->commits[i].metadata);
        codes += count;
        if (v->transactional_id)
            txn_offsets_note(v->all, v->producer_id, r);
        else
            offsets_store(log->state, r);
    }
}

// ---- OffsetFetch

// NULL if the topic is given by an unknown id.
static const char *fetch_topic_name(const struct relay *v, const struct oxk_offset_fetch_request_group_topic *in)
{
    if (v->r->version < OFFSETS_TOPIC_ID_VERSION)
        return in->name;
    const struct ox_kafka_topic *topic = ox_kafka_topic_find_id(v->r->server, in->topic_id);
    return topic ? ox_kafka_strdup(v->r, topic->name) : NULL;
}

static enum ox_kafka_error fetch_name(struct relay *v)
{
    const struct oxk_offset_fetch_request_group *in = v->group->in;
    for (size_t i = 0; i < in->n_topics; i++) {
        const char *name = fetch_topic_name(v, &in->topics[i]);
        if (name && ox_kafka_permits(v->r, OX_ACL_TOPIC, name))
            relay_name(v, name);
    }
    return OX_KAFKA_NONE;
}

// A topic that the client may not see is answered here.
static void fetch_refuse_topic(struct relay *v, const struct oxk_offset_fetch_request_group_topic *in, int16_t error)
{
    struct oxk_offset_fetch_response_group *group = v->group->out;
    struct oxk_offset_fetch_response_group_topic *out = OX_KAFKA_APPEND(&v->r->arena, group, topics);
    out->name = in->name;
    out->topic_id = in->topic_id;
    OX_KAFKA_ARRAY(&v->r->arena, out, partitions, in->n_partition_indexes);
    for (size_t i = 0; i < in->n_partition_indexes; i++)
        out->partitions[i] = (struct oxk_offset_fetch_response_group_partition){in->partition_indexes[i], -1, -1, "", error};
}

static void fetch_prepare(struct relay *v)
{
    const struct oxk_offset_fetch_request *body = v->r->body;
    const struct oxk_offset_fetch_request_group *in = v->group->in;
    struct oxk_offset_fetch_request *request = ox_kafka_alloc(v->r, 1, sizeof *request);
    *request = (struct oxk_offset_fetch_request){.group_id = v->group->group_id, .require_stable = body->require_stable};
    if (in->topics)
        request->topics = ox_kafka_alloc(v->r, in->n_topics + 1, sizeof *request->topics);
    for (const struct oxk_offset_fetch_request_group_topic *t = in->topics; t && t < in->topics + in->n_topics; t++) {
        const char *name = fetch_topic_name(v, t);
        int16_t error = name ? ox_kafka_permit(v->r, OX_ACL_TOPIC, name) : OX_KAFKA_UNKNOWN_TOPIC_ID;
        if (error)
            fetch_refuse_topic(v, t, error);
        else
            request->topics[request->n_topics++] =
                (struct oxk_offset_fetch_request_topic){name, t->partition_indexes, t->n_partition_indexes};
    }
    v->routed.request = request;
    v->routed.call.version_min = 2;
    v->routed.call.version_max = FETCH_SINGLE;
}

static enum ox_kafka_error fetch_take(struct relay *v, void *answer)
{
    const struct oxk_offset_fetch_response *response = answer;
    struct oxk_offset_fetch_response_group *group = v->group->out;
    for (const struct oxk_offset_fetch_response_topic *t = response->topics; t < response->topics + response->n_topics; t++) {
        const struct ox_kafka_topic *local = ox_kafka_topic_find(v->r->server, t->name);
        if (!ox_kafka_permits(v->r, OX_ACL_TOPIC, t->name) || (!local && v->r->version >= OFFSETS_TOPIC_ID_VERSION))
            continue;
        struct oxk_offset_fetch_response_group_topic *out = OX_KAFKA_APPEND(&v->r->arena, group, topics);
        out->name = t->name;
        out->topic_id = local ? local->id : out->topic_id;
        if (local)
            incarnations_want(&v->topics, &v->r->arena, t->name);
        for (const struct oxk_offset_fetch_response_partition *p = t->partitions; p < t->partitions + t->n_partitions; p++)
            *OX_KAFKA_APPEND(&v->r->arena, out, partitions) = (struct oxk_offset_fetch_response_group_partition){
                p->partition_index, p->committed_offset, -1, p->metadata, p->error_code};
    }
    return response->error_code;
}

// False for a topic that has been refused, or that does not exist here.
static bool fetch_topic_is_relayed(const struct oxk_offset_fetch_response_group_topic *t)
{
    return !ox_kafka_uuid_is_zero(t->topic_id) && t->n_partitions > 0 && !t->partitions->error_code;
}

// The group has no offsets in a topic that the source has replaced or deleted: those in the response may be of a
// successor. If the mirror is going to follow, the consumer waits for that. It would otherwise read the old copy, and
// keep its position in the new one.
static ox_step fetch_screen(struct ox_seq *s)
{
    struct relay *v = relay_of(s);
    const struct plan *plan = relay_plan(v);
    const struct oxk_offset_fetch_response_group *group = v->group->out;
    for (struct oxk_offset_fetch_response_group_topic *t = group->topics; t < group->topics + group->n_topics; t++) {
        if (s->err || !fetch_topic_is_relayed(t))
            continue;
        enum incarnation found = incarnations_compare(&v->topics, plan, t->name, t->topic_id);
        if (incarnation_is_gone(found) && plan && plan_forwards(plan_find(plan, t->name)))
            return relay_fail(v, OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
        if (!incarnation_is_gone(found))
            continue;
        for (struct oxk_offset_fetch_response_group_partition *p = t->partitions; p < t->partitions + t->n_partitions; p++)
            *p = (struct oxk_offset_fetch_response_group_partition){p->partition_index, -1, -1, "", p->error_code};
    }
    return relay_store(s);
}

static ox_step fetch_confirm(struct ox_seq *s)
{
    return relay_identify(relay_of(s), fetch_screen);
}

// ---- OffsetDelete

static enum ox_kafka_error delete_check(struct relay *v)
{
    const struct oxk_offset_delete_request *request = v->r->body;
    for (size_t i = 0; i < request->n_topics; i++)
        if (ox_kafka_permit(v->r, OX_ACL_TOPIC, request->topics[i].name))
            return OX_KAFKA_TOPIC_AUTHORIZATION_FAILED;
    return OX_KAFKA_NONE;
}

static enum ox_kafka_error delete_take(struct relay *v, void *answer)
{
    struct oxk_offset_delete_response *response = v->r->response;
    *response = *(struct oxk_offset_delete_response *)answer;
    return response->error_code;
}

static void delete_store(struct relay *v, struct ox_state_log *log)
{
    const struct oxk_offset_delete_response *response = v->r->response;
    for (const struct oxk_offset_delete_response_topic *t = response->topics; t < response->topics + response->n_topics; t++)
        for (size_t i = 0; i < t->n_partitions; i++) {
            struct offset_topic *topic = offset_topic_find(group_find(log->state, v->group->group_id), t->name);
            if (!t->partitions[i].error_code && offset_partition_find(topic, t->partitions[i].partition_index))
                offsets_delete(topic, t->partitions[i].partition_index);
        }
}

const struct relay_api relay_offset_apis[] = {
    {OX_KAFKA_API_OFFSET_COMMIT, PROMOTION_GROUPS, true, commit_name, commit_prepare, commit_take, commit_want_topics,
     .store = commit_store},
    {OX_KAFKA_API_TXN_OFFSET_COMMIT, PROMOTION_OFFSETS, true, commit_name, txn_commit_prepare, txn_commit_take,
     commit_want_topics, .confirm = relay_confirm_home, .store = commit_store},
    {OX_KAFKA_API_OFFSET_FETCH, PROMOTION_GROUPS, false, fetch_name, fetch_prepare, .take = fetch_take,
     .confirm = fetch_confirm, .administers = true},
    {OX_KAFKA_API_OFFSET_DELETE, PROMOTION_GROUPS, .check = delete_check, .take = delete_take, .store = delete_store,
     .administers = true},
    {0},
};
