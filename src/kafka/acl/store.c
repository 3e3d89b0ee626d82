// store.c - follows and changes the metadata nodes of ACLs, SCRAM credentials and principals.
#include "kafka/acl/store.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/encoding/crc32c.h"
#include "base/mem.h"
#include "base/sets/search.h"
#include "metastore/settle.h"
#include "wire/sasl/scram.h"

#define ACCESS_PATH "/oxbow/kafka-access"
#define CONFLICTS_MAX 50u

unsigned ox_access_node_of(const char *user)
{
    return ox_crc32c(0, user, strlen(user)) % OX_ACCESS_NODES;
}

unsigned ox_access_node_of_acl(const struct oxk_access_record_acl *acl)
{
    return ox_access_node_of(strchr(acl->principal, ':') + 1);
}

const struct oxk_access_record *ox_access_record_get(const struct ox_access *a, const char *user)
{
    return &a->nodes[ox_access_node_of(user)].record;
}

static bool credential_is_for(const struct oxk_access_record_credential *c, int mechanism)
{
    return mechanism == OX_ACCESS_ANY_MECHANISM || c->mechanism == mechanism;
}

struct oxk_access_record_credential *ox_access_credential_find(const struct oxk_access_record *record, const char *user,
                                                               int mechanism)
{
    for (size_t i = 0; i < record->n_credentials; i++)
        if (credential_is_for(&record->credentials[i], mechanism) && strcmp(record->credentials[i].user, user) == 0)
            return &record->credentials[i];
    return NULL;
}

bool ox_access_has_password(const struct ox_access *a, const char *user)
{
    return ox_access_credential_find(ox_access_record_get(a, user), user, OX_ACCESS_ANY_MECHANISM) != NULL;
}

// The lowest hash of both names wins, so the choice seldom changes when other users are added or deleted.
const struct oxk_access_record_credential *ox_access_decoy_find(const struct ox_access *a, const char *user, int mechanism)
{
    const struct oxk_access_record_credential *best = NULL;
    uint32_t seed = ox_crc32c(0, user, strlen(user)), lowest = UINT32_MAX;
    for (unsigned step = 0; step < OX_ACCESS_NODES && !best; step++) {
        const struct oxk_access_record *record = &a->nodes[(seed + step) % OX_ACCESS_NODES].record;
        for (size_t i = 0; i < record->n_credentials; i++) {
            const struct oxk_access_record_credential *c = &record->credentials[i];
            uint32_t hash = ox_crc32c(seed, c->user, strlen(c->user));
            if (credential_is_for(c, mechanism) && hash <= lowest) {
                best = c;
                lowest = hash;
            }
        }
    }
    return best;
}

static size_t principal_position(const struct oxk_access_record *record, const char *user)
{
    return OX_LOWER_BOUND(i, record->n_principals, strcmp(record->principals[i].user, user) < 0);
}

const char *ox_access_principal_find(const struct oxk_access_record *record, const char *user)
{
    size_t at = principal_position(record, user);
    return at < record->n_principals && strcmp(record->principals[at].user, user) == 0 ? record->principals[at].name : NULL;
}

void ox_access_principal_set(struct ox_arena *arena, struct oxk_access_record *record, const char *user, const char *name)
{
    OX_ASSERT(*user && (!name || *name));
    size_t at = principal_position(record, user), size = sizeof *record->principals;
    if (ox_access_principal_find(record, user))
        memmove(&record->principals[at], &record->principals[at + 1], (--record->n_principals - at) * size);
    if (!name)
        return;
    *OX_KAFKA_APPEND(arena, record, principals) = (struct oxk_access_record_principal){0};
    memmove(&record->principals[at + 1], &record->principals[at], (record->n_principals - 1 - at) * size);
    record->principals[at] = (struct oxk_access_record_principal){user, name};
}

static int copy_compare(const void *left, const void *right)
{
    const struct oxk_access_record_copy *a = left, *b = right;
    int order = strcmp(a->topic, b->topic);
    return order ? order : strcmp(a->source, b->source);
}

static void copies_sort(struct oxk_access_record *record)
{
    if (!record->n_copies)
        return;
    qsort(record->copies, record->n_copies, sizeof *record->copies, copy_compare);
    size_t kept = 1;
    for (size_t i = 1; i < record->n_copies; i++)
        if (copy_compare(&record->copies[i], &record->copies[kept - 1]) != 0)
            record->copies[kept++] = record->copies[i];
    record->n_copies = kept;
}

bool ox_access_has_copy(const struct ox_access *a, const char *topic, const char *source)
{
    const struct oxk_access_record *record = ox_access_record_get(a, topic);
    const struct oxk_access_record_copy key = {topic, source};
    return record->n_copies && bsearch(&key, record->copies, record->n_copies, sizeof key, copy_compare);
}

static bool credential_is_valid(const struct oxk_access_record_credential *c)
{
    size_t size = ox_scram_key_bytes((enum ox_sasl_mechanism)c->mechanism);
    return ox_sasl_is_scram(c->mechanism) && c->stored_key.len == size && c->server_key.len == size;
}

static bool record_is_valid(const struct ox_node_record *node)
{
    const struct oxk_access_record *record = node->message;
    struct ox_node_span changed = ox_node_record_changed(&oxk_access_record_type, node, record->acls);
    for (size_t i = changed.first; i < changed.end; i++)
        if (ox_acl_check(&record->acls[i]))
            return false;
    changed = ox_node_record_changed(&oxk_access_record_type, node, record->credentials);
    for (size_t i = changed.first; i < changed.end; i++)
        if (!credential_is_valid(&record->credentials[i]))
            return false;
    changed = ox_node_record_changed(&oxk_access_record_type, node, record->principals);
    for (size_t i = changed.first; i < changed.end; i++) {
        const struct oxk_access_record_principal *p = &record->principals[i];
        if (!*p->name || strcmp(i ? p[-1].user : "", p->user) >= 0)
            return false;
    }
    return true;
}

// `out` is zeroed memory, and stays so if the bytes are damaged.
static bool node_decode(const struct ox_access_node *node, struct ox_buf bytes, struct ox_node_record *out)
{
    if (ox_node_record_decode(&oxk_access_record_type, &node->stored, bytes, out) == OX_OK && !record_is_valid(out))
        ox_node_record_fini(out);
    return out->message;
}

// ---- the copy in memory

static void node_clear(struct ox_access_node *node)
{
    ox_node_record_fini(&node->stored);
    *node = (struct ox_access_node){0};
}

static void access_node_changed(struct subtree *tree, const char *key, const struct ox_meta_get *stored)
{
    struct ox_access *a = CONTAINER_OF(tree, struct ox_access, tree);
    int64_t index;
    if (ox_parse_i64(key, 0, OX_ACCESS_NODES - 1, &index) != OX_OK)
        return;
    struct ox_access_node *node = &a->nodes[index];
    struct ox_access_node next = {0};
    next.damaged = stored && !node_decode(node, stored->value, &next.stored);
    if (next.stored.message)
        next.record = *(const struct oxk_access_record *)next.stored.message;
    node_clear(node);
    *node = next;
    ox_auth_changed(a->auth);
    if (node->damaged)
        ox_warn(tree->meta->loop->log, "kafka.access.damaged", "node=" ACCESS_PATH "/%s advice=" OX_LOG_Q, key,
                "its users are refused until the node is restored or deleted");
}

static const char *access_find_principal(const struct ox_auth_acls *acls, const char *role)
{
    return ox_access_principal_find(ox_access_record_get(CONTAINER_OF(acls, struct ox_access, acls), role), role);
}

static bool access_includes(const struct ox_acl_scope *scope, const struct oxk_access_record_acl *acl, const char *topic)
{
    const struct ox_access *a = CONTAINER_OF(scope, struct ox_access, scope);
    return ox_access_has_copy(a, topic, acl->source) || (a->claims && a->claims(a->claims_ctx, acl->origin, topic));
}

void ox_access_sync(struct ox_access *a, struct ox_op *op)
{
    subtree_sync(&a->tree, op, "");
}

void ox_access_open(struct ox_access *a, struct ox_op *op, struct ox_meta *meta, struct ox_auth *auth)
{
    a->auth = auth;
    a->acls.find_principal = access_find_principal;
    a->scope.includes = access_includes;
    a->tree = (struct subtree){.meta = meta, .path = ACCESS_PATH, .depth = 1, .changed = access_node_changed};
    ox_list_init(&a->edits);
    ox_auth_set_acls(auth, &a->acls);
    ox_access_sync(a, op);
}

static ox_step close_tree(struct ox_seq *s)
{
    struct ox_access *a = CONTAINER_OF(s, struct ox_access, closing);
    ox_seq_bind(s, &a->step, "kafka.access.unfollow");
    subtree_close(&a->tree, &a->step);
    for (size_t i = 0; i < OX_ACCESS_NODES; i++)
        node_clear(&a->nodes[i]);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step close_passwords(struct ox_seq *s)
{
    struct ox_access *a = CONTAINER_OF(s, struct ox_access, closing);
    ox_seq_bind(s, &a->step, "kafka.access.passwords");
    access_passwords_close(a, &a->step);
    return OX_WAIT(s, close_tree);
}

void ox_access_close(struct ox_access *a, struct ox_op *op)
{
    OX_ASSERT(ox_list_empty(&a->edits));
    ox_auth_set_acls(a->auth, NULL);
    ox_seq_start_op(&a->closing, op->loop, op, "kafka.access.close", close_passwords, NULL);
}

// ---- changes

static struct ox_access_edit *edit_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_access_edit, seq);
}

static ox_step edit_next(struct ox_seq *s);

static void edit_drop_put(struct ox_access_edit *e, unsigned node)
{
    ox_free((char *)(uintptr_t)e->puts[node].path);
    ox_buf_unref(&e->puts[node].value);
    e->puts[node] = (struct ox_meta_step){0};
}

// `before` is NULL if the node does not exist.
static enum ox_err edit_change(struct ox_access_edit *e, const struct ox_meta_get *before)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf after = {0};
    OX_CLEANUP(ox_node_record_fini)
    struct ox_node_record stored = {0};
    struct oxk_access_record record;
    if (before && !node_decode(&e->access->nodes[e->node], before->value, &stored))
        return OX_E_CORRUPT;
    ox_node_record_copy(&oxk_access_record_type, &stored, e->arena, &record);
    e->change(e, &record);
    ox_acls_sort(&record);
    copies_sort(&record);
    record.version = record.n_principals ? 1 : 0;
    if (ox_node_record_encode(&oxk_access_record_type, &stored, &record, &after) || after.len > OX_META_PORTABLE_BYTES_MAX)
        return OX_E_TOO_BIG;
    bool unchanged = before ? ox_buf_equal(before->value, after)
                            : !record.n_acls && !record.n_credentials && !record.n_principals && !record.n_copies;
    if (!unchanged)
        e->puts[e->node] = (struct ox_meta_step){.kind = OX_META_PUT,
                                                 .path = ox_asprintf(ACCESS_PATH "/%u", e->node),
                                                 .value = ox_buf_ref(after),
                                                 .expected = before ? before->stat.version : OX_META_ABSENT};
    return OX_OK;
}

static ox_step edit_got(struct ox_seq *s)
{
    struct ox_access_edit *e = edit_of(s);
    if (s->err && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    enum ox_err err = edit_change(e, s->err ? NULL : &e->get);
    ox_buf_unref(&e->get.value);
    e->unread &= ~(1U << e->node);
    return err ? OX_FINISH(s, err) : OX_GOTO(s, edit_next);
}

static ox_step edit_written(struct ox_seq *s)
{
    struct ox_access_edit *e = edit_of(s);
    bool is_conflict = s->err == OX_E_BAD_VERSION || s->err == OX_E_NOT_FOUND;
    if (s->err && (!is_conflict || ++e->conflicts == CONFLICTS_MAX))
        return OX_FINISH(s, s->err);
    for (unsigned node = 0; node < OX_ACCESS_NODES; node++)
        if (e->written & 1U << node)
            edit_drop_put(e, node);
    e->unread = is_conflict ? e->written : 0;
    return OX_GOTO(s, edit_next);
}

// Takes as many of the changed nodes as fit into one transaction.
static void edit_fill_multi(struct ox_access_edit *e)
{
    size_t bytes = 0;
    e->multi = (struct ox_meta_multi){.steps = e->steps};
    e->written = 0;
    for (unsigned node = 0; node < OX_ACCESS_NODES; node++) {
        const struct ox_meta_step *put = &e->puts[node];
        if (!put->path || bytes + put->value.len > OX_META_PORTABLE_BYTES_MAX)
            continue;
        bytes += put->value.len;
        e->steps[e->multi.count++] = *put;
        e->written |= 1U << node;
    }
}

static ox_step edit_next(struct ox_seq *s)
{
    struct ox_access_edit *e = edit_of(s);
    struct ox_meta *meta = e->access->tree.meta;
    if (e->unread) {
        e->node = (unsigned)__builtin_ctz(e->unread);
        ox_seq_bind(s, &e->get.op, "kafka.access.get");
        ox_meta_getf(meta, &e->get, ACCESS_PATH "/%u", e->node);
        return OX_WAIT(s, edit_got);
    }
    edit_fill_multi(e);
    if (e->written) {
        ox_seq_bind(s, &e->multi.op, "kafka.access.write");
        ox_meta_multi_settled(meta, &e->multi);
        return OX_WAIT(s, edit_written);
    }
    ox_seq_bind(s, &e->get.op, "kafka.access.sync");
    char key[16] = ""; // all nodes
    if (e->nodes == 1U << e->node)
        snprintf(key, sizeof key, "%u", e->node);
    subtree_sync(&e->access->tree, &e->get.op, key);
    return OX_WAIT(s, ox_seq_end);
}

static void edit_done(struct ox_seq *s, enum ox_err err)
{
    struct ox_list *edits = &edit_of(s)->access->edits;
    for (unsigned node = 0; node < OX_ACCESS_NODES; node++)
        edit_drop_put(edit_of(s), node);
    ox_op_finish(CONTAINER_OF(ox_list_pop_front(edits), struct ox_op, link), err);
    if (ox_list_empty(edits))
        return;
    struct ox_access_edit *next = CONTAINER_OF(ox_list_first(edits), struct ox_access_edit, op.link);
    ox_seq_start(&next->seq, s->loop, s->name, edit_next, edit_done);
}

void ox_access_edit(struct ox_access *a, struct ox_access_edit *e)
{
    ox_op_begin(&e->op);
    e->access = a;
    e->unread = e->nodes ? e->nodes : OX_ACCESS_ALL_NODES;
    if (ox_list_empty(&a->edits))
        ox_seq_start(&e->seq, e->op.loop, "kafka.access.edit", edit_next, edit_done);
    ox_list_push_back(&a->edits, &e->op.link);
}

const char *ox_access_error_text(enum ox_err err)
{
    if (err == OX_E_TOO_BIG)
        return "A user's metadata node is full (1 MB). Replace literal ACLs with prefixed ones.";
    return err == OX_E_CORRUPT ? "A node below " ACCESS_PATH " is damaged. The broker's log names it." : ox_err_text(err);
}
