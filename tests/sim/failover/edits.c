// edits.c - each change has a name of its own, so that no later one can hide its loss.
#include "edits.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"

#define FORMAT(member, ...) snprintf((member), sizeof(member), __VA_ARGS__)

static bool edit_is_decision(const struct edit *edit)
{
    return edit->kind >= EDIT_NAMESPACE;
}

// False if there is nothing to delete.
static bool edit_undo_a_creation(struct edits *e, struct edit *edit)
{
    struct edit *created = &e->all[rig_roll(e->rig, e->count + 1)];
    if (!created->is_owed || edit_is_decision(created))
        return false;
    created->is_owed = false;
    *edit = *created;
    edit->kind = EDIT_DELETION;
    return true;
}

static bool edit_describe(struct edits *e, struct edit *edit)
{
    unsigned n = (unsigned)e->count % EDITS_MAX;
    if (edit->kind == EDIT_NEW_TOPIC) {
        FORMAT(edit->resource, "persistent/" RIG_NS "/p%02u/partitions", n);
        FORMAT(edit->node, "/admin/partitioned-topics/" RIG_NS "/persistent/p%02u", n);
    } else if (edit->kind == EDIT_NEW_SUBSCRIPTION) {
        FORMAT(edit->resource, "persistent/" RIG_NS "/t0/subscription/s%02u", n);
        FORMAT(edit->node, "/managed-ledgers/" RIG_NS "/persistent/t0/s%02u", n);
    } else if (edit->kind == EDIT_NAMESPACE) {
        FORMAT(edit->resource, "namespaces/public/n%02u", n);
        FORMAT(edit->node, "/admin/policies/public/n%02u", n);
    } else if (edit->kind == EDIT_PROPERTY) {
        FORMAT(edit->resource, "namespaces/" RIG_NS "/property/key%02u/value", n);
        FORMAT(edit->node, "/admin/policies/" RIG_NS);
        FORMAT(edit->text, "key%02u", n);
    }
    return edit->kind != EDIT_DELETION || edit_undo_a_creation(e, edit);
}

static void edits_answered(struct ox_op *op)
{
    struct edits *e = CONTAINER_OF(op, struct edits, call.op);
    e->all[e->count - 1].is_owed = op->err == OX_OK && e->call.status / 100 == 2;
    if (e->rig->verbose)
        fprintf(stderr, "=== the change ends with %s, %u\n", ox_err_name(op->err), e->call.status);
    ox_http_call_fini(&e->call);
}

void edits_send(struct edits *e, const struct rig_broker *via, bool may_decide)
{
    struct edit edit = {.kind = (enum edit_kind)rig_roll(e->rig, may_decide ? EDIT_KINDS : EDIT_NAMESPACE)};
    if (ox_op_pending(&e->call.op) || e->count == EDITS_MAX || !edit_describe(e, &edit))
        return;
    const char *method = edit.kind == EDIT_DELETION ? "DELETE" : "PUT";
    char *url = ox_asprintf("http://%s/admin/v2/%s", via->id, edit.resource);
    if (e->rig->verbose)
        fprintf(stderr, "=== %s %s\n", method, url);
    e->all[e->count++] = edit;
    e->call = (struct ox_http_call){0};
    ox_op_init(&e->call.op, ox_sim_loop(e->rig->outside), edits_answered, "edits.call");
    ox_http_call(ox_sim_net(e->rig->outside), &e->call, method, url, edit.kind == EDIT_NEW_TOPIC ? "1" : NULL);
    ox_free(url);
}

void edits_note_replication(struct edits *e)
{
    e->replicated = e->count - ox_op_pending(&e->call.op);
}

bool edits_risk_a_decision(const struct edits *e)
{
    for (size_t i = e->replicated; i < e->count; i++)
        if (edit_is_decision(&e->all[i]))
            return true;
    return false;
}

struct search {
    const struct edits *edits;
    bool found[EDITS_MAX];
};

static void search_visit(void *ctx, const char *path, struct ox_buf value)
{
    struct search *search = ctx;
    for (size_t i = 0; i < search->edits->count; i++) {
        const struct edit *edit = &search->edits->all[i];
        if (strcmp(path, edit->node) == 0)
            search->found[i] =
                !*edit->text || (value.len > 0 && memmem(value.data, value.len, edit->text, strlen(edit->text)));
    }
}

static bool search_misses(const struct search *search, size_t i)
{
    const struct edit *edit = &search->edits->all[i];
    return edit->is_owed && search->found[i] == (edit->kind == EDIT_DELETION);
}

const struct edit *edits_find_missing(const struct edits *e, bool decision)
{
    struct search search = {.edits = e};
    ox_meta_memory_tree_visit(e->rig->tree, search_visit, &search);
    for (size_t i = 0; i < e->count; i++)
        if (search_misses(&search, i) && edit_is_decision(&e->all[i]) == decision)
            return &e->all[i];
    return NULL;
}

void edits_excuse(struct edits *e, const char *line)
{
    struct search search = {.edits = e};
    if (!ox_starts_with(line, "lost change:"))
        return;
    ox_meta_memory_tree_visit(e->rig->tree, search_visit, &search);
    for (size_t i = 0; i < e->count; i++)
        if (search_misses(&search, i) && strstr(line, e->all[i].node))
            e->all[i].is_owed = false;
}
