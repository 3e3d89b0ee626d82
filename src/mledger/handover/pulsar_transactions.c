// pulsar_transactions.c - reads a namespace's transaction buffer snapshots without opening their logs.
#include "mledger/handover/pulsar_transactions.h"

#include <string.h>

#include "base/bytes.h"
#include "base/text.h"
#include "ledger/sealed.h"
#include "mledger/format/compacted_record.h"
#include "mledger/log/mledger_int.h"
#include "mledger/nodes/named.h"
#include "mledger/pulsar.h"
#include "wire/message_meta.h"
#include "wire/pulsar_frame.h"

#define SNAPSHOTS "__transaction_buffer_snapshot"
#define COORDINATOR_LOG "__transaction_log_"
#define COORDINATORS_PATH "/managed-ledgers/pulsar/system/persistent"
#define PENDING_ACK "__transaction_pending_ack"
#define SCAN_REREADS_MAX 3
#define SCAN_READ_BYTES (1u << 20)
#define SCAN_ARENA_BYTES (16u * OX_NODE_VALUE_BYTES_MAX)

struct ml_transactions {
    char *path;                 // of the node above the namespace's logs
    struct ox_map_node by_path; // in factory->transactions
    struct ox_map names;        // full names of topics with a snapshot, and local names of pending-ack logs
    struct ox_list waiting;     // operations, by op.link, for the next scan
    bool scanning;
    bool filled;    // the last scan has succeeded
    bool wants_all; // the next scan must take no short cut
    bool known;     // it cannot change any more
};

struct transactions_name {
    struct ox_map_node node;
    char text[];
};

// A snapshot log is read in this order.
enum scan_part {
    SCAN_CURSOR,    // the last entry of the compaction cursor's ledger, which references the compacted ledger
    SCAN_COMPACTED, // older snapshots
    SCAN_DATA,      // newer snapshots
};

struct scan {
    struct ox_seq seq;
    struct ox_ml_factory *factory;
    struct ml_transactions *state;
    struct ox_list waiting; // operations, by op.link
    bool guest;
    struct ox_map names; // replace those of the state at the end
    struct ox_meta_children logs;
    size_t log;               // index in logs
    struct ox_record *record; // of that log
    size_t ledger;            // the next one of the record
    int64_t compacted;        // its compacted ledger, or -1
    struct ox_gaps lost;      // its entries that were given up
    enum scan_part part;
    int64_t open_id; // of the ledger that is being read
    int rereads;
    struct ox_arena arena;
    struct ox_meta_get get;
    struct ox_ledger_open open;
    struct ox_read read;
};

bool ox_ml_is_pending_ack(const char *local)
{
    return ox_ends_with(local, PENDING_ACK);
}

bool ox_ml_is_snapshots(const char *local)
{
    return ox_starts_with(local, SNAPSHOTS);
}

bool ml_transactions_own(const char *local)
{
    return ox_starts_with(local, SNAPSHOTS) || ox_starts_with(local, COORDINATOR_LOG) || ox_ends_with(local, PENDING_ACK);
}

static void transactions_set(struct ox_map *names, const void *text, size_t len, bool present)
{
    struct ox_map_node *node = ox_map_find(names, text, len);
    if (node && !present) {
        ox_map_remove(names, node);
        ox_free(CONTAINER_OF(node, struct transactions_name, node));
    } else if (!node && present) {
        struct transactions_name *name = ox_malloc(sizeof *name + len);
        memcpy(name->text, text, len);
        ox_map_put(names, &name->node, name->text, len);
    }
}

static void transactions_clear(struct ox_map *names)
{
    OX_MAP_EACH(names, name)
        transactions_set(names, name->key, name->key_len, false);
}

static bool transactions_has(const struct ml_transactions *t, char *take_name)
{
    bool has = take_name && ox_map_find(&t->names, take_name, strlen(take_name));
    ox_free(take_name);
    return has;
}

bool ml_transactions_empty(const struct ml_transactions *t)
{
    return ox_map_count(&t->names) == 0;
}

bool ml_transactions_touch(const struct ml_transactions *t, const char *log, char *const *cursors, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (transactions_has(t, ox_asprintf("%s-%s" PENDING_ACK, strrchr(log, '/') + 1, cursors[i])))
            return true;
    return transactions_has(t, ox_ml_topic_dup(log));
}

// ---- entries

// An entry without a payload is the tombstone of a deleted topic. Pulsar does not batch snapshots.
static enum ox_err scan_take_snapshot(struct scan *k, struct ox_buf entry)
{
    struct ox_message_view view;
    struct ox_message_meta meta;
    if (ox_message_parse(entry, false, &view) != OX_OK ||
        ox_message_meta_scan(view.metadata.data, view.metadata.len, &meta) != OX_OK || meta.num_messages > 1)
        return OX_E_CORRUPT;
    if (meta.partition_key.len > 0)
        transactions_set(&k->names, meta.partition_key.data, meta.partition_key.len, view.payload.len > 0);
    return OX_OK;
}

static enum ox_err scan_take_entry(struct scan *k, struct ox_buf entry)
{
    if (k->part == SCAN_DATA)
        return scan_take_snapshot(k, entry);
    if (k->part == SCAN_COMPACTED) { // the original message id and two lengths come first
        size_t head = entry.len < 4 ? SIZE_MAX : 8 + (size_t)ox_get_be32(entry.data);
        return head > entry.len ? OX_E_CORRUPT : scan_take_snapshot(k, ox_buf_static(entry.data + head, entry.len - head));
    }
    Mldata__PositionInfo *position;
    if (ox_position_decode(&k->arena, entry, &position) != OX_OK)
        return OX_E_CORRUPT;
    k->compacted = ml_compacted_id(position->properties, position->n_properties);
    return OX_OK;
}

// ---- logs and ledgers

static ox_step scan_listed(struct ox_seq *s);
static ox_step scan_log(struct ox_seq *s);
static ox_step scan_record_read(struct ox_seq *s);
static ox_step scan_cursor_read(struct ox_seq *s);
static ox_step scan_ledger(struct ox_seq *s);
static ox_step scan_opened(struct ox_seq *s);
static ox_step scan_entries(struct ox_seq *s);
static ox_step scan_entries_read(struct ox_seq *s);

static struct scan *scan_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct scan, seq);
}

static ox_step scan_list(struct ox_seq *s)
{
    struct scan *k = scan_of(s);
    ox_seq_bind(s, &k->logs.op, "mledger.transactions.list");
    ox_meta_children(k->factory->meta, &k->logs, k->state->path);
    return OX_WAIT(s, scan_listed);
}

static ox_step scan_coordinators_listed(struct ox_seq *s)
{
    struct scan *k = scan_of(s);
    bool any = false;
    for (size_t i = 0; i < k->logs.count; i++)
        any |= ox_starts_with(k->logs.names[i], COORDINATOR_LOG);
    ox_meta_children_fini(&k->logs);
    if (any)
        return OX_GOTO(s, scan_list);
    return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
}

// No transaction begins without a coordinator's log. That spares most guests a list of the namespace at each topic load.
static ox_step scan_start(struct ox_seq *s)
{
    struct scan *k = scan_of(s);
    ox_list_splice(&k->waiting, &k->state->waiting);
    k->guest = ox_ml_is_guest(k->factory);
    bool all = k->state->wants_all || !k->guest || !k->state->filled || !ml_transactions_empty(k->state);
    k->state->wants_all = false;
    if (all)
        return OX_GOTO(s, scan_list);
    ox_seq_bind(s, &k->logs.op, "mledger.transactions.coordinators");
    ox_meta_children(k->factory->meta, &k->logs, COORDINATORS_PATH);
    return OX_WAIT(s, scan_coordinators_listed);
}

static ox_step scan_listed(struct ox_seq *s)
{
    return s->err == OX_OK ? OX_GOTO(s, scan_log) : OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
}

static void scan_get(struct scan *k, const char *suffix)
{
    ox_seq_bind(&k->seq, &k->get.op, "mledger.transactions.node");
    ox_meta_getf(k->factory->meta, &k->get, "%s/%s%s", k->state->path, k->logs.names[k->log], suffix);
}

// Segmented snapshots have an index log with the same keys, so the segments need not be read.
static ox_step scan_log(struct ox_seq *s)
{
    struct scan *k = scan_of(s);
    for (; k->log < k->logs.count; k->log++) {
        const char *local = k->logs.names[k->log];
        if (ox_ends_with(local, PENDING_ACK)) {
            transactions_set(&k->names, local, strlen(local), true);
        } else if (ox_starts_with(local, SNAPSHOTS) && !strstr(local, "_segments")) {
            scan_get(k, "");
            return OX_WAIT(s, scan_record_read);
        }
    }
    return OX_FINISH(s, OX_OK);
}

static ox_step scan_record_read(struct ox_seq *s)
{
    struct scan *k = scan_of(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_E_BUSY : s->err);
    enum ox_err err = ox_record_decode(k->record, k->get.value);
    ox_buf_unref(&k->get.value);
    if (err != OX_OK || ox_gaps_parse(&k->lost, ox_record_find_property(k->record, OX_PROPERTY_LOST)) != OX_OK)
        return OX_FINISH(s, OX_E_CORRUPT);
    k->ledger = 0;
    k->compacted = -1;
    k->part = SCAN_CURSOR;
    scan_get(k, "/" ML_COMPACTION_CURSOR);
    return OX_WAIT(s, scan_cursor_read);
}

// A read-only open would miss the last entries of a ledger that Pulsar did not close. Only closed ones have copies.
static ox_step scan_open(struct scan *k, enum scan_part part, struct ox_sealed ledger)
{
    struct ox_kv owner = {0};
    char *log = ox_asprintf("%s/%s", k->state->path + strlen("/managed-ledgers/"), k->logs.names[k->log]);
    if (part == SCAN_COMPACTED)
        ox_kv_set(&owner, "component", OX_COMPONENT_COMPACTED);
    else
        ox_kv_set(&owner, "pulsar/managed-ledger", log);
    k->part = part;
    k->open_id = ledger.primary.id;
    ledger.name = log;
    ledger.owner = &owner;
    ox_seq_bind(&k->seq, &k->open.op, "mledger.transactions.open");
    if (ledger.copies && ledger.copies->count > 0)
        ox_sealed_open(k->factory->router, &k->open, &ledger);
    else
        ox_router_open(k->factory->router, &k->open, ledger.primary, k->guest ? OX_OPEN_PEEK : OX_OPEN_RECOVER, &owner);
    ox_kv_fini(&owner);
    ox_free(log);
    return OX_WAIT(&k->seq, scan_opened);
}

// Until it is moved, the record need not list a compacted ledger that Pulsar wrote.
static ox_step scan_open_compacted(struct scan *k)
{
    const struct ox_router *router = k->factory->router;
    OX_CLEANUP(ox_compacted_list_fini)
    struct ox_compacted_list listed = {0};
    if (ox_record_compacted(k->record, &listed) != OX_OK)
        return OX_FINISH(&k->seq, OX_E_CORRUPT);
    const struct ox_compacted *c = ox_compacted_list_find(&listed, k->compacted);
    if (!c)
        c = ox_compacted_list_add(&listed, ox_router_name(router, 0), k->compacted);
    return scan_open(k, SCAN_COMPACTED,
                     (struct ox_sealed){.primary = ox_router_locate(router, c->place, c->id, c->physical),
                                        .copies = &c->copies,
                                        .entries = c->entries,
                                        .bytes = c->bytes,
                                        .digest = c->digest});
}

static ox_step scan_open_data(struct scan *k, struct ox_record_ledger l)
{
    OX_CLEANUP(ox_copies_fini)
    struct ox_copies copies = {0};
    if (l.physical < 0 || ox_copies_parse(&copies, l.copies) != OX_OK)
        return OX_FINISH(&k->seq, OX_E_CORRUPT);
    return scan_open(k, SCAN_DATA,
                     (struct ox_sealed){.primary = ox_router_locate(k->factory->router, l.place, l.id, l.physical),
                                        .copies = &copies,
                                        .entries = l.entries,
                                        .bytes = l.bytes,
                                        .digest = l.digest});
}

// A storage move deletes cursor ledgers and empty ones as soon as the nodes no longer reference them.
static ox_step scan_failed(struct scan *k, enum ox_err err)
{
    bool again = err == OX_E_NO_LEDGER && k->rereads++ < SCAN_REREADS_MAX;
    return again ? OX_GOTO(&k->seq, scan_log) : OX_FINISH(&k->seq, err);
}

static ox_step scan_cursor_read(struct ox_seq *s)
{
    struct scan *k = scan_of(s);
    struct ml_cursor_ledger cursor;
    if (s->err != OX_OK)
        return s->err == OX_E_NOT_FOUND ? OX_GOTO(s, scan_ledger) : OX_FINISH(s, s->err);
    enum ox_err err = ml_cursor_ledger_find(&k->arena, k->get.value, &cursor);
    ox_buf_unref(&k->get.value);
    if (err != OX_OK)
        return OX_FINISH(s, OX_E_CORRUPT);
    k->compacted = ml_compacted_id(cursor.info->properties, cursor.info->n_properties);
    struct ox_location where = ox_router_locate(k->factory->router, cursor.place, cursor.id, cursor.physical);
    return cursor.id < 0 ? OX_GOTO(s, scan_ledger) : scan_open(k, SCAN_CURSOR, (struct ox_sealed){.primary = where});
}

static ox_step scan_ledger(struct ox_seq *s)
{
    struct scan *k = scan_of(s);
    if (k->part == SCAN_CURSOR && k->compacted >= 0)
        return scan_open_compacted(k);
    if (k->ledger < ox_record_count(k->record))
        return scan_open_data(k, ox_record_get(k->record, k->ledger++));
    k->log++;
    return OX_GOTO(s, scan_log);
}

static ox_step scan_opened(struct ox_seq *s)
{
    struct scan *k = scan_of(s);
    if (s->err != OX_OK)
        return scan_failed(k, s->err);
    k->read.first = k->part == SCAN_CURSOR ? OX_MAX(k->open.ledger->info.last_entry, 0) : 0;
    return OX_GOTO(s, scan_entries);
}

static ox_step scan_entries(struct ox_seq *s)
{
    struct scan *k = scan_of(s);
    if (k->read.first > k->open.ledger->info.last_entry) {
        ox_ledger_release(k->open.ledger);
        return OX_GOTO(s, scan_ledger);
    }
    k->read.last = OX_MIN(k->open.ledger->info.last_entry, k->read.first + ML_READ_ENTRIES_MAX - 1);
    const struct ox_gap *gap = ox_gaps_from(&k->lost, (struct ox_pos){k->open_id, k->read.first});
    if (k->part == SCAN_DATA && gap && gap->ledger == k->open_id) {
        if (gap->first <= k->read.first) {
            k->read.first = gap->last + 1;
            return OX_GOTO(s, scan_entries);
        }
        k->read.last = OX_MIN(k->read.last, gap->first - 1);
    }
    k->read.bytes_max = SCAN_READ_BYTES;
    ox_seq_bind(s, &k->read.op, "mledger.transactions.read");
    ox_ledger_read(k->open.ledger, &k->read);
    return OX_WAIT(s, scan_entries_read);
}

static ox_step scan_entries_read(struct ox_seq *s)
{
    struct scan *k = scan_of(s);
    enum ox_err err = s->err;
    for (size_t i = 0; i < k->read.count && err == OX_OK; i++)
        err = scan_take_entry(k, k->read.entries[i]);
    k->read.first += (int64_t)k->read.count;
    ox_read_fini(&k->read);
    if (err == OX_OK)
        return OX_GOTO(s, scan_entries);
    ox_ledger_release(k->open.ledger);
    return scan_failed(k, err);
}

static void scan_begin(struct ox_ml_factory *f, struct ml_transactions *t);

static void scan_done(struct ox_seq *s, enum ox_err err)
{
    struct scan *k = scan_of(s);
    if (err != OX_OK && k->log < k->logs.count)
        ox_warn(k->factory->log, "mledger.transactions.unreadable", "path=%s/%s error=%s hint=" OX_LOG_Q,
                k->state->path, k->logs.names[k->log], ox_err_name(err),
                "no topic of the namespace loads until this log can be read: " OX_REMEDY_GIVE_UP
                "; " OX_SNAPSHOTS_LOSS);
    struct ml_transactions *t = k->state;
    transactions_clear(err == OX_OK ? &t->names : &k->names);
    if (err == OX_OK)
        t->names = k->names;
    t->scanning = false;
    t->filled = err == OX_OK;
    t->known = err == OX_OK && !k->guest;
    if (t->known)
        ox_list_splice(&k->waiting, &t->waiting);
    ox_op_finish_all(&k->waiting, err);
    if (!ox_list_empty(&t->waiting))
        scan_begin(k->factory, t);
    ox_meta_names_free(k->logs.names, k->logs.count);
    ox_record_free(k->record);
    ox_gaps_fini(&k->lost);
    ox_arena_fini(&k->arena);
    ox_free(k);
}

static void scan_begin(struct ox_ml_factory *f, struct ml_transactions *t)
{
    struct scan *k = ox_malloc(sizeof *k);
    *k = (struct scan){.factory = f, .state = t, .record = ox_record_new()};
    ox_list_init(&k->waiting);
    ox_arena_init(&k->arena, SCAN_ARENA_BYTES);
    t->scanning = true;
    ox_seq_start(&k->seq, f->loop, "mledger.transactions", scan_start, scan_done);
}

// ---- namespaces

struct ml_transactions *ml_transactions_get(struct ox_ml_factory *f, const char *log)
{
    char *path = ox_asprintf("/managed-ledgers/%.*s", (int)(strrchr(log, '/') - log), log);
    struct ox_map_node *node = ox_map_find_str(&f->transactions, path);
    if (node) {
        ox_free(path);
        return CONTAINER_OF(node, struct ml_transactions, by_path);
    }
    struct ml_transactions *t = ox_malloc(sizeof *t);
    t->path = path;
    ox_list_init(&t->waiting);
    ox_map_put_str(&f->transactions, &t->by_path, path);
    return t;
}

// A scan that is under way may have read too early, so the operation waits for the next one.
void ml_transactions_load(struct ox_ml_factory *f, struct ox_op *op, struct ml_transactions *t)
{
    ox_op_begin(op);
    if (t->known && !ox_ml_is_guest(f)) {
        ox_op_finish(op, OX_OK);
        return;
    }
    ox_list_push_back(&t->waiting, &op->link);
    if (!t->scanning)
        scan_begin(f, t);
}

void ox_ml_admit_prepare(struct ox_ml_factory *f, struct ox_op *op, const char *ns)
{
    char *log = ox_asprintf("%s/persistent/", ns);
    struct ml_transactions *t = ml_transactions_get(f, log);
    ox_free(log);
    t->wants_all = true;
    ml_transactions_load(f, op, t);
}

void ml_transactions_fini(struct ox_ml_factory *f)
{
    OX_MAP_EACH_OF(&f->transactions, struct ml_transactions, by_path, t) {
        transactions_clear(&t->names);
        ox_map_remove(&f->transactions, &t->by_path);
        ox_free(t->path);
        ox_free(t);
    }
}
