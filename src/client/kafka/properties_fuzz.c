// properties_fuzz.c - reads the input as a client.properties file, with its JAAS entry, references, keys and certificates.
// It also reads it as the answer of a token endpoint.
#include "base/mem.h"
#include "base/text.h"
#include "client/kafka/bearer.h"
#include "client/kafka/references.h"
#include "client/kafka/security.h"
#include "fuzz.h"
#include "sim/sim.h"

static enum ox_err read_own_name(void *context, const char *path, struct ox_str *contents)
{
    (void)context;
    ox_str_adds(contents, path);
    return OX_OK;
}

// Every file that a reference names holds the input. One that ends in "/k" begins like a keytab.
static enum ox_err read_input(void *context, const char *path, struct ox_str *contents, struct ox_str *why)
{
    const struct ox_buf *input = context;
    (void)why;
    OX_ASSERT(*path == '/');
    if (ox_ends_with(path, "/k"))
        ox_str_adds(contents, "\5\2");
    ox_str_add(contents, input->data, input->len);
    return OX_OK;
}

static void read_token(const uint8_t *data, size_t size)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str message = {0};
    struct kafka_bearer *bearer = kafka_bearer_new("https://issuer/token", "id", "secret", NULL, NULL);
    struct ox_fetch fetch;
    kafka_bearer_begin(bearer, &fetch);
    ox_str_add(&fetch.body, data, size);
    kafka_bearer_end(bearer, &fetch, 0);
    OX_ASSERT(bearer->due_ns > 0 && kafka_bearer_write(bearer, 0, &message) == !*bearer->why);
    kafka_bearer_free(bearer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv properties = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    struct ox_sim *sim = ox_sim_new(1, NULL);
    struct ox_kafka_security *security = NULL;
    enum ox_err err = ox_kafka_properties_parse((const char *)data, size, &properties, &why);
    if (!err)
        err = ox_kafka_properties_embed(&properties, read_own_name, NULL, &why);
    OX_CLEANUP(ox_str_fini)
    struct ox_str clear = {0};
    struct ox_buf input = ox_buf_static(data, size);
    ox_kafka_list_clear_secrets(&properties, &clear);
    if (!err)
        err = ox_kafka_references_resolve(&properties, read_input, &input, &why);
    if (!err)
        err = ox_kafka_security_new(ox_sim_net(ox_sim_node_new(sim, "client")), &properties, &security, &why);
    OX_ASSERT(!err == !why.len);
    ox_kafka_security_unref(security);
    ox_sim_free(sim);
    read_token(data, size);
    return 0;
}
