// racks.c - compares the racks that consumers state with the brokers' zones.
#include <stdio.h>
#include <string.h>

#include "move/ownership/balance/balance_int.h"

#define UNMATCHED_MAX 8
#define UNMATCHED_MEMORY_NS (300 * OX_SEC)

// `zones` also has a zone whose brokers are restarting. It lacks those that are new, or reserved for other namespaces.
static bool racks_match(struct ox_balancer *b, const char *rack)
{
    bool matches = tally_has(&b->zones, rack);
    struct ox_broker_info info;
    for (size_t i = 0; !matches && ox_owners_broker_at(&b->shard->owners, i, &info); i++)
        matches = info.zone && strcmp(info.zone, rack) == 0;
    b->racks.has_matched |= matches;
    return matches;
}

void ox_balancer_note_rack(struct ox_shard *sh, const char *rack)
{
    struct ox_balancer *b = ox_balancer_of(sh);
    char name[OX_ZONE_BYTES + sizeof "..."];
    snprintf(name, sizeof name, "%.*s%s", (int)OX_ZONE_BYTES, rack, strnlen(rack, sizeof name) > OX_ZONE_BYTES ? "..." : "");
    if (!b)
        return;
    struct tally *unmatched = &b->racks.unmatched;
    if (tally_has(unmatched, name) || (!racks_match(b, name) && ox_map_count(&unmatched->items) < UNMATCHED_MAX))
        *tally_at(unmatched, name) = (double)ox_now_ns(sh->loop);
}

void racks_review(struct ox_balancer *b)
{
    double now_ns = (double)ox_now_ns(b->shard->loop);
    OX_CLEANUP(tally_fini)
    struct tally before = b->racks.unmatched;
    b->racks.unmatched = (struct tally){0};
    TALLY_EACH(&before, rack)
        if (now_ns - rack->value < (double)UNMATCHED_MEMORY_NS && !racks_match(b, rack->name))
            *tally_at(&b->racks.unmatched, rack->name) = rack->value;
}
