// relay.c - the connections whose batches have been forwarded. A producer counts while it is connected, however idle.
#include "kafka/server/relay.h"

#include "base/encoding/json.h"
#include "kafka/server/session.h"

void ox_kafka_note_forwarder(struct ox_kafka_request *r, const char *topic)
{
    if (!ox_kv_find(&r->session->forwarded, topic))
        ox_kv_add(&r->session->forwarded, topic, "");
}

void ox_kafka_list_forwarders(const struct ox_kafka *k, json_t *out)
{
    OX_LIST_EACH_OF(&k->sessions, const struct kafka_session, link, s)
        for (size_t i = 0; !s->ended && i < s->forwarded.count; i++)
            json_array_append_new(out, json_pack("{s:s, s:s}", "topic", s->forwarded.pairs[i].key, "peer", s->peer));
}
