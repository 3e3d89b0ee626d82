// factory.c - what all logs of a process share, and Pulsar's default settings.
#include "mledger/cursor/cursor_int.h"
#include "mledger/gc/journal.h"
#include "mledger/handover/pulsar_transactions.h"
#include "mledger/hosted.h"

#define MINUTE_NS (60 * OX_SEC)

void ox_ml_settings_init(struct ox_ml_settings *s)
{
    *s = (struct ox_ml_settings){
        .rollover_ns_min = 10 * MINUTE_NS,
        .cursor_entries_max = 50000,
        .cursor_rollover_ns = 14400 * OX_SEC,
        .ranges_persisted_max = INT32_MAX,
        .ranges_in_node_max = 1000,
        .batch_sets_persisted_max = 100000,
        .mark_delete_interval_ns = OX_SEC,
        .ack_flush_ns = 10 * OX_MS,
        .ack_flush_count = 1000,
        .guarded_records = true,
        .unstamped_max = INT64_MAX,
        .away_read_ns = 5 * OX_SEC,
        .follow_max = 16,
    };
}

static void factory_counter(struct ox_ml_factory *f, struct ox_metric *m, const char *name, const char *help)
{
    ox_metric_init(m, f->metrics, OX_METRIC_COUNTER, name, help, NULL);
}

void ox_ml_factory_init(struct ox_ml_factory *f, uint64_t cache_bytes)
{
    ox_cache_init(&f->cache, f->loop, cache_bytes);
    ox_egress_init(&f->egress, f->loop);
    ox_timer_init(&f->copy_pause, f->loop, ml_read_resume);
    ox_gate_init(&f->cursor_loads, f->loop, OX_GATE_WORK);
    f->open = f->claims = (struct ox_map){0};
    ox_list_init(&f->handles);
    ox_list_init(&f->discards);
    f->rewrite = ml_node_rewrite;
    f->discard_late = ml_chain_discard_late;
    ml_follow_init(f);
    ml_journal_init(f);
    ox_timer_init(&f->idle, f->loop, ml_handles_tick);
    factory_counter(f, &f->appends, "oxbow_ml_appends_total", "Entries appended to all managed ledgers");
    factory_counter(f, &f->append_bytes, "oxbow_ml_append_bytes_total", "Bytes appended to all managed ledgers");
    factory_counter(f, &f->append_failures, "oxbow_ml_append_failures_total", "Appends that ended with an error");
    factory_counter(f, &f->rollovers, "oxbow_ml_rollovers_total", "Ledger rollovers");
    factory_counter(f, &f->trimmed_ledgers, "oxbow_ml_trimmed_ledgers_total", "Ledgers deleted by trimming");
    factory_counter(f, &f->lost_entries, "oxbow_ml_lost_entries_total", "Unreadable entries that were skipped");
    factory_counter(f, &f->lost_ledgers, "oxbow_ml_lost_ledgers_total", "Ledgers missing from their storage");
    factory_counter(f, &f->orphans, "oxbow_ml_orphans_total", "Orphan ledgers deleted by the start-up sweep");
    factory_counter(f, &f->kept_orphans, "oxbow_ml_kept_orphans_total",
                    "Data ledgers retained although their topic has no metadata");
    factory_counter(f, &f->cursor_flushes, "oxbow_ml_cursor_flushes_total", "Cursor positions written");
}

void ox_ml_factory_fini(struct ox_ml_factory *f)
{
    OX_ASSERT(ox_map_count(&f->open) == 0 && ox_map_count(&f->claims) == 0 && ox_list_empty(&f->handles));
    struct ox_metric *all[] = {&f->appends,         &f->append_bytes,  &f->append_failures, &f->rollovers,
                               &f->trimmed_ledgers, &f->lost_entries,  &f->lost_ledgers,    &f->orphans,
                               &f->kept_orphans,    &f->cursor_flushes};
    for (size_t i = 0; i < OX_COUNT(all); i++)
        ox_metric_fini(all[i]);
    ox_timer_stop(&f->idle);
    ox_timer_stop(&f->copy_pause);
    ox_gate_fini(&f->cursor_loads);
    ox_free(f->sweep_bounds);
    ml_discard_fini(f);
    ml_follow_fini(f);
    ml_hosts_fini(f);
    ml_transactions_fini(f);
    f->router->journal = NULL;
    ox_cache_clear(&f->cache);
    ox_egress_fini(&f->egress);
}
