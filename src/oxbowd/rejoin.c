// rejoin.c - the stand-in on the HTTP port, and the restart after a start that an outage has cut short.
#include "oxbowd/rejoin.h"

#include "oxbowd/broker.h"
#include "oxbowd/settings/settings.h"
#include "oxbowd/web.h"

#define REJOIN_PAUSE_NS (5 * OX_SEC)

// If the port is taken, the start reports that when the REST API needs it.
static void rejoin_hold_port(struct oxbowd *b)
{
    struct ox_admin_limits limits = {0};
    struct ox_listener *listener = NULL;
    struct ox_listener *registry = NULL;
    struct ox_str why = {0};
    settings_admin(b->config, &limits);
    if (web_listen(b, &why, &listener, &registry) == OX_OK)
        b->rejoin.standby = ox_standby_new(b->loop, listener, registry, &limits);
    ox_str_fini(&why);
}

static void rejoin_restart(struct ox_timer *timer)
{
    struct oxbowd *b = CONTAINER_OF(timer, struct oxbowd, rejoin.restart);
    membership_lost(&b->backend.membership);
    b->lost(b);
}

void rejoin_begin(struct oxbowd *b)
{
    b->rejoin.active = true;
    ox_timer_init(&b->rejoin.restart, b->loop, rejoin_restart);
    rejoin_hold_port(b);
}

void rejoin_release_port(struct oxbowd *b)
{
    ox_standby_free(b->rejoin.standby);
    b->rejoin.standby = NULL;
}

// Until the storages are open, INVALID stands for a host name that cannot be resolved, and LOCKED for a live broker that
// has not reached the new primary yet.
static bool rejoin_is_outage(const struct oxbowd *b, enum ox_err err)
{
    return ox_err_class(err) == OX_CLASS_RETRY || err == OX_E_SESSION_EXPIRED || err == OX_E_UNKNOWN_OUTCOME ||
           (!b->backend.storage && (err == OX_E_INVALID || (err == OX_E_LOCKED && b->backend.meta)));
}

bool rejoin_retry(struct oxbowd *b, enum ox_err err)
{
    if (!b->rejoin.active || !rejoin_is_outage(b, err) || (b->backend.meta && b->backend.meta->stale))
        return false;
    if (!b->stop_wanted) {
        ox_warn(b->log, "oxbowd.rejoin.failed", "reason=" OX_LOG_Q " hint=" OX_LOG_Q, ox_str_get(&b->trouble),
                "the broker starts again in a few seconds");
        ox_timer_start(&b->rejoin.restart, REJOIN_PAUSE_NS);
    }
    ox_str_fini(&b->trouble); // a stop during the wait is a clean one
    return true;
}

void rejoin_end(struct oxbowd *b)
{
    if (b->rejoin.active)
        ox_timer_stop(&b->rejoin.restart);
    rejoin_release_port(b);
}
