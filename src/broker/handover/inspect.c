// inspect.c - applies the checks of a topic load to a namespace's stored topics, many at once.
#include "broker/handover/inspect.h"

#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "base/text.h"
#include "broker/core/policy_scope.h"
#include "broker/core/refusal.h"
#include "io/fan.h"
#include "mledger/pulsar.h"

#define INSPECT_TOPICS_AT_ONCE 64U

// The check of one topic.
struct check {
    struct ox_ml_admit admit;
    struct inspector *inspector;
    struct ox_topic_name name;
    char *log;
};

struct inspector {
    struct ox_seq seq;
    struct ox_shard *shard;
    struct ox_inspection *result;
    char *ns;
    struct ox_bundle range;
    const char *why; // the namespace is refused
    struct ox_op policies, transactions;
    struct ox_meta_children logs;
    struct ox_fan checks; // of the logs
};

static struct inspector *inspector_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct inspector, seq);
}

static void inspector_refuse(struct inspector *in, const char *subject, const char *reason)
{
    json_t *refusals = in->result->refusals;
    if (reason && json_array_size(refusals) < OX_INSPECT_REFUSALS_MAX)
        json_array_append_new(refusals, json_pack("{s:o,s:s}", "subject", ox_json_string(subject), "reason", reason));
}

// ---- topics

static void check_end(struct check *c, enum ox_err err)
{
    struct ox_fan *fan = &c->inspector->checks;
    ox_topic_name_fini(&c->name);
    ox_free(c->log);
    ox_free(c);
    ox_fan_done(fan, err);
}

static void check_admitted(struct ox_op *op)
{
    struct check *c = CONTAINER_OF(op, struct check, admit.op);
    struct inspector *in = c->inspector;
    const struct policy_scope *scope = scope_find(in->shard, in->ns);
    if (c->admit.refusal)
        inspector_refuse(in, c->name.full, c->admit.refusal);
    else if (!op->err && scope && scope->state == SCOPE_READY)
        inspector_refuse(in, c->name.full, refusal_of_name(scope, &c->name));
    check_end(c, c->admit.refusal ? OX_OK : in->shard->state >= OX_SHARD_STOPPING ? OX_E_SHUTDOWN : op->err);
}

// A log whose name cannot be parsed may be in any range, so it is refused.
static bool check_is_in_range(struct check *c)
{
    if (ox_topic_name_from_storage(&c->name, c->log) == OX_OK)
        return ox_bundle_holds(c->inspector->range, ox_topic_name_hash(&c->name));
    inspector_refuse(c->inspector, c->log, "its name is not a valid topic name");
    return false;
}

// The topics of a refused namespace are only counted.
static void check_start(struct ox_fan *fan, size_t i)
{
    struct inspector *in = CONTAINER_OF(fan, struct inspector, checks);
    struct check *c = ox_malloc(sizeof *c);
    *c = (struct check){.inspector = in, .log = ox_asprintf("%s/persistent/%s", in->ns, in->logs.names[i])};
    bool is_topic = !ox_ml_is_pending_ack(in->logs.names[i]) && check_is_in_range(c);
    in->result->topics += is_topic && !ox_topic_name_is_system(&c->name);
    if (!is_topic || in->why) {
        check_end(c, OX_OK);
        return;
    }
    c->admit.inspecting = true;
    c->admit.refuses_open = !in->shard->config.transactions;
    c->admit.remotes = in->result->remotes;
    ox_op_init(&c->admit.op, in->shard->loop, check_admitted, "inspect.topic");
    ox_ml_admit(in->shard->mledgers, &c->admit, c->log);
}

// ---- the namespace

static ox_step inspector_listed(struct ox_seq *s)
{
    struct inspector *in = inspector_of(s);
    inspector_refuse(in, in->ns, in->why);
    enum ox_err listed = in->logs.op.err == OX_E_NOT_FOUND ? OX_OK : in->logs.op.err;
    enum ox_err err = in->policies.err ? in->policies.err : listed ? listed : in->why ? OX_OK : in->transactions.err;
    if (err)
        return OX_FINISH(s, err);
    ox_seq_bind(s, &in->checks.op, "inspect.topics");
    ox_fan_start(&in->checks, in->logs.count, INSPECT_TOPICS_AT_ONCE, OX_FAN_STOP, check_start);
    return OX_WAIT(s, ox_seq_end);
}

bool ox_namespace_is_pulsars(const char *ns)
{
    const char *port = strrchr(ns, ':');
    bool names_broker = port && port[1] && !port[1 + strspn(port + 1, "0123456789")];
    return strcmp(ns, "pulsar/system") == 0 ||
           (names_broker && (ox_starts_with(ns, "pulsar/") || ox_starts_with(ns, "sla-monitor/")));
}

static ox_step inspector_start(struct ox_seq *s)
{
    struct inspector *in = inspector_of(s);
    struct ox_shard *sh = in->shard;
    if (sh->state >= OX_SHARD_STOPPING)
        return OX_FINISH(s, OX_E_SHUTDOWN);
    if (ox_namespace_is_pulsars(in->ns))
        in->why = "Pulsar's brokers use it for their own state, so it stays with them";
    else if (!ox_namespace_valid(in->ns))
        return OX_FINISH(s, OX_E_NAMESPACE_NOT_FOUND);
    else if (strchr(in->ns, '/') != strrchr(in->ns, '/'))
        in->why = REFUSAL_OLD_STYLE;
    if (!in->why) {
        ox_seq_fork(s, &in->policies, "inspect.policies");
        refusal_inspect_namespace(sh, &in->policies, in->ns, &in->why);
        ox_seq_fork(s, &in->transactions, "inspect.transactions");
        ox_ml_admit_prepare(sh->mledgers, &in->transactions, in->ns);
    }
    ox_seq_fork(s, &in->logs.op, "inspect.list");
    ox_meta_childrenf(sh->meta, &in->logs, "/managed-ledgers/%s/persistent", in->ns);
    return OX_JOIN(s, inspector_listed);
}

static void inspector_free(struct ox_seq *s)
{
    struct inspector *in = inspector_of(s);
    shard_work_end(in->shard);
    ox_meta_children_fini(&in->logs);
    ox_free(in->ns);
    ox_free(in);
}

void ox_inspect(struct ox_shard *sh, struct ox_inspection *inspection, const char *ns, struct ox_bundle range)
{
    struct inspector *in = ox_malloc(sizeof *in);
    *in = (struct inspector){.shard = sh, .result = inspection, .ns = ox_strdup(ns), .range = range};
    inspection->topics = 0;
    inspection->refusals = json_array();
    shard_work_begin(sh);
    ox_seq_start_op(&in->seq, sh->loop, &inspection->op, "inspect", inspector_start, inspector_free);
}
