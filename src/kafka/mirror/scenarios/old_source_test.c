// old_source_test.c - sources with message formats from before Kafka 0.11, and with the topic configs of older releases.
#include "base/bytes.h"
#include "base/encoding/crc32c.h"
#include "kafka/mirror/readiness/verify.h"
#include "kafka/mirror/scenarios/pair_test.h"

#define RESPONSE_BYTES 150 // of a partition, so that most responses end inside a message
#define NEVER "9223372036854775807"

// What the replaced handlers of the source serve.
struct old_source {
    struct ox_str log; // of every partition
    int64_t end;
    const char *const *configs; // names and values, and then NULL
};

static struct old_source *source_of(const struct ox_kafka_request *r)
{
    return CONTAINER_OF(r->server->shard, struct rig, shard)->ctx;
}

// A message of magic 1 with its offset as the timestamp, and without a key.
static void message_add(struct ox_str *out, int64_t offset, enum ox_kcodec codec, struct ox_span value)
{
    uint8_t head[34] = {[OX_KBATCH_MAGIC_AT] = 1, (uint8_t)codec};
    ox_put_be64(head, (uint64_t)offset);
    ox_put_be32(head + 8, (uint32_t)(sizeof head - 12 + value.len));
    ox_put_be64(head + 18, (uint64_t)offset);
    ox_put_be32(head + 26, UINT32_MAX);
    ox_put_be32(head + 30, (uint32_t)value.len);
    uint32_t crc = ox_crc32(0, head + OX_KBATCH_MAGIC_AT, sizeof head - OX_KBATCH_MAGIC_AT);
    ox_put_be32(head + 12, ox_crc32(crc, value.data, value.len));
    ox_str_add(out, head, sizeof head);
    ox_str_add(out, value.data, value.len);
}

static void source_add_plain(struct old_source *s, const char *value)
{
    message_add(&s->log, s->end++, OX_KCODEC_NONE, (struct ox_span){(const uint8_t *)value, strlen(value)});
}

static void source_add_wrapper(struct old_source *s, int count, size_t value_bytes)
{
    struct ox_str inner = {0}, packed = {0};
    uint8_t *zeros = ox_malloc(value_bytes);
    for (int i = 0; i < count; i++)
        message_add(&inner, i, OX_KCODEC_NONE, (struct ox_span){zeros, value_bytes});
    ox_deflate(OX_KCODEC_LZ4, ox_span_of_str(&inner), &packed);
    s->end += count;
    message_add(&s->log, s->end - 1, OX_KCODEC_LZ4, ox_span_of_str(&packed));
    ox_free(zeros);
    ox_str_fini(&inner);
    ox_str_fini(&packed);
}

// As in Kafka, the first message is always whole.
static struct ox_buf source_read(const struct old_source *s, int64_t offset)
{
    for (size_t at = 0, size; at < s->log.len; at += size) {
        size = 12 + ox_get_be32(s->log.data + at + 8);
        if ((int64_t)ox_get_be64(s->log.data + at) >= offset)
            return ox_buf_static(s->log.data + at, OX_MIN(OX_MAX(size, RESPONSE_BYTES), s->log.len - at));
    }
    return ox_buf_empty();
}

static void fetch_old(struct ox_kafka_request *r)
{
    const struct oxk_fetch_request_topic *in = ((const struct oxk_fetch_request *)r->body)->topics;
    struct oxk_fetch_response *response = r->response;
    struct oxk_fetch_response_topic *topic = OX_KAFKA_ARRAY(&r->arena, response, responses, 1);
    topic->topic = in->topic;
    topic->topic_id = in->topic_id;
    response->throttle_time_ms = 50; // stands for the wait of an idle fetch
    for (const struct oxk_fetch_request_partition *p = in->partitions; p < in->partitions + in->n_partitions; p++) {
        struct oxk_fetch_response_partition *out = OX_KAFKA_APPEND(&r->arena, topic, partitions);
        struct ox_buf bytes = source_read(source_of(r), p->fetch_offset);
        out->partition_index = p->partition;
        out->high_watermark = out->last_stable_offset = source_of(r)->end;
        out->records = (struct ox_kafka_records){ox_kafka_alloc(r, 1, sizeof bytes), bytes.len > 0};
        if (bytes.len)
            *out->records.parts = ox_buf_static(memcpy(ox_kafka_alloc(r, 1, bytes.len), bytes.data, bytes.len), bytes.len);
    }
    ox_kafka_reply(r);
}

static void start_old(struct kafka_world *from, struct kafka_world *to, struct old_source *s, int partitions)
{
    static const struct ox_kafka_handler old = {.key = OX_KAFKA_API_FETCH, .handle = fetch_old};
    kafka_create_topic(from, "t", partitions, NULL);
    from->rig.ctx = s;
    override(from, &old);
    DO(to, ADD);
    pass(to, 10000);
}

static void stop_old(struct kafka_world *to, struct old_source *s)
{
    fail_over(to);
    pass(to, 1000);
    ox_str_fini(&s->log);
}

// The batches of partition 0 that `verify` finds equal, or -1 if it finds a difference.
static int64_t verified_batches(struct kafka_world *w)
{
    OX_CLEANUP(ox_mirror_verification_fini)
    struct ox_mirror_verification v = verification_from(0);
    do {
        verify_slice(w, &v);
        assert_null(v.error);
    } while (!v.difference && v.next < v.to);
    return v.difference ? -1 : v.identical;
}

static void test_old_messages_are_copied_and_verified(void **state)
{
    PAIR;
    struct old_source s = {0};
    for (int i = 0; i < 10; i++) {
        source_add_plain(&s, "value");
        source_add_wrapper(&s, 3, 10);
    }
    start_old(a, b, &s, 4);
    kafka_world_restart(b);
    source_add_plain(&s, "last");
    pass(b, 10000);
    assert_string_equal(shown(b, -1, "state").text, "MIRRORING");
    for (int i = 0; i < 4; i++)
        assert_int_equal(PART(b, i)->end, 41);
    assert_int_equal(verified_batches(b), 21);
    stop_old(b, &s);
}

// The first three partitions use up the work that one response may cause.
static void test_a_partition_that_was_left_out_of_a_response_is_fetched_again(void **state)
{
    PAIR;
    struct old_source s = {0};
    source_add_wrapper(&s, 1, 22u << 20);
    start_old(a, b, &s, 8); // two fetchers
    for (int i = 0; i < 8; i++)
        assert_int_equal(PART(b, i)->end, 1);
    stop_old(b, &s);
}

// The offset, the count and the timestamp of the last batch are the same, and it has no epoch.
static void test_another_last_message_is_noticed(void **state)
{
    PAIR;
    struct old_source s = {0};
    source_add_plain(&s, "before");
    start_old(a, b, &s, 1);
    ox_str_fini(&s.log);
    s.end = 0;
    source_add_plain(&s, "restored");
    kafka_world_restart(b);
    pass(b, 10000);
    assert_string_equal(shown(b, 0, "state").text, "FAILED");
    assert_int_equal(verified_batches(b), -1);
    stop_old(b, &s);
}

static void test_a_damaged_message_stops_the_copy_after_the_good_ones(void **state)
{
    PAIR;
    struct old_source s = {0};
    source_add_plain(&s, "good");
    source_add_plain(&s, "damaged");
    s.log.data[s.log.len - 1] ^= 1;
    start_old(a, b, &s, 1);
    assert_non_null(strstr(shown(b, 0, "error").text, "CRC"));
    assert_int_equal(PART(b, 0)->end, 1);
    s.log.data[s.log.len - 1] ^= 1;
    source_add_wrapper(&s, 1, OX_KBATCH_PLAIN_BYTES_MAX);
    pass(b, 20000);
    assert_non_null(
        strstr(shown(b, 0, "error").text, "offset 2, in a format from before Kafka 0.11, decompresses to more"));
    assert_int_equal(PART(b, 0)->end, 2);
    stop_old(b, &s);
}

// ---- configs

static void describe_old_configs(struct ox_kafka_request *r)
{
    struct oxk_describe_configs_response *response = r->response;
    struct oxk_describe_configs_response_result *result = OX_KAFKA_APPEND(&r->arena, response, results);
    result->resource_name = "t";
    for (const char *const *at = source_of(r)->configs; *at; at += 2) {
        struct oxk_describe_configs_response_config *config = OX_KAFKA_APPEND(&r->arena, result, configs);
        config->name = at[0];
        config->value = at[1];
    }
    ox_kafka_reply(r);
}

#define AFTER "message.timestamp.after.max.ms"
#define BEFORE "message.timestamp.before.max.ms"
#define DIFFERENCE "message.timestamp.difference.max.ms"

static void test_configs_of_older_releases_keep_their_meaning(void **state)
{
    static const struct ox_kafka_handler old = {.key = OX_KAFKA_API_DESCRIBE_CONFIGS, .handle = describe_old_configs};
    static const struct {
        const char *source[7], *name, *here; // "" for the default
    } cases[] = {
        {{DIFFERENCE, NEVER}, AFTER, NEVER},
        {{NULL}, "retention.ms", "-1"},
        {{DIFFERENCE, "5"}, AFTER, "5"},
        {{DIFFERENCE, "6"}, BEFORE, "6"},
        {{DIFFERENCE, "7", AFTER, NEVER, BEFORE, "8"}, AFTER, "7"},
        {{DIFFERENCE, "7", AFTER, NEVER, BEFORE, "8"}, BEFORE, "8"},
        {{AFTER, "3600000", BEFORE, NEVER}, AFTER, ""},
        {{NULL}, AFTER, NEVER},
        {{"segment.bytes", "14"}, "segment.bytes", "1048576"},
        {{"retention.ms", "604800000"}, "retention.ms", ""},
        {{"retention.ms", "-3600000"}, "retention.ms", "-1"},
    };
    PAIR;
    struct old_source s = {.configs = cases[0].source};
    kafka_create_topic(a, "t", 1, NULL);
    a->rig.ctx = &s;
    override(a, &old);
    DO(b, ADD);
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        s.configs = cases[i].source;
        pass(b, 4000);
        const char *value = ox_kv_find(&ox_kafka_topic_find(&b->kafka, "t")->configs, cases[i].name);
        assert_string_equal(value ? value : "", cases[i].here);
    }
    s.configs = cases[0].source;
    stop_old(b, &s);
    assert_int_equal(SEND(b, 0, NULL, "k=v@99999999999999"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_old_messages_are_copied_and_verified),
        PAIR_TEST(test_a_partition_that_was_left_out_of_a_response_is_fetched_again),
        PAIR_TEST(test_another_last_message_is_noticed),
        PAIR_TEST(test_a_damaged_message_stops_the_copy_after_the_good_ones),
        PAIR_TEST(test_configs_of_older_releases_keep_their_meaning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
