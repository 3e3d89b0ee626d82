// topic_list.c - lists of topics: from the metadata store, or (non-persistent ones) from what is loaded.
#include "broker/catalog/topic_list.h"

#include <stdio.h>
#include <string.h>

#include "auth/auth.h"
#include "base/encoding/crc32c.h"
#include "base/encoding/json.h"
#include "base/mem.h"
#include "base/sets/search.h"
#include "base/str.h"
#include "broker/core/topic.h"
#include "broker/model/internal_topic.h"

#define LIST_NAMES_A_TURN 512u
#define LIST_PAUSE_NS OX_MS

static ox_step list_domain(struct ox_seq *s);

static struct ox_topics_list *list_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_topics_list, seq);
}

static void list_add(struct ox_topics_list *l, const char *full)
{
    if (l->viewer && !ox_auth_may_list(l->shard->auth, l->viewer, l->ns, full))
        return;
    *OX_APPEND(l->names, l->count, l->cap) = ox_strdup(full);
}

// A child whose name cannot be decoded is left out.
static void list_add_node(struct ox_topics_list *l, const char *node)
{
    struct ox_topic_name name = {0};
    ox_str_truncate(&l->full, 0);
    ox_str_adds(&l->full, l->domain == OX_DOMAIN_PERSISTENT ? "persistent://" : "non-persistent://");
    ox_str_adds(&l->full, l->ns);
    ox_str_add(&l->full, "/", 1);
    if (ox_name_decode(&l->full, node) == OX_OK && ox_topic_name_parse(&name, ox_str_get(&l->full)) == OX_OK &&
        (l->with_system || !ox_topic_name_is_system(&name)) &&
        (l->marked || l->partitioned || !ox_topic_name_is_record_log(&name)))
        list_add(l, name.full);
    ox_topic_name_fini(&name);
}

static ox_step list_next(struct ox_topics_list *l)
{
    bool more = l->domain == OX_DOMAIN_NON_PERSISTENT && l->mode == OX_TOPICS_ALL;
    l->domain = OX_DOMAIN_PERSISTENT;
    return more ? OX_GOTO(&l->seq, list_domain) : OX_FINISH(&l->seq, OX_OK);
}

// A portion of the names; the loop does other things before the next one.
static ox_step list_names(struct ox_seq *s)
{
    struct ox_topics_list *l = list_of(s);
    for (size_t n = 0; l->at < l->children.count && n < LIST_NAMES_A_TURN; n++)
        list_add_node(l, l->children.names[l->at++]);
    if (l->at < l->children.count)
        return OX_SLEEP(s, LIST_PAUSE_NS, list_names);
    ox_meta_names_free(l->children.names, l->children.count);
    return list_next(l);
}

static ox_step list_children(struct ox_seq *s)
{
    struct ox_topics_list *l = list_of(s);
    if (s->err == OX_E_NOT_FOUND)
        return list_next(l);
    if (s->err)
        return OX_FINISH(s, s->err);
    l->at = 0;
    return OX_GOTO(s, list_names);
}

json_t *topics_non_persistent(struct ox_shard *sh, const char *ns, bool with_system)
{
    json_t *names = json_array();
    OX_LIST_EACH_OF(&sh->nonpersistent, const struct ox_topic, in_nonpersistent, t)
        if (t->state == OX_TOPIC_OPEN && !strcmp(t->name.ns, ns) && (with_system || !t->is_system))
            json_array_append_new(names, json_string(t->name.full));
    return names;
}

// A topic that moves meanwhile may be reported by two brokers.
static ox_step list_loaded(struct ox_seq *s)
{
    struct ox_topics_list *l = list_of(s);
    json_auto_t *names = topics_non_persistent(l->shard, l->ns, l->with_system), *seen = json_object();
    json_array_extend(names, l->peers.result);
    OX_JSON_EACH(names, item) {
        const char *name = json_string_value(item);
        if (!json_object_get(seen, name) && json_object_set_new(seen, name, json_true()) == 0)
            list_add(l, name);
    }
    json_decref(l->peers.result);
    return list_next(l);
}

static ox_step list_domain(struct ox_seq *s)
{
    struct ox_topics_list *l = list_of(s);
    bool persistent = l->domain == OX_DOMAIN_PERSISTENT;
    if (!persistent && !l->partitioned) {
        ox_seq_bind(s, &l->peers.op, "topics.peers");
        ox_peer_call_all(l->shard, &l->peers, "list-non-persistent",
                         json_pack("{s:s, s:b}", "namespace", l->ns, "withSystem", l->with_system));
        return OX_THEN(s, list_loaded);
    }
    OX_CLEANUP(ox_free_ptr)
    char *path = l->partitioned
                     ? ox_asprintf("/admin/partitioned-topics/%s/%s", l->ns, persistent ? "persistent" : "non-persistent")
                     : ox_asprintf("/managed-ledgers/%s/persistent", l->ns);
    ox_seq_bind(s, &l->children.op, "topics.children");
    ox_meta_children(l->shard->meta, &l->children, path);
    return OX_WAIT(s, list_children);
}

static ox_step list_namespace_got(struct ox_seq *s)
{
    struct ox_topics_list *l = list_of(s);
    bool going = s->err == OX_E_NAMESPACE_NOT_FOUND && l->get.policies.deleted;
    if (s->err && !(going && l->marked))
        return OX_FINISH(s, s->err);
    return OX_GOTO(s, list_domain);
}

static ox_step list_start(struct ox_seq *s)
{
    struct ox_topics_list *l = list_of(s);
    if (!ox_namespace_valid(l->ns))
        return OX_FINISH(s, OX_E_NAMESPACE_NOT_FOUND);
    ox_seq_bind(s, &l->get.op, "namespace.get");
    ox_namespace_get(l->shard, &l->get, l->ns);
    return OX_WAIT(s, list_namespace_got);
}

// They mostly are, as the metadata store gives them so.
static bool list_is_sorted(const struct ox_topics_list *l)
{
    for (size_t i = 1; i < l->count; i++) {
        if (strcmp(l->names[i - 1], l->names[i]) > 0)
            return false;
    }
    return true;
}

static void list_done(struct ox_seq *s)
{
    struct ox_topics_list *l = list_of(s);
    ox_free(l->ns);
    ox_str_fini(&l->full);
    if (s->err)
        ox_topics_list_fini(l);
    if (!list_is_sorted(l))
        ox_strings_sort(l->names, l->count);
}

void ox_topics_list(struct ox_shard *sh, struct ox_topics_list *l, const char *ns)
{
    l->shard = sh;
    l->names = NULL;
    l->count = l->cap = 0;
    l->domain = l->mode == OX_TOPICS_PERSISTENT ? OX_DOMAIN_PERSISTENT : OX_DOMAIN_NON_PERSISTENT;
    l->full = (struct ox_str){0};
    l->get.policies = (struct ox_namespace_policies){0};
    l->ns = ox_strdup(ns);
    ox_seq_start_op(&l->seq, sh->loop, &l->op, "topics.list", list_start, list_done);
}

void ox_topics_list_fini(struct ox_topics_list *l)
{
    ox_meta_names_free(l->names, l->count);
    l->names = NULL;
    l->count = 0;
}

void ox_topics_hash(char *const *names, size_t count, char out[9])
{
    uint32_t crc = 0;
    for (size_t i = 0; i < count; i++) {
        if (i)
            crc = ox_crc32c(crc, ",", 1);
        crc = ox_crc32c(crc, names[i], strlen(names[i]));
    }
    snprintf(out, 9, "%08x", __builtin_bswap32(crc));
}
