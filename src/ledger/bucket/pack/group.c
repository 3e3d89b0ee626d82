// group.c - repacks a group in four stages: read the nodes, fetch the ranges, upload the chunks, record them.
#include "ledger/bucket/pack/group.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/sets/search.h"
#include "io/fan.h"
#include "ledger/bucket/core/note.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/pack/chunk.h"

#define NODES_AT_ONCE 32u
#define RANGES_AT_ONCE 24u
#define CHUNKS_AT_ONCE_MIN 4u
#define CHUNKS_AT_ONCE_MAX 24u
#define READ_BACK_BYTES (64u << 20) // for the chunks that are being compared

struct packer;

// A ledger of the group.
struct member {
    struct packer *packer;
    struct bp_piece piece;    // reduced to the extents that need a chunk
    struct bp_edit edit;      // its node, as read before the uploads, until the chunks are recorded
    int64_t basis;            // see bp_chunks_record
    struct bp_extents blocks; // to record
    bool interrupted;         // one of its chunks has failed, so the later ones cannot be recorded
};

// The part of a journal object that the group needs.
struct range {
    struct packer *packer;
    uint32_t object, from, to;
    struct bp_get get;
};

// A chunk to make.
struct task {
    struct member *member;
    size_t from, to; // indexes of the member's extents
    struct bp_chunk chunk;
    struct ox_op op;
    bool stored;
};

struct packer {
    struct bp_job job;
    struct bp_index *index;
    struct bp_group *group;
    enum ox_err err; // the failure to report
    struct ox_fan fan;
    struct member *members;
    struct range *ranges; // sorted by object
    struct task *tasks;
    size_t member_count, range_count, task_count, task_cap;
};

static struct packer *packer_of(struct ox_fan *fan)
{
    return CONTAINER_OF(fan, struct packer, fan);
}

static bool packer_is_given_up(const struct packer *k, uint32_t object)
{
    return bp_journal_node_is_lost(&k->index->state, object);
}

// Notes an item's outcome. Damage and conflicts concern single ledgers, so the others go on.
static void packer_item_done(struct packer *k, enum ox_err err, const char *why)
{
    bool local = err == OX_E_CORRUPT || err == OX_E_CONFLICT;
    if (err != OX_OK && (k->err == OX_OK || !local)) {
        k->err = err;
        snprintf(k->group->why, sizeof k->group->why, "%s", why);
    }
    ox_fan_done(&k->fan, local ? OX_OK : err);
}

static void member_done(struct member *m, enum ox_err err)
{
    char why[BP_WHY_BYTES];
    snprintf(why, sizeof why, "the node of ledger %" PRId64 ": %.100s", m->piece.ledger.id, ox_err_text(err));
    packer_item_done(m->packer, err == OX_E_NO_LEDGER ? OX_OK : err, why);
}

// ---- the nodes

static bool extent_is_void(const struct bp_extent *e, const struct bp_node *node)
{
    switch (node->state) {
    case BP_OPEN: return false;
    case BP_FENCED: return e->object > node->cut;
    case BP_CLOSED: return e->first > node->last_entry;
    case BP_DELETING: break;
    }
    return true;
}

// Keeps the extents that are neither packed nor void. They must be the journal's next ones after the ledger's chunks:
// whatever a chunk has passed counts as packed from then on.
static enum ox_err member_select(struct member *m)
{
    struct bp_extents *extents = &m->piece.extents;
    m->basis = bp_extents_end(&m->edit.node.packed);
    bp_extents_drop(extents, bp_extents_seek(extents, m->basis));
    while (extents->count > 0 && extent_is_void(&extents->items[extents->count - 1], &m->edit.node))
        extents->count--;
    if (extents->count == 0 || m->packer->group->damaged)
        return OX_OK;
    if (extents->items[0].first < m->basis)
        return OX_E_CORRUPT;
    const struct bp_trail *trail = bp_index_find(m->packer->index, m->piece.ledger.nonce);
    size_t next = trail ? bp_extents_seek(&trail->extents, m->basis) : 0;
    bool follows = trail && next < trail->extents.count && trail->extents.items[next].first == extents->items[0].first;
    const struct bp_extents *tail = &m->edit.node.tail; // which also has the extents in a hole
    follows |= tail->count > 0 && tail->items[0].first == extents->items[0].first;
    return follows ? OX_OK : OX_E_CONFLICT;
}

// A ledger's node is created before its first append, so a ledger without one has been deleted. This read cannot lag
// behind the read of the journal's head, because the metadata store syncs whenever it connects to a server.
static void member_node_read(struct ox_op *op)
{
    struct member *m = CONTAINER_OF(op, struct member, edit.op);
    enum ox_err err = op->err == OX_OK ? member_select(m) : op->err;
    bp_extents_fini(&m->edit.node.packed);
    bp_extents_fini(&m->edit.node.tail);
    if (err != OX_OK)
        m->piece.extents.count = 0;
    member_done(m, err);
}

static void member_read_node(struct ox_fan *fan, size_t item)
{
    struct packer *k = packer_of(fan);
    struct member *m = &k->members[item];
    ox_op_init(&m->edit.op, fan->op.loop, member_node_read, "bucket.group.node");
    bp_edit(k->job.place, &m->edit, m->piece.ledger, NULL);
}

// ---- the ranges

static void ranges_plan(struct packer *k)
{
    uint32_t low = UINT32_MAX, high = 0;
    for (const struct member *m = k->members; m < k->members + k->member_count; m++) {
        const struct bp_extents *extents = &m->piece.extents;
        low = extents->count ? OX_MIN(low, extents->items[0].object) : low;
        high = extents->count ? OX_MAX(high, extents->items[extents->count - 1].object) : high;
    }
    if (low > high)
        return;
    k->ranges = ox_calloc((size_t)(high - low) + 1, sizeof *k->ranges);
    for (const struct member *m = k->members; m < k->members + k->member_count; m++) {
        for (size_t i = 0; i < m->piece.extents.count; i++) {
            const struct bp_extent *e = &m->piece.extents.items[i];
            struct range *r = &k->ranges[e->object - low];
            r->from = r->packer ? OX_MIN(r->from, e->offset) : e->offset;
            r->to = OX_MAX(r->to, e->offset + e->bytes);
            r->object = e->object;
            r->packer = k;
        }
    }
    for (size_t i = 0; i <= high - low; i++)
        if (k->ranges[i].packer)
            k->ranges[k->range_count++] = k->ranges[i];
}

static void range_fetched(struct ox_op *op)
{
    struct range *r = CONTAINER_OF(op, struct range, get.op);
    enum ox_err missing = packer_is_given_up(r->packer, r->object) ? OX_OK : OX_E_CORRUPT;
    packer_item_done(r->packer, op->err == OX_E_NOT_FOUND ? missing : op->err, r->get.why);
}

static void range_fetch(struct ox_fan *fan, size_t item)
{
    struct packer *k = packer_of(fan);
    struct range *r = &k->ranges[item];
    r->get.traffic = k->group->damaged ? OX_BUCKET_READ : OX_BUCKET_BACKGROUND;
    bp_journal_key(r->get.key, k->index->journal, r->object);
    ox_op_init(&r->get.op, fan->op.loop, range_fetched, "bucket.group.range");
    bp_get_range(k->job.place, &r->get, r->from, r->to - r->from);
}

static const struct range *ranges_get(const struct packer *k, uint32_t object)
{
    return &k->ranges[OX_LOWER_BOUND(i, k->range_count, k->ranges[i].object < object)];
}

// The bytes of an extent, with zeros for those that its object lacks. The caller owns the result.
static struct ox_buf ranges_cut(const struct packer *k, const struct bp_extent *e)
{
    const struct range *r = ranges_get(k, e->object);
    size_t from = e->offset - r->from;
    if (from + e->bytes <= r->get.data.len)
        return ox_buf_sub(r->get.data, from, e->bytes);
    uint8_t *to;
    struct ox_buf padded = ox_buf_new(e->bytes, &to);
    memset(to, 0, e->bytes);
    if (from < r->get.data.len)
        memcpy(to, r->get.data.data + from, r->get.data.len - from);
    return padded;
}

static void ranges_check(const struct packer *k, const struct bp_piece *piece)
{
    for (size_t i = 0; i < piece->extents.count; i++) {
        const struct bp_extent *e = &piece->extents.items[i];
        struct ox_buf records = ranges_cut(k, e);
        if (!packer_is_given_up(k, e->object) && !bp_records_valid(records, piece->ledger.nonce, e))
            (void)ox_ranges_add(k->group->damaged, e->object, e->object);
        ox_buf_unref(&records);
    }
}

static void ranges_fini(struct packer *k)
{
    while (k->range_count > 0)
        ox_buf_unref(&k->ranges[--k->range_count].get.data);
}

// ---- the chunks

// Returns the size of the largest chunk. A damaged length hides the rest of its block, so a chunk ends after an extent
// that was given up.
static uint64_t tasks_plan(struct packer *k, struct member *m)
{
    const struct bp_extents *extents = &m->piece.extents;
    uint64_t largest = 0;
    for (size_t from = 0, to; from < extents->count; from = to) {
        uint64_t bytes = extents->items[from].bytes;
        for (to = from + 1; to < extents->count && bytes < k->job.place->config.chunk_bytes; to++) {
            const struct bp_extent *previous = &extents->items[to - 1];
            if (extents->items[to].first != bp_extent_end(previous) || packer_is_given_up(k, previous->object))
                break;
            bytes += extents->items[to].bytes;
        }
        *OX_APPEND(k->tasks, k->task_count, k->task_cap) = (struct task){.member = m, .from = from, .to = to};
        largest = OX_MAX(largest, bytes);
    }
    return largest;
}

// The records must be intact. A rescue object can have an extent that is too large for one block.
static void task_add_split(struct task *t, int64_t first, struct ox_buf give_records)
{
    uint32_t block_bytes = t->member->packer->job.place->config.block_bytes;
    for (size_t from = 0, to = 0; from < give_records.len; from = to) {
        uint32_t count = 0;
        for (; to < give_records.len && to - from < BP_EXTENT_BYTES_FULL; count++)
            to += bp_record_bytes(give_records, to);
        bp_chunk_add(&t->chunk, block_bytes, first, count, ox_buf_sub(give_records, from, to - from));
        first += count;
    }
    ox_buf_unref(&give_records);
}

// False if the extent's records are missing or damaged. Those of an object that was given up are copied as they are, so
// that its intact entries stay readable and the others still read as damaged.
static bool task_add(struct task *t, const struct bp_extent *e)
{
    const struct packer *k = t->member->packer;
    struct ox_buf records = ranges_cut(k, e);
    if (!packer_is_given_up(k, e->object) && !bp_records_valid(records, t->member->piece.ledger.nonce, e)) {
        snprintf(t->chunk.why, sizeof t->chunk.why, "object %s is damaged in ledger %" PRId64,
                 ranges_get(k, e->object)->get.key, t->member->piece.ledger.id);
        ox_buf_unref(&records);
        return false;
    }
    if (e->bytes > BP_EXTENT_BYTES_FULL && !packer_is_given_up(k, e->object))
        task_add_split(t, e->first, records);
    else
        bp_chunk_add(&t->chunk, k->job.place->config.block_bytes, e->first, e->count, records);
    return true;
}

static void task_done(struct ox_op *op)
{
    struct task *t = CONTAINER_OF(op, struct task, op);
    t->stored = op->err == OX_OK;
    t->member->interrupted |= !t->stored;
    packer_item_done(t->member->packer, op->err, t->chunk.why);
}

static void task_start(struct ox_fan *fan, size_t item)
{
    struct packer *k = packer_of(fan);
    struct task *t = &k->tasks[item];
    struct member *m = t->member;
    ox_op_init(&t->op, fan->op.loop, task_done, "bucket.group.chunk");
    for (size_t i = t->from; i < t->to && !m->interrupted; i++)
        m->interrupted = !task_add(t, &m->piece.extents.items[i]);
    if (m->interrupted)
        ox_op_complete(&t->op, OX_E_CORRUPT);
    else
        bp_chunk_upload(k->job.place, &t->op, &t->chunk, m->piece.ledger, &m->edit.node.custom, true);
}

// Each ledger records its chunks up to the first that was not stored.
static void tasks_collect(struct packer *k)
{
    bool in_order = true;
    for (size_t i = 0; i < k->task_count; i++) {
        struct task *t = &k->tasks[i];
        in_order = (in_order || t->from == 0) && t->stored;
        for (size_t b = 0; in_order && b < t->chunk.blocks.count; b++)
            bp_extents_add(&t->member->blocks, t->chunk.blocks.items[b]);
        bp_chunk_fini(&t->chunk);
    }
}

// ---- the records

static enum ox_err member_record_change(struct bp_edit *e)
{
    const struct member *m = CONTAINER_OF(e, struct member, edit);
    return bp_chunks_record(e, m->basis, &m->blocks);
}

static void member_recorded(struct ox_op *op)
{
    struct member *m = CONTAINER_OF(op, struct member, edit.op);
    if (op->err == OX_OK && m->blocks.count > 0)
        OX_CRASHPOINT(op->loop, "bucket.repack.after_record");
    if (op->err == OX_E_NO_LEDGER && m->packer->group->orphans)
        bp_chunks_add_keys(m->packer->group->orphans, m->piece.ledger, &m->blocks);
    bp_node_fini(&m->edit.node);
    member_done(m, op->err);
}

static void member_record(struct ox_fan *fan, size_t item)
{
    struct packer *k = packer_of(fan);
    struct member *m = &k->members[item];
    ox_op_init(&m->edit.op, fan->op.loop, member_recorded, "bucket.group.record");
    if (m->edit.node.state == BP_DELETING) // the trim may take its beginning before its delete has stored this note
        bp_note(k->job.place, &m->edit.op, (struct bp_key){BP_KEY_DELETED, .ledger = m->piece.ledger});
    else if (m->blocks.count == 0)
        ox_op_complete(&m->edit.op, OX_OK);
    else
        bp_edit(k->job.place, &m->edit, m->piece.ledger, member_record_change);
}

// ---- the stages

static ox_step packer_end(struct ox_seq *s)
{
    return OX_FINISH(s, ((struct packer *)bp_job_of(s))->err);
}

static ox_step packer_record(struct ox_seq *s)
{
    struct packer *k = bp_job_of(s);
    OX_CRASHPOINT(s->loop, "bucket.repack.after_upload");
    tasks_collect(k);
    ranges_fini(k);
    ox_seq_bind(s, &k->fan.op, "bucket.group.records");
    ox_fan_start(&k->fan, k->member_count, NODES_AT_ONCE, OX_FAN_STOP, member_record);
    return OX_WAIT(s, packer_end);
}

static ox_step packer_upload(struct ox_seq *s)
{
    struct packer *k = bp_job_of(s);
    uint64_t largest = 1;
    for (size_t i = 0; i < k->member_count; i++) {
        uint64_t bytes = tasks_plan(k, &k->members[i]);
        largest = OX_MAX(largest, bytes);
    }
    size_t width = OX_MAX(CHUNKS_AT_ONCE_MIN, OX_MIN(READ_BACK_BYTES / largest, CHUNKS_AT_ONCE_MAX));
    ox_seq_bind(s, &k->fan.op, "bucket.group.chunks");
    ox_fan_start(&k->fan, k->task_count, width, OX_FAN_STOP, task_start);
    return OX_WAIT(s, packer_record);
}

static ox_step packer_check(struct ox_seq *s)
{
    const struct packer *k = bp_job_of(s);
    for (size_t i = 0; i < k->member_count; i++)
        ranges_check(k, &k->members[i].piece);
    return OX_FINISH(s, OX_OK);
}

static ox_step packer_fetch(struct ox_seq *s)
{
    struct packer *k = bp_job_of(s);
    ranges_plan(k);
    ox_seq_bind(s, &k->fan.op, "bucket.group.ranges");
    ox_fan_start(&k->fan, k->range_count, RANGES_AT_ONCE, OX_FAN_STOP, range_fetch);
    return k->group->damaged ? OX_THEN(s, packer_check) : OX_THEN(s, packer_upload);
}

static ox_step packer_begin(struct ox_seq *s)
{
    struct packer *k = bp_job_of(s);
    ox_seq_bind(s, &k->fan.op, "bucket.group.nodes");
    ox_fan_start(&k->fan, k->member_count, NODES_AT_ONCE, OX_FAN_STOP, member_read_node);
    return OX_THEN(s, packer_fetch);
}

static void packer_fini(struct bp_job *job)
{
    struct packer *k = CONTAINER_OF(job, struct packer, job);
    ranges_fini(k);
    for (struct member *m = k->members; m < k->members + k->member_count; m++) {
        bp_extents_fini(&m->piece.extents);
        bp_extents_fini(&m->blocks);
        bp_node_fini(&m->edit.node);
    }
    ox_free(k->members);
    ox_free(k->ranges);
    ox_free(k->tasks);
}

void bp_group_repack(struct bp_index *index, struct bp_group *group)
{
    OX_ASSERT(group->count > 0);
    struct packer *k = bp_job_start(index->place, sizeof *k, &group->op, "bucket.group", packer_begin, packer_fini);
    k->index = index;
    k->group = group;
    k->member_count = group->count;
    k->members = ox_calloc(group->count, sizeof *k->members);
    for (size_t i = 0; i < group->count; i++)
        k->members[i] = (struct member){.packer = k, .piece = group->pieces[i]};
    group->count = 0;
    group->why[0] = 0;
}
