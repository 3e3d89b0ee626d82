// formats_fuzz.c - fuzzes footers, records, the identity and the metadata nodes. What decodes must encode stably.
#include "fuzz.h"
#include "ledger/bucket/format/beat.h"
#include "ledger/bucket/format/key.h"
#include "ledger/bucket/format/summary.h"

// The input becomes the body of an envelope, so that the fuzzer gets behind the checksum.
static struct ox_buf formats_wrap(struct ox_buf input, const char *magic)
{
    struct ox_str body = {0};
    ox_str_add(&body, (const char *)input.data, input.len);
    return bp_envelope_close(&body, magic);
}

static void formats_expect_equal(struct ox_buf give_a, struct ox_buf give_b)
{
    OX_ASSERT(ox_buf_equal(give_a, give_b));
    ox_buf_unref(&give_a);
    ox_buf_unref(&give_b);
}

static void formats_footer(struct ox_buf bytes)
{
    struct bp_footer footer, again;
    if (bp_footer_decode(bytes, &footer) != OX_OK)
        return;
    struct ox_buf encoded = bp_footer_encode(&footer);
    enum ox_err err = bp_footer_decode(encoded, &again);
    OX_ASSERT(err == OX_OK && bp_footer_offset(&again) == bp_footer_offset(&footer));
    formats_expect_equal(encoded, bp_footer_encode(&again));
    bp_footer_fini(&footer);
    bp_footer_fini(&again);
}

static void formats_summary(struct ox_buf bytes)
{
    struct bp_summary summary, again;
    if (bp_summary_decode(bytes, &summary) != OX_OK)
        return;
    struct ox_buf encoded = bp_summary_encode(&summary);
    enum ox_err err = bp_summary_decode(encoded, &again);
    OX_ASSERT(err == OX_OK && again.count == summary.count);
    formats_expect_equal(encoded, bp_summary_encode(&again));
    bp_summary_fini(&summary);
    bp_summary_fini(&again);
}

static void formats_ledger(struct ox_buf bytes)
{
    struct bp_node node, again;
    char key[BP_KEY_BYTES];
    if (bp_node_decode(bytes, &node) != OX_OK)
        return;
    if (node.packed.count > 0)
        bp_node_chunk_key(key, &node, INT64_MAX, node.packed.count - 1);
    struct ox_buf encoded = bp_node_encode(&node);
    enum ox_err err = bp_node_decode(encoded, &again);
    OX_ASSERT(err == OX_OK && bp_node_end(&again) == bp_node_end(&node) && bp_node_length(&again) == bp_node_length(&node));
    formats_expect_equal(encoded, bp_node_encode(&again));
    bp_node_fini(&node);
    bp_node_fini(&again);
}

static void formats_journal(struct ox_buf bytes)
{
    struct bp_journal_node node, again;
    if (bp_journal_node_decode(bytes, &node) != OX_OK)
        return;
    struct ox_buf encoded = bp_journal_node_encode(&node);
    enum ox_err err = bp_journal_node_decode(encoded, &again);
    OX_ASSERT(err == OX_OK && again.trimmed <= again.head);
    formats_expect_equal(encoded, bp_journal_node_encode(&again));
    bp_journal_node_fini(&node);
    bp_journal_node_fini(&again);
}

static void formats_ids(struct ox_buf bytes)
{
    int64_t highest;
    if (bp_ids_decode(bytes, &highest) == OX_OK)
        OX_ASSERT(highest >= 0);
}

static void formats_identity(struct ox_buf bytes)
{
    char identity[OX_IDENTITY_BYTES];
    if (bp_identity_decode(bytes, identity) == OX_OK)
        OX_ASSERT(identity[OX_IDENTITY_BYTES - 1] == 0);
}

static void formats_written(struct ox_buf bytes)
{
    struct ox_ranges ids = {0}, again = {0};
    bp_written_decode(bytes, &ids);
    struct ox_buf encoded = bp_written_encode(&ids);
    bp_written_decode(encoded, &again);
    formats_expect_equal(encoded, bp_written_encode(&again));
    ox_ranges_fini(&ids);
    ox_ranges_fini(&again);
}

static void formats_beat(struct ox_buf bytes)
{
    struct bp_beat beat, again;
    if (bp_beat_decode(bytes, &beat) != OX_OK)
        return;
    struct ox_buf encoded = bp_beat_encode(&beat);
    enum ox_err err = bp_beat_decode(encoded, &again);
    OX_ASSERT(err == OX_OK);
    OX_ASSERT(bp_addresses_match(beat.address, beat.broker) == bp_addresses_match(beat.broker, beat.address));
    formats_expect_equal(encoded, bp_beat_encode(&again));
    bp_beat_fini(&beat);
    bp_beat_fini(&again);
}

static void formats_records(struct ox_buf input)
{
    int64_t entry = 0;
    for (size_t offset = 0, bytes; (bytes = bp_record_bytes(input, offset)) > 0; offset += bytes)
        (void)bp_record_valid(input.data + offset, 1, entry++);
    (void)bp_records_valid(input, 1, &(struct bp_extent){.count = 2, .bytes = (uint32_t)input.len});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct {
        const char *magic;
        void (*run)(struct ox_buf bytes);
    } formats[] = {{"OXF", formats_footer}, {"OXL", formats_ledger},  {"OXJ", formats_journal},
                   {"OXG", formats_ids},    {"OXW", formats_written}, {"OXI", formats_identity},
                   {"OXH", formats_beat},   {"OXS", formats_summary}};
    struct ox_buf input = ox_buf_static(data, size);
    for (size_t i = 0; i < OX_COUNT(formats); i++) {
        struct ox_buf wrapped = formats_wrap(input, formats[i].magic);
        formats[i].run(input);
        formats[i].run(wrapped);
        ox_buf_unref(&wrapped);
    }
    formats_records(input);
    char *key = ox_strndup(size ? (const char *)data : "", size);
    (void)bp_key_parse(key);
    uint64_t process, sequence;
    OX_ASSERT(!bp_beat_key_parse(key, &process, &sequence) || bp_key_parse(key).kind == BP_KEY_OTHER);
    ox_free(key);
    return 0;
}
