// scan.c - lists the ids of the ledgers that have a node.
#include "ledger/bucket/core/scan.h"

#include "base/sets/search.h"

struct scanner {
    struct bp_job job;
    struct bp_scan *scan;
    int64_t after;
    size_t max;
    struct ox_meta_children groups, members;
    size_t next;   // index in groups
    int64_t group; // whose members are being listed
};

static ox_step scanner_next(struct ox_seq *s);

static ox_step scanner_collect(struct ox_seq *s)
{
    struct scanner *c = bp_job_of(s);
    struct bp_scan *scan = c->scan;
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    for (size_t i = 0; i < c->members.count && scan->count < c->max; i++) {
        int64_t low, base = c->group * BP_GROUP_IDS;
        int64_t low_max = OX_MIN(BP_GROUP_IDS - 1, INT64_MAX - base);
        if (ox_parse_i64(c->members.names[i], 0, low_max, &low) == OX_OK && base + low > c->after)
            *OX_APPEND(scan->ids, scan->count, scan->cap) = base + low;
    }
    ox_meta_children_fini(&c->members);
    return OX_GOTO(s, scanner_next);
}

static ox_step scanner_next(struct ox_seq *s)
{
    struct scanner *c = bp_job_of(s);
    struct bp_place *p = c->job.place;
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    while (c->next < c->groups.count && c->scan->count < c->max) {
        const char *name = c->groups.names[c->next++];
        if (ox_parse_i64(name, c->after / BP_GROUP_IDS, INT64_MAX / BP_GROUP_IDS, &c->group) != OX_OK)
            continue;
        ox_seq_bind(s, &c->members.op, "bucket.scan.members");
        ox_meta_childrenf(p->meta, &c->members, "%s/ledgers/%s", p->root, name);
        return OX_WAIT(s, scanner_collect);
    }
    return OX_FINISH(s, OX_OK);
}

static ox_step scanner_begin(struct ox_seq *s)
{
    struct scanner *c = bp_job_of(s);
    const struct bp_overlay *planned = &c->job.place->planned_ledgers;
    size_t at = OX_LOWER_BOUND(i, planned->count, (int64_t)planned->items[i].id <= c->after);
    for (; at < planned->count && c->scan->count < c->max; at++)
        *OX_APPEND(c->scan->ids, c->scan->count, c->scan->cap) = (int64_t)planned->items[at].id;
    if (planned->count > 0)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &c->groups.op, "bucket.scan.groups");
    ox_meta_childrenf(c->job.place->meta, &c->groups, "%s/ledgers", c->job.place->root);
    return OX_WAIT(s, scanner_next);
}

static void scanner_fini(struct bp_job *job)
{
    ox_meta_children_fini(&CONTAINER_OF(job, struct scanner, job)->groups);
}

void bp_scan(struct bp_place *p, struct bp_scan *scan, int64_t after, size_t max)
{
    struct scanner *c = bp_job_start(p, sizeof *c, &scan->op, "bucket.scan", scanner_begin, scanner_fini);
    c->scan = scan;
    c->after = after;
    c->max = max;
    scan->count = 0;
}
