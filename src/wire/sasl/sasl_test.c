// sasl_test.c - the mechanisms' messages, and the example exchange of RFC 7677.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "wire/sasl/scram.h"

#define BYTES(text) ox_buf_static(text, sizeof(text) - 1)
#define TEXT(name)          \
    OX_CLEANUP(ox_str_fini) \
    struct ox_str name = {0}
#define CLIENT_NONCE "rOprNGfwEbeRWgbNEkqO"
#define SERVER_NONCE "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
#define CHALLENGE "r=" CLIENT_NONCE SERVER_NONCE ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i="
#define PROOF "c=biws,r=" CLIENT_NONCE SERVER_NONCE ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
#define VERIFIER "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="

static bool server_accepts(struct ox_scram server, const struct ox_scram *client)
{
    TEXT(out);
    assert_true(ox_scram_server_read_first(&server, BYTES("n,,n=user,r=" CLIENT_NONCE)));
    ox_scram_server_write_first(&server, ox_buf_static(client->salt.data, client->salt.len), 4096, &out);
    bool accepted = ox_scram_server_finish(&server, &client->keys, BYTES(PROOF), &out);
    if (accepted)
        assert_string_equal(out.data, CHALLENGE "4096" VERIFIER);
    ox_scram_fini(&server);
    return accepted;
}

static void test_scram_follows_the_rfc_and_refuses_a_replay(void **state)
{
    (void)state;
    TEXT(out);
    OX_CLEANUP(ox_scram_fini)
    struct ox_scram client = {OX_SASL_SCRAM_256, .own_nonce = CLIENT_NONCE};
    ox_scram_client_write_first(&client, "user", false, &out);
    assert_true(ox_scram_client_read_first(&client, BYTES(CHALLENGE "4096")));
    ox_scram_client_write_final(&client, "pencil", &out);
    assert_string_equal(out.data, "n,,n=user,r=" CLIENT_NONCE PROOF);
    assert_true(ox_scram_client_read_final(&client, BYTES(VERIFIER)));
    assert_false(ox_scram_client_read_final(&client, BYTES(PROOF)));
    assert_true(server_accepts((struct ox_scram){OX_SASL_SCRAM_256, .own_nonce = SERVER_NONCE}, &client));
    assert_false(server_accepts((struct ox_scram){OX_SASL_SCRAM_256, .own_nonce = "another"}, &client));
}

static void test_scram_client_refuses_bad_challenges(void **state)
{
    (void)state;
    const char *challenges[] = {CHALLENGE "1", CHALLENGE "2000000000", "r=other,s=AAAA,i=4096", "e=unknown-user", ""};
    for (size_t i = 0; i < OX_COUNT(challenges); i++) {
        OX_CLEANUP(ox_scram_fini)
        struct ox_scram client = {OX_SASL_SCRAM_256, .own_nonce = CLIENT_NONCE};
        assert_false(ox_scram_client_read_first(&client, ox_buf_static(challenges[i], strlen(challenges[i]))));
    }
}

static bool scram_admits(struct ox_buf message)
{
    OX_CLEANUP(ox_scram_fini)
    struct ox_scram server = {.mechanism = OX_SASL_SCRAM_256};
    return ox_scram_server_read_first(&server, message) && strcmp(server.user.data, "a,b=") == 0;
}

static bool admits(bool (*parse)(struct ox_buf, struct ox_str *, struct ox_str *), struct ox_buf message)
{
    TEXT(name);
    TEXT(secret);
    return parse(message, &name, &secret) && strcmp(secret.data, "secret") == 0;
}

static void test_first_messages(void **state)
{
    (void)state;
    assert_true(scram_admits(BYTES("n,a=a=2Cb=3D,n=a=2Cb=3D,r=x,extension=1")));
    assert_false(scram_admits(BYTES("n,a=root,n=a=2Cb=3D,r=x")));
    assert_false(scram_admits(BYTES("p=tls-unique,,n=a=2Cb=3D,r=x")));
    assert_true(admits(ox_sasl_plain_parse, BYTES("me\0me\0secret")));
    assert_false(admits(ox_sasl_plain_parse, BYTES("root\0me\0secret")));
    assert_false(admits(ox_sasl_plain_parse, BYTES("\0me\0secret\0")));
    assert_true(admits(ox_sasl_bearer_parse, BYTES("n,,\001host=h\001auth=bearer secret\001x=y\001\001")));
    assert_false(admits(ox_sasl_bearer_parse, BYTES("n,,\001auth=Bearer secret\001")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_scram_follows_the_rfc_and_refuses_a_replay),
        cmocka_unit_test(test_scram_client_refuses_bad_challenges),
        cmocka_unit_test(test_first_messages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
