// strikes.c - the disasters: a site stops, is damaged or goes back in time, or the metadata does.
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "broker/compaction/compaction.h"
#include "disaster_int.h"

#define GRACE_NS (100 * OX_MS)  // for steps that had their evidence when the disaster struck
#define COMMIT_NS OX_SEC        // for a compaction to store its cursor in a bucket
#define REPACK_NS (10 * OX_SEC) // for a repack to record the chunks that it has read back
#define LEASE_NS (15 * OX_SEC)  // for which a broker may take a bucket to exist, and acknowledge entries by rows

static void site_set_state(struct site *site, enum site_state state)
{
    bool was_down = site->state != SITE_UP;
    site->state = state;
    if (was_down || state != SITE_UP)
        site->ops->set_down(site, state != SITE_UP);
}

static const char *site_kind(const struct site *site)
{
    if (site->bucket)
        return "bucket";
    return site->table ? "store" : "bookies";
}

static void strike_stop(struct run *run, struct site *site)
{
    run_note(run, "stop %s", site_kind(site));
    site_set_state(site, SITE_DOWN);
    model_strike(&run->model, site, true);
}

// Chooses the kind first, because most ledgers hold data.
static void strike_damage(struct run *run, struct site *site)
{
    const struct holdings *holdings = &run->model.holdings;
    const struct holding *victim = NULL;
    enum ledger_kind kind = rig_roll(run->rig, LEDGER_KINDS);
    for (size_t i = 0, candidates = 0; i < holdings->count; i++) {
        const struct holding *l = &holdings->ledgers[i];
        if (l->site == site && l->kind == kind && l->named && l->whole && l->stored->count > 0 &&
            rig_roll(run->rig, ++candidates) == 0)
            victim = l;
    }
    if (!victim)
        return;
    size_t entry = rig_roll(run->rig, victim->stored->count);
    if (run->rig->verbose)
        fprintf(stderr, "=== entry %zu of ledger %lld in %s\n", entry, (long long)victim->stored->id, site->name);
    if (site->bookies && rig_roll(run->rig, 3) == 0) {
        run_note(run, "remove a ledger");
        for (size_t i = 0; victim->stored->is_open && i < run->rig->count; i++) // its writer could not notice
            rig_kill(&run->rig->brokers[i]);
        site_remove_ledger(site, victim->stored);
    } else {
        run_note(run, "damage %s", ledger_kind_name(kind));
        run_note(run, "damage %s", site_kind(site));
        site->ops->damage(site, victim->stored, entry);
    }
    model_strike(&run->model, site, false);
}

static void strike_restore(struct run *run, struct site *site)
{
    run_note(run, "restore %s", site_kind(site));
    site_set_state(site, SITE_DOWN);
    site->ops->restore(site);
    if (site->bucket)
        snapshots_note_strike(run);
    run->must_restore = site->outdated = true;
    site_set_state(site, SITE_UP);
    model_strike(&run->model, site, true);
}

static bool strike_meets_compaction(struct run *run)
{
    for (size_t i = 0; i < run->rig->count; i++) {
        struct oxbowd *oxbowd = rig_serving(&run->rig->brokers[i]);
        if (!oxbowd)
            continue;
        OX_MAP_EACH_OF(&oxbowd->shard.topics, const struct ox_topic, by_name, topic) {
            struct ox_compaction_info info;
            ox_compaction_info(topic, &info);
            if (info.status == OX_COMPACTION_RUNNING)
                return true;
        }
    }
    return false;
}

// A repack records a group's chunks after it has read them all back, so its evidence can be older than GRACE_NS. The
// longer periods apply only while the brokers have such work, and nothing that they do can extend them.
static void strike_allow_grace(struct run *run, const struct site *site)
{
    uint64_t end_ns = ox_sim_now(run->rig->sim) + (run->rig->bucket && strike_meets_compaction(run) ? COMMIT_NS : GRACE_NS);
    uint64_t latest_ns = ox_sim_now(run->rig->sim) + REPACK_NS;
    bool repacking[RIG_BROKERS_MAX] = {0}, any = true;
    for (size_t i = 0; i < run->rig->count; i++)
        repacking[i] = site_is_repacking(site, &run->rig->brokers[i]);
    RIG_UNTIL(run->rig, ox_sim_now(run->rig->sim) >= (any ? latest_ns : end_ns))
    {
        any = false;
        for (size_t i = 0; i < run->rig->count; i++)
            any |= repacking[i] = repacking[i] && site_is_repacking(site, &run->rig->brokers[i]);
    }
}

void strike_during_verb(struct run *run)
{
    struct site *site = &run->sites[rig_roll(run->rig, SITES)];
    uint32_t kind = rig_roll(run->rig, 6);
    if (run->strikes_left == 0 || site->state != SITE_UP)
        return;
    run->strikes_left--;
    model_audit(&run->model, CAUSE_BROKER, "background work");
    model_doubt_cursor(&run->model, run->must_restore ? NULL : site);
    if (run->rig->verbose)
        fprintf(stderr, "=== strike on %s\n", site->name);
    if (kind < 2)
        strike_stop(run, site);
    else if (kind < 4 && site->has_backup)
        strike_restore(run, site);
    else
        for (uint32_t i = 1 + rig_roll(run->rig, 3); i > 0; i--)
            strike_damage(run, site);
    strike_allow_grace(run, site);
    model_audit(&run->model, CAUSE_BROKER, "the moments after a disaster");
}

void strike_site(struct run *run)
{
    strike_during_verb(run);
    model_end_strike(&run->model);
}

void strike_end(struct run *run, struct site *site)
{
    const struct site *other = &run->sites[site == run->sites];
    if (site->state != SITE_DOWN)
        return;
    model_audit(&run->model, CAUSE_BROKER, "background work");
    // A broker does not start if its only cluster is gone.
    bool returns =
        other->state == SITE_GONE || !run->model.holdings.registered[other - run->sites] || rig_roll(run->rig, 2);
    if (!returns && site->bucket && run->rows.exist) {
        rig_run(run->rig, LEASE_NS);
        model_audit(&run->model, CAUSE_BROKER, "background work");
    }
    if (run->rig->verbose)
        fprintf(stderr, "=== end of the outage of %s\n", site->name);
    run_note(run, returns ? "site returns" : "site is gone");
    site_set_state(site, returns ? SITE_UP : SITE_GONE);
    if (returns)
        model_audit(&run->model, CAUSE_BROKER, "the end of an outage");
    else
        model_strike(&run->model, site, true);
    model_end_strike(&run->model);
}

void strike_save_metadata(struct run *run)
{
    memset(run->model.registered_since_backup, 0, sizeof run->model.registered_since_backup);
    model_audit(&run->model, CAUSE_BROKER, "background work");
    run->saved_metadata = run->saved_metadata ? run->saved_metadata : ox_meta_memory_tree_new();
    ox_meta_memory_tree_copy(run->saved_metadata, run->rig->tree);
    memcpy(run->saved_registered, run->model.holdings.registered, sizeof run->saved_registered);
    run_note(run, "back up the metadata");
}

void strike_prepare(struct run *run)
{
    uint32_t which = rig_roll(run->rig, SITES + 1);
    if (which == SITES) {
        strike_save_metadata(run);
    } else if (run->sites[which].state == SITE_UP && run->model.holdings.registered[which]) {
        run->sites[which].ops->save(&run->sites[which]);
        run->sites[which].has_backup = true;
        run_note(run, "back up %s", run->sites[which].name);
    }
}

static void metadata_replace(struct run *run, const struct ox_meta_memory_tree *by)
{
    ox_meta_memory_tree_copy(run->rig->tree, by);
    model_audit(&run->model, CAUSE_RESTORE, "a restore");
}

void strike_rewind_metadata(struct run *run)
{
    model_audit(&run->model, CAUSE_BROKER, "background work");
    run_note(run, "restore the metadata");
    for (size_t i = 0; i < SITES; i++)
        site_remember_metadata(&run->sites[i]);
    metadata_replace(run, run->saved_metadata);
}

// A broker does not start if its only cluster is gone.
static bool backup_has_site(const struct run *run)
{
    for (size_t i = 0; i < SITES; i++)
        if (run->saved_registered[i] && run->sites[i].state != SITE_GONE)
            return true;
    return false;
}

// Widens a range to the generations that a storage may have.
static void generations_add(void *ctx, const char *path, struct ox_buf value)
{
    struct generation_range *all = ctx;
    if (!ox_starts_with(path, OX_GENERATION_NODE_PREFIX))
        return;
    struct generation_range range = generation_range_parse(value);
    *all = (struct generation_range){OX_MIN(all->previous, range.previous), OX_MAX(all->current, range.current)};
}

static struct generation_range generations_of(const struct ox_meta_memory_tree *tree)
{
    struct generation_range all = {UINT64_MAX, 0};
    ox_meta_memory_tree_visit(tree, generations_add, &all);
    return all;
}

// PostgreSQL shows by itself that it was loaded from a dump. Here, only the generations can show that rows are lost.
static bool backup_is_outdated(const struct run *run)
{
    return generations_of(run->rig->tree).previous > generations_of(run->saved_metadata).current;
}

static void generations_count(void *ctx, const char *path, struct ox_buf value)
{
    (void)value;
    *(size_t *)ctx += ox_starts_with(path, OX_GENERATION_NODE_PREFIX);
}

// True if only one site's generation has passed the backup. A site that has just been registered has none yet.
static bool backup_is_partly_outdated(const struct run *run)
{
    size_t generations = 0, sites = 0;
    ox_meta_memory_tree_visit(run->rig->tree, generations_count, &generations);
    for (size_t i = 0; i < SITES; i++)
        sites += run->saved_registered[i];
    return (generations < sites || !backup_is_outdated(run)) &&
           generations_of(run->rig->tree).current > generations_of(run->saved_metadata).current;
}

// True if the subscription's position is in an intact ledger that a restore of the backup will find.
static bool cursor_is_recoverable(struct run *run)
{
    model_audit(&run->model, CAUSE_BROKER, "a stop");
    for (size_t i = 0; i < run->model.holdings.count; i++) {
        const struct holding *l = &run->model.holdings.ledgers[i];
        if (l->kind == LEDGER_CURSOR && l->named && strcmp(ox_kv_find(&l->stored->custom, "pulsar/cursor"), "s") == 0)
            return l->whole && l->site->state == SITE_UP && run->saved_registered[l->site - run->sites] && !run->rows.exist;
    }
    return false;
}

void strike_use_backup(struct run *run)
{
    bool keeps_cursor = cursor_is_recoverable(run);
    run->model.partly_outdated = backup_is_partly_outdated(run);
    strike_rewind_metadata(run);
    if (!keeps_cursor)
        model_doubt_cursor(&run->model, NULL);
}

void strike_metadata(struct run *run)
{
    struct rig *r = run->rig;
    if (!backup_has_site(run) || run->strikes_left == 0 || run->must_restore || (run->rows.exist && !backup_is_outdated(run)))
        return;
    run->strikes_left--;
    run_stop_brokers(run);
    bool keeps_cursor = cursor_is_recoverable(run);
    struct ox_meta_memory_tree *current = ox_meta_memory_tree_new();
    ox_meta_memory_tree_copy(current, r->tree);
    run->model.partly_outdated = backup_is_partly_outdated(run);
    strike_rewind_metadata(run);
    run_start_brokers(run);
    rig_run(r, 3 * OX_SEC);
    model_audit(&run->model, CAUSE_BROKER, "a start on old metadata");
    bool refused = !run_broker(run);
    run_note(run, "start on old metadata: %s", refused ? "refused" : "done");
    if (!refused)
        model_check_orphans(&run->model, NULL);
    if (refused && rig_roll(r, 3) == 0) {
        run_stop_brokers(run);
        run_note(run, "put the current metadata back");
        for (struct site *site = run->sites; site < run->sites + SITES; site++)
            site_forget_metadata(site, site->bucket ? site->replaced_count - 1 : 0);
        metadata_replace(run, current);
        run->model.partly_outdated = false;
    } else {
        if (!refused || !keeps_cursor)
            model_doubt_cursor(&run->model, NULL);
        run->must_restore = true;
    }
    ox_meta_memory_tree_free(current);
}

void strike_switch_off(struct run *run, struct site *site)
{
    site_set_state(site, SITE_GONE);
    model_audit(&run->model, CAUSE_BROKER, "switching the unregistered cluster off");
}
