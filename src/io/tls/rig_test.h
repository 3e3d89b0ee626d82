// rig_test.h - for this folder's tests: certificates, and an end of a connection that sends and checks a pattern.
#ifndef IO_TLS_RIG_TEST_H
#define IO_TLS_RIG_TEST_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "io/tls/tls_int.h"

#define PATTERN 251U // byte n of each direction is n modulo this

struct side {
    struct ox_tls *tls;
    struct ox_stream *stream;
    uint8_t space[20000];
    size_t room, sent, received, to_send;
    bool pauses; // after each read
    enum ox_err end;
};

static inline BIO *identity_new(const char *name, int name_len)
{
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
    X509 *certificate = X509_new();
    X509_NAME *subject = X509_get_subject_name(certificate);
    X509_NAME_add_entry_by_txt(subject, "O", MBSTRING_UTF8, (const unsigned char *)"Example", -1, -1, 0);
    X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_UTF8, (const unsigned char *)name, name_len, -1, 0);
    X509_set_issuer_name(certificate, subject);
    X509_gmtime_adj(X509_getm_notBefore(certificate), -3600);
    X509_gmtime_adj(X509_getm_notAfter(certificate), 3600);
    X509_set_pubkey(certificate, key);
    assert_true(X509_sign(certificate, key, EVP_sha256()));
    BIO *pem = BIO_new(BIO_s_mem());
    PEM_write_bio_X509(pem, certificate);
    PEM_write_bio_PrivateKey(pem, key, NULL, NULL, 0, NULL, NULL);
    X509_free(certificate);
    EVP_PKEY_free(key);
    return pem;
}

static inline struct ox_tls_source source_of(BIO *pem)
{
    char *data;
    long len = BIO_get_mem_data(pem, &data);
    return (struct ox_tls_source){.data = data, .len = (size_t)len};
}

static inline void side_space(struct ox_stream *s, uint8_t **ret_data, size_t *ret_len)
{
    struct side *side = s->owner;
    *ret_data = side->space;
    *ret_len = side->room ? side->room : sizeof side->space;
}

static inline void side_filled(struct ox_stream *s, size_t n)
{
    struct side *side = s->owner;
    for (size_t i = 0; i < n; i++)
        OX_ASSERT(side->space[i] == side->received++ % PATTERN);
    if (side->pauses)
        ox_stream_pause(s);
}

static inline void side_writable(struct ox_stream *s)
{
    struct side *side = s->owner;
    while (side->sent < side->to_send && !s->above_high) {
        size_t limit = ox_loop_random(s->loop) % 4 ? 300 : 70000;
        size_t len = 1 + ox_loop_random(s->loop) % OX_MIN(limit, side->to_send - side->sent);
        uint8_t *data;
        struct ox_buf part = ox_buf_new(len, &data);
        for (size_t i = 0; i < len; i++)
            data[i] = (uint8_t)(side->sent++ % PATTERN);
        ox_stream_write(s, &part, 1);
        ox_buf_unref(&part);
    }
}

static inline void side_closed(struct ox_stream *s, enum ox_err err)
{
    struct side *side = s->owner;
    side->stream = NULL;
    side->end = err;
}

static inline void side_start(struct side *side, struct ox_stream *s)
{
    static const struct ox_stream_events events = {side_space, side_filled, side_writable, side_closed};
    side->stream = s;
    s->owner = side;
    s->events = &events;
    side_writable(s);
}

#endif
