// kraft.c - the SCRAM records in the output of kafka-dump-log --cluster-metadata-decoder, which has these lines:
//
//     Dumping /data/__cluster_metadata-0/00000000000000000026-0000000001.checkpoint
//     baseOffset: 1 lastOffset: 9 count: 9 ... isControl: false ...
//     | offset: 4 CreateTime: ... payload: {"type":"USER_SCRAM_CREDENTIAL_RECORD","version":0,"data":{...}}
//
// That snapshot holds the state before offset 26, and its own offsets start at 0. The users are those of the newest
// snapshot, changed by the log from that offset on.
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "oxbowctl/user_files/user_files_int.h"
#include "wire/sasl/scram.h"

#define IN_LOG (-1)
#define RECORD_TYPE "USER_SCRAM_CREDENTIAL_RECORD"
#define PAYLOAD " payload: "
#define USE_DECODER "give all the output of kafka-dump-log --cluster-metadata-decoder"

struct change {
    int64_t snapshot; // its end offset, or IN_LOG
    int64_t offset;
    size_t order;
    int mechanism;
    json_t *user, *origin;
    json_t *credential; // NULL for a removal
};

struct range {
    int64_t first, last;
};

struct kraft {
    struct change *changes;
    size_t n_changes, changes_cap;
    struct range *ranges; // of the log's batches
    size_t n_ranges, ranges_cap;
    int64_t newest_snapshot; // 0 without one
    bool filtered;           // lines have been removed, so gaps do not show

    // One file of Kafka's.
    struct section {
        int64_t snapshot;
        int64_t offset;  // of the last batch or record
        int64_t awaited; // records that the last batch has announced, and that have not come
        bool has_batches, has_data, has_payload, has_footer;
    } section;
};

// The number after a label, or -1.
static int64_t line_number(const char *line, const char *label)
{
    const char *at = strstr(line, label);
    size_t digits = at ? strspn(at + strlen(label), "0123456789") : 0;
    return digits ? OX_MIN(strtoll(at + strlen(label), NULL, 10), INT64_MAX - 1) : -1;
}

static bool section_end(struct ctl_user_files *f)
{
    const struct section *s = &f->kraft->section;
    f->kraft->filtered |= s->has_payload && !s->has_batches;
    if (s->has_data && !s->has_payload)
        return files_refuse(f, "the records up to here are not decoded; " USE_DECODER);
    if (s->snapshot == IN_LOG)
        return s->awaited <= 0 || files_refuse(f, "the log ends within a batch; " USE_DECODER);
    return s->has_footer || (s->has_payload && !s->has_batches) ||
           files_refuse(f, "the snapshot ends before its footer; " USE_DECODER);
}

// bootstrap.checkpoint has no offset in its name. The log repeats its records.
static void section_begin(struct kraft *k, const char *path)
{
    const char *name = path + strlen(path);
    while (name > path && !strchr("/\\ ", name[-1]))
        name--;
    int64_t snapshot = strstr(name, ".checkpoint") ? OX_MAX(line_number(name, ""), 0) : IN_LOG;
    k->section = (struct section){.snapshot = snapshot};
    k->newest_snapshot = OX_MAX(k->newest_snapshot, snapshot);
}

// Without the lines "Dumping", only a lower offset shows that another file begins, which may be a snapshot of any age.
static bool section_advance(struct ctl_user_files *f, int64_t offset)
{
    struct section *s = &f->kraft->section;
    if (offset < s->offset)
        return files_refuse(f, "the offsets go back here, and no line says which file begins; " USE_DECODER);
    s->offset = offset;
    return true;
}

static bool batch_read(struct ctl_user_files *f, const char *line)
{
    struct kraft *k = f->kraft;
    struct range batch = {line_number(line, "baseOffset: "), line_number(line, "lastOffset: ")};
    if (batch.first < 0 || batch.last < batch.first || strstr(line, "isvalid: false"))
        return files_refuse(f, "this batch is damaged; dump the files of another node");
    k->section.has_batches = true;
    k->section.awaited = strstr(line, "isControl: false") ? batch.last - batch.first + 1 : 0;
    k->section.has_data |= k->section.awaited > 0;
    if (k->section.snapshot == IN_LOG && k->n_ranges && k->ranges[k->n_ranges - 1].last + 1 == batch.first)
        k->ranges[k->n_ranges - 1].last = batch.last;
    else if (k->section.snapshot == IN_LOG)
        *OX_APPEND(k->ranges, k->n_ranges, k->ranges_cap) = batch;
    return section_advance(f, batch.first);
}

static bool change_add(struct ctl_user_files *f, const json_t *data, bool is_removal)
{
    struct kraft *k = f->kraft;
    json_int_t mechanism = ox_json_int(data, "mechanism");
    if (!ox_json_text(data, "name") || (mechanism != OX_SASL_SCRAM_256 && mechanism != OX_SASL_SCRAM_512))
        return files_refuse(f, "this record has no name, or an unknown mechanism");
    json_t *credential =
        is_removal ? NULL
                   : files_credential(f, (int)mechanism, ox_json_int(data, "iterations"), ox_json_text(data, "salt"),
                                      ox_json_text(data, "storedKey"), ox_json_text(data, "serverKey"));
    if (!is_removal && !credential)
        return false;
    struct change change = {k->section.snapshot,
                            k->section.offset,
                            k->n_changes,
                            (int)mechanism,
                            json_incref(json_object_get(data, "name")),
                            files_origin(f),
                            credential};
    *OX_APPEND(k->changes, k->n_changes, k->changes_cap) = change;
    return true;
}

// The type is read from the JSON, because anybody can put its name into a topic's config. With --skip-record-metadata a
// record has no offset, and counts with that of its batch.
static bool record_read(struct ctl_user_files *f, char *line, char *payload)
{
    *payload = 0;
    payload += strlen(PAYLOAD);
    f->kraft->section.has_payload = true;
    f->kraft->section.awaited--;
    int64_t offset = line_number(line, "offset: ");
    if (offset >= 0 && !section_advance(f, offset))
        return false;
    if (*payload == '{' && ox_ends_with(payload, "}") && !strstr(payload, RECORD_TYPE))
        return true;
    json_auto_t *record = json_loads(payload, 0, NULL);
    if (!ox_json_text(record, "type"))
        return files_refuse(
            f, "this record is cut off or not decoded; use the kafka-dump-log of the cluster's own release");
    bool is_removal = ox_json_text_is(record, "type", "REMOVE_" RECORD_TYPE);
    if (!is_removal && !ox_json_text_is(record, "type", RECORD_TYPE))
        return true;
    return change_add(f, json_object_get(record, "data"), is_removal);
}

static bool line_read(struct ctl_user_files *f, char *line)
{
    char *payload = strstr(line, PAYLOAD);
    if (ox_starts_with(line, "Dumping ")) {
        bool complete = section_end(f);
        section_begin(f->kraft, line);
        return complete;
    }
    if (ox_starts_with(line, "baseOffset: "))
        return batch_read(f, line);
    if (payload)
        return record_read(f, line, payload);
    if (strstr(line, RECORD_TYPE) || ox_starts_with(line, "Exception in thread"))
        return files_refuse(f, "this is not a whole record; " USE_DECODER);
    f->kraft->section.has_footer |= strstr(line, "SnapshotFooter") != NULL;
    return true;
}

bool kraft_read(struct ctl_user_files *f, char *text)
{
    if (!f->kraft)
        f->kraft = ox_malloc(sizeof *f->kraft);
    f->kraft->section = (struct section){.snapshot = IN_LOG};
    for (char *line; (line = files_next_line(f, &text));)
        if (!line_read(f, line))
            return false;
    return section_end(f);
}

// ---- the replay

static int range_compare(const void *left, const void *right)
{
    const struct range *a = left, *b = right;
    return (a->first > b->first) - (a->first < b->first);
}

static bool log_is_whole(struct ctl_user_files *f)
{
    struct kraft *k = f->kraft;
    int64_t next = k->newest_snapshot;
    if (k->n_ranges)
        qsort(k->ranges, k->n_ranges, sizeof *k->ranges, range_compare);
    for (size_t i = 0; i < k->n_ranges; i++) {
        if (k->ranges[i].first > next) {
            ox_str_addf(&f->error,
                        "the dump lacks the offsets %lld to %lld, which may add or delete users. Dump the newest "
                        ".checkpoint file and all .log files",
                        (long long)next, (long long)k->ranges[i].first - 1);
            return false;
        }
        next = OX_MAX(next, k->ranges[i].last + 1);
    }
    const char *doubt = k->filtered ? "the dump has been filtered, so a missing snapshot or log file would go unnoticed"
                        : !k->n_ranges ? "the dump has no .log file, so it lacks the changes since its snapshot"
                                       : NULL;
    if (doubt)
        json_object_set_new(f->warnings, doubt, json_true());
    return true;
}

// By credential, and the newest change first.
static int change_compare(const void *left, const void *right)
{
    const struct change *a = left, *b = right;
    int by_user = strcmp(json_string_value(a->user), json_string_value(b->user));
    if (by_user || a->mechanism != b->mechanism)
        return by_user ? by_user : a->mechanism - b->mechanism;
    if (a->snapshot != b->snapshot)
        return a->snapshot < b->snapshot ? -1 : 1;
    if (a->offset != b->offset)
        return a->offset > b->offset ? -1 : 1;
    return (a->order < b->order) - (a->order > b->order);
}

bool kraft_finish(struct ctl_user_files *f)
{
    struct kraft *k = f->kraft;
    const struct change *last = NULL;
    if (!log_is_whole(f))
        return false;
    if (k->n_changes)
        qsort(k->changes, k->n_changes, sizeof *k->changes, change_compare);
    for (size_t i = 0; i < k->n_changes; i++) {
        const struct change *c = &k->changes[i];
        bool counts = c->snapshot == IN_LOG ? c->offset >= k->newest_snapshot : c->snapshot == k->newest_snapshot;
        if (!counts || (last && last->mechanism == c->mechanism && json_equal(last->user, c->user)))
            continue;
        last = c;
        if (c->credential && !files_add_credential(f, json_string_value(c->user), c->credential, c->origin))
            return false;
    }
    return true;
}

void kraft_free(struct kraft *k)
{
    if (!k)
        return;
    for (size_t i = 0; i < k->n_changes; i++) {
        json_decref(k->changes[i].user);
        json_decref(k->changes[i].origin);
        json_decref(k->changes[i].credential);
    }
    ox_free(k->changes);
    ox_free(k->ranges);
    ox_free(k);
}
