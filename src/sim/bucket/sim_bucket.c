// sim_bucket.c - a sorted array of objects, and requests as two timers: one takes effect, and one answers.
#include "sim/bucket/sim_bucket.h"

#include <string.h>

#include "base/sets/search.h"
#include "base/text.h"

#define SLOW_NS (5 * OX_SEC)

struct object {
    char *key;
    struct ox_buf bytes;
    uint64_t modified_ms;
};

struct ox_sim_bucket {
    struct ox_sim *sim;
    struct ox_loop *loop; // of its own node, so that requests go on while their sender is frozen
    struct object *objects;
    size_t object_count, object_cap;
    struct ox_sim_bucket_faults faults;
    struct ox_sim_bucket_counts counts;
    struct ox_list requests;
    size_t connections;
};

struct connection {
    struct ox_bucket bucket;
    struct ox_sim_bucket *server;
    size_t calls; // pending
};

// It has its own copy of what a put or delete needs, because it can outlive its call.
struct request {
    struct ox_sim_bucket *server;
    struct connection *connection;
    struct ox_bucket_call *call; // NULL once it is answered
    enum ox_bucket_verb verb;
    char **keys;
    size_t key_count;
    struct ox_buf bytes;
    struct ox_sim_bucket_fate fate;
    enum ox_err outcome;
    struct ox_timer effect, answer;
    struct ox_link link;
};

// ---- objects

static size_t server_position(const struct ox_sim_bucket *server, const char *key)
{
    return OX_LOWER_BOUND(i, server->object_count, strcmp(server->objects[i].key, key) < 0);
}

static struct object *server_find(const struct ox_sim_bucket *server, const char *key)
{
    size_t at = server_position(server, key);
    return at < server->object_count && strcmp(server->objects[at].key, key) == 0 ? &server->objects[at] : NULL;
}

static void server_put(struct ox_sim_bucket *server, const char *key, struct ox_buf give_bytes)
{
    struct object *object = server_find(server, key);
    if (!object) {
        size_t at = server_position(server, key);
        OX_RESERVE(server->objects, server->object_cap, server->object_count + 1);
        object = &server->objects[at];
        memmove(object + 1, object, (server->object_count++ - at) * sizeof *object);
        *object = (struct object){.key = ox_strdup(key)};
    }
    ox_buf_unref(&object->bytes);
    object->bytes = give_bytes;
    object->modified_ms = ox_wall_ms(server->loop);
}

// Readers may still hold the old bytes, so they are replaced and not changed.
static void bytes_flip(struct ox_buf *bytes, size_t offset)
{
    OX_ASSERT(offset < bytes->len);
    uint8_t *data;
    struct ox_buf copy = ox_buf_new(bytes->len, &data);
    memcpy(data, bytes->data, bytes->len);
    data[offset] ^= 0x10;
    ox_buf_unref(bytes);
    *bytes = copy;
}

size_t ox_sim_bucket_count(const struct ox_sim_bucket *server, const char *prefix)
{
    size_t count = 0;
    while (ox_sim_bucket_key(server, prefix, count))
        count++;
    return count;
}

const char *ox_sim_bucket_key(const struct ox_sim_bucket *server, const char *prefix, size_t index)
{
    size_t at = server_position(server, prefix) + index;
    return at < server->object_count && ox_starts_with(server->objects[at].key, prefix) ? server->objects[at].key : NULL;
}

const struct ox_buf *ox_sim_bucket_find(const struct ox_sim_bucket *server, const char *key)
{
    const struct object *object = server_find(server, key);
    return object ? &object->bytes : NULL;
}

void ox_sim_bucket_store(struct ox_sim_bucket *server, const char *key, struct ox_buf bytes)
{
    server_put(server, key, ox_buf_copy(bytes.data, bytes.len));
}

void ox_sim_bucket_damage(struct ox_sim_bucket *server, const char *key, size_t offset)
{
    struct object *object = server_find(server, key);
    OX_ASSERT(object);
    bytes_flip(&object->bytes, offset);
}

bool ox_sim_bucket_lose(struct ox_sim_bucket *server, const char *key)
{
    struct object *object = server_find(server, key);
    if (!object)
        return false;
    ox_free(object->key);
    ox_buf_unref(&object->bytes);
    memmove(object, object + 1, (--server->object_count - (size_t)(object - server->objects)) * sizeof *object);
    return true;
}

void ox_sim_bucket_empty(struct ox_sim_bucket *server)
{
    while (server->object_count > 0)
        ox_sim_bucket_lose(server, server->objects[server->object_count - 1].key);
}

// ---- requests

static uint64_t server_below(struct ox_sim_bucket *server, uint64_t limit)
{
    return limit ? ox_loop_random(server->loop) % limit : 0;
}

static bool server_chance(struct ox_sim_bucket *server, uint32_t ppm)
{
    return ppm > 0 && server_below(server, 1000000) < ppm;
}

static struct ox_sim_bucket_fate server_draw_fate(struct ox_sim_bucket *server, enum ox_bucket_verb verb)
{
    const struct ox_sim_bucket_faults *f = &server->faults;
    bool writes = verb == OX_BUCKET_PUT || verb == OX_BUCKET_DELETE;
    uint64_t usual_ns = verb == OX_BUCKET_PUT ? f->put_ns : f->other_ns;
    uint64_t time_ns = usual_ns - usual_ns / 4 + server_below(server, usual_ns / 2);
    if (server_chance(server, f->slow))
        time_ns += server_below(server, SLOW_NS);
    struct ox_sim_bucket_fate fate = {
        .effect_ns = server_below(server, time_ns), .answer_ns = time_ns, .err = OX_E_BUCKET_UNAVAILABLE};
    if (f->silent) {
        fate.answer_ns = OX_SIM_BUCKET_SILENT;
    } else if (f->down) {
        fate.why = "the connection to the bucket was refused";
    } else if (f->refusal != OX_OK) {
        fate.err = f->refusal;
    } else if (server_chance(server, f->throttle)) {
        fate.why = "the bucket is throttling requests (503 SlowDown)";
    } else if (server_chance(server, f->lost)) {
        fate.why = "the connection to the bucket was lost";
        fate.effect = true;
    } else if (writes && server_chance(server, f->late)) {
        fate.why = "the bucket's gateway timed out (504)";
        fate.effect = true;
        fate.effect_ns = time_ns + server_below(server, f->late_ns);
    } else if (!writes && server_chance(server, f->short_body)) {
        fate.why = "the bucket's answer ended early";
    } else {
        fate.err = OX_OK;
        fate.flip = verb == OX_BUCKET_GET && server_chance(server, f->flip);
    }
    return fate;
}

static enum ox_err request_get(struct request *r, struct ox_bucket_call *call)
{
    const struct object *object = server_find(r->server, call->key);
    uint64_t offset;
    size_t length;
    if (!object)
        return ox_bucket_explain(call, OX_E_NOT_FOUND, "the bucket has no object %s", call->key);
    if (!ox_bucket_range(&call->request, object->bytes.len, &offset, &length))
        return ox_bucket_explain(call, OX_E_END_OF_FILE, "the object %s ends before the requested range", call->key);
    call->data = ox_buf_copy(object->bytes.data + offset, length);
    call->object_bytes = object->bytes.len;
    r->server->counts.get_bytes += length;
    if (r->fate.flip)
        bytes_flip(&call->data, server_below(r->server, length));
    return OX_OK;
}

// The token is the first key of the next page. A page is in reverse order, because a listing promises none.
static void request_list(const struct ox_sim_bucket *server, struct ox_bucket_call *call)
{
    size_t first = server_position(server, call->request.token ? call->request.token : call->key), end = first, cap = 0;
    for (; end < server->object_count && ox_starts_with(server->objects[end].key, call->key); end++) {
        if (end - first == server->faults.page_keys) {
            call->next = ox_strdup(server->objects[end].key);
            break;
        }
    }
    while (end > first) {
        const struct object *object = &server->objects[--end];
        if (ox_bucket_key_valid(object->key))
            *OX_APPEND(call->objects, call->object_count, cap) =
                (struct ox_bucket_object){ox_strdup(object->key), object->bytes.len, object->modified_ms};
    }
}

static void request_put(struct request *r)
{
    const struct object *old = server_find(r->server, r->keys[0]);
    r->server->counts.overwrites += old && !ox_buf_equal(old->bytes, r->bytes);
    server_put(r->server, r->keys[0], ox_buf_ref(r->bytes));
}

static void request_free_if_over(struct request *r)
{
    if (r->call || ox_timer_started(&r->effect))
        return;
    ox_list_remove(&r->server->requests, &r->link);
    for (size_t i = 0; i < r->key_count; i++)
        ox_free(r->keys[i]);
    ox_free((void *)r->keys);
    ox_buf_unref(&r->bytes);
    ox_free(r);
}

static void request_take_effect(struct ox_timer *timer)
{
    struct request *r = CONTAINER_OF(timer, struct request, effect);
    if (r->verb == OX_BUCKET_PUT)
        request_put(r);
    for (size_t i = 0; r->verb == OX_BUCKET_DELETE && i < r->key_count; i++)
        ox_sim_bucket_lose(r->server, r->keys[i]);
    if (r->verb == OX_BUCKET_GET && r->call)
        r->outcome = request_get(r, r->call);
    if (r->verb == OX_BUCKET_LIST && r->call)
        request_list(r->server, r->call);
    request_free_if_over(r);
}

// `err` replaces the outcome, unless it is OK.
static void request_finish(struct request *r, enum ox_err err, const char *why)
{
    if (err != OX_OK)
        r->outcome = ox_bucket_explain(r->call, err, "%s", why ? why : ox_err_text(err));
    r->call->signs.expires = r->outcome == OX_OK && r->fate.expires;
    ox_sim_note(r->server->sim, ox_bucket_verb_name(r->verb), (uint64_t)r->outcome);
    ox_timer_stop(&r->answer);
    ox_op_finish(&r->call->op, r->outcome);
    r->connection->calls--;
    r->call = NULL;
    request_free_if_over(r);
}

static void request_answer(struct ox_timer *timer)
{
    struct request *r = CONTAINER_OF(timer, struct request, answer);
    if (r->connection->bucket.loop->dead)
        request_finish(r, OX_E_SHUTDOWN, NULL);
    else
        request_finish(r, r->fate.err, r->fate.why);
}

static void request_cancel(struct ox_op *op)
{
    request_finish(CONTAINER_OF(op, struct ox_bucket_call, op)->state, OX_E_CANCELED, NULL);
}

static void request_copy_inputs(struct request *r, const struct ox_bucket_call *call)
{
    const struct ox_bucket_request *asked = &call->request;
    r->verb = asked->verb;
    r->key_count = asked->keys ? asked->count : 1;
    r->keys = (char **)ox_calloc(r->key_count, sizeof *r->keys);
    for (size_t i = 0; i < r->key_count; i++)
        r->keys[i] = ox_strdup(asked->keys ? asked->keys[i] : call->key);
    if (r->verb != OX_BUCKET_PUT)
        return;
    uint8_t *to;
    r->bytes = ox_buf_new(asked->length, &to);
    for (size_t i = 0; i < asked->count; to += asked->parts[i++].len)
        if (asked->parts[i].len > 0)
            memcpy(to, asked->parts[i].data, asked->parts[i].len);
}

// ---- connections

static void connection_start(struct ox_bucket *bucket, struct ox_bucket_call *call)
{
    struct connection *c = CONTAINER_OF(bucket, struct connection, bucket);
    struct ox_sim_bucket *server = c->server;
    struct request *r = ox_malloc(sizeof *r);
    *r = (struct request){.server = server, .connection = c, .call = call};
    request_copy_inputs(r, call);
    server->counts.requests[r->verb]++;
    server->counts.put_bytes += r->bytes.len;
    r->fate = server_draw_fate(server, r->verb);
    if (server->faults.choose)
        server->faults.choose(server->faults.ctx, call, &r->fate);
    if (r->fate.err == OX_OK)
        r->fate.answer_ns = OX_MAX(r->fate.answer_ns, r->fate.effect_ns);
    ox_timer_init(&r->effect, server->loop, request_take_effect);
    ox_timer_init(&r->answer, server->loop, request_answer);
    if (r->fate.err == OX_OK || r->fate.effect)
        ox_timer_start(&r->effect, r->fate.effect_ns);
    ox_timer_start(&r->answer, r->fate.answer_ns);
    ox_list_push_back(&server->requests, &r->link);
    c->calls++;
    call->state = r;
    call->op.cancel = request_cancel;
}

static void connection_close(struct ox_bucket *bucket, struct ox_op *op)
{
    struct connection *c = CONTAINER_OF(bucket, struct connection, bucket);
    OX_ASSERT(c->calls == 0);
    c->server->connections--;
    ox_free(c);
    ox_op_finish(op, OX_OK);
}

struct ox_bucket *ox_sim_bucket_connect(struct ox_sim_bucket *server, struct ox_loop *loop)
{
    static const struct ox_bucket_body body = {.start = connection_start, .close = connection_close};
    struct connection *c = ox_malloc(sizeof *c);
    *c = (struct connection){.bucket = {.body = &body, .loop = loop, .shows_expiry = server->faults.shows_expiry},
                             .server = server};
    server->connections++;
    return &c->bucket;
}

// ---- the server

struct ox_sim_bucket *ox_sim_bucket_new(struct ox_sim *sim, const char *name)
{
    struct ox_sim_bucket *server = ox_malloc(sizeof *server);
    server->sim = sim;
    server->loop = ox_sim_loop(ox_sim_node_new(sim, name));
    server->faults = (struct ox_sim_bucket_faults){
        .late_ns = 60 * OX_SEC, .put_ns = 2 * OX_MS, .other_ns = OX_MS, .page_keys = OX_BUCKET_KEYS_MAX};
    ox_list_init(&server->requests);
    return server;
}

void ox_sim_bucket_free(struct ox_sim_bucket *server)
{
    OX_ASSERT(server->connections == 0);
    OX_LIST_EACH_OF(&server->requests, struct request, link, r) {
        ox_timer_stop(&r->effect);
        request_free_if_over(r);
    }
    ox_sim_bucket_empty(server);
    ox_free(server->objects);
    ox_free(server);
}

struct ox_sim_bucket_faults *ox_sim_bucket_faults(struct ox_sim_bucket *server)
{
    return &server->faults;
}

void ox_sim_bucket_heal(struct ox_sim_bucket *server)
{
    const struct ox_sim_bucket_faults f = server->faults;
    server->faults = (struct ox_sim_bucket_faults){.late_ns = f.late_ns,
                                                   .put_ns = f.put_ns,
                                                   .other_ns = f.other_ns,
                                                   .page_keys = f.page_keys,
                                                   .choose = f.choose,
                                                   .ctx = f.ctx};
}

struct ox_sim_bucket_counts *ox_sim_bucket_counts(struct ox_sim_bucket *server)
{
    return &server->counts;
}

void ox_sim_bucket_copy(struct ox_sim_bucket *to, const struct ox_sim_bucket *from)
{
    const char *key;
    ox_sim_bucket_empty(to);
    for (size_t i = 0; (key = ox_sim_bucket_key(from, "", i)); i++)
        ox_sim_bucket_store(to, key, *ox_sim_bucket_find(from, key));
}
