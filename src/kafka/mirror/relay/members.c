// members.c - a map of members, the one that was seen longest ago first.
#include "kafka/mirror/relay/members.h"

#include <string.h>

#include "auth/auth.h"
#include "kafka/topics/catalog.h"

#define SESSION_MS 60000    // unless its JoinGroup was seen: the most that Kafka allows a consumer group by default
#define REBALANCE_MS 300000 // the clients' default

static struct seen_member *member_lookup(const struct relays *all, const char *group, const char *id, struct ox_str *key)
{
    ox_str_add(key, group, strlen(group) + 1);
    ox_str_adds(key, id);
    return CONTAINER_OR_NULL(ox_map_find(&all->members, key->data, key->len), struct seen_member, node);
}

static bool member_is_alive(const struct seen_member *m, uint64_t now_ns)
{
    return now_ns - m->seen_ns <= (uint64_t)m->session_ms * OX_MS;
}

static void member_free(struct relays *all, struct seen_member *m)
{
    ox_map_remove(&all->members, &m->node);
    ox_free(m->key);
    ox_free(m->client_id);
    ox_free(m->host);
    ox_free(m->role);
    ox_free(m->subject);
    ox_user_groups_fini(&m->groups);
    ox_free(m->assignor);
    ox_free(m->protocol);
    notes_fini(&m->topics);
    ox_free(m);
}

struct seen_member *seen_touch(struct relays *all, const struct ox_kafka_request *r, const char *group, const char *id)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str key = {0};
    const char *port = strrchr(r->peer, ':');
    struct seen_member *m = member_lookup(all, group, id, &key);
    if (m) {
        ox_map_remove(&all->members, &m->node);
    } else {
        m = ox_malloc_raw(sizeof *m);
        *m = (struct seen_member){.key = ox_memdup(key.data, key.len + 1), .generation = -1, .led_generation = -1};
        m->session_ms = SESSION_MS;
        m->rebalance_ms = REBALANCE_MS;
    }
    m->seen_ns = ox_now_ns(r->loop);
    OX_MAP_EACH_OF(&all->members, struct seen_member, node, oldest) {
        if (member_is_alive(oldest, m->seen_ns))
            break;
        member_free(all, oldest);
    }
    ox_map_put(&all->members, &m->node, m->key, key.len);
    status_set_text(&m->client_id, r->client_id);
    status_set_text(&m->role, r->who->role);
    status_set_text(&m->subject, r->who->certificate.subject);
    ox_user_groups_fini(&m->groups);
    m->groups = ox_user_groups_dup(r->who->groups);
    ox_free(m->host);
    m->host = ox_asprintf("/%.*s", port ? (int)(port - r->peer) : -1, r->peer);
    return m;
}

struct seen_member *seen_find(const struct relays *all, uint64_t now_ns, const char *group, const char *id)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str key = {0};
    struct seen_member *m = member_lookup(all, group, id, &key);
    return m && member_is_alive(m, now_ns) ? m : NULL;
}

void seen_note_topics(struct seen_member *m, const struct ox_kafka *k, const struct ox_map *names)
{
    notes_fini(&m->topics);
    OX_MAP_EACH_OF(names, const struct note, node, named) {
        const struct ox_kafka_topic *topic = ox_kafka_topic_find(k, named->name);
        if (topic)
            notes_add(&m->topics, named->name, ox_kafka_uuid_format(topic->id).text);
    }
}

bool seen_is_replaced(const struct seen_member *m, const struct ox_kafka *k, const char *topic)
{
    const char *joined = notes_last(&m->topics, topic);
    const struct ox_kafka_topic *current = ox_kafka_topic_find(k, topic);
    return joined && current && strcmp(joined, ox_kafka_uuid_format(current->id).text) != 0;
}

bool seen_has_group(const struct relays *all, uint64_t now_ns, const char *group)
{
    OX_MAP_EACH_OF(&all->members, const struct seen_member, node, m)
        if (member_is_alive(m, now_ns) && strcmp(m->key, group) == 0)
            return true;
    return false;
}

void seen_forget(struct relays *all, const char *group, const char *id)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str key = {0};
    struct seen_member *m = member_lookup(all, group, id, &key);
    if (m)
        member_free(all, m);
}

void seen_list(const struct relays *all, uint64_t now_ns, json_t *out)
{
    OX_MAP_EACH_OF(&all->members, const struct seen_member, node, m)
        if (member_is_alive(m, now_ns))
            json_array_append_new(out, json_pack("[oo]", ox_json_string(m->key), ox_json_string(strchr(m->key, 0) + 1)));
}

void seen_clear(struct relays *all)
{
    OX_MAP_EACH_OF(&all->members, struct seen_member, node, member)
        member_free(all, member);
}
