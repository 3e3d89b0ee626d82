// probe.c - one read at a time. The list of ledgers may change meanwhile, so the next one is found by its id.
#include "kafka/mirror/audit/probe.h"

static struct ox_mirror_probe *probe_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_mirror_probe, seq);
}

// The log start may have passed the offset meanwhile.
static ox_step probe_end(struct ox_seq *s)
{
    return OX_FINISH(s, s->err == OX_E_NO_ENTRY ? OX_OK : s->err);
}

static ox_step probe_first_batch(struct ox_seq *s)
{
    struct ox_mirror_probe *probe = probe_of(s);
    struct ox_partition *p = probe->partition;
    probe->ledger = -1;
    if (p->start == p->end)
        return OX_FINISH(s, OX_OK);
    probe->batch = (struct ox_partition_read){.offset = p->start, .limit = p->end, .bytes_max = 1};
    ox_seq_bind(s, &probe->batch.op, "mirror.probe.batch");
    ox_partition_read(p, &probe->batch);
    return OX_WAIT(s, probe_end);
}

// A ledger that was skipped stays in the log, and a read passes over it without an error.
static ox_step probe_next_ledger(struct ox_seq *s)
{
    struct ox_mirror_probe *probe = probe_of(s);
    struct ox_topic *topic = probe->partition->topic;
    ox_ml_read_fini(&probe->entry);
    if (topic->state != OX_TOPIC_OPEN)
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    const struct ox_ml_ledger *l = ox_ml_ledger(topic->ml, probe->ledger);
    if (l && (ox_gaps_cover(&topic->ml->lost, l->where.id, l->entries) || (s->err && s->err != OX_E_NO_ENTRY)))
        return OX_FINISH(s, s->err ? s->err : OX_E_NO_LEDGER);
    for (size_t i = 0; i < topic->ml->ledger_count; i++) {
        l = topic->ml->ledgers[i];
        if (l->where.id <= probe->ledger || l->entries == 0)
            continue;
        probe->ledger = l->where.id;
        probe->entry = (struct ox_ml_read){.from = {l->where.id, l->entries - 1}, .entries_max = 1, .bytes_max = 1};
        ox_seq_bind(s, &probe->entry.op, "mirror.probe.ledger");
        ox_mledger_read(topic->ml, &probe->entry);
        return OX_WAIT(s, probe_next_ledger);
    }
    return OX_GOTO(s, probe_first_batch);
}

static void probe_done(struct ox_seq *s)
{
    struct ox_mirror_probe *probe = probe_of(s);
    ox_partition_read_fini(&probe->batch);
    ox_topic_unpin(probe->partition->topic);
}

void ox_mirror_probe(struct ox_mirror_probe *probe, struct ox_partition *p)
{
    probe->partition = p;
    probe->ledger = -1;
    probe->entry = (struct ox_ml_read){0};
    probe->batch = (struct ox_partition_read){0};
    if (p->topic->state != OX_TOPIC_OPEN) {
        ox_op_complete(&probe->op, OX_E_TOPIC_FENCED);
        return;
    }
    ox_topic_pin(p->topic);
    ox_seq_start_op(&probe->seq, probe->op.loop, &probe->op, "mirror.probe", probe_next_ledger, probe_done);
}
