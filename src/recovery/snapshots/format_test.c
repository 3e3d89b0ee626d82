// format_test.c - parts and manifests return what was stored, and nothing that has been changed.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <openssl/sha.h>

#include "base/mem.h"
#include "recovery/snapshots/format.h"
#include "wire/compress.h"

#define NAME "0000000001-0000000000001-0000000000000001"
#define OTHER_NAME "0000000002-0000000000002-0000000000000002"
#define ROOT "/admin/bookie-clusters"
#define SECRET "0123456789abcdef0123456789abcdef"
#define CLUSTER "{\"authenticationParameters\":\"hunter2\"}"
#define WHOLE "/admin/policies/t 7 1 2 {}\n/admin/clusters/east 7 1 2 " CLUSTER "\n"
#define JSON_OFFSET 64

static const struct snapshot_key no_key, key = {true, {1}}, other_key = {true, {2}};

#define CODEC(name, k) (&(struct snapshot_codec){name, k, ROOT})

// ---- parts

static struct ox_buf part_new(const struct snapshot_key *k, json_t *parts)
{
    static const char *const nodes[][2] = {
        {"/admin/policies/t", "{}"}, {"/oxbow/snapshots/due", "x"}, {"/elsewhere", "x"}, {"/admin/clusters/east", CLUSTER}};
    OX_CLEANUP(ox_str_fini)
    struct ox_str page = {0};
    struct ox_buf part;
    for (size_t i = 0; i < OX_COUNT(nodes); i++)
        ox_view_node_append(&page, &(struct ox_view_node){nodes[i][0],
                                                          ox_buf_static(nodes[i][1], strlen(nodes[i][1])),
                                                          {.version = 7, .created_ms = 1, .modified_ms = 2}});
    assert_int_equal(snapshot_part_encode(CODEC(NAME, k), ox_buf_static(page.data, page.len), parts, &part), OX_OK);
    return part;
}

static void describe_node(void *ctx, const struct ox_view_node *node, struct ox_buf omitted)
{
    ox_str_addf(ctx, "%s %d %d %d %.*s%s\n", node->path, (int)node->stat.version, (int)node->stat.created_ms,
                (int)node->stat.modified_ms, (int)node->value.len, (const char *)node->value.data,
                omitted.len ? " lacks a credential" : "");
}

// With NULL, the part must be refused.
static void expect_nodes(const struct snapshot_codec *codec, struct ox_buf part, const json_t *parts, size_t index,
                         const char *expected)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    assert_int_equal(snapshot_part_decode(codec, part, parts, index, describe_node, &text), expected ? OX_OK : OX_E_CORRUPT);
    if (expected)
        assert_string_equal(ox_str_get(&text), expected);
}

static struct ox_buf part_inflate(struct ox_buf part, const json_t *entry)
{
    struct ox_buf records;
    assert_int_equal(ox_decompress(OX_COMPRESSION_ZSTD, part.data, part.len, (size_t)ox_json_int(entry, "bytes"),
                                   SNAPSHOT_OBJECT_BYTES_MAX, &records),
                     OX_OK);
    return records;
}

// The caller owns the result.
static struct ox_buf buf_flip(struct ox_buf buf, size_t offset)
{
    uint8_t *bytes;
    struct ox_buf flipped = ox_buf_new(buf.len, &bytes);
    memcpy(bytes, buf.data, buf.len);
    bytes[offset] ^= 1;
    return flipped;
}

static void test_part_gives_credentials_only_to_the_key(void **state)
{
    static const char stripped[] =
        "/admin/policies/t 7 1 2 {}\n/admin/clusters/east 7 1 2 {\"oxbowPaused\":true} lacks a credential\n";
    (void)state;
    json_auto_t *parts = json_array();
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf keyed = part_new(&key, parts);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf plain = part_new(&no_key, parts);
    expect_nodes(CODEC(NAME, &key), keyed, parts, 0, WHOLE);
    expect_nodes(CODEC(NAME, &no_key), keyed, parts, 0, stripped);
    expect_nodes(CODEC(NAME, &no_key), plain, parts, 1, stripped);
    expect_nodes(CODEC(NAME, &other_key), keyed, parts, 0, NULL);
    expect_nodes(CODEC(OTHER_NAME, &key), keyed, parts, 0, NULL);
    expect_nodes(CODEC(NAME, &key), plain, parts, 1, NULL);
    for (size_t i = 0; i < 2; i++) {
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf records = part_inflate(i ? plain : keyed, json_array_get(parts, i));
        assert_non_null(memmem(records.data, records.len, "/admin/clusters/east", 20));
        assert_null(memmem(records.data, records.len, "hunter2", 7));
    }
}

static void test_part_is_bound_to_its_index(void **state)
{
    (void)state;
    json_auto_t *parts = json_array();
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf first = part_new(&key, parts);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf second = part_new(&key, parts);
    assert_false(ox_buf_equal(first, second)); // no nonce is used twice
    expect_nodes(CODEC(NAME, &key), second, parts, 1, WHOLE);
    expect_nodes(CODEC(NAME, &key), first, parts, 1, NULL);
    expect_nodes(CODEC(NAME, &key), first, parts, 2, NULL);
    json_array_remove(parts, 0);
    expect_nodes(CODEC(NAME, &key), second, parts, 0, NULL);
}

static void test_part_with_any_byte_changed_or_cut_is_refused(void **state)
{
    (void)state;
    json_auto_t *parts = json_array();
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf part = part_new(&no_key, parts);
    for (size_t i = 0; i < part.len; i++) {
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf flipped = buf_flip(part, i);
        expect_nodes(CODEC(NAME, &no_key), flipped, parts, 0, NULL);
        expect_nodes(CODEC(NAME, &no_key), ox_buf_static(part.data, i), parts, 0, NULL);
    }
}

// ---- manifests

static struct ox_buf manifest_new(const struct snapshot_key *k)
{
    json_auto_t *manifest = json_pack("{s:s, s:s, s:s, s:s, s:s, s:[{}]}", "instance", "i", "cluster", "c",
                                      "storageRoot", ROOT, "storage", "default", "uri", "s3://b/p", "parts");
    return snapshot_manifest_encode(CODEC(NAME, k), manifest);
}

static enum ox_err manifest_try(const struct snapshot_codec *codec, struct ox_buf stored)
{
    json_auto_t *manifest = NULL;
    enum ox_err err = snapshot_manifest_decode(codec, stored, &manifest);
    assert_true(err == OX_OK ? ox_json_text_is(manifest, "uri", "s3://b/p") : manifest == NULL);
    return err;
}

// Replaces some text by another of its length, and corrects the checksum.
static enum ox_err manifest_try_edited(const struct snapshot_key *k, const char *text, const char *by)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf stored = manifest_new(k);
    OX_CLEANUP(ox_free_ptr)
    uint8_t *bytes = ox_memdup(stored.data, stored.len);
    uint8_t *at = memmem(bytes + JSON_OFFSET, stored.len - JSON_OFFSET, text, strlen(text));
    assert_non_null(at);
    memmove(at, by, strlen(text));
    SHA256(bytes + SHA256_DIGEST_LENGTH, stored.len - SHA256_DIGEST_LENGTH, bytes);
    return manifest_try(CODEC(NAME, k), ox_buf_static(bytes, stored.len));
}

static void test_manifest_needs_the_signature_of_the_key(void **state)
{
    (void)state;
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf keyed = manifest_new(&key);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf plain = manifest_new(&no_key);
    assert_int_equal(manifest_try(CODEC(NAME, &key), keyed), OX_OK);
    assert_int_equal(manifest_try(CODEC(NAME, &no_key), keyed), OX_OK);
    assert_int_equal(manifest_try(CODEC(NAME, &no_key), plain), OX_OK);
    assert_int_equal(manifest_try(CODEC(NAME, &other_key), keyed), OX_E_ACCESS);
    assert_int_equal(manifest_try(CODEC(NAME, &key), plain), OX_E_ACCESS);
    assert_int_equal(manifest_try_edited(&key, "default", "another"), OX_E_ACCESS);
    assert_int_equal(manifest_try_edited(&no_key, "default", "another"), OX_OK);
}

static void test_manifest_of_another_snapshot_is_refused(void **state)
{
    (void)state;
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf keyed = manifest_new(&key);
    assert_int_equal(manifest_try(CODEC(OTHER_NAME, &key), keyed), OX_E_CORRUPT);
    assert_int_equal(manifest_try(CODEC(OTHER_NAME, &no_key), keyed), OX_E_CORRUPT);
}

static void test_manifest_tells_a_newer_format_from_damage(void **state)
{
    (void)state;
    assert_int_equal(manifest_try_edited(&no_key, "\"format\":1", "\"format\":2"), OX_E_UNSUPPORTED);
    assert_int_equal(manifest_try_edited(&no_key, "[{}]", "[  ]"), OX_E_CORRUPT);
    assert_int_equal(manifest_try_edited(&no_key, "\"i\"", "123"), OX_E_CORRUPT);
    assert_int_equal(manifest_try_edited(&no_key, "{", "["), OX_E_CORRUPT);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf stored = manifest_new(&key);
    for (size_t i = 0; i < stored.len; i++) {
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf flipped = buf_flip(stored, i);
        assert_int_equal(manifest_try(CODEC(NAME, &key), flipped), OX_E_CORRUPT);
        assert_int_equal(manifest_try(CODEC(NAME, &key), ox_buf_static(stored.data, i)), OX_E_CORRUPT);
    }
}

// ---- keys

// The key of a file with this text, which is not set if the file is refused.
static struct snapshot_key key_of(const char *text)
{
    char path[] = "key-XXXXXX";
    int fd = mkstemp(path);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    close(fd);
    struct snapshot_key loaded;
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    bool ok = snapshot_key_load(&loaded, path, &why);
    unlink(path);
    assert_true(ok == loaded.is_set && ok == (why.len == 0));
    assert_null(strstr(ox_str_get(&why), "0123"));
    return loaded;
}

static void test_key_ignores_what_an_editor_adds(void **state)
{
    static const char *const files[] = {SECRET, SECRET "\n", SECRET "\r\n", "\xef\xbb\xbf" SECRET "\r\n\r\n",
                                        " \t" SECRET " "};
    (void)state;
    uint8_t expected[SNAPSHOT_KEY_BYTES];
    SHA256((const uint8_t *)SECRET, strlen(SECRET), expected);
    for (size_t i = 0; i < OX_COUNT(files); i++) {
        struct snapshot_key loaded = key_of(files[i]);
        assert_memory_equal(loaded.bytes, expected, sizeof expected);
    }
    struct snapshot_key longer = key_of(SECRET "x");
    assert_memory_not_equal(longer.bytes, expected, sizeof expected);
}

static void test_key_file_must_have_a_long_secret(void **state)
{
    (void)state;
    assert_false(key_of("").is_set);
    assert_false(key_of("\xef\xbb\xbf"
                        "0123456789abcdef0123456789abcde\r\n")
                     .is_set);
    struct snapshot_key loaded;
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    assert_true(snapshot_key_load(&loaded, "", &why) && !loaded.is_set);
    assert_false(snapshot_key_load(&loaded, "no-such-file", &why));
    assert_non_null(strstr(why.data, "metadataSnapshotKeyFile cannot be used: No such file"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_part_gives_credentials_only_to_the_key),
        cmocka_unit_test(test_part_is_bound_to_its_index),
        cmocka_unit_test(test_part_with_any_byte_changed_or_cut_is_refused),
        cmocka_unit_test(test_manifest_needs_the_signature_of_the_key),
        cmocka_unit_test(test_manifest_of_another_snapshot_is_refused),
        cmocka_unit_test(test_manifest_tells_a_newer_format_from_damage),
        cmocka_unit_test(test_key_ignores_what_an_editor_adds),
        cmocka_unit_test(test_key_file_must_have_a_long_secret),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
