// timeouts.c - the responses for requests that change topics and reach their timeout.
//
// The topics that are done keep their results. The changes that have begun go on and may still succeed, and the later
// ones are not begun. Each response is a copy, because the handler still writes the results of those that go on.
#include "kafka/admin/handlers.h"

#define TIMED_OUT_TEXT "The request timed out before this topic was done. The change may still take effect."

// Fills `copy` with the results so far, and a timeout for each other topic. `name_of_i` may use the index i.
#define FILL_RESULTS(r, copy, member, count, name_of_i)                \
    do {                                                               \
        __typeof__(copy) so_far = (r)->response;                       \
        (copy)->throttle_time_ms = so_far->throttle_time_ms;           \
        OX_KAFKA_ARRAY(&(r)->arena, copy, member, count);              \
        for (size_t i = 0; i < (count); i++) {                         \
            if (ox_kafka_each_finished((r)->state, i)) {               \
                (copy)->member[i] = so_far->member[i];                 \
                continue;                                              \
            }                                                          \
            (copy)->member[i].name = (name_of_i);                      \
            (copy)->member[i].error_code = OX_KAFKA_REQUEST_TIMED_OUT; \
            (copy)->member[i].error_message = TIMED_OUT_TEXT;          \
        }                                                              \
    } while (0)

const void *kafka_create_topics_overdue(struct ox_kafka_request *r)
{
    const struct oxk_create_topics_request *request = r->body;
    struct oxk_create_topics_response *copy = ox_kafka_alloc(r, 1, sizeof *copy);
    FILL_RESULTS(r, copy, topics, request->n_topics, request->topics[i].name);
    return copy;
}

const void *kafka_create_partitions_overdue(struct ox_kafka_request *r)
{
    const struct oxk_create_partitions_request *request = r->body;
    struct oxk_create_partitions_response *copy = ox_kafka_alloc(r, 1, sizeof *copy);
    FILL_RESULTS(r, copy, results, request->n_topics, request->topics[i].name);
    return copy;
}

const void *kafka_delete_topics_overdue(struct ox_kafka_request *r)
{
    const struct oxk_delete_topics_response *response = r->response;
    struct oxk_delete_topics_response *copy = ox_kafka_alloc(r, 1, sizeof *copy);
    FILL_RESULTS(r, copy, responses, response->n_responses, response->responses[i].name);
    for (size_t i = 0; i < copy->n_responses; i++)
        copy->responses[i].topic_id = response->responses[i].topic_id;
    return copy;
}
