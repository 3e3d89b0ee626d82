// status_show.c - prints the state of the cluster.
#include "oxbowctl/overview/parts.h"

static bool brokers_have_zones(const json_t *brokers)
{
    OX_JSON_EACH(brokers, broker)
        if (ox_json_text(broker, "zone"))
            return true;
    return false;
}

// A broker that runs alone reports only its health.
static void show_brokers(const json_t *brokers)
{
    bool clustered = json_object_get(json_array_get(brokers, 0), "bundles") != NULL;
    bool zoned = brokers_have_zones(brokers);
    struct ctl_table t = {0};
    CTL_TABLE_HEAD(&t, "BROKER", "HEALTH", clustered ? "VERSION" : NULL, "LEADER", "DRAINING", "BUNDLES",
                   zoned ? "ZONE" : NULL);
    OX_JSON_EACH(brokers, broker) {
        ctl_table_members(&t, broker, clustered ? "broker health version leader draining bundles" : "broker health");
        if (zoned)
            ctl_table_members(&t, broker, "zone");
    }
    ctl_table_print(&t, stdout);
}

static void show_fetched(const json_t *brokers)
{
    static const char *const parts[][2] = {
        {"sameZone", "within zones, "}, {"otherZone", "across zones, "}, {"unknownZone", "without client.rack"}};
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    for (size_t i = 0; i < OX_COUNT(parts); i++) {
        double bytes = 0;
        OX_JSON_EACH(brokers, broker)
            bytes += ox_json_number(json_object_get(broker, "fetchedBytesPerSecond"), parts[i][0]);
        ctl_add_size(&text, bytes);
        ox_str_addf(&text, "/s %s", parts[i][1]);
    }
    ctl_print_line("Kafka consumers fetch: %s", text.data);
}

// Only a storage that knows its capacity knows its use.
static void show_storages(const json_t *storages)
{
    struct ctl_table t = {.right = 0x18};
    CTL_TABLE_HEAD(&t, "STORAGE", "STATUS", "STATE", "USED", "FREE", "URI");
    OX_JSON_EACH(storages, storage) {
        ctl_table_members(&t, storage, "name status state");
        ctl_table_figures(&t, ox_json_int(storage, "bytesTotal") ? storage : NULL, "bytesUsed bytesAvailable");
        ctl_table_members(&t, storage, "metadataServiceUri");
    }
    ctl_table_print_below(&t);
}

static void show_rows(const char *heading, const json_t *rows, const char *if_empty)
{
    ctl_print_line("%s:%s", heading, json_array_size(rows) ? "" : if_empty);
    OX_JSON_EACH(rows, row) {
        const char *subject = ox_json_text_or(row, "subject", "");
        ctl_print_line("  %s%s%s: %s", ctl_text_of(row, "kind"), *subject ? " " : "", subject, ctl_text_of(row, "message"));
    }
}

static void show_fast_state(const json_t *fast)
{
    const char *reason = ox_json_text(fast, "reason");
    if (!ox_json_true(fast, "enabled"))
        ctl_print_line("Fast writes: off; %s",
                       reason ? reason : "acknowledgements wait for the bucket (see 'oxbowctl fast-writes on --help')");
    else if (reason)
        ctl_print_line("Fast writes: on, but not in use: %s", reason);
    else
        ctl_print_line("Fast writes: on");
}

void ctl_show_fast_writes(const json_t *fast)
{
    show_fast_state(fast);
    if (!ox_json_true(fast, "installed"))
        return;
    if (ox_json_int(fast, "journalsNeedingRows") > 0)
        ctl_print_line("Journals whose latest records may be only in PostgreSQL: %lld",
                       ox_json_int(fast, "journalsNeedingRows"));
    else if (!ox_json_true(fast, "enabled"))
        ctl_print_line("No record depends on a row in PostgreSQL.");
}

static void show_snapshot_ages(const json_t *answer)
{
    OX_JSON_EACH(json_object_get(answer, "buckets"), bucket) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str state = {0};
        if (json_object_get(bucket, "ageSeconds")) {
            ctl_add_time(&state, ox_json_number(bucket, "ageSeconds"));
            ox_str_adds(&state, " old");
        } else if (ox_json_text(bucket, "error")) {
            ox_str_addf(&state, "unknown: %s", ox_json_text(bucket, "error"));
        } else {
            ox_str_adds(&state, "none, so this bucket alone cannot restore the cluster");
        }
        if (ox_json_text(answer, "reason"))
            ox_str_addf(&state, "; none are scheduled, because %s", ox_json_text(answer, "reason"));
        else if (!json_object_get(bucket, "ageSeconds") && !ox_json_text(bucket, "error"))
            ox_str_adds(&state, "; 'oxbowctl metadata snapshot' takes one now");
        ctl_print_line("Metadata snapshot in %s: %s", ctl_text_of(bucket, "storage"), state.data);
    }
}

void ctl_show_snapshots(const json_t *answer)
{
    struct ctl_table t = {.right = 0xa};
    struct ox_str cell = {0};
    CTL_TABLE_HEAD(&t, "STORAGE", "NUMBER", "TAKEN", "SIZE");
    OX_JSON_EACH(json_object_get(answer, "buckets"), bucket) {
        OX_JSON_EACH(json_object_get(bucket, "snapshots"), snapshot) {
            ctl_table_members(&t, bucket, "storage");
            ctl_table_members(&t, snapshot, "number");
            ctl_add_date(&cell, ox_json_int(snapshot, "takenAt"));
            ctl_table_take(&t, &cell);
            ctl_add_size(&cell, ox_json_number(snapshot, "bytes"));
            ctl_table_take(&t, &cell);
        }
        if (ox_json_text(bucket, "error"))
            ctl_warn("the storage %s cannot be listed: %s", ctl_text_of(bucket, "storage"), ctl_text_of(bucket, "error"));
    }
    ctl_table_print(&t, stdout);
    if (ox_json_text(answer, "reason"))
        ctl_print_line("No snapshots are scheduled, because %s.", ox_json_text(answer, "reason"));
    else if (!ox_json_true(answer, "hasKey"))
        ctl_print_line(
            "Snapshots leave credentials out, such as users' passwords. To keep them, set metadataSnapshotKeyFile.");
}

void ctl_show_cluster_status(const json_t *status)
{
    show_brokers(json_object_get(status, "brokers"));
    show_storages(json_object_get(status, "storage"));
    putchar('\n');
    ctl_print_line("Metadata store: %s", ox_json_text_or(status, "metadataStore", "?"));
    show_snapshot_ages(json_object_get(status, "metadataSnapshots"));
    const json_t *fast = json_object_get(status, "fastWrites");
    if (fast && (!ox_json_text(fast, "cause") || ox_json_text_is(fast, "state", "fallback"))) // the set-up suits them
        show_fast_state(fast);
    if (brokers_have_zones(json_object_get(status, "brokers")))
        show_fetched(json_object_get(status, "brokers"));
    show_rows("Moves under way", json_object_get(status, "moves"), " none");
    show_rows("Needs attention", json_object_get(status, "attention"), " nothing");
}
