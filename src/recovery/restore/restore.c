// restore.c - the order of a restore: gather the evidence, make the plan, print it, and with consent write it.
#include <string.h>

#include "move/ownership/guest.h"
#include "recovery/restore/dropped.h"
#include "recovery/restore/restore_int.h"
#include "recovery/restore/triage.h"
#include "recovery/safety/home.h"
#include "recovery/safety/storage_names.h"

#define RESTORE_ID_BLOCK (INT64_C(1) << 32) // BookKeeper's generator can skip so many ids at once
#define RESTORE_ID_BLOCKS_MAX 65536u

// Each of these passes gathers the evidence and makes a plan. A later plan must stay within the accepted losses.
#define RUN_DETACH_PAUSE_NS (20 * OX_MS)
#define RUN_DETACH_TRIES 3000U

enum run_pass {
    RUN_PREVIEW, // nothing has been written
    RUN_FENCED,  // the buckets are taken over and the other storages' ledgers closed, so the evidence is final
    RUN_RESCUED, // only if rows may be lost: the buckets have stored the others, whose entries can now be read
};

struct run {
    struct ox_seq seq;
    struct ox_storage *storage;
    struct ox_ml_factory *factory;
    struct restore_request *request;
    struct ox_str *trouble;
    struct evidence evidence;
    struct restore_plan plan;
    struct report report;
    enum run_pass pass;
    struct ox_kv names;    // its keys name the storages that the data directory and the buckets know
    struct ox_str words;   // such names as they were read, separated by spaces
    char *closed;          // the storages that are not open, as the router describes them
    uint32_t registered;   // the router's slots from this one on were opened only for the preview
    uint32_t detach_tries; // of the first of them
    uint64_t restored_ms;  // when an earlier restore of this metadata had written its whole plan, or 0
    bool may_lack_commits; // the metadata, as it was before the restore
    bool is_quick;         // it examines only the ledgers that may differ from the metadata
    size_t added;          // the request's storage that is registered next
    uint32_t place;
    struct ox_op step;
    struct ox_meta_children brokers, guests;
    struct ox_meta_get get;
    struct ox_meta_put put;
    struct ox_storage_call call;
    struct ox_meta_recovery server;
};

static ox_step run_triaged(struct ox_seq *s);
static ox_step run_list_brokers(struct ox_seq *s);
static ox_step run_brokers_listed(struct ox_seq *s);
static ox_step run_register(struct ox_seq *s);
static ox_step run_registered(struct ox_seq *s);
static ox_step run_check_names(struct ox_seq *s);
static ox_step run_inspect(struct ox_seq *s);
static ox_step run_inspected(struct ox_seq *s);
static ox_step run_restored_read(struct ox_seq *s);
static ox_step run_gather(struct ox_seq *s);
static ox_step run_plan_bucket(struct ox_seq *s);
static ox_step run_read_generation(struct ox_seq *s);
static ox_step run_generation_read(struct ox_seq *s);
static ox_step run_read_names(struct ox_seq *s);
static ox_step run_take_inventory(struct ox_seq *s);
static ox_step run_read_nodes(struct ox_seq *s);
static ox_step run_read_undo_list(struct ox_seq *s);
static ox_step run_read_mirrors(struct ox_seq *s);
static ox_step run_probe(struct ox_seq *s);
static ox_step run_review_changes(struct ox_seq *s);
static ox_step run_plan(struct ox_seq *s);
static ox_step run_decide(struct ox_seq *s);
static ox_step run_end_preview(struct ox_seq *s);
static ox_step run_flag_tables(struct ox_seq *s);
static ox_step run_write_buckets(struct ox_seq *s);
static ox_step run_write_undo_list(struct ox_seq *s);
static ox_step run_write_nodes(struct ox_seq *s);
static ox_step run_push_ids(struct ox_seq *s);
static ox_step run_add_bundles(struct ox_seq *s);
static ox_step run_read_age(struct ox_seq *s);
static ox_step run_push_epochs(struct ox_seq *s);
static ox_step run_settle_changes(struct ox_seq *s);
static ox_step run_note_time(struct ox_seq *s);
static ox_step run_report(struct ox_seq *s);

static struct run *run_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct run, seq);
}

static struct ox_op *run_step(struct run *u, const char *name)
{
    ox_seq_bind(&u->seq, &u->step, name);
    return &u->step;
}

static void run_call_server(struct run *u, enum ox_recover_action action)
{
    u->server = (struct ox_meta_recovery){.action = action};
    ox_seq_bind(&u->seq, &u->server.op, "restore.server");
    ox_meta_recover(u->factory->meta, &u->server);
}

// ---- before it begins

static ox_step run_triage(struct ox_seq *s)
{
    struct run *u = run_of(s);
    triage_buckets(u->request->automatic, run_step(u, "restore.triage"), u->factory->router, u->request);
    return OX_THEN(s, run_triaged);
}

static ox_step run_triaged(struct ox_seq *s)
{
    return run_of(s)->request->automatic->decision == TRIAGE_RESTORE ? OX_GOTO(s, run_list_brokers) : OX_FINISH(s, OX_OK);
}

static ox_step run_list_brokers(struct ox_seq *s)
{
    struct run *u = run_of(s);
    ox_seq_fork(s, &u->guests.op, "restore.guests");
    ox_meta_children(u->factory->meta, &u->guests, OX_GUESTS_PATH);
    ox_seq_fork(s, &u->brokers.op, "restore.brokers");
    ox_meta_children(u->factory->meta, &u->brokers, OX_BROKERS_PATH);
    return OX_JOIN(s, run_brokers_listed);
}

static ox_step run_brokers_listed(struct ox_seq *s)
{
    struct run *u = run_of(s);
    const struct ox_meta_children *lists[] = {&u->guests, &u->brokers};
    for (size_t i = 0; i < OX_COUNT(lists); i++) {
        if (lists[i]->op.err != OX_OK && lists[i]->op.err != OX_E_NOT_FOUND)
            return OX_FINISH(s, lists[i]->op.err);
        if (lists[i]->count == 0)
            continue;
        ox_str_addf(u->trouble,
                    "the broker %s is registered; stop all brokers, wait until their metadata sessions have expired, "
                    "and run the command again",
                    lists[i]->names[0]);
        return OX_FINISH(s, OX_E_CONFLICT);
    }
    return OX_GOTO(s, run_register);
}

// Such a storage is ahead of the metadata, so no broker uses it before a restore has ended.
static ox_step run_register(struct ox_seq *s)
{
    struct run *u = run_of(s);
    if (u->added == u->request->added.count)
        return OX_GOTO(s, run_check_names);
    const struct ox_kv_pair *added = &u->request->added.pairs[u->added++];
    ox_seq_bind(s, &u->call.op, "restore.register");
    if (u->pass == RUN_PREVIEW)
        ox_storage_preview(u->storage, &u->call, added->key, added->value);
    else
        ox_storage_register(u->storage, &u->call, added->key, added->value, NULL);
    return OX_WAIT(s, run_registered);
}

static ox_step run_registered(struct ox_seq *s)
{
    struct run *u = run_of(s);
    if (s->err != OX_OK)
        ox_str_adds(u->trouble, ox_str_get(&u->call.why));
    ox_storage_call_fini(&u->call);
    return s->err == OX_OK ? OX_GOTO(s, run_register) : OX_FINISH(s, s->err);
}

static ox_step run_check_names(struct ox_seq *s)
{
    struct run *u = run_of(s);
    const struct ox_router *router = u->factory->router;
    for (size_t i = 0; i < u->request->older.count; i++) {
        const char *name = u->request->older.pairs[i].key;
        if (ox_router_find(router, name, &u->place) == OX_OK)
            continue;
        ox_str_addf(u->trouble, "--restored-storage names \"%s\", but the metadata has only these storages:", name);
        for (uint32_t k = 0; k < router->count; k++)
            ox_str_addf(u->trouble, " %s", ox_router_name(router, k));
        return OX_FINISH(s, OX_E_NO_PLACE);
    }
    return OX_GOTO(s, run_inspect);
}

// A takeover by another copy's restore that has not finished is no sign of lost commits.
static ox_step run_inspect(struct ox_seq *s)
{
    struct run *u = run_of(s);
    const struct restore_request *q = u->request;
    u->may_lack_commits = q->from_bucket || q->went_back || generation_findings_have(&q->mismatched, GENERATION_AHEAD);
    run_call_server(u, OX_RECOVER_INSPECT);
    return OX_WAIT(s, run_inspected);
}

static ox_step run_inspected(struct ox_seq *s)
{
    struct run *u = run_of(s);
    u->may_lack_commits |= u->server.doubt != OX_DOUBT_NONE;
    if (s->err != OX_OK && s->err != OX_E_UNSUPPORTED)
        return OX_FINISH(s, s->err);
    if (u->request->automatic)
        return OX_GOTO(s, run_gather);
    ox_seq_bind(s, &u->get.op, "restore.earlier");
    ox_meta_get(u->factory->meta, &u->get, GENERATION_RESTORED_PATH);
    return OX_WAIT(s, run_restored_read);
}

// A time in the future is from a wrong clock, and would explain generations that came after it.
static ox_step run_restored_read(struct ox_seq *s)
{
    struct run *u = run_of(s);
    uint64_t restored_ms = s->err == OX_OK ? generation_range_take(&u->get.value).current : 0;
    u->restored_ms = restored_ms <= ox_wall_ms(s->loop) ? restored_ms : 0;
    return s->err == OX_OK || s->err == OX_E_NOT_FOUND ? OX_GOTO(s, run_gather) : OX_FINISH(s, s->err);
}

// ---- the evidence

static ox_step run_gather(struct ox_seq *s)
{
    struct run *u = run_of(s);
    const struct ox_router *router = u->factory->router;
    struct searched *all = u->evidence.storages = ox_calloc(router->count, sizeof *all);
    for (uint32_t i = 0; i < router->count; i++) {
        enum generation_state state = generation_findings_get(&u->request->mismatched, ox_router_name(router, i));
        all[i].is_ahead = state == GENERATION_AHEAD;
        all[i].went_back = state == GENERATION_BEHIND || ox_kv_find(&u->request->older, ox_router_name(router, i));
    }
    u->place = 0;
    return OX_GOTO(s, run_plan_bucket);
}

// A bucket's list of ledgers is in the metadata, so it has gone back with the backup.
static ox_step run_plan_bucket(struct ox_seq *s)
{
    struct run *u = run_of(s);
    const struct ox_router *router = u->factory->router;
    while (u->place < router->count && !ox_router_place(router, u->place))
        u->place++;
    if (u->place == router->count)
        return OX_GOTO(s, run_take_inventory);
    struct ox_place *place = ox_router_place(router, u->place);
    struct searched *storage = &u->evidence.storages[u->place];
    storage->is_bucket = ox_storage_uri_is_bucket(place->uri);
    if (!storage->is_bucket)
        return OX_GOTO(s, run_read_generation);
    if (storage->went_back)
        storage->rebuild.age = OX_REBUILD_OLD_BUCKET;
    else
        storage->rebuild.age = u->may_lack_commits ? OX_REBUILD_OLD_METADATA : OX_REBUILD_CURRENT;
    storage->rebuild.doubts_ends = !u->request->automatic; // a failover gives no reason to doubt the bucket
    storage->rebuild.takes_over = u->pass == RUN_FENCED;
    storage->rebuild.is_quick = u->is_quick && !storage->went_back;
    ox_seq_bind(s, &storage->rebuild.op, "restore.rebuild");
    ox_rebuild_plan(place, &storage->rebuild);
    return OX_WAIT(s, run_read_generation);
}

static ox_step run_read_generation(struct ox_seq *s)
{
    struct run *u = run_of(s);
    const struct ox_place *place = ox_router_place(u->factory->router, u->place);
    const struct ox_rebuild *rebuild = &u->evidence.storages[u->place].rebuild;
    if (rebuild->op.err != OX_OK) {
        ox_str_addf(u->trouble, "cannot find the ledgers of storage %s: %s; then run the command again", place->name,
                    rebuild->why ? rebuild->why : ox_err_text(rebuild->op.err));
        return OX_FINISH(s, rebuild->op.err);
    }
    ox_seq_bind(s, &u->get.op, "restore.generation");
    ox_meta_getf(u->factory->meta, &u->get, GENERATION_NODE_PREFIX "%s", place->identity);
    return OX_WAIT(s, run_generation_read);
}

// A generation only rises, so it stays in the future after a clock has been wrong.
static ox_step run_generation_read(struct ox_seq *s)
{
    struct run *u = run_of(s);
    uint64_t generation = s->err == OX_OK ? generation_range_take(&u->get.value).current : 0;
    u->evidence.storages[u->place].generation_ms = generation <= ox_wall_ms(s->loop) ? generation : 0;
    return OX_GOTO(s, run_read_names);
}

// A bucket from a backup may name a storage that has been unregistered since.
static ox_step run_read_names(struct ox_seq *s)
{
    struct run *u = run_of(s);
    uint32_t place = u->place++;
    if (u->evidence.storages[place].went_back)
        return OX_GOTO(s, run_plan_bucket);
    storage_names_read(u->factory->router, run_step(u, "restore.names"), place, &u->words);
    return OX_THEN(s, run_plan_bucket);
}

static ox_step run_take_inventory(struct ox_seq *s)
{
    struct run *u = run_of(s);
    restore_plan_fini(&u->plan);
    evidence_clear_holders(&u->evidence);
    inventory_take(&u->evidence, run_step(u, "restore.inventory"), INVENTORY_RESTORE, u->trouble);
    return OX_THEN(s, run_read_nodes);
}

static ox_step run_read_nodes(struct ox_seq *s)
{
    nodes_read(&run_of(s)->evidence, run_step(run_of(s), "restore.read"), true);
    return OX_THEN(s, run_read_undo_list);
}

static ox_step run_read_undo_list(struct ox_seq *s)
{
    route_ledgers(&run_of(s)->evidence);
    undo_list_read(&run_of(s)->evidence, run_step(run_of(s), "restore.undo_list"));
    return OX_THEN(s, run_read_mirrors);
}

static ox_step run_read_mirrors(struct ox_seq *s)
{
    if (run_of(s)->request->automatic) // it skips no offsets
        return OX_GOTO(s, run_probe);
    mirrored_read(&run_of(s)->evidence, run_step(run_of(s), "restore.mirrors"));
    return OX_THEN(s, run_probe);
}

static ox_step run_probe(struct ox_seq *s)
{
    struct run *u = run_of(s);
    probe_all(&u->evidence, u->storage, run_step(u, "restore.probe"), u->pass == RUN_PREVIEW ? OX_OPEN_PEEK : OX_OPEN_RECOVER);
    return OX_THEN(s, run_review_changes);
}

// The review follows the takeover of the buckets, so no broker records a change later.
static ox_step run_review_changes(struct ox_seq *s)
{
    struct run *u = run_of(s);
    (u->pass == RUN_PREVIEW ? changes_preview : changes_review)(u->request->changes, run_step(u, "restore.changes"));
    return OX_THEN(s, run_plan);
}

// ---- the plan

// All generations advance together. A storage that is not ahead of outdated metadata may come from a backup as well.
// The short lag of a failover can end between two storages, so then only the data directory's evidence counts.
// A restore can end between two storages too. One that it has left ahead has a generation from before that restore.
static void run_list_unmoved(struct run *u)
{
    const struct ox_router *router = u->factory->router;
    bool one_is_ahead =
        !u->request->automatic && generation_findings_are_ahead_since(&u->request->mismatched, u->restored_ms);
    size_t known = u->plan.losses.count;
    for (uint32_t i = 0; i < router->count; i++) {
        const struct ox_place *place = ox_router_place(router, i);
        if (!place || u->evidence.storages[i].is_ahead)
            continue;
        if (one_is_ahead || (place->caps.multi_broker && u->request->went_back))
            losses_add(&u->plan.losses, (struct loss){.kind = LOSS_CLUSTER_UNMOVED, .place = i});
    }
    if (u->request->added.count > 0 && u->plan.losses.count > known)
        losses_add(&u->plan.losses, (struct loss){.kind = LOSS_CLUSTER_MISSED});
}

static void run_list_unsearched(struct run *u)
{
    const struct ox_router *router = u->factory->router;
    ox_free(u->closed);
    u->closed = ox_router_closed_dup(router);
    if (u->closed)
        losses_add(&u->plan.losses, (struct loss){.kind = LOSS_CLUSTERS_CLOSED, .clusters = u->closed});
    for (char *rest = u->words.data; rest;)
        ox_kv_set(&u->names, strsep(&rest, " "), "");
    ox_str_fini(&u->words);
    for (size_t i = 0; i < u->names.count; i++) {
        const char *name = u->names.pairs[i].key;
        if (*name && ox_router_find(router, name, &(uint32_t){0}) != OX_OK)
            losses_add(&u->plan.losses, (struct loss){.kind = LOSS_CLUSTER_UNKNOWN, .clusters = name});
    }
}

static bool run_has_quick_plan(const struct run *u)
{
    for (uint32_t i = 0; i < u->factory->router->count; i++)
        if (u->evidence.storages[i].rebuild.is_quick)
            return true;
    return false;
}

// Only a full examination may call something lost.
static ox_step run_widen(struct ox_seq *s)
{
    struct run *u = run_of(s);
    ox_info(s->loop->log, "oxbowd.recovery.widened", "findings=%zu hint=" OX_LOG_Q, u->plan.losses.count,
            "the recent changes do not explain what the buckets hold, so all ledgers are examined");
    u->is_quick = false;
    restore_plan_fini(&u->plan);
    evidence_clear(&u->evidence);
    return OX_GOTO(s, run_gather);
}

static enum evidence_settings run_judge_settings(const struct restore_request *q)
{
    if (q->changes->lost.len > 0)
        return SETTINGS_OUTDATED;
    if (q->automatic) // its triage has ruled out the rest
        return SETTINGS_CURRENT;
    bool is_recorded = changes_are_recorded(q->changes) && !q->lacks_records && q->changes->missing.len == 0;
    return is_recorded ? SETTINGS_RECORDED : SETTINGS_UNKNOWN;
}

static ox_step run_plan(struct ox_seq *s)
{
    struct run *u = run_of(s);
    u->evidence.now_ms = ox_wall_ms(s->loop);
    u->evidence.settings = run_judge_settings(u->request);
    u->evidence.lost_changes = u->request->changes->all_lost;
    dropped_mark(&u->evidence);
    run_list_unsearched(u);
    run_list_unmoved(u);
    restore_plan_all(&u->plan, &u->evidence);
    return u->plan.losses.count > 0 && run_has_quick_plan(u) ? OX_GOTO(s, run_widen) : OX_GOTO(s, run_decide);
}

// ---- the consent

static ox_step run_refuse(struct run *u)
{
    const char *id = u->report.list_id;
    if (u->pass != RUN_PREVIEW)
        ox_str_adds(u->trouble, "no topic was changed, because fencing the storages has shown more losses than were "
                                "accepted; run the command again for a new list, or with --accept-loss for any");
    else if (u->request->accept_loss)
        ox_str_addf(u->trouble,
                    "the metadata was not changed, because the %zu losses listed above are not the list %s; "
                    "to accept them instead, use --accept-loss=%s",
                    u->report.count, u->request->list_id, id);
    else
        ox_str_addf(u->trouble,
                    "the metadata was not changed, because of the %zu losses listed above; add --accept-loss=%s to "
                    "restore it without them",
                    u->report.count, id);
    return OX_FINISH(&u->seq, OX_E_CONFLICT);
}

static ox_step run_leave_to_operator(struct run *u)
{
    if (u->report.count > 0)
        ox_str_addf(u->trouble, "the plan lists %zu losses", u->report.count);
    else if (u->evidence.settings == SETTINGS_OUTDATED)
        ox_str_adds(u->trouble, "the plan lists administrative changes that are lost");
    else
        ox_str_adds(u->trouble, "an earlier plan has listed losses; see the logs of all brokers");
    triage_refuse(u->request->automatic, run_step(u, "restore.refuse"), TRIAGE_LOSSY);
    return OX_WAIT(&u->seq, ox_seq_end);
}

static ox_step run_decide(struct ox_seq *s)
{
    struct run *u = run_of(s);
    const struct restore_request *q = u->request;
    if (!*u->report.list_id || q->changes->lost.len != u->report.shown_changes)
        report_plan(&u->report, &u->evidence, &u->plan);
    u->report.shown_changes = q->changes->lost.len;
    size_t listed = report_losses(&u->report, &u->evidence, &u->plan);
    report_drops(&u->report, &u->plan);
    bool accepted = q->accept_loss && (!q->list_id || strcmp(q->list_id, u->report.list_id) == 0);
    if (q->automatic && (listed > 0 || u->evidence.settings != SETTINGS_CURRENT || q->automatic->refusal == TRIAGE_LOSSY))
        return run_leave_to_operator(u);
    if (listed > 0 && !accepted)
        return run_refuse(u);
    if (q->dry_run)
        return OX_GOTO(s, run_report);
    if (q->ends_with_preview) {
        u->request->preview = ox_memdup(&u->report, sizeof u->report);
        u->report = (struct report){0};
        return OX_FINISH(s, OX_OK);
    }
    if (u->pass == RUN_PREVIEW)
        return OX_GOTO(s, run_end_preview);
    return u->pass == RUN_FENCED ? OX_GOTO(s, run_flag_tables) : OX_GOTO(s, run_write_undo_list);
}

// A store that has just been opened can be busy with its own upkeep.
static ox_step run_detached(struct ox_seq *s)
{
    struct run *u = run_of(s);
    if (s->err == OX_E_BUSY && ++u->detach_tries < RUN_DETACH_TRIES)
        return OX_SLEEP(s, RUN_DETACH_PAUSE_NS, run_end_preview);
    u->registered++;
    u->detach_tries = 0;
    return s->err == OX_OK ? OX_GOTO(s, run_end_preview) : OX_FINISH(s, s->err);
}

// Nothing has kept brokers away during the preview, so the next pass begins with all checks again.
static ox_step run_end_preview(struct ox_seq *s)
{
    struct run *u = run_of(s);
    evidence_clear(&u->evidence);
    if (u->registered < u->factory->router->count) {
        ox_router_detach(u->factory->router, run_step(u, "restore.detach"), u->registered, OX_E_NO_PLACE);
        return OX_WAIT(s, run_detached);
    }
    ox_meta_children_fini(&u->brokers);
    ox_meta_children_fini(&u->guests);
    u->added = 0;
    u->pass = RUN_FENCED;
    return OX_GOTO(s, run_list_brokers);
}

// ---- writing

static bool run_loses_rows(const struct run *u)
{
    for (uint32_t i = 0; i < u->factory->router->count; i++)
        if (u->evidence.storages[i].rebuild.loses_rows)
            return true;
    return false;
}

// Sealing a journal without its rows may remove the only sign of that loss, and the restore may be interrupted.
// Until a restore has ended, no broker starts on flagged tables, and each restore lists the loss again.
// Without the flag, a broker could also come to trust a promoted server that is half restored.
static ox_step run_flag_tables(struct ox_seq *s)
{
    struct run *u = run_of(s);
    OX_ASSERT(u->pass == RUN_FENCED && !u->request->dry_run);
    u->place = 0;
    bool needs_flag = run_loses_rows(u) || u->server.doubt == OX_DOUBT_PROMOTED;
    if (!needs_flag || u->server.op.err == OX_E_UNSUPPORTED)
        return OX_GOTO(s, run_write_buckets);
    run_call_server(u, OX_RECOVER_EXCLUDE);
    return OX_THEN(s, run_write_buckets);
}

static ox_step run_write_buckets(struct ox_seq *s)
{
    struct run *u = run_of(s);
    while (u->place < u->factory->router->count) {
        struct ox_rebuild *rebuild = &u->evidence.storages[u->place++].rebuild;
        if (!rebuild->takes_over)
            continue;
        ox_seq_bind(s, &rebuild->op, "restore.apply");
        ox_rebuild_apply(rebuild);
        return OX_THEN(s, run_write_buckets);
    }
    if (!run_loses_rows(u))
        return OX_GOTO(s, run_write_undo_list);
    u->pass = RUN_RESCUED;
    return OX_GOTO(s, run_take_inventory);
}

static ox_step run_write_undo_list(struct ox_seq *s)
{
    struct run *u = run_of(s);
    OX_ASSERT(u->pass != RUN_PREVIEW);
    undo_list_write(&u->evidence, run_step(u, "restore.undo_list"), &u->plan);
    return OX_THEN(s, run_write_nodes);
}

static ox_step run_write_nodes(struct ox_seq *s)
{
    struct run *u = run_of(s);
    u->place = 0;
    nodes_write(&u->evidence, run_step(u, "restore.write"), &u->plan);
    return OX_THEN(s, run_push_ids);
}

// A generator that went back with the backup would give out ids under which bookies still hold entries. The leap is
// random, because an earlier restore of the same backup has leapt too. Ledgers that could not be listed have ids as well.
static ox_step run_push_ids(struct ox_seq *s)
{
    struct run *u = run_of(s);
    struct evidence *e = &u->evidence;
    while (u->place < u->factory->router->count && !e->storages[u->place].listed)
        u->place++;
    if (u->place == u->factory->router->count)
        return OX_GOTO(s, run_add_bundles);
    struct ox_place *place = ox_router_place(u->factory->router, u->place++);
    bool went_back = generation_findings_have(&u->request->mismatched, GENERATION_BEHIND) || u->request->older.count > 0;
    e->highest_id = OX_MAX(e->highest_id, u->plan.highest_id);
    if ((place->caps.multi_broker || e->ends_unknown || went_back) && e->highest_id < INT64_MAX / 4)
        e->highest_id += RESTORE_ID_BLOCK * (int64_t)(2 + ox_loop_random(s->loop) % RESTORE_ID_BLOCKS_MAX);
    ox_place_push_id(place, run_step(u, "restore.ids"), e->highest_id);
    return OX_THEN(s, run_push_ids);
}

// Embedded metadata has no epochs, and beside bookies the records may be Pulsar's.
static ox_step run_add_bundles(struct ox_seq *s)
{
    struct run *u = run_of(s);
    if (u->factory->router->inherited || u->factory->meta->session_timeout_ms == 0)
        return OX_GOTO(s, run_read_age);
    epochs_add_records(u->factory->meta, run_step(u, "restore.bundles.add"));
    return OX_THEN(s, run_read_age);
}

// Backups, snapshots and moves of the metadata all keep the time at which a node was created.
static ox_step run_read_age(struct ox_seq *s)
{
    struct run *u = run_of(s);
    ox_seq_bind(s, &u->get.op, "restore.age");
    ox_meta_get(u->factory->meta, &u->get, HOME_INSTANCE_PATH);
    return OX_THEN(s, run_push_epochs);
}

static ox_step run_push_epochs(struct ox_seq *s)
{
    struct run *u = run_of(s);
    ox_buf_unref(&u->get.value);
    epochs_advance(u->factory->meta, run_step(u, "restore.bundles"), u->get.stat.created_ms);
    return OX_THEN(s, run_settle_changes);
}

static ox_step run_settle_changes(struct ox_seq *s)
{
    changes_settle(run_of(s)->request->changes, run_step(run_of(s), "restore.settle"));
    return OX_THEN(s, run_note_time);
}

static ox_step run_note_time(struct ox_seq *s)
{
    struct run *u = run_of(s);
    struct ox_buf value = generation_range_encode((struct generation_range){0, ox_wall_ms(s->loop)});
    ox_seq_bind(s, &u->put.op, "restore.time");
    ox_meta_put(u->factory->meta, &u->put, GENERATION_RESTORED_PATH, value, OX_META_ANY, 0);
    ox_buf_unref(&value);
    return OX_THEN(s, run_report);
}

static ox_step run_report(struct ox_seq *s)
{
    struct run *u = run_of(s);
    report_outcome(&u->report, &u->evidence, &u->plan);
    return OX_FINISH(s, OX_OK);
}

static void run_done(struct ox_seq *s)
{
    struct run *u = run_of(s);
    if (s->err != OX_OK && u->trouble->len == 0)
        ox_str_addf(u->trouble, "cannot restore the metadata: %s; try again", ox_err_text(s->err));
    restore_plan_fini(&u->plan);
    evidence_clear(&u->evidence);
    report_fini(&u->report);
    ox_kv_fini(&u->names);
    ox_str_fini(&u->words);
    ox_free(u->closed);
    ox_meta_children_fini(&u->brokers);
    ox_meta_children_fini(&u->guests);
    ox_free(u);
}

void restore_request_fini(struct restore_request *request)
{
    if (request->preview)
        report_fini(request->preview);
    ox_free_ptr(&request->preview);
    ox_str_fini(&request->omitted);
}

void restore_run(struct ox_storage *st, struct ox_ml_factory *f, struct ox_op *op, struct restore_request *request,
                 struct ox_str *trouble)
{
    struct run *u = ox_malloc(sizeof *u);
    *u = (struct run){
        .storage = st, .factory = f, .request = request, .trouble = trouble, .evidence.factory = f, .report.request = request};
    u->pass = request->automatic ? RUN_FENCED : RUN_PREVIEW; // a triage locks the brokers out before any plan
    if (request->preview) {
        u->pass = RUN_FENCED;
        u->report = *request->preview;
        ox_free_ptr(&request->preview);
    }
    u->evidence.has_trash = request->has_trash;
    u->is_quick = request->automatic != NULL;
    u->registered = f->router->count;
    ox_str_adds(&u->words, request->clusters ? request->clusters : "");
    ox_storage_start_idle(st, f);
    ox_seq_start_op(&u->seq, f->loop, op, "oxbowd.restore", request->automatic ? run_triage : run_list_brokers, run_done);
}
