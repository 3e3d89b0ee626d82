// mirrors.c - the module's life cycle, and the tick that drives all retries. It starts with the first mirror.
#include "kafka/mirror/audit/parking.h"
#include "kafka/mirror/control/change.h"
#include "kafka/mirror/control/coordinator.h"
#include "kafka/mirror/copy/worker.h"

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
    if (!ox_timer_started(&mirror->all->tick))
        ox_timer_start(&mirror->all->tick, TICK_NS);
}

struct ox_mirrors *ox_mirrors_new(const struct ox_mirror_host *host)
{
    struct ox_mirrors *m = ox_malloc(sizeof *m);
    *m = (struct ox_mirrors){.host = *host,
                             .loop = host->shard->loop,
                             .log = host->shard->log,
                             .peers = {"mirror", mirror_request_serve},
                             .plan_changed = mirrors_plan_changed,
                             .rows_changed = coordinator_wake};
    host->shard->mirror_service = &m->peers;
    host->shard->mirror_context = m;
    ox_list_init(&m->changes);
    ox_list_init(&m->audits);
    ox_timer_init(&m->tick, m->loop, mirrors_tick);
    ox_state_logs_init(&m->logs, host->shard, &table_machine);
    return m;
}

void ox_mirrors_start(struct ox_mirrors *m)
{
    m->running = true;
    registry_start(m);
}

void ox_mirrors_stop(struct ox_mirrors *m)
{
    if (!m->running)
        return;
    m->running = false;
    changes_stop(m);
    registry_stop(m);
    OX_MAP_EACH(&m->mirrors, n)
        mirrors_plan_changed(MIRROR_OF(n));
    ox_timer_stop(&m->tick);
}

void ox_mirrors_free(struct ox_mirrors *m)
{
    mirrors_advance(m);
    OX_ASSERT(ox_map_count(&m->mirrors) == 0);
    m->host.shard->mirror_service = NULL;
    ox_state_logs_fini(&m->logs);
    ox_free(m);
}
