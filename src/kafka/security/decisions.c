// decisions.c - numbers the identities, and keeps their decisions in a direct-mapped table.
#include "kafka/security/decisions.h"

#include <string.h>

#include "base/encoding/crc32c.h"
#include "kafka/acl/store.h"
#include "kafka/security/permit.h"

#define SLOTS 65536U
#define NAME_BYTES_MAX 255U           // a resource with a longer name is decided each time
#define IDENTITY_BYTES_MAX (2U << 20) // beyond that, new connections no longer share the decisions of older ones

struct identity {
    struct ox_map_node by_text;
    uint64_t number;
    char text[]; // everything about a client that a rule can depend on
};

// What is known about one identity and one resource.
struct decision {
    uint64_t identity;
    enum ox_acl_resource resource;
    uint32_t known, allowed; // a bit for each operation
    char name[];
};

struct ox_kafka_decisions {
    struct ox_map identities;
    size_t identity_bytes;
    uint64_t generation; // of `identities`
    uint64_t last_number;
    uint64_t missed;
    struct decision **slots; // NULL before the first decision
};

// ---- identities

static void text_add_name(struct ox_str *text, const char *name)
{
    if (name)
        ox_str_addf(text, "%zu:%s", strlen(name), name);
    ox_str_adds(text, ";");
}

static void text_add_user(struct ox_str *text, const struct ox_access *access, const char *user, const char *peer)
{
    text_add_name(text, user);
    if (user)
        ox_acls_print_by_host(&access->nodes[ox_access_node_of(user)].record, user, peer, text);
    ox_str_adds(text, ";");
}

static void text_add_client(struct ox_str *text, const struct ox_kafka *k, const struct ox_principal *who)
{
    const struct ox_access *access = k->access;
    const char *const users[] = {OX_ACL_WILDCARD,
                                 who->role,
                                 who->certificate.subject,
                                 who->certificate.user,
                                 who->proxy,
                                 who->proxy_certificate.subject,
                                 who->proxy_certificate.user};
    for (size_t i = 0; i < OX_COUNT(users); i++) {
        text_add_user(text, access, users[i], who->peer);
        text_add_user(text, access, ox_auth_find_principal(k->shard->auth, users[i]), who->peer);
    }
    for (size_t i = 0; i < who->groups.count; i++)
        text_add_user(text, access, who->groups.names[i], who->peer);
    text_add_name(text, NULL);
    for (size_t i = 0; i < who->proxy_groups.count; i++)
        text_add_user(text, access, who->proxy_groups.names[i], who->peer);
}

static void identities_clear(struct ox_kafka_decisions *all)
{
    OX_MAP_EACH_OF(&all->identities, struct identity, by_text, identity) {
        ox_map_remove(&all->identities, &identity->by_text);
        ox_free(identity);
    }
    all->identity_bytes = 0;
}

uint64_t ox_kafka_identity_of(const struct ox_kafka *k, const struct ox_principal *who)
{
    struct ox_kafka_decisions *all = k->decisions;
    if (!ox_auth_authorizes(k->shard->auth))
        return 0;
    if (all->generation != ox_kafka_permit_generation(k) || all->identity_bytes > IDENTITY_BYTES_MAX)
        identities_clear(all);
    all->generation = ox_kafka_permit_generation(k);
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    text_add_client(&text, k, who);
    struct ox_map_node *known = ox_map_find(&all->identities, text.data, text.len);
    if (known)
        return CONTAINER_OF(known, struct identity, by_text)->number;
    struct identity *identity = ox_malloc(sizeof *identity + text.len);
    identity->number = ++all->last_number;
    memcpy(identity->text, ox_str_get(&text), text.len);
    ox_map_put(&all->identities, &identity->by_text, identity->text, text.len);
    all->identity_bytes += sizeof *identity + text.len;
    return identity->number;
}

uint64_t ox_kafka_request_identity(const struct ox_kafka_request *r)
{
    uint64_t generation = ox_kafka_permit_generation(r->server);
    if (!r->identity)
        return ox_kafka_identity_of(r->server, r->who);
    if (r->identity->generation != generation)
        *r->identity = (struct ox_kafka_identity){ox_kafka_identity_of(r->server, r->who), generation};
    return r->identity->number;
}

// ---- decisions

// A new decision takes the place of any other in its slot.
static struct decision *decision_get(struct ox_kafka_decisions *all, uint64_t identity, enum ox_acl_resource resource,
                                     const char *name)
{
    size_t bytes = strlen(name) + 1;
    uint32_t hash = ox_crc32c((uint32_t)(identity * OX_ACL_RESOURCES + resource), name, bytes);
    if (!all->slots)
        all->slots = ox_calloc(SLOTS, sizeof(struct decision *));
    struct decision **slot = &all->slots[hash % SLOTS];
    if (*slot && (*slot)->identity == identity && (*slot)->resource == resource && strcmp((*slot)->name, name) == 0)
        return *slot;
    ox_free(*slot);
    *slot = ox_malloc(sizeof **slot + bytes);
    (*slot)->identity = identity;
    (*slot)->resource = resource;
    memcpy((*slot)->name, name, bytes);
    return *slot;
}

bool ox_kafka_identity_may(const struct ox_kafka *k, uint64_t identity, const struct ox_principal *who,
                           struct ox_acl_action action)
{
    if (!ox_auth_authorizes(k->shard->auth))
        return true;
    OX_ASSERT(identity > 0 && action.operation < OX_ACL_OPERATIONS);
    const char *name = action.resource == OX_ACL_CLUSTER ? OX_ACL_CLUSTER_NAME : action.name;
    struct decision unkept = {0};
    bool is_kept = name && strlen(name) <= NAME_BYTES_MAX;
    struct decision *decision = is_kept ? decision_get(k->decisions, identity, action.resource, name) : &unkept;
    uint32_t bit = 1U << action.operation;
    if (!(decision->known & bit)) {
        k->decisions->missed++;
        decision->known |= bit;
        decision->allowed |= ox_kafka_principal_may(k, who, action) ? bit : 0;
    }
    return decision->allowed & bit;
}

uint64_t ox_kafka_decisions_missed(const struct ox_kafka *k)
{
    return k->decisions->missed;
}

void kafka_decisions_init(struct ox_kafka *k)
{
    k->decisions = ox_malloc(sizeof *k->decisions);
}

void kafka_decisions_fini(struct ox_kafka *k)
{
    struct ox_kafka_decisions *all = k->decisions;
    identities_clear(all);
    for (size_t i = 0; all->slots && i < SLOTS; i++)
        ox_free(all->slots[i]);
    ox_free(all->slots);
    ox_free(all);
    k->decisions = NULL;
}
