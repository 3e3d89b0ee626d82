// links.c - cuts and restores the links of single brokers.
#include <string.h>

#include "cuts_int.h"
#include "sim/sim_net.h"

void cuts_choose_fate(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    const struct cuts *c = ctx;
    BROKERS_EACH(c, b) {
        if (c->lacks_storage[cuts_index(b)] && call->op.loop == ox_sim_loop(b->node))
            *fate = (struct ox_sim_bucket_fate){.answer_ns = c->refuses ? OX_MS : OX_SIM_BUCKET_SILENT,
                                                .err = OX_E_BUCKET_UNAVAILABLE};
    }
}

void cuts_storage(struct cuts *c, struct rig_broker *b, bool cut)
{
    if (c->lacks_storage[cuts_index(b)] != cut)
        ox_info(&b->log, "rig", "action=%s", cut ? "lose_storage" : "regain_storage");
    c->lacks_storage[cuts_index(b)] = cut;
    for (size_t i = 0; i < c->rig->bookies[0]->count; i++)
        ox_sim_net_partition(b->node, c->rig->bookies[0]->bookies[i].node, cut);
}

void cuts_block(struct cuts *c, struct rig_broker *from, struct rig_broker *to)
{
    if (from == to)
        return;
    ox_info(&from->log, "rig", "action=block to=%s", to->id);
    c->blocked[cuts_index(from)][cuts_index(to)] = true;
    ox_sim_net_block(from->node, to->node, true);
}

void cuts_isolate(struct cuts *c, struct rig_broker *b)
{
    BROKERS_EACH(c, other) {
        cuts_block(c, b, other);
        cuts_block(c, other, b);
    }
}

void cuts_mend(struct cuts *c)
{
    ox_info(&c->entry->log, "rig", "action=%s", "mend");
    memset(c->lacks_storage, 0, sizeof c->lacks_storage);
    memset(c->blocked, 0, sizeof c->blocked);
    ox_sim_net_heal(c->rig->sim);
}
