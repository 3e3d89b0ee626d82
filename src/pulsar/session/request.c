// request.c - what is open while the broker works for a connection.
#include "base/assert.h"
#include "base/limits.h"
#include "base/mem.h"
#include "pulsar/session/session.h"

void *request_new(struct session *s, size_t size, uint64_t id)
{
    struct request *r = ox_malloc(size);
    r->session = s;
    r->id = id;
    r->name.partition = -1;
    session_hold(s);
    s->requests++;
    s->server->open_requests++;
    session_throttle(s);
    return r;
}

void request_error(struct request *r, enum ox_err err, const char *why)
{
    if (session_alive(r->session))
        session_error(r->session, r->id, err, r->name.full, why);
}

void request_finish(struct request *r, enum ox_err err, const char *why)
{
    if (err)
        request_error(r, err, why);
    else if (session_alive(r->session))
        session_success(r->session, r->id);
    request_free(r);
}

bool request_topic(struct request *r, const char *topic)
{
    if (ox_topic_name_parse(&r->name, topic) == OX_OK)
        return true;
    session_error(r->session, r->id, OX_E_INVALID_TOPIC_NAME, topic, NULL);
    request_free(r);
    return false;
}

void request_set_idle(struct request *r)
{
    struct session *s = r->session;
    if (r->idle)
        return;
    OX_ASSERT(s->requests > 0);
    r->idle = true;
    s->requests--;
    s->server->open_requests--;
    session_throttle(s);
}

void request_free(struct request *r)
{
    struct session *s = r->session;
    request_set_idle(r);
    ox_topic_name_fini(&r->name);
    ox_free(r);
    session_put(s);
}

bool request_properties_fit(struct session *s, uint64_t request_id, const char *topic, size_t count)
{
    if (count <= OX_PROPERTIES_MAX)
        return true;
    ox_log_limit(s->server->shard->log, "properties", OX_PROPERTIES_MAX, "peer=%s", s->peer);
    session_error(s, request_id, OX_E_NOT_ALLOWED, topic, "a request may set at most 1,000 properties");
    return false;
}
