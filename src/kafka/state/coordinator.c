// coordinator.c - loading state logs in the background, and running tasks on them.
#include "kafka/state/coordinator.h"

#include "base/encoding/json.h"
#include "kafka/topics/catalog.h"

#define LOADER_NS OX_SEC
#define UNSYNCED_BYTES_MAX (64u << 20) // of one log; above it, clients are told to retry

static void coordinator_load(struct ox_timer *timer)
{
    struct ox_kafka_coordinator *c = CONTAINER_OF(timer, struct ox_kafka_coordinator, loader);
    if (ox_kafka_topic_find(c->server, c->logs.base.local) && !ox_state_logs_load(&c->logs))
        ox_kafka_coordinator_wake(c);
}

void ox_kafka_coordinator_init(struct ox_kafka_coordinator *c, struct ox_kafka *k, const struct ox_state_machine *machine)
{
    c->server = k;
    ox_state_logs_init(&c->logs, k->shard, machine);
    ox_timer_init(&c->loader, k->shard->loop, coordinator_load);
}

void ox_kafka_coordinator_wake(struct ox_kafka_coordinator *c)
{
    if (c->server->serving && !c->loader.loop->dead && !ox_timer_started(&c->loader))
        ox_timer_start(&c->loader, LOADER_NS);
}

void ox_kafka_coordinator_stop(struct ox_kafka_coordinator *c)
{
    ox_timer_stop(&c->loader);
}

void ox_kafka_coordinator_fini(struct ox_kafka_coordinator *c)
{
    ox_state_logs_fini(&c->logs);
}

static void task_finish(struct ox_kafka_task *t, enum ox_kafka_error error)
{
    struct ox_kafka *k = t->server;
    struct ox_state_log *log = t->log;
    t->done(t, error);
    if (log)
        ox_topic_put(log->topic);
    ox_kafka_release(k);
}

static void task_synced(struct ox_op *op)
{
    task_finish(CONTAINER_OF(op, struct ox_kafka_task, get.op), op->err ? OX_KAFKA_NOT_COORDINATOR : OX_KAFKA_NONE);
}

void ox_kafka_task_resume(struct ox_kafka_task *t)
{
    ox_op_init(&t->get.op, t->server->shard->loop, task_synced, "kafka.task.sync");
    ox_state_sync(t->log, &t->get.op);
}

static void task_run(struct ox_kafka_task *t)
{
    if (!ox_state_is_open(t->log) || t->log->topic->inflight_bytes > UNSYNCED_BYTES_MAX ||
        ox_owners_may_be_stale(&t->server->shard->owners)) {
        task_finish(t, OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
        return;
    }
    t->run(t);
    if (t->skips_sync)
        task_finish(t, OX_KAFKA_NONE);
    else if (!t->parked)
        ox_kafka_task_resume(t);
}

static void task_loaded(struct ox_op *op)
{
    struct ox_kafka_task *t = CONTAINER_OF(op, struct ox_kafka_task, get.op);
    t->log = t->get.log;
    if (!op->err)
        task_run(t);
    else if (t->optional && ox_owners_may_be_stale(&t->server->shard->owners)) // the log may be ours, but cannot load
        task_finish(t, OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    else if (t->optional && (op->err == OX_E_NOT_OWNER || op->err == OX_E_TOPIC_NOT_FOUND))
        task_finish(t, OX_KAFKA_NONE);
    else
        task_finish(t, op->err == OX_E_NOT_OWNER ? OX_KAFKA_NOT_COORDINATOR : OX_KAFKA_COORDINATOR_NOT_AVAILABLE);
}

void ox_kafka_task_start(struct ox_kafka_coordinator *c, struct ox_kafka_task *t, int32_t partition)
{
    ox_kafka_hold(c->server);
    t->server = c->server;
    t->parked = t->skips_sync = false;
    t->get = (struct ox_state_get){.existing = t->optional};
    t->log = ox_state_find(&c->logs, partition);
    if (t->log) {
        ox_topic_hold(t->log->topic);
        task_run(t);
    } else {
        ox_op_init(&t->get.op, c->server->shard->loop, task_loaded, "kafka.task.load");
        ox_state_get(&c->logs, &t->get, partition);
    }
}

struct broadcast {
    struct ox_op *op;
    struct broadcast_part {
        struct ox_peer_call call;
        struct broadcast *whole;
    } parts[OX_STATE_PARTITIONS];
    size_t pending;
    bool optional;
    enum ox_err err;
};

static void broadcast_part_done(struct ox_op *op)
{
    struct broadcast_part *part = CONTAINER_OF(op, struct broadcast_part, call.op);
    struct broadcast *b = part->whole;
    if (!b->err && !(b->optional && op->err == OX_E_UNSUPPORTED))
        b->err = op->err;
    json_decref(part->call.result);
    if (--b->pending > 0)
        return;
    ox_op_finish(b->op, b->err);
    ox_free(b);
}

void ox_kafka_coordinator_call_all(struct ox_kafka_coordinator *c, struct ox_op *op,
                                   const struct ox_peer_service *service, bool optional, json_t *give_args)
{
    struct broadcast *b = ox_malloc(sizeof *b);
    ox_op_begin(b->op = op);
    b->optional = optional;
    b->pending = OX_STATE_PARTITIONS;
    for (int32_t i = 0; i < OX_STATE_PARTITIONS; i++) {
        struct broadcast_part *part = &b->parts[i];
        json_t *args = json_copy(give_args);
        json_object_set_new(args, "log", json_integer(i));
        part->whole = b;
        ox_op_init(&part->call.op, op->loop, broadcast_part_done, service->name);
        ox_peer_call_service(c->server->shard, &part->call, &c->logs.names[i], service, c->server, args);
    }
    json_decref(give_args);
}
