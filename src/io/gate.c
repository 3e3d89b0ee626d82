// gate.c - a budget and a queue.
#include "io/gate.h"

#include "base/assert.h"
#include "base/mem.h"

#define NS_PER_WORK 1000U

static bool gate_is_open(const struct ox_gate *gate)
{
    return gate->work < gate->work_max;
}

static void gate_open(struct ox_timer *timer)
{
    struct ox_gate *gate = CONTAINER_OF(timer, struct ox_gate, after_poll);
    gate->work = 0;
    while (gate_is_open(gate) && !ox_list_empty(&gate->queue)) {
        struct ox_ticket *ticket = CONTAINER_OF(ox_list_pop_front(&gate->queue), struct ox_ticket, link);
        ticket->gate = NULL;
        gate->holder = ticket;
        ticket->admitted(ticket);
    }
    gate->holder = NULL;
}

// A socket's callback runs before the iteration, so a timer that it started would fire without another poll.
static void gate_await_poll(struct ox_turn_hook *hook)
{
    ox_timer_start(&CONTAINER_OF(hook, struct ox_gate, before_poll)->after_poll, OX_AFTER_POLL_NS);
}

void ox_gate_init(struct ox_gate *gate, struct ox_loop *loop, uint64_t work_max)
{
    OX_ASSERT(work_max > 0);
    *gate = (struct ox_gate){.work_max = work_max, .before_poll.run = gate_await_poll};
    ox_list_init(&gate->queue);
    ox_timer_init(&gate->after_poll, loop, gate_open);
}

void ox_gate_fini(struct ox_gate *gate)
{
    OX_ASSERT(ox_list_empty(&gate->queue) && !gate->holder);
    ox_turn_end_cancel(gate->after_poll.loop, &gate->before_poll);
    ox_timer_stop(&gate->after_poll);
}

bool ox_gate_enter(struct ox_gate *gate, struct ox_ticket *ticket)
{
    if (ticket->gate)
        return false;
    if (gate_is_open(gate) && (ox_list_empty(&gate->queue) || gate->holder == ticket))
        return true;
    ticket->gate = gate;
    ox_list_push_back(&gate->queue, &ticket->link);
    return false;
}

void ox_gate_spend(struct ox_gate *gate, uint64_t work)
{
    bool was_open = gate_is_open(gate);
    gate->work += work;
    if (was_open && !gate_is_open(gate))
        ox_turn_end(gate->after_poll.loop, &gate->before_poll);
}

void ox_gate_spend_since(struct ox_gate *gate, uint64_t work, uint64_t began_ns)
{
    uint64_t measured = (ox_now_ns(gate->after_poll.loop) - began_ns) / NS_PER_WORK;
    ox_gate_spend(gate, OX_MAX(work, measured));
}

void ox_ticket_cancel(struct ox_ticket *ticket)
{
    if (ticket->gate)
        ox_list_remove(&ticket->gate->queue, &ticket->link);
    ticket->gate = NULL;
}
