// disks.h - the metrics of the file systems that hold this broker's embedded stores and embedded metadata.
#ifndef ADMIN_STATS_DISKS_H
#define ADMIN_STATS_DISKS_H

#include "admin/rest/request.h"
#include "io/disk/file.h"

// Zero it. Its members are private.
struct admin_disks {
    struct ox_op op;
    struct ox_space metadata;
};

// Measures the metadata's disk on a worker thread, and runs `next` whatever the outcome. Stores measure their own.
ox_step admin_disks_measure(struct admin_disks *d, const struct ox_admin *admin, struct ox_seq *s, ox_step_fn next);
// Appends the metrics. A disk whose size is not known has no lines.
void admin_disks_print(const struct admin_disks *d, const struct ox_admin *admin, struct ox_str *page);

#endif
