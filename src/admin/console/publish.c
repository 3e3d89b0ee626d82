// publish.c - publishes one message through a producer that lives as long as the request.

#include "admin/console/handlers.h"
#include "admin/console/target.h"
#include "broker/format/entry.h"
#include "broker/producer/producer.h"
#include "broker/schema/admission.h"
#include "wire/message_build.h"

struct post {
    struct admin_target target;
    const char *key, *value; // borrowed from the body, like the properties
    size_t value_len;
    json_t *properties;
    struct ox_schema_admission admission;
    struct ox_producer_open open;
    bool sending, closed;
    struct ox_receipt receipt;
};

static struct post *post_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct post, target.seq);
}

static void post_receipt(struct ox_producer *producer, const struct ox_receipt *receipt)
{
    struct post *p = producer->owner;
    p->receipt = *receipt;
    p->sending = false;
    ox_seq_resume(&p->target.seq, receipt->err);
}

static void post_closed(struct ox_producer *producer, enum ox_err err)
{
    struct post *p = producer->owner;
    p->closed = true;
    if (p->sending)
        post_receipt(producer, &(struct ox_receipt){.err = err ? err : OX_E_TOPIC_FENCED});
}

static void post_unblocked(struct ox_producer *producer)
{
    (void)producer; // there is no second message
}

static void post_probe(struct ox_producer *producer, struct ox_op *op)
{
    (void)producer;
    ox_op_complete(op, OX_OK);
}

static const struct ox_producer_events post_events = {
    .receipt = post_receipt, .unblocked = post_unblocked, .closed = post_closed, .probe = post_probe};

static struct ox_buf post_entry(const struct post *p)
{
    Oxpb__MessageMetadata metadata = OXPB__MESSAGE_METADATA__INIT;
    Oxpb__KeyValue *pairs = ox_calloc(json_object_size(p->properties), sizeof *pairs);
    metadata.properties = ox_calloc(json_object_size(p->properties), sizeof(Oxpb__KeyValue *));
    OX_JSON_MEMBERS(p->properties, key, value) {
        Oxpb__KeyValue *pair = &pairs[metadata.n_properties];
        oxpb__key_value__init(pair);
        pair->key = (char *)key;
        pair->value = (char *)json_string_value(value);
        metadata.properties[metadata.n_properties++] = pair;
    }
    metadata.producer_name = p->open.producer->name;
    metadata.publish_time = ox_wall_ms(p->target.seq.loop);
    metadata.partition_key = (char *)p->key;
    metadata.has_uncompressed_size = true;
    metadata.uncompressed_size = (uint32_t)p->value_len;
    struct ox_buf entry = ox_entry_build(&metadata, p->value, p->value_len);
    ox_free(metadata.properties);
    ox_free(pairs);
    return entry;
}

// A failed send is never redirected: it may have been stored, and the client would repeat it.
static ox_step post_answer(struct ox_seq *s)
{
    struct post *p = post_of(s);
    struct admin_request *r = p->target.request;
    if (!s->err)
        admin_json(r, HTTP_OK, admin_message_id(p->receipt.pos, r->topic.partition, -1));
    else
        admin_fail(r, OX_MAX(admin_status(s->err), (unsigned)HTTP_BAD_REQUEST), "the message was not confirmed: %s",
                   p->receipt.why ? p->receipt.why : ox_err_text(s->err));
    return OX_FINISH(s, OX_OK);
}

static ox_step post_send(struct ox_seq *s)
{
    struct post *p = post_of(s);
    p->target.why = p->open.why;
    if (s->err || p->closed)
        return OX_FINISH(s, s->err ? s->err : OX_E_TOPIC_FENCED);
    struct ox_entry_view view;
    struct ox_send send = {.entry = post_entry(p), .messages = 1, .meta = &view.meta};
    bool fits = ox_entry_parse(send.entry, &view) && send.entry.len <= p->target.topic->shard->config.message_bytes_max;
    if (fits) {
        send.plain_len = view.parts.plain.len;
        send.crc = view.parts.checksum;
        send.crc_known = p->sending = true;
        (void)ox_producer_publish(p->open.producer, &send);
    } else {
        admin_fail(p->target.request, HTTP_BAD_REQUEST, "the message is larger than maxMessageSize");
    }
    ox_buf_unref(&send.entry);
    return fits ? OX_WAIT(s, post_answer) : OX_FINISH(s, OX_OK);
}

static ox_step post_open(struct ox_seq *s)
{
    struct post *p = post_of(s);
    p->target.why = p->admission.request.why.data;
    if (s->err)
        return OX_FINISH(s, s->err);
    p->open = (struct ox_producer_open){
        .connection = p, .topic_epoch = -1, .client_version = "REST", .events = &post_events, .owner = p};
    ox_seq_bind(s, &p->open.op, "producer.open");
    ox_producer_open(p->target.topic, &p->open);
    return OX_WAIT(s, post_send);
}

static ox_step post_check_schema(struct ox_seq *s)
{
    struct post *p = post_of(s);
    ox_seq_bind(s, &p->admission.op, "schema.admit");
    return ox_schema_admit(p->target.topic, &p->admission) ? OX_WAIT(s, post_open) : OX_GOTO(s, post_open);
}

static void post_done(struct ox_seq *s, enum ox_err err)
{
    struct post *p = post_of(s);
    if (p->open.producer && !p->closed)
        ox_producer_close(p->open.producer);
    admin_target_finish(&p->target, err);
    ox_schema_admission_fini(&p->admission);
    ox_free(p);
}

static bool post_parse(struct post *p, json_t *body)
{
    if (json_unpack(body, "{s:s%, s?s, s?o !}", "value", &p->value, &p->value_len, "key", &p->key, "properties", &p->properties))
        return false;
    OX_JSON_MEMBERS(p->properties, key, value)
        if (!json_is_string(value))
            return false;
    return !p->properties || json_is_object(p->properties);
}

void admin_publish(struct admin_request *r)
{
    json_t *body;
    if (!admin_body(r, &body))
        return;
    struct post *p = ox_malloc(sizeof *p);
    if (post_parse(p, body)) {
        admin_target_start(&p->target, r, post_check_schema, post_done);
        return;
    }
    admin_fail(r, HTTP_BAD_REQUEST,
               "the body needs the string \"value\", and may have the string \"key\" and an object of strings, "
               "\"properties\"");
    ox_free(p);
}
