// clusters_show.c - the answers about bookie clusters as tables for people.
#include <string.h>

#include "oxbowctl/verbs/bookie_clusters.h"

static void cell_size(struct ctl_table *t, const json_t *o, const char *name)
{
    struct ox_str text = {0};
    if (json_is_number(json_object_get(o, name)))
        ctl_add_size(&text, ox_json_number(o, name));
    else
        ox_str_adds(&text, "-");
    ctl_table_take(t, &text);
}

static void cell_date(struct ctl_table *t, const json_t *o, const char *name)
{
    struct ox_str text = {0};
    if (json_is_string(json_object_get(o, name)))
        ox_str_adds(&text, ctl_text_of(o, name));
    else
        ctl_add_date(&text, ox_json_int(o, name));
    ctl_table_take(t, &text);
}

// One thing as lines "name  value".
static void line_begin(struct ctl_table *t, const char *label)
{
    t->columns = 2;
    ctl_table_add(t, "%s", label);
}

static void line_text(struct ctl_table *t, const char *label, const json_t *o, const char *name)
{
    line_begin(t, label);
    ctl_table_members(t, o, name);
}

static void line_size(struct ctl_table *t, const char *label, const json_t *o, const char *name)
{
    line_begin(t, label);
    cell_size(t, o, name);
}

// ---- registry -------------------------------------------------------------------------------------------------------

static const char *cluster_state(const json_t *cluster)
{
    const char *state = ctl_text_of(cluster, "state");
    return strcmp(state, "OPEN") == 0 && json_is_false(json_object_get(cluster, "writable")) ? "NOT_WRITABLE" : state;
}

void ctl_show_clusters(const json_t *list)
{
    struct ctl_table t = {.right = 1u << 3 | 1u << 4};
    CTL_TABLE_HEAD(&t, "NAME", "STATUS", "STATE", "USED", "FREE", "METADATA SERVICE URI");
    OX_JSON_EACH(list, cluster) {
        ctl_table_members(&t, cluster, "name status");
        ctl_table_add(&t, "%s", cluster_state(cluster));
        const json_t *sized = json_object_get(cluster, "stats") ? NULL : cluster; // a bucket has no size
        cell_size(&t, sized, "bytesUsed");
        cell_size(&t, sized, "bytesAvailable");
        ctl_table_members(&t, cluster, "metadataServiceUri");
    }
    ctl_table_print(&t, stdout);
    OX_JSON_EACH(list, cluster) {
        const char *why = ox_json_text(cluster, "reason");
        if (why)
            ctl_print_line("%s: %s", ctl_text_of(cluster, "name"), why);
    }
}

static void lines_bucket(struct ctl_table *t, const json_t *stats)
{
    line_begin(t, "requests");
    ctl_table_add(t, "%lld PUT, %lld GET, %lld DELETE and %lld LIST by this broker; %lld failed",
                  ox_json_int(stats, "puts"), ox_json_int(stats, "gets"), ox_json_int(stats, "deletes"),
                  ox_json_int(stats, "lists"), ox_json_int(stats, "failures"));
    line_size(t, "to upload", stats, "bufferedBytes");
    line_size(t, "to repack", stats, "backlogBytes");
}

void ctl_show_cluster(const json_t *cluster)
{
    struct ctl_table t = {0};
    line_text(&t, "name", cluster, "name");
    line_text(&t, "uri", cluster, "metadataServiceUri");
    line_text(&t, "status", cluster, "status");
    const char *why = ox_json_text(cluster, "reason");
    line_begin(&t, "state");
    ctl_table_add(&t, "%s%s%s", cluster_state(cluster), why ? ": " : "", why ? why : "");
    line_text(&t, "identity", cluster, "identity");
    if (json_object_get(cluster, "stats")) {
        lines_bucket(&t, json_object_get(cluster, "stats"));
    } else {
        line_size(&t, "used", cluster, "bytesUsed");
        line_size(&t, "free", cluster, "bytesAvailable");
        line_size(&t, "size", cluster, "bytesTotal");
    }
    ctl_table_print(&t, stdout);
}

// ---- switching ------------------------------------------------------------------------------------------------------

void ctl_show_precheck(const json_t *precheck)
{
    const json_t *checks = json_object_get(precheck, "checks");
    struct ctl_table t = {0};
    const char *verdict = "ready to switch";
    CTL_TABLE_HEAD(&t, "CHECK", "RESULT", "DETAIL");
    OX_JSON_EACH(checks, check) {
        ctl_table_members(&t, check, "name result detail");
        if (ox_json_text_is(check, "name", "bucket"))
            verdict = "a switch is possible, but read the warning about the bucket first";
    }
    ctl_table_print(&t, stdout);
    bool ready = ox_json_true(precheck, "ready");
    printf("%s -> %s: %s\n", ctl_text_of(precheck, "sourceClusterName"), ctl_text_of(precheck, "targetClusterName"),
           ready ? verdict : "not ready: fix the failed checks");
}

static void print_time(const char *label, const json_t *o, const char *name)
{
    struct ox_str text = {0};
    if (!json_is_number(json_object_get(o, name)))
        return;
    ctl_add_time(&text, ox_json_number(o, name));
    printf("%s%s\n", label, ox_str_get(&text));
    ox_str_fini(&text);
}

// What stands in an array: texts, or objects as their JSON.
static void print_items(const char *label, const json_t *items)
{
    OX_JSON_EACH(items, item) {
        char *text = json_is_string(item) ? NULL : json_dumps(item, JSON_COMPACT | JSON_ENCODE_ANY);
        ctl_print_line("%s%s", label, text ? text : json_string_value(item));
        free(text);
    }
}

static void print_unmeasured(const json_t *answer)
{
    if (ox_json_int(answer, "unmeasured"))
        printf("%lld ledgers cannot be opened, so their size is not counted\n", ox_json_int(answer, "unmeasured"));
}

void ctl_show_plan(const json_t *plan)
{
    struct ctl_table t = {0};
    line_text(&t, "topics", plan, "topics");
    line_text(&t, "ledgers", plan, "ledgers");
    if (ox_json_int(plan, "coldLedgers") > 0)
        line_text(&t, "stay cold", plan, "coldLedgers");
    line_text(&t, "cursors", plan, "cursors");
    line_text(&t, "schemas", plan, "schemas");
    line_size(&t, "bytes", plan, "bytes");
    if (ox_json_int(plan, "bytesAvailable") > 0 || !ox_json_true(plan, "fits")) // a bucket has no size
        line_size(&t, "free there", plan, "bytesAvailable");
    line_text(&t, "fits", plan, "fits");
    ctl_table_print(&t, stdout);
    print_time("takes       about ", plan, "seconds");
    print_items("conflict    ", json_object_get(plan, "conflicts"));
    print_unmeasured(plan);
}

void ctl_show_order(const json_t *answer)
{
    struct ctl_table t = {0};
    line_text(&t, "switch", answer, "switchId");
    if (json_object_get(answer, "target")) {
        line_text(&t, "to", answer, "target");
        line_text(&t, "from", answer, "previous");
        line_text(&t, "epoch", answer, "epoch");
    }
    if (json_object_get(answer, "ledgers"))
        line_text(&t, "ledgers", answer, "ledgers");
    if (json_object_get(answer, "bytes"))
        line_size(&t, "bytes", answer, "bytes");
    ctl_table_print(&t, stdout);
    bool noop = ox_json_true(answer, "noop");
    if (noop && ox_json_true(answer, "rollback"))
        printf("the last switch was rolled back already, so nothing has changed; 'switch NAME' goes forward again\n");
    else if (noop)
        printf("it is already the active storage; failed items are retried\n");
}

void ctl_show_target(const json_t *target)
{
    const char *source = ctl_text_of(target, "source");
    ctl_print_line("%s: %s (%s)", ctl_text_of(target, "name"), ctl_text_of(target, "target"),
                   !strcmp(source, "topic")       ? "its own target"
                   : !strcmp(source, "namespace") ? "its namespace's target"
                                                  : "the active one");
}

void ctl_show_throttle(const json_t *throttle)
{
    struct ox_str text = {0};
    ctl_add_size(&text, ox_json_number(throttle, "bytesPerSecond"));
    printf("bytes    %s%s\n", ox_json_int(throttle, "bytesPerSecond") ? ox_str_get(&text) : "no limit",
           ox_json_int(throttle, "bytesPerSecond") ? "/s" : "");
    if (ox_json_int(throttle, "opsPerSecond"))
        printf("entries  %lld/s\n", ox_json_int(throttle, "opsPerSecond"));
    else
        printf("entries  no limit\n");
    ox_str_fini(&text);
}

static void show_stages(const json_t *status, const json_t *stages)
{
    OX_JSON_EACH(stages, item) {
        struct ox_str line = {0};
        struct ctl_stage stage = ctl_stage_read(status, ctl_text_of(item, "name"));
        ctl_stage_draw(&line, &stage, 110);
        printf("%s\n", ox_str_get(&line));
        ox_str_fini(&line);
    }
}

static void show_switch(const json_t *status, const json_t *sw)
{
    struct ctl_table t = {0};
    line_text(&t, "switch", sw, "switchId");
    line_text(&t, "state", sw, "state");
    line_text(&t, "move data", sw, "moveData");
    ctl_table_print(&t, stdout);
    print_items("broker     ", json_object_get(sw, "acks"));
    print_items("waits for  ", json_object_get(sw, "missing"));
    printf("\n");
    show_stages(status, json_object_get(sw, "stages"));
}

void ctl_show_status(const json_t *status)
{
    const json_t *sw = json_object_get(status, "switch");
    struct ctl_table t = {0};
    line_text(&t, "active", status, "active");
    line_text(&t, "previous", status, "previous");
    line_text(&t, "bootstrap", status, "bootstrap");
    line_text(&t, "epoch", status, "epoch");
    line_text(&t, "read mode", status, "readMode");
    line_text(&t, "guarded", status, "guarded");
    if (json_object_get(status, "unavailable"))
        line_text(&t, "unavailable", status, "unavailable");
    const json_t *copy_reads = json_object_get(status, "copyReads");
    if (copy_reads) {
        line_text(&t, "reads from copies", copy_reads, "count");
        line_text(&t, "by broker", copy_reads, "broker");
        line_text(&t, "last such read", copy_reads, "last");
    }
    if (json_object_get(status, "waitingFor"))
        line_text(&t, "waiting for", status, "waitingFor");
    if (json_object_get(sw, "phase"))
        line_text(&t, "phase", sw, "phase");
    ctl_table_print(&t, stdout);
    if (json_is_object(sw))
        show_switch(status, sw);
    ctl_show_tiering(json_object_get(status, "tiering"));
    const json_t *schemas = json_object_get(sw, "schemaLedgers");
    if (ox_json_int(schemas, "total") > 0)
        ctl_print_line("%lld of %lld schema ledgers have moved", ox_json_int(schemas, "done"), ox_json_int(schemas, "total"));
    const json_t *elsewhere = json_object_get(status, "openElsewhere"),
                 *last = json_object_get(elsewhere, "lastFailure");
    if (last)
        ctl_print_line("%lld topics cannot write to their target yet and are being retried; the last one: %s: %s",
                       ox_json_int(elsewhere, "failing"), ctl_text_of(last, "log"), ctl_text_of(last, "reason"));
}

// ---- data -----------------------------------------------------------------------------------------------------------

void ctl_show_inventory(const json_t *inventory)
{
    const json_t *places = json_object_get(inventory, "places");
    struct ctl_table t = {.right = 0x1fe};
    CTL_TABLE_HEAD(&t, "NAME", "TOPICS", "DATA LEDGERS", "CURSOR LEDGERS", "BYTES", "COPIES", "COPIES' BYTES",
                   "PENDING DELETES", "SCHEMA LEDGERS");
    OX_JSON_EACH(places, place) {
        ctl_table_members(&t, place, "name topics dataLedgers cursorLedgers");
        cell_size(&t, place, "bytes");
        ctl_table_members(&t, place, "copies");
        cell_size(&t, place, "copyBytes");
        ctl_table_members(&t, place, "pendingDeletes schemaLedgers");
    }
    ctl_table_print(&t, stdout);
    print_unmeasured(inventory);
    if (ox_json_int(inventory, "unknown"))
        printf("%lld ledgers are in a storage that is not registered: register it again\n",
               ox_json_int(inventory, "unknown"));
}

void ctl_show_failures(const json_t *failures)
{
    struct ctl_table t = {.right = 1u << 2 | 1u << 3 | 1u << 5};
    if (json_array_size(failures) == 0) {
        printf("nothing has failed\n");
        return;
    }
    CTL_TABLE_HEAD(&t, "TOPIC", "CURSOR", "LEDGER", "ENTRY", "CLUSTER", "TRIES", "AT", "REASON");
    OX_JSON_EACH(failures, failure) {
        ctl_table_members(&t, failure, "topic cursor ledger entry place tries");
        cell_date(&t, failure, "at");
        ctl_table_members(&t, failure, "reason");
    }
    ctl_table_print(&t, stdout);
}

// Only a move records a digest, and the answer has the entries and bytes only of such ledgers.
static void verify_print_checked(const json_t *verify)
{
    long long moved = ox_json_int(verify, "ledgers"), all = moved + ox_json_int(verify, "otherLedgers");
    ctl_print_line("checked %lld %s", all, all == 1 ? "ledger" : "ledgers");
    if (moved > 0) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str size = {};
        ctl_add_size(&size, (double)ox_json_int(verify, "bytes"));
        ctl_print_line("  %lld also against the digest from a move (%lld entries, %s)", moved,
                       ox_json_int(verify, "entries"), ox_str_get(&size));
    }
    if (ox_json_int(verify, "gone") > 0)
        ctl_print_line("  %lld trimmed or deleted meanwhile", ox_json_int(verify, "gone"));
}

void ctl_show_verify(const json_t *verify)
{
    long long bad = ox_json_int(verify, "badCount");
    bool has_moved = ox_json_int(verify, "ledgers") > 0;
    verify_print_checked(verify);
    print_items("bad      ", json_object_get(verify, "bad"));
    if (bad > 0 && has_moved)
        printf("not ok: %lld could not be read whole or did not match what was moved, so do not clean up; see the guide "
               "(docs/move/switching-storage.md)\n",
               bad);
    else if (bad > 0)
        printf("not ok: %lld could not be read whole; see the guide (docs/operate/lost-ledgers.md)\n", bad);
    else if (has_moved)
        printf("ok: every ledger was read whole, and the moved ones match their digests\n");
    else
        printf("ok: %s\n", ox_json_int(verify, "otherLedgers") > 0 ? "every ledger was read whole" : "there is no ledger to read");
}

void ctl_show_safe_to_release(const json_t *answer)
{
    if (ox_json_true(answer, "safe"))
        printf("safe: nothing needs it any more; 'oxbowctl storage unregister' removes it\n");
    else
        printf("not safe:\n");
    print_items("  ", json_object_get(answer, "reasons"));
}

static void show_items(const json_t *items)
{
    struct ctl_table t = {.right = 1u << 1 | 1u << 2 | 1u << 3};
    CTL_TABLE_HEAD(&t, "CLUSTER", "LEDGER", "PHYSICAL", "BYTES", "SINCE", "DUE", "TOPIC");
    OX_JSON_EACH(items, item) {
        ctl_table_members(&t, item, "place ledger physical");
        cell_size(&t, item, "bytes");
        cell_date(&t, item, "since");
        cell_date(&t, item, "due");
        ctl_table_members(&t, item, "topic");
    }
    ctl_table_print(&t, stdout);
}

void ctl_show_cleanup_targets(const json_t *items)
{
    if (json_array_size(items) == 0)
        printf("nothing to clean up\n");
    else
        show_items(items);
}

void ctl_show_cleanup(const json_t *answer)
{
    const json_t *items = json_object_get(answer, "items");
    bool dry_run = ox_json_true(answer, "dryRun");
    if (json_array_size(items) > 0)
        show_items(items);
    if (dry_run)
        printf("%zu would be deleted; nothing was deleted in this dry run\n", json_array_size(items));
    else
        printf("deleted %lld, left %lld\n", ox_json_int(answer, "deleted"), ox_json_int(answer, "left"));
}
