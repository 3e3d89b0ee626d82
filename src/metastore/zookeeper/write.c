// write.c - turns a write into one ZooKeeper transaction.
//
// ZooKeeper neither creates missing parents nor has a "create or replace". The first attempt therefore assumes that all
// parents exist, as does the target of a put without a version. If the server rejects an assumption, the write probes
// which of its paths exist and tries again. Parents are part of the transaction, so a failed write leaves none behind.
#include <string.h>

#include "metastore/zookeeper/zookeeper_int.h"

#define WRITE_STEP_BYTES 64u     // on the wire, beside path and value: headers, lengths and the ACL
#define WRITE_SEQUENCE_BYTES 12u // a sequence number with its sign and the terminator

// A path that the write depends on.
struct write_node {
    struct ox_map_node node;
    struct zk_call *call;
    bool exists;
    char path[];
};

// One operation of the transaction.
struct write_step {
    int type;    // ZOO_..._OP
    size_t edit; // the index of the edit that needs it
    bool helper; // it is not the edit itself: it creates a parent, or tests for absence
    char *path;  // with room for a sequence number; a create receives the real path here
    struct Stat stat;
};

struct write_plan {
    struct zk_call *call;
    struct write_step *steps;
    zoo_op_result_t *results;
    size_t count, capacity;
    size_t edit;      // being planned
    size_t bytes;     // of the packet
    int64_t zxid_min; // of the transaction: the server reports its zxid only to a step that replaces a value
};

// Returns the length of the next longer prefix of a path that is itself a path.
static size_t write_descend(const char *path, size_t len)
{
    return len + 1 + strcspn(path + len + 1, "/");
}

static struct write_node *write_node_get(struct zk_call *call, const char *path, size_t len)
{
    struct ox_map_node *found = ox_map_find(&call->nodes, path, len);
    if (found)
        return CONTAINER_OF(found, struct write_node, node);
    struct write_node *node = ox_malloc(sizeof *node + len + 1);
    node->call = call;
    node->exists = true;
    memcpy(node->path, path, len);
    ox_map_put(&call->nodes, &node->node, node->path, len);
    return node;
}

void zk_write_forget(struct zk_call *call)
{
    OX_MAP_EACH(&call->nodes, node) {
        ox_map_remove(&call->nodes, node);
        ox_free(CONTAINER_OF(node, struct write_node, node));
    }
}

// ---- planning

static void plan_add(struct write_plan *plan, int type, struct write_node *node, bool helper)
{
    size_t len = strlen(node->path);
    char *path = memcpy(ox_malloc(len + WRITE_SEQUENCE_BYTES), node->path, len + 1);
    *OX_APPEND(plan->steps, plan->count, plan->capacity) =
        (struct write_step){.type = type, .edit = plan->edit, .helper = helper, .path = path};
    plan->bytes += len + WRITE_STEP_BYTES;
    node->exists = type != ZOO_DELETE_OP;
}

// Returns the topmost missing ancestor of a node, or the node itself if it has all its ancestors.
static struct write_node *plan_first_missing(struct write_node *target)
{
    for (size_t len = write_descend(target->path, 0); target->path[len]; len = write_descend(target->path, len)) {
        struct write_node *ancestor = write_node_get(target->call, target->path, len);
        if (!ancestor->exists)
            return ancestor;
    }
    return target;
}

static void plan_put(struct write_plan *plan, const struct ox_meta_edit *edit, struct write_node *target)
{
    struct write_node *missing = plan_first_missing(target);
    plan->bytes += edit->value.len;
    if (edit->expected >= 0 || (edit->expected == OX_META_ANY && target->exists && !(edit->flags & OX_META_SEQUENTIAL))) {
        plan_add(plan, ZOO_SETDATA_OP, target, false);
        return;
    }
    for (; missing != target; missing = plan_first_missing(target))
        plan_add(plan, ZOO_CREATE_OP, missing, true);
    plan_add(plan, ZOO_CREATE_OP, target, false);
}

// ZooKeeper cannot check for absence, but only an absent node can be created and deleted again.
static void plan_check(struct write_plan *plan, const struct ox_meta_edit *edit, struct write_node *target)
{
    if (edit->expected >= 0) {
        plan_add(plan, ZOO_CHECK_OP, target, false);
    } else if (edit->expected == OX_META_ABSENT) {
        struct write_node *missing = plan_first_missing(target);
        plan_add(plan, ZOO_CREATE_OP, missing, missing != target);
        plan_add(plan, ZOO_DELETE_OP, missing, true);
    }
}

static enum ox_err plan_edit(struct write_plan *plan, const struct ox_meta_edit *edit)
{
    for (const char *c = edit->path; *c; c++)
        if ((unsigned char)*c < ' ') // the library would reject the transaction without naming the step
            return OX_E_INVALID;
    char *path = zk_server_path(plan->call->zk, edit->path);
    struct write_node *target = write_node_get(plan->call, path, strlen(path));
    ox_free(path);
    switch (edit->kind) {
    case OX_META_PUT: plan_put(plan, edit, target); break;
    case OX_META_CHECK: plan_check(plan, edit, target); break;
    case OX_META_DELETE: plan_add(plan, ZOO_DELETE_OP, target, false); break;
    }
    return plan->bytes + WRITE_STEP_BYTES > plan->call->zk->config.packet_bytes_max ? OX_E_TOO_BIG : OX_OK;
}

static void plan_free(struct write_plan *plan)
{
    for (size_t i = 0; i < plan->count; i++)
        ox_free(plan->steps[i].path);
    ox_free(plan->steps);
    ox_free(plan->results);
    ox_free(plan);
}

// ---- probing

// A probe that fails leaves the assumption in place, and the next attempt tests it again.
static void write_probed(int rc, const struct Stat *stat, const void *context)
{
    (void)stat;
    struct write_node *node = zk_context(context);
    node->exists = zk_connection_lost(node->call->zk, rc) || rc != ZNONODE;
    if (--node->call->probes == 0)
        node->call->state = ZK_CALL_UNSENT;
}

static void write_probe(struct zk_call *call)
{
    call->probes = ox_map_count(&call->nodes);
    OX_MAP_EACH_OF(&call->nodes, struct write_node, node, node) {
        int rc = zoo_aexists(call->zk->connection.handle, node->path, 0, write_probed, node);
        if (rc != ZOK)
            write_probed(rc, NULL, node);
    }
}

// ---- sending

static void write_succeeded(const struct write_plan *plan)
{
    struct zk_store *zk = plan->call->zk;
    for (size_t i = 0; i < plan->count; i++) {
        const struct write_step *step = &plan->steps[i];
        struct ox_meta_edit *edit = &plan->call->request->edits[step->edit];
        if (!step->helper && edit->kind != OX_META_CHECK && !(edit->flags & OX_META_EPHEMERAL) && !step->stat.ephemeralOwner)
            zk_history_note(zk, step->path, OX_MAX(step->stat.mzxid, plan->zxid_min));
        if (step->helper || edit->kind != OX_META_PUT)
            continue;
        edit->real_path = ox_strdup(zk_store_path(zk, step->path));
        edit->stat = zk_stat(&step->stat);
        if (step->type == ZOO_CREATE_OP) { // in a transaction, a create returns only its path
            edit->stat.created_ms = edit->stat.modified_ms = ox_wall_ms(zk->loop);
            edit->stat.ephemeral_session = edit->flags & OX_META_EPHEMERAL ? zk->store.base.session_id : 0;
        }
    }
    zk_call_finish(plan->call, OX_OK);
}

// True if a step failed on an assumption of the plan, and not on a condition of the caller.
static bool write_assumed_wrongly(const struct write_step *step, const struct ox_meta_edit *edit, int rc)
{
    if (rc != ZNONODE && rc != ZNODEEXISTS)
        return false;
    return step->helper || (step->type == ZOO_CREATE_OP && rc == ZNONODE) ||
           (edit->kind == OX_META_PUT && edit->expected == OX_META_ANY);
}

static void write_rejected(const struct write_plan *plan, int rc)
{
    size_t i = 0;
    while (i + 1 < plan->count && plan->results[i].err != rc)
        i++;
    const struct write_step *step = &plan->steps[i];
    const struct ox_meta_edit *edit = &plan->call->request->edits[step->edit];
    if (write_assumed_wrongly(step, edit, rc)) {
        write_probe(plan->call);
        return;
    }
    plan->call->request->failed = step->edit;
    zk_call_finish(plan->call, rc == ZNONODE && edit->kind != OX_META_DELETE ? OX_E_BAD_VERSION : zk_error(rc));
}

static void write_answered(int rc, const void *context)
{
    struct write_plan *plan = zk_context(context);
    if (rc == ZOK)
        write_succeeded(plan);
    else if (zk_connection_lost(plan->call->zk, rc))
        zk_call_finish(plan->call, OX_E_UNKNOWN_OUTCOME);
    else
        write_rejected(plan, rc);
    plan_free(plan);
}

static int write_create_mode(int flags)
{
    if (flags & OX_META_SEQUENTIAL)
        return flags & OX_META_EPHEMERAL ? ZOO_EPHEMERAL_SEQUENTIAL : ZOO_PERSISTENT_SEQUENTIAL;
    return flags & OX_META_EPHEMERAL ? ZOO_EPHEMERAL : ZOO_PERSISTENT;
}

static void write_encode(zoo_op_t *op, struct write_step *step, const struct ox_meta_edit *edit)
{
    bool put = !step->helper && edit->kind == OX_META_PUT;
    int len = put ? (int)edit->value.len : 0;
    const char *value = len ? (const char *)edit->value.data : "";
    int version = edit->expected < 0 ? -1 : (int)OX_MIN(edit->expected, INT32_MAX);
    switch (step->type) {
    case ZOO_SETDATA_OP: zoo_set_op_init(op, step->path, value, len, version, &step->stat); break;
    case ZOO_DELETE_OP: zoo_delete_op_init(op, step->path, version); break;
    case ZOO_CHECK_OP: zoo_check_op_init(op, step->path, version); break;
    default:
        zoo_create_op_init(op, step->path, value, len, &ZOO_OPEN_ACL_UNSAFE, write_create_mode(put ? edit->flags : 0),
                           step->path, (int)(strlen(step->path) + WRITE_SEQUENCE_BYTES));
    }
}

static void write_submit(struct write_plan *plan)
{
    zoo_op_t *ops = ox_calloc(plan->count, sizeof *ops);
    plan->results = ox_calloc(plan->count, sizeof *plan->results);
    for (size_t i = 0; i < plan->count; i++)
        write_encode(&ops[i], &plan->steps[i], &plan->call->request->edits[plan->steps[i].edit]);
    int rc = zoo_amulti(plan->call->zk->connection.handle, (int)plan->count, ops, plan->results, write_answered, plan);
    ox_free(ops);
    if (rc != ZOK)
        write_answered(rc, plan);
}

void zk_write_send(struct zk_call *call)
{
    struct write_plan *plan = ox_malloc(sizeof *plan);
    plan->call = call;
    plan->zxid_min = call->zk->history.highest_zxid + 1;
    enum ox_err err = OX_OK;
    for (; err == OX_OK && plan->edit < call->request->edit_count; plan->edit++)
        if ((err = plan_edit(plan, &call->request->edits[plan->edit])) != OX_OK)
            call->request->failed = plan->edit;
    if (err == OX_OK && plan->count > 0) {
        write_submit(plan);
        return;
    }
    zk_call_finish(call, err);
    plan_free(plan);
}
