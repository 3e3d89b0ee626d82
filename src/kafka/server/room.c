// room.c - counts reservations and unsent responses, and serves the queue.
#include "kafka/server/room.h"

#include "kafka/log/partition.h"
#include "kafka/server/session.h"

#define CHECK_NS OX_SEC
#define STALLED_NS (3 * OX_SEC) // for so long a client may take nothing while others wait

static bool room_fits(const struct ox_kafka_room *room, size_t bytes)
{
    return room->bytes == 0 || room->bytes + bytes <= room->bytes_max;
}

static void room_reserve(struct ox_kafka_request *r, size_t bytes)
{
    r->server->room.bytes = r->server->room.bytes - r->room.bytes + bytes;
    r->room.bytes = bytes;
}

static void room_serve(struct ox_kafka_room *room)
{
    while (!ox_list_empty(&room->queue)) {
        struct ox_kafka_request *r = CONTAINER_OF(ox_list_first(&room->queue), struct ox_kafka_request, room.link);
        if (!room_fits(room, r->room.least))
            return;
        ox_list_remove(&room->queue, &r->room.link);
        room_reserve(r, r->room.least);
        r->room.granted(r);
    }
    ox_timer_stop(&room->check);
}

// The last third is for small responses, so that a few slow clients make nobody wait.
void ox_kafka_room_take(struct ox_kafka_request *r, size_t least, size_t wanted, void (*granted)(struct ox_kafka_request *r))
{
    struct ox_kafka_room *room = &r->server->room;
    OX_ASSERT(least > 0 && least <= wanted && r->room.bytes == 0);
    if (ox_list_empty(&room->queue) && room_fits(room, least)) {
        uint64_t ample = room->bytes_max / 3 * 2, spare = ample - OX_MIN(room->bytes, ample);
        room_reserve(r, OX_MAX(least, OX_MIN(wanted, spare)));
        return;
    }
    r->room.least = least;
    r->room.granted = granted;
    ox_list_push_back(&room->queue, &r->room.link);
    if (!ox_timer_started(&room->check))
        ox_timer_start(&room->check, CHECK_NS);
}

void ox_kafka_room_give(struct ox_kafka_request *r)
{
    if (ox_link_linked(&r->room.link))
        ox_list_remove(&r->server->room.queue, &r->room.link);
    room_reserve(r, 0);
    room_serve(&r->server->room);
}

// A queue above the high mark counts in full until the stream reports that it has drained, or has closed.
void kafka_room_count_unsent(struct kafka_session *s)
{
    size_t bytes = s->stream && s->stream->above_high ? s->stream->queued_bytes : 0;
    if (bytes == s->unsent_bytes)
        return;
    s->server->room.bytes = s->server->room.bytes - s->unsent_bytes + bytes;
    s->unsent_bytes = bytes;
    s->sent_ns = ox_now_ns(s->idle.loop);
    room_serve(&s->server->room);
}

static void room_close_stalled(struct ox_timer *timer)
{
    struct ox_kafka *k = CONTAINER_OF(timer, struct ox_kafka, room.check);
    ox_timer_start(timer, CHECK_NS);
    OX_LIST_EACH_OF(&k->sessions, struct kafka_session, link, s) {
        kafka_room_count_unsent(s);
        if (s->ended || !s->unsent_bytes || ox_now_ns(timer->loop) - s->sent_ns < STALLED_NS || ox_list_empty(&k->room.queue))
            continue;
        ox_log_limit(k->shard->log, "kafkaUnsentBytes", k->room.bytes_max, "peer=%s closed=true", s->peer);
        ox_stream_abort(s->stream, OX_E_TIMEOUT);
    }
}

void kafka_room_init(struct ox_kafka *k)
{
    k->room.bytes_max = ox_partition_read_memory(k->shard->loop) / 4 * 3; // the rest is for reading ahead
    ox_list_init(&k->room.queue);
    ox_timer_init(&k->room.check, k->shard->loop, room_close_stalled);
}
