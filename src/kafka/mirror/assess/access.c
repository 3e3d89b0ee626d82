// access.c - finds the rights that users have at the source, and that the move does not bring here.
#include <stdlib.h>

#include "auth/service.h"
#include "base/log/command.h"
#include "base/text.h"
#include "kafka/acl/reach.h"
#include "kafka/acl/store.h"
#include "kafka/mirror/assess/assess_int.h"
#include "kafka/mirror/rights/acl_choice.h"
#include "kafka/security/doubt.h"
#include "kafka/topics/catalog.h"
#include "kafka/topics/names.h"

#define CLUSTER_KIND "clusterRights"
#define EVERYBODY OX_ACL_USER_PREFIX OX_ACL_WILDCARD
#define OPEN_SETTING "allow.everyone.if.no.acl.found"

// ---- ACLs here

// True if an ACL that is stored here, and is no mirror's copy, does all that `acl` does.
static bool acl_is_stored(const struct assessment *a, const struct oxk_access_record_acl *acl)
{
    const struct ox_access *access = a->all->server->access;
    const char *user = ox_skip_prefix(acl->principal, OX_ACL_USER_PREFIX);
    struct oxk_access_record own =
        access ? ox_acls_of(ox_access_record_get(access, user), user) : (struct oxk_access_record){};
    for (size_t i = 0; i < own.n_acls; i++) {
        const struct oxk_access_record_acl *here = &own.acls[i];
        if (!*here->origin && ox_acl_compare_resource(here, acl) == 0 && here->permission == acl->permission &&
            ox_acl_has_operation(here, acl->operation) &&
            (strcmp(here->host, acl->host) == 0 || strcmp(here->host, OX_ACL_WILDCARD) == 0))
            return true;
    }
    return false;
}

// A principal is given with its type, because `--user User:x` would mean the user x.
static char *acl_dup_command(const struct oxk_access_record_acl *acl, const char *operations)
{
    bool denies = acl->permission == OX_ACL_DENY, is_cluster = acl->resource == OX_ACL_CLUSTER;
    struct ox_str line = {0};
    OX_CLEANUP(ox_free_ptr)
    char *start = ox_command_dup(
        "oxbowctl acls create --allow-principal %s --deny-principal %s --host %s --operation %s --topic %s --group %s "
        "--transactional-id %s",
        denies ? NULL : acl->principal, denies ? acl->principal : NULL,
        strcmp(acl->host, OX_ACL_WILDCARD) == 0 ? NULL : acl->host, operations,
        acl->resource == OX_ACL_TOPIC ? acl->name : NULL, acl->resource == OX_ACL_GROUP ? acl->name : NULL,
        acl->resource == OX_ACL_TRANSACTIONAL_ID ? acl->name : NULL);
    ox_str_addf(&line, "%s%s", start, is_cluster ? " --cluster" : acl->pattern == OX_ACL_PREFIXED ? " --prefixed" : "");
    return ox_str_take(&line);
}

// ---- the source's ACLs that are not copied

// DENYs come first, so that no user has too much while the commands run. ACLs that share a command are neighbours.
static int acl_compare_command(const void *left, const void *right)
{
    const struct oxk_access_record_acl *a = left, *b = right;
    int order = a->permission - b->permission;
    order = order ? order : strcmp(a->principal, b->principal);
    order = order ? order : ox_acl_compare_resource(a, b);
    return order ? order : strcmp(a->host, b->host);
}

static int acl_compare_operation(const void *left, const void *right)
{
    const struct oxk_access_record_acl *a = left, *b = right;
    int order = acl_compare_command(a, b);
    return order ? order : a->operation - b->operation;
}

static void acls_suggest(struct assessment *a, struct oxk_access_record *acls, const char *kind, const char *sentence)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str operations = {0};
    if (acls->n_acls)
        qsort(acls->acls, acls->n_acls, sizeof *acls->acls, acl_compare_operation);
    for (size_t i = 0; i < acls->n_acls; i++) {
        const struct oxk_access_record_acl *acl = &acls->acls[i];
        ox_str_addf(&operations, "%s%s", operations.len ? "," : "", ox_acl_operation_name(acl->operation));
        if (i + 1 < acls->n_acls && acl_compare_command(acl, acl + 1) == 0)
            continue;
        finding_add_command(DIFFERS(a, kind, ox_skip_prefix(acl->principal, OX_ACL_USER_PREFIX), "%s", sentence),
                            acl_dup_command(acl, operations.data));
        ox_str_truncate(&operations, 0);
    }
}

static bool acls_limit(const struct oxk_access_record *denials, const struct oxk_access_record_acl *allowance)
{
    for (size_t i = 0; allowance->permission == OX_ACL_ALLOW && i < denials->n_acls; i++)
        if (ox_acl_limits(&denials->acls[i], allowance))
            return true;
    return false;
}

static bool denial_limits(const struct oxk_access_record_acl *denial, const struct oxk_access_record *acls)
{
    for (size_t i = 0; denial->permission == OX_ACL_DENY && i < acls->n_acls; i++)
        if (acls->acls[i].permission == OX_ACL_ALLOW && ox_acl_limits(denial, &acls->acls[i]))
            return true;
    return false;
}

// Only brokers need ClusterAction. Whoever may write to a topic needs no IdempotentWrite.
static bool acl_is_needless(const struct assessment *a, const struct oxk_access_record_acl *acl)
{
    const struct ox_auth *auth = a->all->shard->auth;
    return acl->permission == OX_ACL_ALLOW &&
           (acl->operation == OX_ACL_CLUSTER_ACTION || acl->operation == OX_ACL_IDEMPOTENT_WRITE ||
            (auth && ox_starts_with(acl->principal, OX_ACL_USER_PREFIX) &&
             ox_auth_is_superuser(auth, acl->principal + strlen(OX_ACL_USER_PREFIX))));
}

// The ACLs that are left behind, by what is said of them.
struct leftover_acls {
    struct ox_arena arena;
    struct ox_map topics, assessed;     // sets of names: those of the source's topics, and all their prefixes
    struct ox_map local;                // likewise for the topics here
    struct ox_map marked;               // the source's topics that have FENCE_MARK
    struct oxk_access_record cluster;   // on the cluster
    struct oxk_access_record absent;    // on topics that the source does not have yet
    struct oxk_access_record elsewhere; // DENYs that are suggested only with an ALLOW that they limit
    struct oxk_access_record foreign;   // DENYs that cannot be created here
    char *own_principal;                // of the mirror, or NULL
};

static bool acl_allows_mirror(const struct leftover_acls *left, const struct oxk_access_record_acl *acl)
{
    return acl->permission == OX_ACL_ALLOW && left->own_principal && strcmp(acl->principal, left->own_principal) == 0;
}

// A whole name has a text, unlike a mere prefix.
static void prefixes_add(struct ox_map *prefixes, const char *name)
{
    OX_CLEANUP(ox_free_ptr)
    char *prefix = ox_strndup(name, strnlen(name, OX_NODE_NAME_BYTES_MAX));
    for (size_t len = strlen(prefix); len > 0 && !notes_last(prefixes, prefix); prefix[--len] = 0)
        notes_add(prefixes, prefix, "");
    notes_add(prefixes, name, "whole");
}

static bool acl_covers_any(const struct oxk_access_record_acl *acl, const struct ox_map *prefixes)
{
    const struct note *name = notes_get(prefixes, acl->name);
    if (acl->pattern == OX_ACL_PREFIXED)
        return name->count > 0;
    for (size_t i = 0; i < name->count; i++)
        if (*name->texts[i])
            return true;
    return ox_acl_covers(acl, "");
}

static bool acl_is_excluded_denial(const struct assessment *a, const struct oxk_access_record_acl *acl)
{
    return acl->permission == OX_ACL_DENY && acl_choose(&a->mirror.plan.filters, acl) == ACL_LEFT_OUT;
}

static void leftovers_add_denial(struct assessment *a, struct leftover_acls *left, const struct oxk_access_record_acl *acl)
{
    if (acl->permission == OX_ACL_DENY && !acl_is_excluded_denial(a, acl))
        *OX_KAFKA_APPEND(&left->arena, &left->elsewhere, acls) = *acl;
}

// An ACL that a command creates is not confined as a copy is (acl/reach.h), so it would reach the topics here.
static void leftovers_add_filtered(struct assessment *a, struct leftover_acls *left, const struct oxk_access_record_acl *acl)
{
    const char *user = ox_skip_prefix(acl->principal, OX_ACL_USER_PREFIX);
    struct oxk_access_record *list = acl->resource == OX_ACL_CLUSTER ? &left->cluster : &left->absent;
    if (acl_choose(&a->mirror.plan.filters, acl) != ACL_SELECTED) {
        DIFFERS(a, "acls", user,
                OX_MIRROR_ACLS_INCLUDE " or " OX_MIRROR_ACLS_EXCLUDE " leaves out some ACLs of these users on the "
                                       "cluster, or on topics that do not exist yet");
        leftovers_add_denial(a, left, acl);
    } else if (list == &left->absent && acl->permission == OX_ACL_ALLOW && acl_covers_any(acl, &left->local)) {
        DIFFERS(a, "acls", user,
                "these users have ALLOWs on topics that the source does not list, which are not copied. No command is "
                "given, because they would also cover topics that exist here. Create narrower ones if they are needed");
    } else {
        *OX_KAFKA_APPEND(&left->arena, list, acls) = *acl;
    }
}

static void leftovers_add_topic_acl(struct assessment *a, struct leftover_acls *left, const struct oxk_access_record_acl *acl)
{
    bool is_excluded =
        acl->pattern == OX_ACL_LITERAL && ox_patterns_test(&a->mirror.plan.filters.topics_exclude, acl->name).is_yes;
    if (acl_covers_any(acl, &left->topics) || is_excluded)
        leftovers_add_denial(a, left, acl);
    else
        leftovers_add_filtered(a, left, acl);
}

static void leftovers_add(struct assessment *a, struct leftover_acls *left, const struct oxk_access_record_acl *acl)
{
    const struct ox_kv *config = &a->mirror.plan.config;
    const char *user = ox_skip_prefix(acl->principal, OX_ACL_USER_PREFIX), *mistake = ox_kafka_acl_mistake(acl);
    bool is_cluster = acl->resource == OX_ACL_CLUSTER;
    if (acl->resource >= OX_ACL_DELEGATION_TOKEN || acl->operation > OX_ACL_IDEMPOTENT_WRITE) {
        if (acl->permission == OX_ACL_ALLOW)
            DIFFERS(a, "acls", user, "these users have ACLs for delegation tokens or two-phase commits. Oxbow has neither");
    } else if (!is_cluster && (acl->resource != OX_ACL_TOPIC || acl_covers_any(acl, &left->assessed))) {
        if (ox_kv_find(config, OX_MIRROR_ACLS_INCLUDE) || ox_kv_find(config, OX_MIRROR_ACLS_EXCLUDE))
            DIFFERS(a, "acls", user,
                    "some ACLs of these users are not copied. To copy them, change " OX_MIRROR_ACLS_INCLUDE
                    " and " OX_MIRROR_ACLS_EXCLUDE);
        if (acl->resource == OX_ACL_TOPIC && !mistake)
            leftovers_add_denial(a, left, acl);
    } else if (mistake) {
        if (is_cluster)
            DIFFERS(a, CLUSTER_KIND, acl->principal, "their ACLs on the cluster are not copied, and %s", mistake);
    } else if (!is_cluster) {
        leftovers_add_topic_acl(a, left, acl);
    } else if (acl_allows_mirror(left, acl)) {
        DIFFERS(a, "acls", user,
                "the ACLs of the mirror's own user on the cluster are not copied. If applications use that login too, "
                "run `oxbowctl acls create` with --cluster");
    } else {
        leftovers_add_filtered(a, left, acl);
    }
}

// A DENY for a principal such as Group:ops stops nobody here, so no command may create an ALLOW that it limits.
static void leftovers_withhold(struct assessment *a, const struct leftover_acls *left, struct oxk_access_record *acls)
{
    size_t kept = 0;
    for (size_t i = 0; i < acls->n_acls; i++) {
        if (acls_limit(&left->foreign, &acls->acls[i]))
            DIFFERS(a, CLUSTER_KIND, ox_skip_prefix(acls->acls[i].principal, OX_ACL_USER_PREFIX),
                    "some ALLOWs of these users are not copied, and a DENY for a principal that no client has here "
                    "limits them. Deny its users here before you create them");
        else
            acls->acls[kept++] = acls->acls[i];
    }
    acls->n_acls = kept;
}

static void leftovers_collect(struct assessment *a, struct leftover_acls *left)
{
    for (size_t i = 0; i < a->acls.n_acls; i++) {
        const struct oxk_access_record_acl *acl = &a->acls.acls[i];
        if (acl_is_fence(a->all->server, a->mirror.name, acl, notes_last(&left->marked, acl->name) != NULL))
            continue;
        if (acl->permission == OX_ACL_DENY && !ox_starts_with(acl->principal, OX_ACL_USER_PREFIX) &&
            !acl_is_excluded_denial(a, acl))
            *OX_KAFKA_APPEND(&left->arena, &left->foreign, acls) = *acl;
        if (acl_is_needless(a, acl) || acl_is_stored(a, acl))
            continue;
        if (!rights_copy(&a->rights, acl))
            leftovers_add(a, left, acl);
        else if (acl->resource == OX_ACL_TOPIC && ox_acl_is_broad(acl) && !acl_allows_mirror(left, acl))
            DIFFERS(a, "acls", ox_skip_prefix(acl->principal, OX_ACL_USER_PREFIX),
                    "the copies of these users' ACLs on prefixes and wildcards cover only mirrored topics. To cover "
                    "new ones too, run `oxbowctl acls adopt` after the promotion");
    }
}

static void leftovers_index(const struct assessment *a, struct leftover_acls *left)
{
    const struct oxk_metadata_response *listing = a->listing.listing;
    for (size_t i = 0; i < listing->n_topics; i++)
        if (listing->topics[i].name)
            prefixes_add(&left->topics, listing->topics[i].name);
    OX_MAP_EACH_OF(&a->topics, const struct note, node, topic)
        prefixes_add(&left->assessed, topic->name);
    for (const struct ox_kafka_topic *t = NULL; (t = ox_kafka_topic_next(a->all->server, t));) {
        OX_CLEANUP(ox_free_ptr)
        char *original = ox_strndup(t->name, ox_acl_restored_len(t->name));
        prefixes_add(&left->local, t->name);
        if (*original)
            prefixes_add(&left->local, original);
    }
    for (const struct oxk_access_record_acl *acl = a->acls.acls; acl < a->acls.acls + a->acls.n_acls; acl++)
        if (acl->resource == OX_ACL_TOPIC && acl->pattern == OX_ACL_LITERAL && strcmp(acl->principal, FENCE_MARK) == 0)
            notes_add(&left->marked, acl->name, "");
}

// Makes a list safe to apply: each ALLOW gets the DENYs that limit it, or is taken out.
static void leftovers_complete(struct assessment *a, struct leftover_acls *left, struct oxk_access_record *list)
{
    const struct plan_filters *filters = &a->mirror.plan.filters;
    if (ox_acl_rules_gave_up(&filters->acls) || ox_acl_rules_gave_up(&filters->acls_exclude)) {
        findings_add(&a->report->unseen, CLUSTER_KIND, "the ACLs that are not copied",
                     "not compared, because a pattern of the ACLs' filters takes too many steps; simplify it");
        list->n_acls = 0;
    }
    leftovers_withhold(a, left, list);
    for (size_t i = 0; i < left->elsewhere.n_acls; i++)
        if (denial_limits(&left->elsewhere.acls[i], list))
            *OX_KAFKA_APPEND(&left->arena, list, acls) = left->elsewhere.acls[i];
}

static void acls_compare(struct assessment *a)
{
    const char *named = ox_kv_find(&a->mirror.plan.config, OX_MIRROR_PRINCIPAL);
    struct leftover_acls left = {0};
    ox_arena_init(&left.arena, SIZE_MAX);
    if (named || a->mirror.plan.logs_in)
        left.own_principal = named ? ox_strdup(named) : ox_source_dup_principal(a->trial.source, true);
    leftovers_index(a, &left);
    leftovers_collect(a, &left);
    leftovers_complete(a, &left, &left.cluster);
    leftovers_complete(a, &left, &left.absent);
    acls_suggest(
        a, &left.cluster, CLUSTER_KIND,
        "the ACLs of these users on the cluster are not copied. They decide who may create topics, change ACLs "
        "and list groups. To keep them, run");
    acls_suggest(a, &left.absent, "acls",
                 "these users have ACLs on topics that do not exist yet, or are hidden, which are not copied. To keep "
                 "them, run");
    notes_fini(&left.topics);
    notes_fini(&left.assessed);
    notes_fini(&left.local);
    notes_fini(&left.marked);
    ox_free(left.own_principal);
    ox_arena_fini(&left.arena);
}

// ---- what is open to all at the source

// The names and prefixes of some ACLs on one type of resource. Both are sets of names.
struct coverage {
    struct ox_map names, prefixes;
};

static void coverage_add(struct coverage *c, const struct oxk_access_record_acl *acl)
{
    notes_add(acl->pattern == OX_ACL_PREFIXED ? &c->prefixes : &c->names, acl->name, "");
}

static bool coverage_has(const struct coverage *c, const char *name)
{
    return rights_patterns_cover(&c->names, &c->prefixes, name);
}

static void coverage_fini(struct coverage *c)
{
    notes_fini(&c->names);
    notes_fini(&c->prefixes);
}

static void coverage_add_source(struct coverage *c, const struct assessment *a, enum ox_acl_resource resource)
{
    for (size_t i = 0; i < a->acls.n_acls; i++)
        if (a->acls.acls[i].resource == (int8_t)resource)
            coverage_add(c, &a->acls.acls[i]);
}

static void coverage_add_decided(struct coverage *c, const struct ox_access *access, struct ox_acl_action action)
{
    for (const struct ox_access_node *node = access->nodes; node < access->nodes + OX_ACCESS_NODES; node++) {
        for (size_t i = 0; i < node->record.n_acls; i++) {
            const struct oxk_access_record_acl *acl = &node->record.acls[i];
            if (acl->resource == (int8_t)action.resource && acl->permission == OX_ACL_ALLOW && !*acl->origin &&
                ox_acl_has_operation(acl, (int)action.operation) && rights_acl_decides(acl))
                coverage_add(c, acl);
        }
    }
}

// Kafka hides the value of OPEN_SETTING, but lists its name. A refusal on a topic without ACLs proves that it is false.
static bool source_may_be_open(const struct assessment *a)
{
    if (a->authorizer != AUTHORIZER_READ || strcmp(product_guess(a), PRODUCT_OXBOW) == 0)
        return a->authorizer == AUTHORIZER_NONE;
    OX_CLEANUP(coverage_fini)
    struct coverage guarded = {0};
    coverage_add_source(&guarded, a, OX_ACL_TOPIC);
    if (a->hides_unused_topic && !coverage_has(&guarded, UNUSED_TOPIC))
        return false;
    const struct source_setting *open = settings_find(a, OPEN_SETTING),
                                *class = settings_find(a, "authorizer.class.name");
    if (open)
        return open->is_set && !(open->values.count == 1 && settings_have_word(a, OPEN_SETTING, "false"));
    bool is_stock = class && class->values.count == 1 && a->brokers_read == a->listing.listing->n_brokers &&
                    (ox_starts_with(class->values.pairs[0].key, "org.apache.kafka.") ||
                     ox_starts_with(class->values.pairs[0].key, "kafka.security."));
    return !is_stock || strcmp(product_guess(a), PRODUCT_MSK) == 0;
}

// With an authorizer, it is only a guess that the source is open: no refusal proves otherwise to a superuser. The command
// is then a comment, so that it does nothing when it is pasted.
static char *open_dup_command(const struct assessment *a, const struct oxk_access_record_acl *acl)
{
    OX_CLEANUP(ox_free_ptr)
    char *command = acl_dup_command(acl, ox_acl_operation_name(acl->operation));
    return ox_asprintf("%s%s", a->authorizer == AUTHORIZER_NONE ? "" : "# ", command);
}

// Adds the names that it reports to `reported`, unless that is NULL.
static void open_report(struct assessment *a, struct ox_acl_action action, const char *use, const struct ox_map *names,
                        struct ox_map *reported)
{
    OX_CLEANUP(coverage_fini)
    struct coverage settled = {0};
    coverage_add_source(&settled, a, action.resource);
    coverage_add_decided(&settled, a->all->server->access, action);
    const char *reason = a->authorizer == AUTHORIZER_NONE ? "the source has no authorizer, so"
                                                          : "the source has no ACL for this. If its " OPEN_SETTING
                                                            " is true, which Kafka does not tell,";
    OX_MAP_EACH_OF(names, const struct note, node, each) {
        const struct oxk_access_record_acl acl = {EVERYBODY,
                                                  OX_ACL_WILDCARD,
                                                  each->name,
                                                  (int8_t)action.resource,
                                                  OX_ACL_LITERAL,
                                                  (int8_t)action.operation,
                                                  .permission = OX_ACL_ALLOW};
        bool is_skipped =
            action.resource == OX_ACL_TOPIC && (ox_kafka_name_check(acl.name) || strcmp(acl.name, SCHEMAS_TOPIC) == 0);
        if (is_skipped || coverage_has(&settled, acl.name))
            continue;
        struct joined_finding *f =
            DIFFERS(a, action.resource == OX_ACL_CLUSTER ? CLUSTER_KIND : "rights", acl.name,
                    "%s every user may %s there, but not here. Name the users with `oxbowctl acls create --user`, or "
                    "allow all%s",
                    reason, use,
                    a->authorizer == AUTHORIZER_NONE ? "" : ". Remove the # only if the source's file has that value");
        if (*acl.name && strcmp(acl.name, OX_ACL_WILDCARD) != 0) // as an ACL's name, that would open all groups
            finding_add_command(f, open_dup_command(a, &acl));
        if (reported)
            notes_add(reported, acl.name, "");
    }
}

void access_report_open(struct assessment *a, struct ox_map reported[RIGHTS])
{
    if (!ox_auth_authorizes(a->all->shard->auth) || !source_may_be_open(a))
        return;
    OX_CLEANUP(notes_fini)
    struct ox_map cluster = {0};
    notes_add(&cluster, OX_ACL_CLUSTER_NAME, "");
    open_report(a, (struct ox_acl_action){OX_ACL_CREATE, OX_ACL_CLUSTER, NULL},
                "create topics and administer the cluster", &cluster, NULL);
    open_report(a, (struct ox_acl_action){OX_ACL_WRITE, OX_ACL_TOPIC, NULL}, "write to these topics", &a->topics,
                &reported[RIGHT_PRODUCE]);
    open_report(a, (struct ox_acl_action){OX_ACL_READ, OX_ACL_TOPIC, NULL}, "read these topics", &a->topics,
                &reported[RIGHT_CONSUME]);
    open_report(a, (struct ox_acl_action){OX_ACL_READ, OX_ACL_GROUP, NULL}, "use these groups", &a->groups,
                &reported[RIGHT_JOIN]);
    open_report(a, (struct ox_acl_action){OX_ACL_WRITE, OX_ACL_TRANSACTIONAL_ID, NULL}, "use these transactional ids",
                &a->transactional_ids, NULL);
    if (a->authorizer == AUTHORIZER_READ)
        DIFFERS(a, "acls", NULL,
                "if the source's " OPEN_SETTING " is true, every user may create and use new topics "
                "and groups there that no ACL covers. Here each needs an ACL first");
}

// ---- superusers

static void superusers_compare(struct assessment *a)
{
    const struct source_setting *s = settings_find(a, "super.users");
    if (!s || !s->is_set || !ox_auth_authorizes(a->all->shard->auth))
        return;
    if (s->values.count == 0)
        findings_add(&a->report->unseen, CLUSTER_KIND, s->name,
                     "not compared, because Kafka does not tell the value. Those users need no ACL there, so add the "
                     "ones that applications or people use to superUserRoles, with commas and without \"User:\"");
    for (size_t i = 0; i < s->values.count; i++) {
        for (struct ox_word w = {.at = s->values.pairs[i].key}; ox_word_next(&w, ";");) {
            OX_CLEANUP(ox_free_ptr)
            char *principal = ox_strndup(w.at, w.len);
            const char *user = ox_skip_prefix(principal + strspn(principal, " "), OX_ACL_USER_PREFIX);
            if (!ox_auth_is_superuser(a->all->shard->auth, user))
                DIFFERS(a, CLUSTER_KIND, user,
                        "these are super.users at the source. Add them to superUserRoles, or give them ACLs");
        }
    }
}

void access_report_uncopied(struct assessment *a)
{
    acls_compare(a);
    superusers_compare(a);
}
