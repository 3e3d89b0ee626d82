// sasl_fuzz.c - gives the input to every parser of a SASL message. No input may pass for a proof or a signature.
#include "base/mem.h"
#include "fuzz.h"
#include "wire/sasl/scram.h"

static void try_single(bool (*parse)(struct ox_buf, struct ox_str *, struct ox_str *), struct ox_buf message)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str name = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str secret = {0};
    if (parse(message, &name, &secret))
        OX_ASSERT(secret.len > 0 && name.len + secret.len < message.len);
}

static void try_server(struct ox_buf first, struct ox_buf last)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str out = {0};
    OX_CLEANUP(ox_scram_fini)
    struct ox_scram server;
    ox_scram_init(&server, OX_SASL_SCRAM_256, 0, 0);
    if (!ox_scram_server_read_first(&server, first))
        return;
    ox_scram_server_write_first(&server, ox_buf_static("salt", 4), OX_SCRAM_ITERATIONS_MIN, &out);
    OX_ASSERT(!ox_scram_server_finish(&server, &(struct ox_scram_keys){0}, last, &out));
}

static void try_client(struct ox_buf message)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str out = {0};
    OX_CLEANUP(ox_scram_fini)
    struct ox_scram client;
    ox_scram_init(&client, OX_SASL_SCRAM_512, 0, 0);
    ox_scram_client_write_first(&client, "user", false, &out);
    if (ox_scram_client_read_first(&client, message))
        OX_ASSERT(!ox_scram_client_read_final(&client, message));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ox_buf message = ox_buf_static(data, size);
    try_single(ox_sasl_plain_parse, message);
    try_single(ox_sasl_bearer_parse, message);
    try_server(message, message);
    try_server(ox_buf_static("n,,n=u,r=x", 10), message);
    try_client(message);
    return 0;
}
