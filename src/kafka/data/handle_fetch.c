// handle_fetch.c - Fetch: open the partitions, read them in waves that fit the response, then answer or wait.
#include "kafka/data/rewind.h"
#include "kafka/log/mirrored.h"
#include "kafka/quotas/throttle.h"
#include "kafka/security/permit.h"
#include "kafka/server/pacing.h"
#include "kafka/server/uses.h"

#define RESPONSE_BYTES_MAX (16 << 20)
#define SMALL_RESPONSE_BYTES (1 << 20)
#define WAVE_READS_MAX 32          // each may return one batch beyond its share
#define NEARLY_FULL_FROM (1 << 20) // smaller responses are filled to the last batch
#define RETRY_MS 500               // after a storage error
#define RESTING_PARTS_PER_WORK 4
#define NOTE_EVERY_NS (30 * OX_SEC) // that a consumer polls its quiet topics
#define WITH_PULSAR_MARKERS 11
#define WITH_STORAGE_ERROR 6

struct fetch {
    struct ox_seq seq;
    struct ox_kafka_request *r;
    const struct oxk_fetch_request *request;
    struct fetch_session *session;
    struct ox_timer deadline;
    struct ox_kafka_pace pace;
    struct ox_reservation reservation;
    size_t pending;                    // opens or reads
    size_t reads;                      // started or noted since its last turn at the gate
    struct ox_link *visited;           // in session->active: the last part of the finished waves
    struct ox_link *wave;              // the last part of the running wave
    const struct ox_map_node *unnoted; // in session->topics: the next for fetch_note_topics
    size_t bytes, bytes_max;
    size_t quota_bytes;       // what the client's quota allows
    size_t empty_bytes;       // of those, in partitions that return no record: they do not count towards min_bytes
    struct ox_buf no_records; // what an empty list points to: some clients cannot read a null one
    uint64_t pause_ns;        // since the last response of its session; UINT64_MAX if there was none
    uint64_t until_ns;        // for its reads: the end of max_wait_ms, or later if this attempt has only just begun
    bool urgent;              // answer without waiting for more
    bool is_short;            // this attempt got less room than it wanted
    bool is_late;             // one of its reads was, so no further wave starts
    bool was_refused;         // it has waited for its turn after a refused read
    bool changed;             // a change has happened during this attempt
};

static struct fetch *fetch_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct fetch, seq);
}

static void fetch_proceed(struct ox_kafka_request *r)
{
    struct fetch *f = r->state;
    if (ox_seq_sleeping(&f->seq))
        ox_seq_wake(&f->seq, OX_OK);
    else
        ox_seq_resume(&f->seq, OX_OK);
}

// The consumer pays for the next attempt, and not the producer that has caused it.
static void fetch_wake(struct ox_kafka_request *r)
{
    struct fetch *f = r->state;
    f->changed = true;
    if (ox_seq_sleeping(&f->seq))
        ox_kafka_run_as_client(r, fetch_proceed);
}

static void fetch_granted(struct ox_reservation *reservation)
{
    ox_seq_wake(&CONTAINER_OF(reservation, struct fetch, reservation)->seq, OX_OK);
}

static void fetch_hurry(struct ox_kafka_request *r)
{
    struct fetch *f = r->state;
    f->urgent = true;
    fetch_wake(r);
}

static void fetch_deadline(struct ox_timer *timer)
{
    fetch_hurry(CONTAINER_OF(timer, struct fetch, deadline)->r);
}

static void fetch_join(struct fetch *f)
{
    if (--f->pending == 0)
        ox_kafka_run_as_client(f->r, fetch_proceed);
}

// ---- one partition

static int64_t part_limit(const struct fetch *f, const struct fetch_part *part)
{
    return f->request->isolation_level ? part->target.partition->stable : part->target.partition->high;
}

static bool part_is_open(const struct fetch_part *part)
{
    return part->target.partition && part->target.partition->topic->state == OX_TOPIC_OPEN;
}

static bool part_is_beyond_end(const struct fetch_part *part)
{
    return part->wanted.fetch_offset > part->target.partition->end;
}

static void part_opened(struct ox_kafka_target *t)
{
    struct fetch_part *part = CONTAINER_OF(t, struct fetch_part, target);
    if (t->partition) {
        ox_partition_watch(t->partition, &part->watch);
        part->session->note_due_ns = 0;
    }
    fetch_join(part->session->request->state);
}

static bool part_may_be_stale(const struct fetch_part *part)
{
    return ox_owners_may_be_stale(&part->target.server->shard->owners);
}

// The consumer may have its offset from a later owner. So without the lease, the part pauses instead of resetting it.
static bool part_withholds_reset(struct fetch_part *part)
{
    if (!part_may_be_stale(part))
        return false;
    part->target.error = OX_KAFKA_NONE;
    part->diverging = (struct oxk_fetch_response_diverging_epoch){-1, -1};
    part->retry_ns = ox_now_ns(part->target.server->shard->loop) + RETRY_MS * OX_MS;
    return true;
}

// False if the partition has an error or a diverging epoch to report instead of records.
static bool part_check(struct fetch_part *part)
{
    struct ox_kafka_target *t = &part->target;
    const struct oxk_fetch_request_partition *in = &part->wanted;
    part->diverging = (struct oxk_fetch_response_diverging_epoch){-1, -1};
    if (!t->error) // the request may have waited since fetch_open, or the part may have become active since
        t->error = ox_kafka_permit_topic(part->session->request, t->name, t->id);
    if (!t->error && !part_is_open(part))
        t->error = OX_KAFKA_NOT_LEADER_OR_FOLLOWER;
    if (!ox_kafka_target_check_epoch(t, in->current_leader_epoch))
        return false;
    int32_t epoch = in->last_fetched_epoch;
    int64_t end = epoch < 0 ? t->partition->end : ox_partition_epoch_end(t->partition, &epoch);
    bool is_old = rewind_is_due(part);
    if (!is_old && part_is_beyond_end(part) && (ox_partition_end_is_open(t->partition, end) || rewind_is_coming(part)))
        return true;
    if (ox_partition_refuses_read(t->partition, in->fetch_offset)) {
        t->error = OX_KAFKA_POLICY_VIOLATION;
        return false;
    }
    if (is_old || in->fetch_offset < t->partition->start || end < 0 || (epoch < 0 && in->fetch_offset > end))
        t->error = OX_KAFKA_OFFSET_OUT_OF_RANGE;
    else if (epoch < in->last_fetched_epoch || in->fetch_offset > end)
        part->diverging = (struct oxk_fetch_response_diverging_epoch){epoch, end};
    return (!t->error && part->diverging.end_offset < 0) || part_withholds_reset(part);
}

static void part_read_done(struct ox_op *op)
{
    struct fetch_part *part = CONTAINER_OF(op, struct fetch_part, read.op);
    bool is_refused = op->err == OX_E_BUSY && part->read.reservation->refused;
    part->target.error = ox_kafka_partition_error(is_refused ? OX_OK : op->err);
    if (op->err == OX_E_NO_ENTRY && !part_may_be_stale(part))
        part->target.error = OX_KAFKA_OFFSET_OUT_OF_RANGE;
    if (part->target.error == OX_KAFKA_KAFKA_STORAGE_ERROR)
        part->retry_ns = ox_now_ns(op->loop) + RETRY_MS * OX_MS;
    fetch_join(part->session->request->state);
}

static size_t part_share(const struct fetch_part *part, size_t room)
{
    return OX_MIN(room, (size_t)OX_MAX(part->wanted.partition_max_bytes, 0));
}

// The memory that a read is expected to take. It returns a whole batch, however small its share is.
static size_t part_cost(const struct fetch_part *part, size_t share)
{
    const struct ox_mledger *ml = part->target.partition->topic->ml;
    return OX_MAX(OX_MAX(share, 1), (size_t)(ml->total_bytes / OX_MAX(ml->total_entries, 1)));
}

// The Java consumer repeats a failed Fetch at once, so a damaged entry would be read and logged thousands of times a second.
// The part has no records during a pause instead, and a long poll ends with that pause.
static bool part_pauses(struct fetch *f, const struct fetch_part *part)
{
    uint64_t now_ns = part->retry_ns ? ox_now_ns(f->r->loop) : 0;
    if (now_ns < part->retry_ns && f->request->max_wait_ms > RETRY_MS && ox_timer_started(&f->deadline))
        ox_timer_start(&f->deadline, part->retry_ns - now_ns);
    return now_ns < part->retry_ns;
}

// Starts a read if there is something to read, and returns how much of `room` it may take.
static size_t part_read(struct fetch *f, struct fetch_part *part, size_t room)
{
    if (!part_check(part)) {
        f->urgent = true;
        return 0;
    }
    struct ox_partition *p = part->target.partition;
    int64_t limit = part_limit(f, part);
    size_t share = part_share(part, room);
    part->seen_bytes = p->bytes;
    part->seen_stable = limit < p->end ? limit : -1;
    if (part->wanted.fetch_offset >= limit || (share == 0 && f->bytes > 0) || !f->reservation.bytes || part_pauses(f, part))
        return 0;
    part->read = (struct ox_partition_read){.offset = part->wanted.fetch_offset,
                                            .limit = limit,
                                            .bytes_max = share,
                                            .until_ns = f->until_ns,
                                            .covers_tail = true,
                                            .cached = true,
                                            .reservation = &f->reservation};
    f->pending++;
    f->reads++;
    ox_op_init(&part->read.op, f->r->loop, part_read_done, "kafka.fetch");
    ox_partition_read(p, &part->read);
    return OX_MIN(room, part_cost(part, share));
}

static bool batch_is_pulsar_marker(struct ox_buf bytes)
{
    struct ox_kbatch batch;
    return !ox_kbatch_parse(ox_span_of_buf(bytes), &batch) && batch.attributes & OX_KBATCH_CONTROL && batch.producer_id < 0;
}

// Some older clients deliver control records to the application, so they get a gap in place of Pulsar's markers. If
// markers fill a whole response, the last one stays: without it, the client could not advance.
static void part_hide_markers(const struct fetch *f, struct ox_partition_read *read)
{
    size_t kept = 0;
    for (size_t i = 0; i < read->count; i++) {
        bool is_needed = kept == 0 && i + 1 == read->count && read->next < read->limit && f->bytes == 0;
        if (is_needed || !batch_is_pulsar_marker(read->batches[i])) {
            read->batches[kept++] = read->batches[i];
            continue;
        }
        read->bytes -= read->batches[i].len;
        read->records--;
        ox_buf_unref(&read->batches[i]);
    }
    read->count = kept;
    if (kept == 0)
        ox_partition_read_fini(read);
}

// Only the first batch of a response may exceed the limits.
static void part_accept(struct fetch *f, struct fetch_part *part)
{
    struct ox_partition_read *read = &part->read;
    f->urgent |= part->target.error || (read->count && read->next < read->limit);
    if (f->r->version < WITH_PULSAR_MARKERS)
        part_hide_markers(f, read);
    if (read->count == 0)
        return;
    bool overflows = f->bytes + read->bytes > f->bytes_max;
    if (f->bytes > 0 && (overflows || (int64_t)read->bytes > part->wanted.partition_max_bytes)) {
        ox_partition_read_fini(read);
        f->urgent = true;
    }
    f->bytes += read->bytes;
    f->empty_bytes += read->records ? 0 : read->bytes;
    f->is_late |= part_is_open(part) && ox_partition_read_is_late(part->target.partition, read);
    if (overflows)
        f->bytes_max = 0;
}

static bool part_has_news(const struct fetch_part *part)
{
    const struct ox_partition *p = part->target.partition;
    return part->target.error || part->read.count || part->diverging.end_offset >= 0 || part->told_end != p->high ||
           part->told_stable != p->stable || part->told_start != p->start;
}

static void part_describe(struct fetch *f, struct fetch_part *part, struct oxk_fetch_response_partition *out)
{
    struct ox_kafka_request *r = f->r;
    struct oxk_fetch_response *response = r->response;
    struct ox_partition *p = part->target.error ? NULL : part->target.partition;
    out->partition_index = part->target.index;
    out->error_code = part->target.error;
    if (out->error_code == OX_KAFKA_KAFKA_STORAGE_ERROR && r->version < WITH_STORAGE_ERROR)
        out->error_code = OX_KAFKA_NOT_LEADER_OR_FOLLOWER;
    out->high_watermark = part->told_end = p ? p->high : -1;
    out->last_stable_offset = part->told_stable = p ? p->stable : -1;
    out->log_start_offset = part->told_start = p ? p->start : -1;
    out->diverging_epoch = part->diverging;
    out->records = (struct ox_kafka_records){part->read.count ? part->read.batches : &f->no_records, part->read.count};
    out->aborted_transactions = NULL;
    KAFKA_HINT_LEADER(r, response, out, &part->target);
    if (!part->read.count) // fetch_note_records has noted the others
        rewind_note(part);
    if (p)
        ox_partition_count_sent(p, &part->read);
    if (p && f->request->isolation_level)
        OX_KAFKA_ARRAY(&r->arena, out, aborted_transactions, part->read.aborted.count);
    for (size_t i = 0; out->aborted_transactions && i < out->n_aborted_transactions; i++) {
        out->aborted_transactions[i].producer_id = part->read.aborted.items[i].producer_id;
        out->aborted_transactions[i].first_offset = part->read.aborted.items[i].first_offset;
    }
}

// Repeats what the last response said. Any change of the partition would have made the part active.
static void part_describe_resting(struct fetch *f, const struct fetch_part *part, struct oxk_fetch_response_partition *out)
{
    out->partition_index = part->wanted.partition;
    out->high_watermark = part->told_end;
    out->last_stable_offset = part->told_stable;
    out->log_start_offset = part->told_start;
    out->records = (struct ox_kafka_records){&f->no_records, 0};
    out->aborted_transactions = NULL;
    if (f->request->isolation_level)
        OX_KAFKA_ARRAY(&f->r->arena, out, aborted_transactions, 0);
}

// ---- the request

static ox_step fetch_reserve(struct ox_seq *s);
static ox_step fetch_queue(struct ox_seq *s);
static ox_step fetch_read(struct ox_seq *s);
static ox_step fetch_collect(struct ox_seq *s);
static ox_step fetch_wait(struct ox_seq *s);

static size_t fetch_bytes_max(const struct fetch *f)
{
    size_t wanted = OX_MIN((size_t)OX_MAX(f->request->max_bytes, 0), f->quota_bytes);
    return OX_MIN(wanted, (size_t)RESPONSE_BYTES_MAX);
}

static void fetch_rewind(struct fetch *f)
{
    f->bytes = f->empty_bytes = 0;
    f->is_late = false;
    f->bytes_max = fetch_bytes_max(f);
    f->visited = f->wave = &f->session->active.head;
}

static void fetch_drop_records(struct fetch *f)
{
    OX_LIST_EACH_OF(&f->session->active, struct fetch_part, active, part)
        ox_partition_read_fini(&part->read);
}

// A partition that has closed is opened again: an unload is invisible, and a transfer ends with the new leader known.
static ox_step fetch_open(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    f->changed = f->is_short = false;
    fetch_session_follow_permissions(f->session);
    fetch_rewind(f);
    f->pending = 1;
    OX_LIST_EACH_OF(&f->session->active, struct fetch_part, active, part) {
        part->target.error = ox_kafka_permit_topic(f->r, part->target.name, part->target.id);
        if (part->target.error || part_is_open(part))
            continue;
        fetch_part_release(part);
        f->pending++;
        part->target.ready = part_opened;
        ox_kafka_target_open(&part->target);
    }
    return --f->pending ? OX_WAIT(s, fetch_reserve) : OX_GOTO(s, fetch_reserve);
}

// No read starts without room for its result.
static ox_step fetch_reserve(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    size_t wanted = 0, batch = 0;
    OX_LIST_EACH_OF(&f->session->active, struct fetch_part, active, part) {
        if (part->target.error || !part_is_open(part) || part->wanted.fetch_offset >= part_limit(f, part))
            continue;
        if (wanted >= f->bytes_max) // it is not in the first wave
            ox_partition_expect_read(part->target.partition, part->wanted.fetch_offset);
        wanted += part_cost(part, part_share(part, f->bytes_max));
        batch = OX_MAX(batch, part_cost(part, 0));
    }
    if (wanted == 0)
        return OX_GOTO(s, fetch_read);
    wanted = OX_MAX(OX_MIN(wanted, f->bytes_max), batch);
    size_t least = OX_MAX(OX_MIN(wanted, (size_t)SMALL_RESPONSE_BYTES), batch);
    if (!ox_reservation_take(&f->reservation, &f->r->server->shard->mledgers->egress, least, wanted))
        return OX_GOTO(s, fetch_queue);
    f->is_short = f->reservation.bytes < wanted;
    if (f->is_short)
        f->bytes_max = OX_MIN(f->bytes_max, f->reservation.bytes);
    return OX_GOTO(s, fetch_read);
}

// The deadline does not end this wait, since the consumer would lose its turn. A canceled request reads nothing.
static ox_step fetch_queue(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    if (ox_reservation_waits(&f->reservation) && !f->r->canceled)
        return OX_SLEEP(s, OX_FOREVER, fetch_queue);
    bool must_open = false; // a load may hang, so it must not keep the reservation
    OX_LIST_EACH_OF(&f->session->active, const struct fetch_part, active, part)
        must_open |= !part->target.error && !part_is_open(part);
    if (must_open || f->r->canceled)
        ox_reservation_release(&f->reservation);
    if (must_open && !f->r->canceled)
        return OX_GOTO(s, fetch_open);
    fetch_rewind(f);
    f->is_short = true;
    f->bytes_max = OX_MIN(f->bytes_max, f->reservation.bytes);
    return OX_GOTO(s, fetch_read);
}

// A read was refused. The request gives everything back while it waits for its turn.
static ox_step fetch_retry(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    f->was_refused = true;
    fetch_drop_records(f);
    ox_reservation_retry(&f->reservation);
    return OX_GOTO(s, fetch_queue);
}

static ox_step fetch_read(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    if (f->wave == &f->session->active.head)
        f->until_ns = OX_MAX(f->until_ns, ox_now_ns(s->loop) + OX_PARTITION_PATIENCE_NS);
    size_t room = f->bytes < f->bytes_max ? f->bytes_max - f->bytes : 0;
    while (ox_list_next(&f->session->active, f->wave) && (f->pending == 0 || (room > 0 && f->pending < WAVE_READS_MAX))) {
        f->wave = f->wave->next;
        room -= part_read(f, FETCH_PART_OF(f->wave), room);
    }
    return f->pending ? OX_WAIT(s, fetch_collect) : OX_GOTO(s, fetch_collect);
}

static void fetch_reads_admitted(struct ox_kafka_request *r)
{
    ox_kafka_spend(r, KAFKA_READS_WORK);
    fetch_proceed(r);
}

// True if the step must wait for the request's next turn.
static bool fetch_ends_turn(struct fetch *f)
{
    if (f->reads < KAFKA_READS_A_TURN)
        return false;
    f->reads = 0;
    ox_kafka_pace(f->r, &f->pace, fetch_reads_admitted);
    return true;
}

// The records of the response are final. Parts that become active meanwhile are only checked.
static ox_step fetch_note_records(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    while (f->visited != f->wave) {
        if (fetch_ends_turn(f))
            return OX_WAIT(s, fetch_note_records);
        f->visited = f->visited->next;
        const struct fetch_part *part = FETCH_PART_OF(f->visited);
        if (!part->read.count)
            continue;
        f->reads++;
        rewind_note(part);
        if (!part->target.error)
            ox_kafka_count_use(f->r, part->target.partition->topic, OX_USAGE_READ, part->read.bytes);
    }
    for (struct ox_link *late = f->wave; (late = ox_list_next(&f->session->active, late));)
        (void)part_check(FETCH_PART_OF(late));
    return OX_FINISH(s, OX_OK);
}

static ox_step fetch_note_topics(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    for (; f->unnoted; f->unnoted = ox_map_next(f->unnoted), f->reads++) {
        if (fetch_ends_turn(f))
            return OX_WAIT(s, fetch_note_topics);
        const struct fetch_topic *topic = CONTAINER_OF(f->unnoted, const struct fetch_topic, by_key);
        OX_MAP_EACH_OF(&topic->parts, const struct fetch_part, by_index, part) {
            if (part->target.error || !part_is_open(part))
                continue;
            ox_kafka_count_use(f->r, part->target.partition->topic, OX_USAGE_READ, 0);
            break;
        }
    }
    return OX_GOTO(s, fetch_note_records);
}

static ox_step fetch_note(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    uint64_t now_ns = shard_turn_ns(f->r->server->shard);
    f->visited = &f->session->active.head;
    if (now_ns >= f->session->note_due_ns) {
        f->session->note_due_ns = now_ns + NOTE_EVERY_NS;
        f->unnoted = ox_map_first(&f->session->topics);
    }
    return OX_GOTO(s, fetch_note_topics);
}

static ox_step fetch_collect(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    while (f->visited != f->wave) {
        f->visited = f->visited->next;
        part_accept(f, FETCH_PART_OF(f->visited));
    }
    if (f->reservation.refused && (!f->was_refused || f->bytes == 0)) // two busy stores could refuse it in turn for ever
        return OX_GOTO(s, fetch_retry);
    f->urgent |= f->reservation.refused;
    bool has_enough = (int64_t)(f->bytes - f->empty_bytes) >= f->request->min_bytes;
    if (f->is_late || (has_enough && f->bytes_max >= NEARLY_FULL_FROM && f->bytes >= f->bytes_max - f->bytes_max / 8))
        f->bytes_max = 0; // the rest is not worth another wait for storage
    if (ox_list_next(&f->session->active, f->wave))
        return fetch_ends_turn(f) ? OX_WAIT(s, fetch_read) : OX_GOTO(s, fetch_read);
    f->reads = 0;
    if (f->urgent || has_enough || (f->bytes && f->bytes >= f->bytes_max))
        return OX_GOTO(s, fetch_note);
    fetch_drop_records(f);
    ox_reservation_release(&f->reservation);
    return OX_GOTO(s, fetch_wait);
}

// Estimates without reading whether another attempt would end the request.
static bool fetch_may_succeed(struct fetch *f)
{
    uint64_t bytes = f->bytes - f->empty_bytes;
    OX_LIST_EACH_OF(&f->session->active, const struct fetch_part, active, part) {
        const struct ox_partition *p = part->target.partition;
        if (!part_is_open(part) || (part->seen_stable >= 0 && part_limit(f, part) > part->seen_stable))
            return true;
        if (part_is_beyond_end(part) && !ox_partition_end_is_open(p, p->end)) // the topic has failed over
            return true;
        bytes += p->bytes - part->seen_bytes;
    }
    return (int64_t)bytes >= OX_MIN(f->request->min_bytes, RESPONSE_BYTES_MAX);
}

static void fetch_count_attempt(struct fetch *f)
{
    ox_kafka_spend(f->r, f->session->active.count + f->session->listed.count / RESTING_PARTS_PER_WORK);
}

static void fetch_admitted(struct ox_kafka_request *r)
{
    fetch_count_attempt(r->state);
    fetch_proceed(r);
}

// Listing many partitions has taken this turn.
static ox_step fetch_begin(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    if (f->session->active.count <= KAFKA_ITEMS_AT_ONCE)
        return OX_GOTO(s, fetch_open);
    ox_kafka_pace(f->r, &f->pace, fetch_reads_admitted);
    return OX_WAIT(s, fetch_open);
}

// One batch can end the long polls of many consumers, so those with long responses take turns.
static ox_step fetch_wait(struct ox_seq *s)
{
    struct fetch *f = fetch_of(s);
    if (!f->urgent && !(f->changed && fetch_may_succeed(f)))
        return OX_SLEEP(s, OX_FOREVER, fetch_wait);
    if (f->session->listed.count < OX_KAFKA_HEAVY_PARTITIONS)
        return OX_GOTO(s, fetch_open);
    ox_kafka_pace(f->r, &f->pace, fetch_admitted);
    return OX_WAIT(s, fetch_open);
}

static enum ox_client_zone fetch_client_zone(const struct fetch *f)
{
    const char *rack = f->request->rack_id, *zone = f->r->server->shard->owners.zone;
    if (!zone || !rack || !*rack)
        return OX_CLIENT_ZONE_UNKNOWN;
    return strcmp(rack, zone) == 0 ? OX_CLIENT_ZONE_SAME : OX_CLIENT_ZONE_OTHER;
}

static void fetch_count(const struct fetch *f)
{
    struct ox_kafka *k = f->r->server;
    const char *rack = f->request->rack_id;
    k->shard->out_bytes_by_zone[fetch_client_zone(f)].value += (int64_t)f->bytes;
    if (f->bytes && rack && *rack && k->data->note_rack)
        k->data->note_rack(k->shard, rack);
}

static void fetch_respond(struct fetch *f)
{
    struct oxk_fetch_response *response = f->r->response;
    struct oxk_fetch_response_topic *out = NULL;
    const struct fetch_topic *topic = NULL;
    response->session_id = f->session->id;
    fetch_count(f);
    bool may_be_stale = ox_owners_may_be_stale(&f->r->server->shard->owners);
    bool lists_all = f->session->lists_all;
    struct ox_list *parts = lists_all ? &f->session->listed : &f->session->active;
    OX_LIST_EACH(parts, link) {
        struct fetch_part *part = lists_all ? CONTAINER_OF(link, struct fetch_part, listed) : FETCH_PART_OF(link);
        if (may_be_stale && !part->target.error && part->wanted.fetch_offset >= part_limit(f, part)) {
            part->target.error = OX_KAFKA_NOT_LEADER_OR_FOLLOWER; // an empty answer would mean "end of partition"
            fetch_part_activate(part);
        }
        if (!lists_all && !part_has_news(part))
            continue;
        if (!out || part->topic != topic) {
            topic = part->topic;
            out = OX_KAFKA_APPEND(&f->r->arena, response, responses);
            out->topic = topic->name;
            out->topic_id = topic->id;
        }
        struct oxk_fetch_response_partition *entry = OX_KAFKA_APPEND(&f->r->arena, out, partitions);
        if (ox_link_linked(&part->active))
            part_describe(f, part, entry);
        else
            part_describe_resting(f, part, entry);
    }
    ox_kafka_reply(f->r);
}

// Parts that were served move to the end, so that none starves. Those that have caught up rest until they change.
// Returns whether a read left records behind.
static bool fetch_rotate(struct fetch *f)
{
    struct ox_list served, *active = &f->session->active;
    bool is_behind = false;
    ox_list_init(&served);
    OX_LIST_EACH_OF(active, struct fetch_part, active, part) {
        bool rests = part_is_open(part) && !part_has_news(part) && part->wanted.fetch_offset == part->told_end;
        if (rests || part->read.count)
            ox_list_remove(active, &part->active);
        if (part->read.count)
            ox_list_push_back(&served, &part->active);
        is_behind |= part->read.count && part->read.next < part->read.limit;
    }
    ox_list_splice(active, &served);
    return is_behind;
}

// Starts the first wave of a later request, beginning with the part after `last`, and returns the last part of that wave.
// Past the end of the list, parts get their second turn.
static struct ox_link *fetch_read_wave_ahead(struct fetch *f, struct ox_link *last, bool is_far)
{
    struct ox_list *active = &f->session->active;
    struct ox_partition_ahead ahead = {.consumer = f->session->id, .is_far = is_far};
    size_t room = fetch_bytes_max(f);
    for (size_t seen = 0, reads = 0; seen < active->count && room > 0 && reads < WAVE_READS_MAX; seen++) {
        ahead.follows |= !ox_list_next(active, last);
        last = ox_list_next(active, last) ? last->next : active->head.next;
        const struct fetch_part *part = FETCH_PART_OF(last);
        ahead.offset = part->read.count ? part->read.next : part->wanted.fetch_offset;
        ahead.bytes_max = part_share(part, room);
        if (ahead.bytes_max == 0 || part->target.error || !part_is_open(part) || ahead.offset >= part_limit(f, part) ||
            part_pauses(f, part))
            continue;
        ox_partition_read_ahead(part->target.partition, ahead);
        room -= OX_MIN(room, part_cost(part, ahead.bytes_max));
        reads++;
    }
    return last;
}

// Storage works while the consumer processes this response. A quick consumer would still wait for the slowest read of each
// request, so the reads of its second request start too.
static void fetch_read_ahead(struct fetch *f)
{
    if (f->pause_ns >= OX_PARTITION_AHEAD_NS)
        return;
    struct ox_link *last = fetch_read_wave_ahead(f, &f->session->active.head, false);
    if (f->pause_ns < OX_PARTITION_AHEAD_NS / 4)
        (void)fetch_read_wave_ahead(f, last, true);
}

static void fetch_done(struct ox_seq *s, enum ox_err err)
{
    (void)err;
    struct fetch *f = fetch_of(s);
    ox_timer_stop(&f->deadline);
    fetch_respond(f);
    bool must_wait = ox_throttle_fetched(f->r);
    bool is_behind = fetch_rotate(f) || f->is_late;
    if (is_behind && f->is_short)
        ox_log_limit(s->loop->log, "kafkaUnsentBytes", ox_egress_ample_bytes(f->reservation.egress), "peer=%s", f->r->peer);
    else if (is_behind && !must_wait && !f->r->canceled)
        fetch_read_ahead(f);
    fetch_drop_records(f);
    f->session->answered_ns = f->session->lists_all ? 0 : ox_now_ns(s->loop); // its next order is not known
    fetch_session_leave(f->session);
}

void kafka_handle_fetch(struct ox_kafka_request *r)
{
    struct oxk_fetch_response *response = r->response;
    struct fetch *f = r->state = ox_kafka_alloc(r, 1, sizeof *f);
    f->r = r;
    f->request = r->body;
    response->error_code = fetch_session_enter(r, &f->session);
    if (response->error_code) {
        ox_kafka_reply(r);
        return;
    }
    response->throttle_time_ms = ox_throttle_fetch(r, &f->quota_bytes);
    if (response->throttle_time_ms) {
        response->session_id = fetch_session_leave_unread(f->session);
        ox_kafka_reply(r);
        return;
    }
    f->session->wake = fetch_wake;
    f->reservation.granted = fetch_granted;
    r->reservation = &f->reservation;
    f->pause_ns = f->session->answered_ns ? ox_now_ns(r->loop) - f->session->answered_ns : UINT64_MAX;
    f->urgent = f->request->max_wait_ms <= 0 || f->session->part_count == 0;
    f->until_ns = ox_now_ns(r->loop) + (uint64_t)OX_MAX(f->request->max_wait_ms, 0) * OX_MS;
    r->cancel = r->hurry = fetch_hurry;
    r->state_bytes = f->session->life != FETCH_TEMPORARY ? 0 : f->session->part_count * sizeof(struct fetch_part);
    ox_timer_init(&f->deadline, r->loop, fetch_deadline);
    if (!f->urgent)
        ox_timer_start(&f->deadline, (uint64_t)f->request->max_wait_ms * OX_MS);
    fetch_count_attempt(f);
    ox_seq_start(&f->seq, r->loop, "kafka.fetch", fetch_begin, fetch_done);
}
