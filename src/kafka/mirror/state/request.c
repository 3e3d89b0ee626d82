// request.c - sends and serves the requests between the brokers of a mirror.
#include "kafka/mirror/state/request.h"

#include "base/encoding/base64.h"
#include "kafka/log/partition.h"

#define SYNC_NS (15 * OX_SEC)
#define ARENA_BYTES ((size_t)1 << 30)

// A record that cannot be encoded is sent empty, and the receiver refuses it.
static json_t *message_encode(enum request_verb verb, const struct oxk_mirror_record *record)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf bytes = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    if (ox_kafka_encode(&oxk_mirror_record_type, 0, record, &bytes) == OX_OK)
        ox_base64_encode(&text, bytes.data, bytes.len);
    return json_pack("{s:i, s:s}", "verb", verb, "record", ox_str_get(&text));
}

static enum ox_err message_decode(const json_t *message, struct ox_arena *arena, struct oxk_mirror_record **ret)
{
    const char *text = ox_json_text(message, "record");
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    ox_arena_init(arena, ARENA_BYTES);
    if (!text || !ox_base64_decode(&bytes, text, strlen(text)))
        return OX_E_MALFORMED;
    struct ox_buf input = ox_buf_static(ox_str_get(&bytes), bytes.len);
    return ox_kafka_decode(&oxk_mirror_record_type, 0, arena, &input, (void *)ret);
}

static void row_keep(struct oxk_mirror_record_row *row, struct ox_arena *arena)
{
    const char **texts[] = {&row->topic, &row->error, &row->divergent_topic};
    for (size_t k = 0; k < OX_COUNT(texts); k++)
        *texts[k] = ox_arena_strndup(arena, *texts[k], strlen(*texts[k]));
    row_keep_writers(row, arena);
}

// ---- serving

struct serving {
    struct ox_seq seq;
    struct ox_mirrors *all;
    struct ox_peer_request *request;
    const json_t *args;
    enum request_verb verb;
    struct ox_arena arena;
    struct oxk_mirror_record *record;
    struct ox_state_get state;
    struct ox_partition_get partition;
    uint64_t ticket, deadline_ns;
};

static struct serving *serving_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct serving, seq);
}

// The strings of an answer are copied, because a later row of the request may replace them.
static void serve_report(struct serving *v, struct mirror *mirror)
{
    bool changed = false;
    for (size_t i = 0; i < v->record->n_rows; i++) {
        struct oxk_mirror_record_row *row = &v->record->rows[i];
        changed |= table_report(v->state.log, v->record->mirror_name, row);
        row_keep(row, &v->arena);
    }
    if (mirror)
        ox_op_finish_all(&mirror->row_waiters, OX_OK);
    if (changed && mirror)
        v->all->rows_changed(mirror);
}

static ox_step serve_table(struct ox_seq *s)
{
    struct serving *v = serving_of(s);
    struct oxk_mirror_record *record = v->record;
    struct mirror *mirror = registry_find(v->all, record->mirror_name);
    enum ox_err err = s->err ? s->err : ox_state_is_open(v->state.log) ? OX_OK : OX_E_TOPIC_FENCED;
    if (!err && v->verb == REQUEST_OVERWRITE)
        err = mirror ? table_overwrite(v->state.log, record->mirror_name, record->rows) : OX_E_NOT_FOUND;
    if (err)
        return OX_FINISH(s, err);
    if (v->verb == REQUEST_REPORT)
        serve_report(v, mirror);
    if (v->verb == REQUEST_LIST)
        table_list(v->state.log, &v->arena, record);
    v->request->result = message_encode(v->verb, record);
    if (v->verb == REQUEST_LIST && mirror)
        json_object_set_new(v->request->result, "status", status_encode(&mirror->status));
    ox_seq_bind(s, &v->state.op, "mirror.state.sync");
    ox_state_sync(v->state.log, &v->state.op);
    return OX_WAIT(s, ox_seq_end);
}

// If the source's metadata cannot be read, there is no sync, and the status says why.
static ox_step serve_await_sync(struct ox_seq *s)
{
    struct serving *v = serving_of(s);
    const struct mirror *mirror = registry_find(v->all, v->record->mirror_name);
    uint64_t now = ox_now_ns(s->loop);
    if (!v->all->running || !mirror || now >= v->deadline_ns)
        return OX_FINISH(s, !v->all->running ? OX_E_SHUTDOWN : mirror ? OX_E_TIMEOUT : OX_E_NOT_FOUND);
    if (mirror->syncs_served < v->ticket && ox_state_is_open(v->state.log))
        return OX_PARK(s, &v->all->progress_waiters, v->deadline_ns - now, serve_await_sync);
    v->verb = REQUEST_LIST;
    return OX_GOTO(s, serve_table);
}

static ox_step serve_want_sync(struct ox_seq *s)
{
    struct serving *v = serving_of(s);
    struct mirror *mirror = registry_find(v->all, v->record->mirror_name);
    v->deadline_ns = ox_now_ns(s->loop) + SYNC_NS;
    if (mirror) {
        v->ticket = ++mirror->syncs_asked;
        v->all->rows_changed(mirror);
    }
    return OX_GOTO(s, serve_await_sync);
}

static ox_step serve_end(struct ox_seq *s)
{
    struct serving *v = serving_of(s);
    struct oxk_mirror_record_row *row = v->record->rows;
    const struct mirror *mirror = registry_find(v->all, v->record->mirror_name);
    const struct planned_topic *t = mirror ? plan_find(&mirror->plan, row->topic) : NULL;
    const struct oxk_mirror_record_row *own = t && t->run == row->run ? v->all->find_row(mirror, t, row->partition) : NULL;
    const struct ox_partition *p = v->partition.partition;
    *row = own ? *own : *row;
    row->end = p->end;
    row->open_transactions = p->stable < p->end ? OX_MAX(row->open_transactions, 1) : 0;
    v->request->result = message_encode(v->verb, v->record);
    ox_topic_put(p->topic);
    return OX_FINISH(s, OX_OK);
}

static bool serve_is_valid(struct serving *v)
{
    json_int_t verb = ox_json_int(v->args, "verb");
    if (verb < 0 || verb > REQUEST_SYNC || message_decode(v->args, &v->arena, &v->record))
        return false;
    v->verb = (enum request_verb)verb;
    const struct oxk_mirror_record *r = v->record;
    if (verb != REQUEST_REPORT && r->n_rows != (verb == REQUEST_LIST || verb == REQUEST_SYNC ? 0 : 1))
        return false;
    return verb != REQUEST_END || (!mirror_name_check(r->rows->topic) && r->rows->partition >= 0);
}

static ox_step serve_start(struct ox_seq *s)
{
    struct serving *v = serving_of(s);
    if (!v->all->running || !serve_is_valid(v))
        return OX_FINISH(s, v->all->running ? OX_E_INVALID : OX_E_SHUTDOWN);
    if (v->verb != REQUEST_END) {
        ox_seq_bind(s, &v->state.op, "mirror.state.get");
        ox_state_get(&v->all->logs, &v->state, ox_state_partition(v->record->mirror_name));
        return v->verb == REQUEST_SYNC ? OX_THEN(s, serve_want_sync) : OX_WAIT(s, serve_table);
    }
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    mirror_partition_name(&name, v->record->rows->topic, v->record->rows->partition);
    ox_seq_bind(s, &v->partition.op, "mirror.partition");
    ox_partition_get(v->all->shard, &v->partition, &name, false);
    return OX_THEN(s, serve_end);
}

static void serve_done(struct ox_seq *s, enum ox_err err)
{
    struct serving *v = serving_of(s);
    ox_op_finish(&v->request->op, err);
    if (v->state.log)
        ox_topic_put(v->state.log->topic);
    ox_kafka_release(v->all->server);
    ox_arena_fini(&v->arena);
    ox_free(v);
}

static void serve_request(void *mirrors, struct ox_peer_request *request, const json_t *args)
{
    struct serving *v = ox_malloc(sizeof *v);
    *v = (struct serving){.all = mirrors, .request = request, .args = args};
    ox_kafka_hold(v->all->server);
    ox_seq_start(&v->seq, v->all->loop, "mirror.serve", serve_start, serve_done);
}

const struct ox_peer_service mirror_request_service = {"mirror", serve_request};

// ---- sending

static int row_compare(const void *left, const void *right)
{
    const struct oxk_mirror_record_row *a = left, *b = right;
    return a->partition != b->partition ? (a->partition < b->partition ? -1 : 1) : strcmp(a->topic, b->topic);
}

const struct oxk_mirror_record_row *mirror_request_get(const struct mirror_request *r, const struct planned_topic *t,
                                                       int32_t partition)
{
    struct oxk_mirror_record_row key = {.topic = t->name, .partition = partition};
    const struct oxk_mirror_record_row *row = bsearch(&key, r->reply->rows, r->reply->n_rows, sizeof key, row_compare);
    return row && row->run == t->run ? row : &OX_KAFKA_DEFAULTS(oxk_mirror_record_row);
}

void mirror_request_replace(struct mirror_request *r, struct oxk_mirror_record_row *row,
                            const struct oxk_mirror_record_row *later)
{
    *row = *later;
    row_keep(row, &r->arena);
}

static void request_answered(struct ox_op *op)
{
    struct mirror_request *r = CONTAINER_OF(op, struct mirror_request, call.op);
    json_auto_t *result = r->call.result;
    status_decode(&r->status, json_object_get(result, "status"));
    enum ox_err err = op->err ? op->err : message_decode(result, &r->arena, &r->reply);
    if (!err)
        qsort(r->reply->rows, r->reply->n_rows, sizeof *r->reply->rows, row_compare);
    ox_op_finish(&r->op, err);
}

void mirror_request(struct ox_mirrors *m, struct mirror_request *r, enum request_verb verb,
                    const struct oxk_mirror_record *record)
{
    mirror_request_fini(r);
    if (!m->running) {
        ox_op_complete(&r->op, OX_E_SHUTDOWN);
        return;
    }
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name topic;
    if (verb == REQUEST_END)
        mirror_partition_name(&topic, record->rows->topic, record->rows->partition);
    else
        ox_topic_name_copy(&topic, &m->logs.names[ox_state_partition(record->mirror_name)]);
    ox_op_begin(&r->op);
    ox_op_init(&r->call.op, m->loop, request_answered, "mirror.request");
    ox_peer_call_service(m->shard, &r->call, &topic, &mirror_request_service, m, message_encode(verb, record));
}

void mirror_request_fini(struct mirror_request *r)
{
    status_fini(&r->status);
    ox_arena_fini(&r->arena);
    *r = (struct mirror_request){.op = r->op};
}
