// disks.c - one row for each store and one for the metadata, even if they share a file system.
#include "admin/stats/disks.h"

#include <string.h>

#define EMBEDDED_SCHEME "lmdb:"
#define GAUGE(name, help) "# HELP " name " " help "\n# TYPE " name " gauge\n", name, "", NULL

enum { DISK_FREE, DISK_SIZE, DISK_RESERVE };
static const struct ox_metric_column columns[] = {
    [DISK_FREE] = {GAUGE("oxbow_disk_free_bytes", "Space available to the broker on the file system.")},
    [DISK_SIZE] = {GAUGE("oxbow_disk_size_bytes", "Size of the file system.")},
    [DISK_RESERVE] = {GAUGE("oxbow_disk_reserve_bytes",
                            "Free space below which a store cannot grow: storeReserveMB and one segment.")},
};

ox_step admin_disks_measure(struct admin_disks *d, const struct ox_admin *admin, struct ox_seq *s, ox_step_fn next)
{
    const char *url = admin->shard->config.metadata_url;
    if (!admin->fs || !url || strncmp(url, EMBEDDED_SCHEME, strlen(EMBEDDED_SCHEME)) != 0)
        return OX_GOTO(s, next);
    ox_seq_bind(s, &d->op, "metrics.disk");
    ox_fs_space(admin->fs, &d->op, url + strlen(EMBEDDED_SCHEME), &d->metadata);
    return OX_WAIT(s, next);
}

static void disks_add(struct ox_metric_table *table, const char *kind, const char *place, struct ox_space space,
                      uint64_t reserve_bytes)
{
    if (space.total == 0)
        return;
    OX_CLEANUP(ox_str_fini)
    struct ox_str labels = {0};
    ox_str_addf(&labels, "kind=\"%s\",place=\"", kind);
    ox_metric_escape(&labels, place);
    ox_str_adds(&labels, "\"");
    double *row = ox_metric_table_row(table, ox_metric_table_add(table, labels.data, labels.len));
    row[DISK_FREE] = (double)space.available;
    row[DISK_SIZE] = (double)space.total;
    row[DISK_RESERVE] = (double)reserve_bytes;
}

void admin_disks_print(const struct admin_disks *d, const struct ox_admin *admin, struct ox_str *page)
{
    const struct ox_router *router = admin->shard->router;
    OX_CLEANUP(ox_metric_table_fini)
    struct ox_metric_table table = {.columns = columns, .column_count = OX_COUNT(columns)};
    disks_add(&table, "metadata", "", d->metadata, 0);
    for (uint32_t i = 0; i < router->count; i++) {
        struct ox_place *place = ox_router_place(router, i);
        if (!place || place->caps.remote)
            continue;
        struct ox_capacity c;
        ox_place_capacity(place, &c);
        disks_add(&table, "store", place->name, (struct ox_space){c.total, c.available}, c.reserve + c.step);
    }
    OX_CLEANUP(ox_free_ptr)
    char *piece = ox_malloc_raw((size_t)OX_METRIC_PIECE_MIN);
    struct ox_metric_place at = {0};
    for (size_t len; (len = ox_metric_table_print(&table, &at, piece, (size_t)OX_METRIC_PIECE_MIN)) > 0;)
        ox_str_add(page, piece, len);
}
