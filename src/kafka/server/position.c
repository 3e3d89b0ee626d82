// position.c - a map in each connection, under one limit.
#include "kafka/server/position.h"

#include "kafka/server/session.h"

#define POSITIONS_MAX 500000u

struct ox_kafka_position *ox_kafka_position_find(const struct ox_kafka_request *r, const char *partition)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&r->session->positions, partition), struct ox_kafka_position, node);
}

struct ox_kafka_position *ox_kafka_position_add(struct ox_kafka_request *r, const char *partition)
{
    struct ox_kafka_position *position = ox_kafka_position_find(r, partition);
    if (position)
        return position;
    if (r->server->positions >= POSITIONS_MAX) {
        ox_log_limit(r->loop->log, "kafkaFetchPositions", POSITIONS_MAX, "peer=%s", r->peer);
        return NULL;
    }
    size_t bytes = strlen(partition) + 1;
    position = ox_malloc(sizeof *position + bytes);
    memcpy(position->partition, partition, bytes);
    ox_map_put_str(&r->session->positions, &position->node, position->partition);
    r->server->positions++;
    return position;
}

void kafka_positions_free(struct kafka_session *s)
{
    s->server->positions -= ox_map_count(&s->positions);
    OX_MAP_EACH_OF(&s->positions, struct ox_kafka_position, node, position) {
        ox_map_remove(&s->positions, &position->node);
        ox_free(position);
    }
}
