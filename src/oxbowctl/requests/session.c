// session.c - the loop and the client around produce and consume.

#include "base/mem.h"
#include "oxbowctl/requests/requests.h"

void ctl_session_fail(struct ctl_session *s, const char *what, enum ox_err err, const char *text)
{
    const char *url = s->ctl->service_url;
    if (!*text && !s->ending)
        text = ox_client_refusal(s->client, err);
    const char *owner = s->ending ? "" : ox_client_failed_broker(s->client);
    bool lost = err == OX_E_CONNECTION_REFUSED || err == OX_E_DISCONNECTED;
    if (*owner && (lost || !*text))
        ctl_fail("%s: %s redirects to the broker %s, which failed: %s", what, url, owner, ox_err_text(err));
    else if (lost && s->ctl->found_url)
        ctl_fail("%s: %s redirects to the broker %s, which failed: %s (use --service-url to choose another broker)",
                 what, s->ctl->url, url, ox_err_text(err));
    else if (err == OX_E_DISCONNECTED)
        ctl_fail("%s: %s closed the connection; check that the broker is running and that --service-url is its %s "
                 "port for Pulsar clients",
                 what, url, ox_client_url_is_secure(url) ? "TLS" : "plain");
    else if (lost)
        ctl_fail("%s: no broker answers at %s: check that it is running, or set --service-url", what, url);
    else
        ctl_fail("%s: %s", what, *text ? text : ox_err_text(err)); // the broker's words hold the error's
}

static void session_closed(struct ox_op *op)
{
    ox_posix_stop(CONTAINER_OF(op, struct ctl_session, close)->loop);
}

void ctl_session_end(struct ctl_session *s, int status)
{
    OX_ASSERT(!s->ending);
    s->ending = true;
    s->status = status;
    ox_op_init(&s->close, s->loop, session_closed, "ctl.close");
    ox_client_close(s->client, &s->close);
}

// The first question has no answer: what is wrong may be what was asked.
static void session_unanswered(struct ctl_session *s, enum ox_err err, const char *text)
{
    if (err == OX_E_INVALID && !*text)
        ctl_fail("%s: the host of %s cannot be found: check --service-url", s->topic, s->ctl->service_url);
    else if ((err == OX_E_MALFORMED || err == OX_E_TOO_BIG) && !*text)
        ctl_fail("%s: the server at %s is not a Pulsar broker; check that --service-url is the port for Pulsar clients",
                 s->topic, s->ctl->service_url);
    else
        ctl_session_fail(s, s->topic, err, text);
}

bool ctl_partitions_select(const struct ctl *ctl, const char *topic, uint32_t partitions, uint32_t *ret_first,
                           uint32_t *ret_count)
{
    uint32_t all = OX_MAX(partitions, 1u), first = (uint32_t)ctl_integer(ctl, "--partition");
    if (first >= all) {
        ctl_fail("%s has no partition %u: its last partition is %u", topic, first, all - 1);
        return false;
    }
    *ret_first = first;
    *ret_count = ctl_given(ctl, "--partition") ? 1 : all;
    return true;
}

static void session_checked(struct ox_op *op)
{
    struct ctl_session *s = CONTAINER_OF(op, struct ctl_session, partitions.call.op);
    struct ox_client_partitions *ask = &s->partitions;
    if (op->err == OX_E_TOPIC_NOT_FOUND && ask->existing_only && !ctl_flag(s->ctl, "--no-create")) {
        s->missing = true;
        ask->existing_only = false;
        ox_client_partitions(s->client, ask, s->topic);
    } else if (op->err != OX_OK) {
        session_unanswered(s, op->err, ask->call.text);
        ctl_session_end(s, CTL_FAILED);
    } else if (ctl_partitions_select(s->ctl, s->topic, ask->count, &s->first_part, &s->part_count)) {
        s->start(s);
    } else {
        ctl_session_end(s, CTL_FAILED);
    }
}

char *ctl_session_part(const struct ctl_session *s, const char *topic, uint32_t index)
{
    return s->partitions.count ? ox_asprintf("%s-partition-%u", topic, s->first_part + index) : ox_strdup(topic);
}

int ctl_session_run(struct ctl_session *s, struct ctl *ctl, const char *topic, void (*start)(struct ctl_session *s))
{
    s->ctl = ctl;
    s->topic = topic;
    s->start = start;
    ox_posix_log_init(&s->log, OX_LOG_ERROR);
    int status = ctl->service_url ? CTL_DONE : ctl_service_url_find(ctl, topic);
    if (!ctl->service_url)
        return status;
    s->loop = ox_posix_loop_new(&s->log);
    struct ox_client_config config = {
        .net = ox_posix_net(s->loop), .service_url = ctl->service_url, .credentials = &ctl->connection->credentials};
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (!ox_client_options_attach(ctl->connection, config.net, ctl->service_url, &why)) {
        ox_posix_loop_free(s->loop);
        return ctl_fail("%s", why.data);
    }
    if (ox_client_new(&config, &s->client) != OX_OK) {
        ox_posix_loop_free(s->loop);
        ctl_fail("'%s' is not a service URL: use pulsar://HOST:PORT or pulsar+ssl://HOST:PORT", ctl->service_url);
        return CTL_USAGE;
    }
    ox_op_init(&s->partitions.call.op, s->loop, session_checked, "ctl.partitions");
    s->partitions.existing_only = true;
    ox_client_partitions(s->client, &s->partitions, topic);
    ox_posix_run(s->loop);
    ox_posix_loop_free(s->loop);
    return s->status;
}
