// parking.c - a short list of audits, oldest first.
#include "kafka/mirror/audit/parking.h"

#include "kafka/mirror/state/registry.h"

#define PARKED_MAX 8u
#define PARKED_NS (60 * OX_SEC)
#define AUDIT_OF(l) CONTAINER_OF(l, struct ox_audit, parked)

int64_t ox_audit_park(struct ox_mirrors *m, struct ox_audit *give_audit)
{
    if (m->audits.count == PARKED_MAX)
        ox_audit_free(AUDIT_OF(ox_list_pop_front(&m->audits)));
    give_audit->ticket = (int64_t)(ox_loop_random(m->loop) >> 12) + 1;
    give_audit->parked_ns = ox_now_ns(m->loop);
    ox_list_push_back(&m->audits, &give_audit->parked);
    mirrors_wake_at(m, give_audit->parked_ns + PARKED_NS);
    return give_audit->ticket;
}

struct ox_audit *ox_audit_unpark(struct ox_mirrors *m, int64_t ticket)
{
    OX_LIST_EACH_OF(&m->audits, struct ox_audit, parked, audit)
        if (audit->ticket == ticket) {
            ox_list_remove(&m->audits, &audit->parked);
            return audit;
        }
    return NULL;
}

void audits_expire(struct ox_mirrors *m)
{
    OX_LIST_EACH_OF(&m->audits, struct ox_audit, parked, audit)
        if (!m->running || ox_now_ns(m->loop) - audit->parked_ns >= PARKED_NS)
            ox_audit_free(ox_audit_unpark(m, audit->ticket));
        else
            mirrors_wake_at(m, audit->parked_ns + PARKED_NS);
}
