// balancer.c - opens and closes the balancer, and follows its inputs in the metadata store.
#include "move/ownership/balance/balance_int.h"

static struct input_node *input_find(const struct input *input, const char *key)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&input->nodes, key), struct input_node, by_key);
}

const struct input_value *balancer_find_input(const struct ox_balancer *b, enum input_kind kind, const char *key)
{
    const struct input_node *node = input_find(&b->inputs[kind], key);
    return node ? &node->value : NULL;
}

const struct load_report *balancer_find_report(const struct ox_balancer *b, const char *broker)
{
    const struct input_value *value = balancer_find_input(b, INPUT_REPORTS, broker);
    return value ? &value->report : NULL;
}

const struct load_report *balancer_get_report(const struct ox_balancer *b, const char *broker)
{
    static const struct load_report none;
    const struct load_report *report = balancer_find_report(b, broker);
    return report ? report : &none;
}

static void input_set(struct input *input, const char *key, struct input_value give_value)
{
    struct input_node *node = input_find(input, key);
    if (!node) {
        node = ox_malloc(sizeof *node);
        node->key = ox_strdup(key);
        ox_map_put_str(&input->nodes, &node->by_key, node->key);
    }
    input_value_fini(&node->value);
    node->value = give_value;
}

// `node` may be NULL.
static void input_remove(struct input *input, struct input_node *node)
{
    if (!node)
        return;
    ox_map_remove(&input->nodes, &node->by_key);
    input_value_fini(&node->value);
    ox_free(node->key);
    ox_free(node);
}

static void input_changed(struct subtree *tree, const char *key, const struct ox_meta_get *node)
{
    struct input *input = CONTAINER_OF(tree, struct input, tree);
    struct ox_balancer *b = input->balancer;
    struct input_value value;
    if (node && input_value_decode((enum input_kind)(input - b->inputs), node->value, &value))
        input_set(input, key, value);
    else if (node && node->value.len)
        ox_warn(b->shard->log, "balancer.node.damaged", "path=%s key=" OX_LOG_Q " hint=" OX_LOG_Q, input->path, key,
                "it is not JSON; its last valid content stays in force");
    else
        input_remove(input, input_find(input, key));
    if (input == &b->inputs[INPUT_ISOLATION] && !b->caller)
        ox_timer_start(&b->isolation_timer, 0);
}

static void input_init(struct ox_balancer *b, enum input_kind kind, unsigned depth, char *give_path)
{
    b->inputs[kind] = (struct input){
        .tree = {.meta = b->shard->meta, .path = give_path, .depth = depth, .changed = input_changed},
        .path = give_path,
        .balancer = b,
    };
}

static ox_step open_inputs(struct ox_seq *s)
{
    struct ox_balancer *b = CONTAINER_OF(s, struct ox_balancer, seq);
    if (s->err != OX_OK || b->next_input == INPUT_COUNT)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &b->step, "balancer.read");
    subtree_sync(&b->inputs[b->next_input++].tree, &b->step, "");
    return OX_WAIT(s, open_inputs);
}

static void open_done(struct ox_seq *s, enum ox_err err)
{
    struct ox_balancer *b = CONTAINER_OF(s, struct ox_balancer, seq);
    if (err == OX_OK) {
        ox_ownership_set_placer(b->ownership, &b->placer);
        report_start(b);
        ox_timer_start(&b->shed_timer, b->settings.shed.interval_ns);
        ox_timer_start(&b->split_timer, b->settings.split.interval_ns);
    }
    ox_op_finish(b->caller, err);
    b->caller = NULL;
}

void ox_balancer_open(const struct ox_balancer_config *config, struct ox_op *op, struct ox_balancer **ret)
{
    struct ox_balancer *b = *ret = ox_malloc(sizeof *b);
    *b = (struct ox_balancer){.shard = config->shard,
                              .ownership = ox_ownership_of(config->shard),
                              .settings = config->settings,
                              .cpu_ns = config->cpu_ns,
                              .caller = op};
    const char *cluster = b->shard->config.cluster;
    input_init(b, INPUT_REPORTS, 1, ox_strdup(REPORTS_PATH));
    input_init(b, INPUT_ISOLATION, 0, ox_asprintf("/admin/clusters/%s/namespaceIsolationPolicies", cluster));
    input_init(b, INPUT_DOMAINS, 1, ox_asprintf("/admin/clusters/%s/failureDomain", cluster));
    input_init(b, INPUT_LOCAL, 2, ox_strdup("/admin/local-policies"));
    placement_init(b);
    decisions_init(b);
    ox_op_begin(op);
    ox_seq_start(&b->seq, op->loop, "balancer.open", open_inputs, open_done);
}

static void timer_follow(struct ox_timer *timer, uint64_t before_ns, uint64_t interval_ns)
{
    if (interval_ns != before_ns && ox_timer_started(timer))
        ox_timer_start(timer, interval_ns);
}

void ox_balancer_configure(struct ox_balancer *b, const struct ox_balance_settings *settings)
{
    timer_follow(&b->report.timer, b->settings.report.interval_ns, settings->report.interval_ns);
    timer_follow(&b->shed_timer, b->settings.shed.interval_ns, settings->shed.interval_ns);
    timer_follow(&b->split_timer, b->settings.split.interval_ns, settings->split.interval_ns);
    b->settings = *settings;
}

void balancer_check_idle(struct ox_balancer *b)
{
    if (!b->closing || ox_op_pending(&b->report.put.op) || ox_op_pending(&b->request.op) || b->inventories > 0 ||
        ox_op_pending(&b->cycle.op.op))
        return;
    for (size_t i = 0; i < INPUT_COUNT; i++) {
        INPUT_EACH(b, i, node)
            input_remove(&b->inputs[i], node);
        ox_free(b->inputs[i].path);
    }
    report_forget(b);
    decisions_fini(b);
    tally_fini(&b->zones);
    tally_fini(&b->racks.unmatched);
    ox_op_finish(b->caller, OX_OK);
    ox_free(b);
}

void ox_balancer_close(struct ox_balancer *b, struct ox_op *op)
{
    ox_op_begin(op);
    b->caller = op;
    b->closing = true;
    ox_ownership_set_placer(b->ownership, NULL);
    topic_round_stop(&b->report.round);
    ox_timer_stop(&b->report.timer);
    ox_timer_stop(&b->shed_timer);
    ox_timer_stop(&b->split_timer);
    ox_timer_stop(&b->isolation_timer);
    actions_fini(&b->actions);
    for (size_t i = 0; i < INPUT_COUNT; i++)
        subtree_close(&b->inputs[i].tree, NULL);
    balancer_check_idle(b);
}

const struct ox_balance_settings *ox_balancer_settings(const struct ox_balancer *b)
{
    return &b->settings;
}
