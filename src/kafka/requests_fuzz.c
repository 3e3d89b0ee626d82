// requests_fuzz.c - every handler: sends the input as a series of requests to a simulated broker, then restarts it.
//
// Each request is one byte for the API, one for the version, and the body. The topic "a" exists.
#include "fuzz.h"
#include "kafka/fixture.h"

#define REQUESTS_MAX 64

// Without it, a few bytes could ask for 100,000 partitions.
static void limit_topics(struct kafka_world *w)
{
    rig_policies(&w->rig, "{\"max_topics_per_namespace\":100}");
}

static bool send_next(struct kafka_world *w, struct ox_buf *input, size_t client)
{
    const struct ox_kafka_api *api = input->len < 2 ? NULL : ox_kafka_api_find(input->data[0]);
    if (!api)
        return false;
    int version = input->data[1];
    *input = ox_buf_static(input->data + 2, input->len - 2);
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, 1u << 20);
    const void *request;
    if (ox_kafka_decode(api->request, version, &arena, input, &request) != OX_OK)
        return false;
    kafka_send(w, client, (enum ox_kafka_api_key)api->key, version, request);
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    OX_CLEANUP(ox_free_ptr)
    struct kafka_world *w = ox_malloc(sizeof *w);
    struct ox_buf input = ox_buf_static(data, size);
    kafka_world_init(w);
    limit_topics(w);
    kafka_create_topic(w, "a", 2, NULL);
    for (size_t i = 0; i < REQUESTS_MAX && send_next(w, &input, i % KAFKA_CLIENTS); i++)
        ox_sim_run_for(w->rig.sim, i % 4 == 3 ? 0 : 100 * OX_MS); // some requests overlap
    (size % 2 ? kafka_world_crash : kafka_world_restart)(w);
    ox_sim_run_for(w->rig.sim, 3 * OX_SEC);
    kafka_world_fini(w);
    return 0;
}
