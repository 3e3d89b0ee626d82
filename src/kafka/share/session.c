// session.c - the epochs of sessions, their partitions, and their end.
#include "kafka/share/session.h"

#include "auth/auth.h"

#define SESSIONS_MAX 4000U
#define PARTS_MAX 400000U

// What a role's sessions take of these limits. Without a login, each connection is a user.
struct share_user {
    char *name;
    size_t sessions, parts;
    struct ox_map_node by_name;
};

// A user must leave as much free as it uses.
static bool budget_has_room(size_t total, size_t own, size_t max)
{
    return (total + 1) + (own + 1) <= max;
}

static struct share_user *user_get(struct share_service *all, const char *name)
{
    struct share_user *user = CONTAINER_OR_NULL(ox_map_find_str(&all->users, name), struct share_user, by_name);
    if (user)
        return user;
    user = ox_malloc(sizeof *user);
    user->name = ox_strdup(name);
    ox_map_put_str(&all->users, &user->by_name, user->name);
    return user;
}

static void user_free_if_idle(struct share_service *all, struct share_user *user)
{
    if (user->sessions > 0)
        return;
    OX_ASSERT(user->parts == 0);
    ox_map_remove(&all->users, &user->by_name);
    ox_free(user->name);
    ox_free(user);
}

struct share_service *share_service_get(const struct ox_kafka *k)
{
    return ox_topic_hooks_ctx(k->shard, &share_topic_hooks);
}

bool share_part_is_open(const struct share_part *part)
{
    return part->queue && part->queue->state == SHARE_OPEN;
}

static bool part_holds(const struct share_part *part, const struct share_queue *q)
{
    return q && share_window_has_holder(&q->window, part->session->holder);
}

void share_part_retire(struct share_part *part)
{
    if (part_holds(part, part->queue)) {
        share_queue_unref(&part->former);
        part->former = share_queue_ref(part->queue);
    }
    share_queue_unref(&part->queue);
}

// A broker that stops is no reason to count a delivery as failed.
static void part_free(struct share_part *part)
{
    struct share_session *s = part->session;
    if (share_part_is_open(part) && !s->server->stopping) {
        share_window_release(&part->queue->window, s->holder);
        share_queue_store(part->queue, NULL);
    }
    share_queue_unref(&part->queue);
    share_queue_unref(&part->former);
    ox_map_remove(&s->parts_by_key, &part->by_key);
    ox_list_remove(&s->parts, &part->link);
    share_service_get(s->server)->parts--;
    s->user->parts--;
    ox_free(part);
}

struct share_part *share_session_add(struct share_session *s, struct ox_kafka_uuid id, int32_t index)
{
    struct share_part_key key = {id, index};
    struct share_part *part = CONTAINER_OR_NULL(ox_map_find(&s->parts_by_key, &key, sizeof key), struct share_part, by_key);
    if (part)
        return part;
    struct share_service *all = share_service_get(s->server);
    if (!budget_has_room(all->parts, s->user->parts, PARTS_MAX)) {
        ox_log_limit(s->request->loop->log, "kafkaShareSessionPartitions", PARTS_MAX, "peer=%s", s->request->peer);
        return NULL;
    }
    all->parts++;
    s->user->parts++;
    part = ox_malloc(sizeof *part);
    *part = (struct share_part){
        .session = s, .key = key, .target = {.server = s->server, .id = id, .index = index, .looks = true}};
    ox_map_put(&s->parts_by_key, &part->by_key, &part->key, sizeof key);
    ox_list_push_back(&s->parts, &part->link);
    return part;
}

void share_session_leave(struct share_session *s)
{
    s->request = NULL;
    ox_op_finish_all(&s->successors, OX_OK);
    OX_LIST_EACH_OF(&s->parts, struct share_part, link, part) {
        if (part->delivery.batch_count) {
            ox_list_remove(&s->parts, &part->link);
            ox_list_push_back(&s->parts, &part->link);
        }
        share_delivery_fini(&part->delivery);
        part->acks = NULL;
        if (!part_holds(part, part->former))
            share_queue_unref(&part->former);
        if (s->is_ending || (!part->is_fetched && !part->former && !part_holds(part, part->queue)))
            part_free(part);
    }
    if (!s->is_ending)
        return;
    ox_kafka_untie(&s->tie);
    ox_map_remove(&share_service_get(s->server)->sessions, &s->by_key);
    s->user->sessions--;
    user_free_if_idle(share_service_get(s->server), s->user);
    ox_free(s->key);
    ox_free(s);
}

static void session_disconnected(struct ox_kafka_tie *tie)
{
    struct share_session *s = CONTAINER_OF(tie, struct share_session, tie);
    s->is_ending = true;
    if (s->request) // of another connection
        s->request->hurry(s->request);
    else
        share_session_leave(s);
}

static char *session_dup_key(const char *group, const char *member)
{
    return ox_asprintf("%zu %s%s", strlen(group), group, member);
}

struct share_session *share_session_find(const struct ox_kafka *k, const char *group, const char *member)
{
    char *key = session_dup_key(group, member);
    struct ox_map_node *found = ox_map_find_str(&share_service_get(k)->sessions, key);
    ox_free(key);
    return CONTAINER_OR_NULL(found, struct share_session, by_key);
}

// NULL if the user has too many.
static struct share_session *session_new(struct ox_kafka_request *r, const char *group, const char *member)
{
    struct share_service *all = share_service_get(r->server);
    struct share_user *user = user_get(all, r->who->role ? r->who->role : r->peer);
    if (!budget_has_room(ox_map_count(&all->sessions), user->sessions, SESSIONS_MAX)) {
        user_free_if_idle(all, user);
        ox_log_limit(r->loop->log, "kafkaShareSessions", SESSIONS_MAX, "peer=%s", r->peer);
        return NULL;
    }
    struct share_session *s = ox_malloc(sizeof *s);
    *s = (struct share_session){.server = r->server, .holder = ++all->holders, .key = session_dup_key(group, member)};
    s->user = user;
    user->sessions++;
    s->tie.closed = session_disconnected;
    ox_list_init(&s->parts);
    ox_list_init(&s->successors);
    ox_map_put_str(&all->sessions, &s->by_key, s->key);
    return s;
}

// As in Kafka, a member that opens its session again keeps its records.
int16_t share_session_enter(struct ox_kafka_request *r, const char *group, const char *member, int32_t epoch,
                            struct share_session **ret)
{
    struct share_session *s = share_session_find(r->server, group, member);
    if (epoch == SHARE_EPOCH_OPEN) {
        s = s ? s : session_new(r, group, member);
        if (!s)
            return OX_KAFKA_SHARE_SESSION_LIMIT_REACHED;
        ox_kafka_tie(&s->tie, r);
        OX_LIST_EACH_OF(&s->parts, struct share_part, link, part)
            part->is_fetched = false;
    } else if (!s) {
        return OX_KAFKA_SHARE_SESSION_NOT_FOUND;
    } else if (epoch != SHARE_EPOCH_CLOSE && epoch != s->epoch) {
        return OX_KAFKA_INVALID_SHARE_SESSION_EPOCH;
    }
    OX_ASSERT(!s->request && r->hurry);
    s->request = r;
    s->is_ending = epoch == SHARE_EPOCH_CLOSE;
    s->epoch = epoch == INT32_MAX ? 1 : epoch + 1;
    *ret = s;
    return OX_KAFKA_NONE;
}
