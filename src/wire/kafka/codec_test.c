// codec_test.c - memory and limits of the codec. tests/kafka/test_codecs.py compares its bytes with Kafka's.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "wire/kafka/codec.h"

#define ARENA(name, limit)    \
    OX_CLEANUP(ox_arena_fini) \
    struct ox_arena name;     \
    ox_arena_init(&(name), limit)
#define BYTES(text) ox_buf_static(text, sizeof(text) - 1)

static void test_records_are_not_copied(void **state)
{
    (void)state;
    ARENA(arena, SIZE_MAX);
    static const uint8_t zeros[5000];
    struct ox_buf parts[] = {ox_buf_copy(zeros, sizeof zeros), BYTES("small")};
    struct oxk_fetch_response response = OX_KAFKA_DEFAULTS(oxk_fetch_response), *decoded;
    struct oxk_fetch_response_topic *topic = OX_KAFKA_APPEND(&arena, &response, responses);
    OX_KAFKA_APPEND(&arena, topic, partitions)->records = (struct ox_kafka_records){parts, 2};
    struct ox_kafka_frame frame;
    assert_int_equal(ox_kafka_frame_response(ox_kafka_api_find(OX_KAFKA_API_FETCH), 11, 7, &response, &frame), OX_OK);
    assert_int_equal(frame.n_parts, 3);
    assert_ptr_equal(frame.parts[1].data, parts[0].data);
    ox_buf_unref(&parts[0]);

    struct ox_buf whole = ox_buf_join(frame.parts, frame.n_parts), body = {whole.slab, whole.data + 8, whole.len - 8};
    assert_int_equal(ox_get_be32(whole.data), whole.len - 4);
    assert_int_equal(ox_kafka_decode(&oxk_fetch_response_type, 11, &arena, &body, &decoded), OX_OK);
    struct ox_buf records = decoded->responses[0].partitions[0].records.parts[0];
    assert_ptr_equal(records.slab, whole.slab);
    assert_ptr_equal(records.data, whole.data + whole.len - 5005);
    ox_buf_unref(&whole);
    ox_kafka_frame_fini(&frame);
}

static void test_counts_are_checked_before_memory_is_taken(void **state)
{
    (void)state;
    ARENA(arena, 64);
    void *message;
    struct ox_buf unbacked = BYTES("\x7f\xff\xff\xff"), large = BYTES("\0\0\0\3\0\0\0\0\0\0");
    assert_int_equal(ox_kafka_decode(&oxk_metadata_request_type, 1, &arena, &unbacked, &message), OX_E_MALFORMED);
    assert_int_equal(ox_kafka_decode(&oxk_metadata_request_type, 1, &arena, &large, &message), OX_E_TOO_BIG);
    assert_int_equal(ox_kafka_decode(&oxk_metadata_request_type, 99, &arena, &large, &message), OX_E_UNSUPPORTED);
    assert_int_equal(arena.used, 0);
}

// The names take every length around those at which the encoder's draft and the arena's spare room end.
static void test_one_pass_and_two_give_the_same_result(void **state)
{
    (void)state;
    const struct ox_kafka_api *api = ox_kafka_api_find(OX_KAFKA_API_PRODUCE);
    char name[1200] = "z\xC0\x80\xC0\xC0\x80";
    struct oxk_produce_response_partition partition = OX_KAFKA_DEFAULTS(oxk_produce_response_partition);
    partition.base_offset = 0x0102030405060708;
    partition.current_leader.leader_id = 3; // a tagged field
    struct oxk_produce_response_topic topic = {.name = name, .partition_responses = &partition, .n_partition_responses = 1};
    struct oxk_produce_response response = {.responses = &topic, .n_responses = 1, .throttle_time_ms = 9}, *decoded;
    for (size_t length = strlen(name); length + 1 < sizeof name; name[length++] = 'x') {
        struct ox_kafka_frame frame;
        struct ox_buf plain;
        assert_int_equal(ox_kafka_frame_response(api, 12, 7, &response, &frame), OX_OK);
        assert_int_equal(ox_kafka_encode(api->response, 12, &response, &plain), OX_OK);
        assert_int_equal(ox_get_be32(frame.parts[0].data), plain.len + 5);
        struct ox_buf body = {NULL, frame.parts[0].data + 9, frame.parts[0].len - 9};
        assert_true(ox_buf_equal(body, plain));

        ARENA(arena, SIZE_MAX);
        ox_arena_reserve(&arena, 960);
        assert_int_equal(ox_kafka_decode(api->response, 12, &arena, &body, &decoded), OX_OK);
        assert_non_null(ox_arena_calloc(&arena, 1, 16)); // which must not overlap the message
        assert_int_equal(body.len, 0);
        assert_string_equal(decoded->responses->name, name);
        assert_int_equal(decoded->responses->partition_responses->base_offset, partition.base_offset);
        assert_int_equal(decoded->responses->partition_responses->current_leader.leader_id, 3);
        assert_int_equal(decoded->throttle_time_ms, 9);
        ox_buf_unref(&plain);
        ox_kafka_frame_fini(&frame);
    }
}

// A single struct is written in the general way.
static void test_structs_of_numbers_are_the_same_in_an_array_as_alone(void **)
{
    struct oxk_member_record_partition items[3];
    for (size_t i = 0; i < sizeof items; i++)
        ((uint8_t *)items)[i] = (uint8_t)(i + 1);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf all = {};
    assert_int_equal(ox_kafka_encode(&oxk_member_record_set_type, 0, &(struct oxk_member_record_set){items, 3}, &all), OX_OK);
    for (size_t i = 0; i < OX_COUNT(items); i++) {
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf one = {};
        assert_int_equal(ox_kafka_encode(&oxk_member_record_partition_type, 0, &items[i], &one), OX_OK);
        assert_int_equal(all.len, 2 + OX_COUNT(items) * one.len);
        assert_memory_equal(all.data + 1 + i * one.len, one.data, one.len);
    }
}

static void test_unknown_tags_are_skipped_and_known_ones_stay_within_their_size(void **state)
{
    (void)state;
    ARENA(arena, SIZE_MAX);
    struct oxk_api_versions_response *message;
    struct ox_buf good = BYTES("\0\0\1\0\0\0\0\2\3\1\1\x63\2xy"), overlong = BYTES("\0\0\1\0\0\0\0\1\1\1abcdefgh");
    assert_int_equal(ox_kafka_decode(OX_KAFKA_TYPE(message), 3, &arena, &good, &message), OX_OK);
    assert_true(message->zk_migration_ready && message->finalized_features_epoch == -1 && good.len == 0);
    assert_int_equal(ox_kafka_decode(OX_KAFKA_TYPE(message), 3, &arena, &overlong, &message), OX_E_MALFORMED);
}

static void test_a_request_that_cannot_be_expressed_is_refused(void **state)
{
    (void)state;
    char name[OX_KAFKA_STRING_BYTES_MAX + 2] = {0};
    memset(name, 'x', sizeof name - 1);
    struct oxk_heartbeat_request request = {.group_instance_id = name};
    struct oxk_request_header header = {.request_api_key = OX_KAFKA_API_HEARTBEAT, .request_api_version = 2};
    struct ox_kafka_frame frame;
    assert_int_equal(ox_kafka_frame_request(&header, &request, &frame), OX_E_UNSUPPORTED);
    header.request_api_version = 3;
    assert_int_equal(ox_kafka_frame_request(&header, &request, &frame), OX_E_TOO_BIG);
}

static void test_duplicates_compare_all_map_keys(void **state)
{
    (void)state;
    ARENA(arena, SIZE_MAX);
    struct oxk_alter_configs_request_resource items[] = {
        {2, "a", NULL, 0}, {4, "a", NULL, 0}, {2, "b", NULL, 0}, {2, "a", NULL, 1}};
    const bool expected[] = {true, false, false, true};
    assert_memory_equal(ox_kafka_duplicates(&arena, OX_KAFKA_TYPE(items), items, 4), expected, sizeof expected);
}

static void test_uuid_text_is_url_safe_base64(void **state)
{
    (void)state;
    struct ox_kafka_uuid id = {{0xfb, 0xff, [15] = 1}}, parsed;
    assert_string_equal(ox_kafka_uuid_format(id).text, "-_8AAAAAAAAAAAAAAAAAAQ");
    assert_true(ox_kafka_uuid_parse("-_8AAAAAAAAAAAAAAAAAAQ", &parsed) && ox_kafka_uuid_equal(parsed, id));
    assert_false(ox_kafka_uuid_parse("+/8AAAAAAAAAAAAAAAAAAQ", &parsed));
    assert_false(ox_kafka_uuid_parse("AAAA", &parsed));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_records_are_not_copied),
        cmocka_unit_test(test_counts_are_checked_before_memory_is_taken),
        cmocka_unit_test(test_one_pass_and_two_give_the_same_result),
        cmocka_unit_test(test_structs_of_numbers_are_the_same_in_an_array_as_alone),
        cmocka_unit_test(test_unknown_tags_are_skipped_and_known_ones_stay_within_their_size),
        cmocka_unit_test(test_a_request_that_cannot_be_expressed_is_refused),
        cmocka_unit_test(test_duplicates_compare_all_map_keys),
        cmocka_unit_test(test_uuid_text_is_url_safe_base64),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
