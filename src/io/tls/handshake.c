// handshake.c - takes a stream from a connect or an accept to its first byte of data.
#include <openssl/x509v3.h>
#include <string.h>

#include "io/tls/tls_int.h"

#define HANDSHAKE_NS (10 * OX_SEC)
#define HANDSHAKE_BYTES_MAX 65536U

char *tls_failure_dup(const struct tls_stream *s)
{
    const char *peer = s->host ? "server" : "client";
    int code = ERR_GET_LIB(ERR_peek_last_error()) == ERR_LIB_SSL ? ERR_GET_REASON(ERR_peek_last_error()) : 0;
    const char *reason = tls_error_take();
    long verdict = SSL_get_verify_result(s->ssl);
    if (code >= SSL_AD_REASON_OFFSET && code <= SSL_AD_REASON_OFFSET + UINT8_MAX)
        return ox_asprintf("the %s refused our certificate or TLS settings: %s", peer, reason);
    if (code != SSL_R_CERTIFICATE_VERIFY_FAILED)
        return ox_asprintf("TLS error: %s", reason);
    if (s->host && (verdict == X509_V_ERR_HOSTNAME_MISMATCH || verdict == X509_V_ERR_IP_ADDRESS_MISMATCH))
        return ox_asprintf("the server's certificate is not valid for the host name %s", s->host);
    return ox_asprintf("the %s's certificate is not trusted: %s", peer, X509_verify_cert_error_string(verdict));
}

// ---- on the worker thread

static bool job_expect_host(struct tls_stream *s)
{
    ASN1_OCTET_STRING *address = a2i_IPADDRESS(s->host);
    bool numeric = address != NULL;
    ASN1_OCTET_STRING_free(address);
    if (!numeric && !SSL_set_tlsext_host_name(s->ssl, s->host))
        return false;
    SSL_set_hostflags(s->ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return s->tls->recipe.skip_hostname || SSL_set1_host(s->ssl, s->host);
}

static bool job_prepare(struct tls_stream *s)
{
    BIO *bio = BIO_new(s->tls->transport);
    s->ssl = SSL_new(s->context);
    OX_ASSERT(bio && s->ssl);
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    if (s->host)
        SSL_set_connect_state(s->ssl);
    else
        SSL_set_accept_state(s->ssl);
    return !s->host || job_expect_host(s);
}

static void job_name_peer(struct tls_stream *s)
{
    const X509 *certificate = SSL_get0_peer_certificate(s->ssl);
    if (!certificate || SSL_get_verify_result(s->ssl) != X509_V_OK)
        return;
    const X509_NAME *subject = X509_get_subject_name(certificate);
    s->peer_subject = tls_subject_dup(subject);
    s->peer_name = tls_subject_dup_name(subject);
}

static void job_run(struct ox_job *job)
{
    struct tls_stream *s = CONTAINER_OF(job, struct tls_stream, job);
    ERR_clear_error();
    int result = s->ssl || job_prepare(s) ? SSL_do_handshake(s->ssl) : -1;
    if (result == 1)
        job_name_peer(s);
    else if (SSL_get_error(s->ssl, result) != SSL_ERROR_WANT_READ)
        s->refusal = tls_failure_dup(s);
}

// ---- on the loop

static void handshake_finish_caller(struct tls_stream *s, enum ox_err err)
{
    struct ox_link *link = ox_list_pop_front(&s->caller);
    if (link)
        ox_op_finish(CONTAINER_OF(link, struct ox_op, link), err);
}

static void handshake_abandon(struct tls_stream *s)
{
    handshake_finish_caller(s, s->err);
    tls_stream_free(s);
}

static void handshake_succeed(struct tls_stream *s)
{
    ox_timer_stop(&s->deadline);
    s->tls->handshakes.value++;
    if (s->listener) {
        tls_listener_offer(s);
        return;
    }
    *s->ret = &s->stream;
    handshake_finish_caller(s, OX_OK);
    tls_stream_open(s);
}

static void handshake_send(struct tls_stream *s)
{
    struct ox_buf flight = ox_buf_copy(ox_str_get(&s->flight), s->flight.len);
    ox_stream_write(s->inner, &flight, 1);
    ox_buf_unref(&flight);
    ox_str_fini(&s->flight);
}

static void handshake_job_done(struct ox_op *op)
{
    struct tls_stream *s = CONTAINER_OF(op, struct tls_stream, job.op);
    tls_listener_count_job(s, -1);
    if (!s->inner) {
        handshake_abandon(s);
        return;
    }
    if (op->err)
        tls_stream_end(s, op->err, false);
    if (s->ending)
        return;
    handshake_send(s);
    if (s->refusal) {
        tls_stream_fail(s, s->refusal);
    } else if (SSL_is_init_finished(s->ssl)) {
        handshake_succeed(s);
    } else if (s->handshake_bytes > HANDSHAKE_BYTES_MAX) {
        tls_stream_fail(s, "the handshake is larger than 64 KiB");
    } else {
        s->paused = false;
        ox_stream_resume(s->inner);
    }
}

static void handshake_submit(struct tls_stream *s)
{
    s->paused = true;
    tls_listener_count_job(s, 1);
    ox_job_submit(s->stream.loop, &s->job);
}

void tls_handshake_received(struct tls_stream *s)
{
    bool plain = s->handshake_bytes == 0 && s->in[0] != SSL3_RT_HANDSHAKE && s->in[0] != SSL3_RT_ALERT;
    s->handshake_bytes += s->in_end;
    if (!plain)
        handshake_submit(s);
    else if (s->host)
        tls_stream_fail(s, "the server answered in plain text, so this is not its TLS port");
    else
        tls_stream_fail(s, "the client sent plain text to a TLS port");
}

// A client that leaves without a byte is a health probe, and is not reported.
void tls_handshake_closed(struct tls_stream *s)
{
    if (!s->ending && s->host && !s->handshake_bytes)
        tls_stream_fail(s, "the server closed the connection without a TLS handshake; is this its TLS port?");
    else if (!s->ending && !s->ready && s->handshake_bytes)
        tls_stream_fail(s, "the peer closed the connection during the TLS handshake; it may not trust our certificate");
    tls_stream_end(s, OX_E_DISCONNECTED, false);
    if (!ox_op_pending(&s->job.op))
        handshake_abandon(s);
}

static void handshake_overdue(struct ox_timer *timer)
{
    struct tls_stream *s = CONTAINER_OF(timer, struct tls_stream, deadline);
    tls_report(s->tls, s->stream.peer, "the TLS handshake did not finish within 10 seconds");
    tls_stream_end(s, OX_E_TIMEOUT, false);
}

void tls_handshake_start(struct tls_stream *s, struct ox_stream *give_inner)
{
    tls_stream_attach(s, give_inner);
    s->job = (struct ox_job){.run = job_run, .lane = OX_LANE_TLS};
    ox_op_init(&s->job.op, s->stream.loop, handshake_job_done, "tls.handshake");
    ox_timer_init(&s->deadline, s->stream.loop, handshake_overdue);
    ox_timer_start(&s->deadline, HANDSHAKE_NS);
    if (s->ending)
        tls_stream_end(s, s->err, false);
    else if (s->host)
        handshake_submit(s);
}

// ---- clients

// The operation is the only member of its stream's list, so its neighbour is that list's head.
static void client_cancel(struct ox_op *op)
{
    struct tls_stream *s = CONTAINER_OF(op->link.next, struct tls_stream, caller.head);
    tls_stream_end(s, OX_E_CANCELED, false);
    ox_op_cancel(&s->connect);
}

static struct tls_stream *client_new(struct ox_tls *tls, struct ox_op *op, const char *host, struct ox_stream **ret)
{
    OX_ASSERT(!tls->recipe.server);
    struct tls_stream *s = tls_stream_new(tls);
    s->host = ox_strdup(host);
    s->ret = ret;
    ox_op_begin(op);
    op->cancel = client_cancel;
    ox_list_push_back(&s->caller, &op->link);
    return s;
}

static void client_connected(struct ox_op *op)
{
    struct tls_stream *s = CONTAINER_OF(op, struct tls_stream, connect);
    if (op->err) {
        tls_stream_end(s, op->err, false);
        handshake_abandon(s);
    } else {
        tls_handshake_start(s, s->inner);
    }
}

void tls_connect(struct ox_net *net, struct ox_op *op, const char *host, uint16_t port, struct ox_stream **ret)
{
    struct tls_stream *s = client_new(CONTAINER_OF(net, struct ox_tls, net), op, host, ret);
    ox_op_init(&s->connect, net->loop, client_connected, "tls.connect");
    ox_net_connect(s->tls->inner, &s->connect, s->host, port, &s->inner);
}

void ox_tls_upgrade(struct ox_tls *tls, struct ox_op *op, struct ox_stream *give_stream, const char *host,
                    struct ox_stream **ret)
{
    tls_handshake_start(client_new(tls, op, host, ret), give_stream);
}
