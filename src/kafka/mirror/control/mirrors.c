// mirrors.c - the module's life cycle, and the tick that drives all retries. It starts with the first mirror.
#include "kafka/mirror/audit/parking.h"
#include "kafka/mirror/control/change.h"
#include "kafka/mirror/control/coordinator.h"
#include "kafka/mirror/copy/worker.h"
#include "kafka/topics/names.h"

#define TICK_NS (100 * OX_MS)

static void mirrors_advance(struct ox_mirrors *m)
{
    audits_expire(m);
    OX_MAP_EACH(&m->mirrors, n) {
        struct mirror *mirror = MIRROR_OF(n);
        worker_tick(mirror);
        coordinator_tick(mirror);
        if ((!mirror->exists || !m->running) && !mirror->worker && !mirror->coordinator)
            registry_forget(mirror);
    }
}

static void mirrors_tick(struct ox_timer *timer)
{
    struct ox_mirrors *m = CONTAINER_OF(timer, struct ox_mirrors, tick);
    if (timer->loop->dead)
        return;
    mirrors_advance(m);
    for (int32_t i = 0; i < OX_STATE_PARTITIONS; i++)
        if (ox_state_find(&m->logs, i))
            table_sweep(ox_state_find(&m->logs, i));
    ox_timer_start(timer, TICK_NS);
}

static void mirrors_plan_changed(struct mirror *mirror)
{
    worker_follow_plan(mirror);
    coordinator_wake(mirror);
    ox_op_finish_all(&mirror->all->plan_waiters, OX_OK);
    if (!ox_timer_started(&mirror->all->tick))
        ox_timer_start(&mirror->all->tick, TICK_NS);
}

void ox_mirrors_init(struct ox_kafka *k)
{
    struct ox_mirrors *m = k->mirrors = ox_malloc(sizeof *m);
    *m = (struct ox_mirrors){.server = k,
                             .shard = k->shard,
                             .loop = k->shard->loop,
                             .log = k->shard->log,
                             .cluster_id = ox_kafka_uuid_format(ox_kafka_name_id(k->settings.instance)),
                             .plan_changed = mirrors_plan_changed,
                             .rows_changed = coordinator_wake};
    m->shard->mirror_service = &mirror_request_service;
    m->shard->mirror_context = m;
    ox_list_init(&m->changes);
    ox_list_init(&m->audits);
    ox_list_init(&m->plan_waiters);
    ox_timer_init(&m->tick, m->loop, mirrors_tick);
    ox_state_logs_init(&m->logs, m->shard, &table_machine);
}

void ox_mirrors_start(struct ox_kafka *k)
{
    struct ox_mirrors *m = k->mirrors;
    m->running = true;
    registry_start(m);
}

void ox_mirrors_stop(struct ox_kafka *k)
{
    struct ox_mirrors *m = k->mirrors;
    if (!m->running)
        return;
    m->running = false;
    changes_stop(m);
    registry_stop(m);
    OX_MAP_EACH(&m->mirrors, n)
        mirrors_plan_changed(MIRROR_OF(n));
    ox_timer_stop(&m->tick);
}

void ox_mirrors_fini(struct ox_kafka *k)
{
    struct ox_mirrors *m = k->mirrors;
    mirrors_advance(m);
    OX_ASSERT(ox_map_count(&m->mirrors) == 0);
    m->shard->mirror_service = NULL;
    ox_state_logs_fini(&m->logs);
    ox_free_ptr(&k->mirrors);
}
