// memory_rows.c - the table of rows in memory. Each call has its own timer, so calls can overtake each other.
#include "metastore/memory_rows.h"

#include "base/mem.h"

struct memory_late_row {
    struct memory_row row;
    char *fence;
    int64_t fence_version;
};

// A call in progress.
struct memory_call {
    struct ox_link link;
    struct ox_list *list;
    struct memory_table *table;
    struct ox_rows_call *call;
    struct ox_meta_fault fault;
    struct ox_timer timer; // fires to apply the call, and again to answer it
    bool applied;
    enum ox_err err;
};

static struct memory_row row_new(const struct ox_rows_call *call)
{
    return (struct memory_row){.journal = call->journal,
                               .object = call->object,
                               .number = call->number,
                               .value = ox_buf_copy(call->value.data, call->value.len)};
}

static bool row_precedes(const struct memory_row *a, const struct memory_row *b)
{
    if (a->journal != b->journal)
        return a->journal < b->journal;
    return a->object != b->object ? a->object < b->object : a->number < b->number;
}

static enum ox_err table_check_fence(struct memory_table *t, const char *fence, int64_t version)
{
    struct ox_meta_request get = {.kind = OX_META_REQ_GET, .path = ox_strdup(fence)};
    enum ox_err err = ox_meta_apply(t->nodes, &get);
    if (err == OX_OK && get.stat.version != version)
        err = OX_E_BAD_VERSION;
    ox_meta_request_reset(&get);
    ox_free(get.path);
    return err;
}

static enum ox_err table_append(struct memory_table *t, struct memory_row give_row, const char *fence, int64_t version)
{
    enum ox_err err = table_check_fence(t, fence, version);
    if (err != OX_OK) {
        ox_buf_unref(&give_row.value);
        return err;
    }
    struct memory_row *slot = OX_APPEND(t->rows, t->count, t->cap);
    for (; slot > t->rows && row_precedes(&give_row, slot - 1); slot--)
        *slot = slot[-1];
    OX_ASSERT(slot == t->rows || row_precedes(slot - 1, &give_row)); // an append is never repeated
    *slot = give_row;
    return OX_OK;
}

static void table_append_late(struct memory_table *t)
{
    while (t->late_count) {
        struct memory_late_row *late = &t->late[--t->late_count];
        (void)table_append(t, late->row, late->fence, late->fence_version);
        ox_free(late->fence);
    }
}

static void table_read(const struct memory_table *t, struct ox_rows_call *call)
{
    for (size_t i = 0; i < t->count; i++)
        if (t->rows[i].journal == call->journal && t->rows[i].object > call->object)
            *OX_APPEND(call->values, call->count, call->cap) = ox_buf_ref(t->rows[i].value);
}

static uint32_t table_last(const struct memory_table *t, uint64_t journal)
{
    for (size_t i = t->count; i > 0; i--)
        if (t->rows[i - 1].journal == journal)
            return t->rows[i - 1].object;
    return 0;
}

static void table_trim(struct memory_table *t, const struct ox_rows_call *call)
{
    size_t kept = 0;
    for (size_t i = 0; i < t->count; i++) {
        if (t->rows[i].journal == call->journal && t->rows[i].object <= call->object)
            ox_buf_unref(&t->rows[i].value);
        else
            t->rows[kept++] = t->rows[i];
    }
    t->count = kept;
}

static enum ox_err table_apply(struct memory_table *t, struct ox_rows_call *call)
{
    switch (call->kind) {
    case OX_ROWS_APPEND: return table_append(t, row_new(call), call->fence, call->fence_version);
    case OX_ROWS_READ: table_read(t, call); break;
    case OX_ROWS_LAST: call->object = table_last(t, call->journal); break;
    case OX_ROWS_TRIM: table_trim(t, call); break;
    }
    return OX_OK;
}

void memory_table_clear(struct memory_table *table)
{
    for (size_t i = 0; i < table->count; i++)
        ox_buf_unref(&table->rows[i].value);
    for (size_t i = 0; i < table->late_count; i++) {
        ox_buf_unref(&table->late[i].row.value);
        ox_free(table->late[i].fence);
    }
    ox_free_ptr(&table->rows);
    ox_free_ptr(&table->late);
    table->count = table->cap = table->late_count = table->late_cap = 0;
}

void memory_table_copy(struct memory_table *to, const struct memory_table *from)
{
    memory_table_clear(to);
    if (!to->exists) {
        to->exists = from->exists;
        to->advice = from->advice;
    }
    for (size_t i = 0; i < from->count; i++) {
        struct memory_row *row = OX_APPEND(to->rows, to->count, to->cap);
        *row = from->rows[i];
        row->value = ox_buf_ref(row->value);
    }
}

void memory_table_damage(struct memory_table *table, size_t index)
{
    OX_ASSERT(index < table->count && table->rows[index].value.len > 0);
    struct ox_buf *value = &table->rows[index].value;
    size_t len = value->len;
    uint8_t *bytes = ox_memdup(value->data, len);
    bytes[len / 2] ^= 0xff;
    ox_buf_unref(value);
    *value = ox_buf_copy(bytes, len);
    ox_free(bytes);
}

static void call_finish(struct memory_call *c, enum ox_err err)
{
    ox_timer_stop(&c->timer);
    ox_list_remove(c->list, &c->link);
    ox_op_finish(&c->call->op, err);
    ox_free(c);
}

static enum ox_err call_unanswered(const struct memory_call *c)
{
    return memory_rows_writes(c->call) ? OX_E_UNKNOWN_OUTCOME : OX_E_DISCONNECTED;
}

static bool call_arrives(const struct memory_call *c)
{
    return c->fault.outcome == OX_META_DO || c->fault.outcome == OX_META_FAIL_AFTER;
}

static void call_interrupt(struct memory_call *c)
{
    struct memory_table *t = c->table;
    const struct ox_rows_call *call = c->call;
    if (call->kind == OX_ROWS_APPEND && !c->applied && call_arrives(c))
        *OX_APPEND(t->late, t->late_count, t->late_cap) =
            (struct memory_late_row){row_new(call), ox_strdup(call->fence), call->fence_version};
    call_finish(c, call->op.loop->dead ? OX_E_SHUTDOWN : call_unanswered(c));
}

static void call_apply(struct memory_call *c)
{
    if (call_arrives(c)) {
        c->err = table_apply(c->table, c->call);
        table_append_late(c->table);
    }
    if (c->fault.outcome != OX_META_DO)
        c->err = c->fault.outcome == OX_META_FAIL_BEFORE ? OX_E_DISCONNECTED : call_unanswered(c);
    c->applied = true;
    ox_timer_start(&c->timer, c->fault.after_ns);
}

static void call_on_timer(struct ox_timer *timer)
{
    struct memory_call *c = CONTAINER_OF(timer, struct memory_call, timer);
    if (c->call->op.loop->dead)
        call_interrupt(c);
    else if (c->applied)
        call_finish(c, c->err);
    else
        call_apply(c);
}

void memory_rows_start(struct memory_table *table, struct ox_list *calls, struct ox_rows_call *call, struct ox_meta_fault fault)
{
    struct memory_call *c = ox_malloc(sizeof *c);
    *c = (struct memory_call){.list = calls, .table = table, .call = call, .fault = fault};
    ox_list_push_back(calls, &c->link);
    ox_timer_init(&c->timer, call->op.loop, call_on_timer);
    ox_timer_start(&c->timer, fault.before_ns);
}

void memory_rows_interrupt(struct ox_list *calls)
{
    OX_LIST_EACH_OF(calls, struct memory_call, link, c)
        call_interrupt(c);
}
