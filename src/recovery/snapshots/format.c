// format.c - encodes and decodes parts and manifests.
#include "recovery/snapshots/format.h"

#include <ctype.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "base/bytes.h"
#include "base/encoding/base64.h"
#include "base/mem.h"
#include "base/text.h"
#include "io/disk/whole_file.h"
#include "wire/compress.h"

#define FORMAT 1
#define SECRET_BYTES_MIN 32u
#define SECRET_FILE_BYTES_MAX 65536u
#define DIGEST_BYTES ((size_t)SHA256_DIGEST_LENGTH)
#define TAG_BYTES 16
#define NONCE_BYTES 12

// ---- keys

bool snapshot_key_load(struct snapshot_key *ret, const char *path, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str file = {0};
    *ret = (struct snapshot_key){0};
    if (!*path)
        return true;
    int error = ox_whole_file_read(path, SECRET_FILE_BYTES_MAX, &file);
    const char *first = ox_str_get(&file), *end = first + file.len;
    first += ox_byte_order_mark_len(first); // the secret may be any bytes, so it is not decoded
    while (first < end && isspace((unsigned char)*first))
        first++;
    while (first < end && isspace((unsigned char)end[-1]))
        end--;
    if (error || (size_t)(end - first) < SECRET_BYTES_MIN) {
        ox_str_addf(why, "metadataSnapshotKeyFile cannot be used: %s; `openssl rand -base64 32` prints a suitable secret",
                    error ? strerror(error) : "the file has fewer than 32 bytes");
        return false;
    }
    ret->is_set = SHA256((const uint8_t *)first, (size_t)(end - first), ret->bytes) != NULL;
    OX_ASSERT(ret->is_set);
    return true;
}

static void key_sign(const uint8_t key[SNAPSHOT_KEY_BYTES], struct ox_buf text, uint8_t ret[DIGEST_BYTES])
{
    const uint8_t *result = HMAC(EVP_sha256(), key, SNAPSHOT_KEY_BYTES, text.data, text.len, ret, NULL);
    OX_ASSERT(result);
}

static void key_derive(const struct snapshot_key *key, const char *use, const char *name, uint8_t ret[SNAPSHOT_KEY_BYTES])
{
    OX_CLEANUP(ox_free_ptr)
    char *label = ox_asprintf("%s %s", use, name);
    key_sign(key->bytes, ox_buf_static(label, strlen(label)), ret);
}

// Appends the ciphertext and its tag, or with `opens` the plaintext of those. False if the tag does not match.
static bool value_crypt(const struct snapshot_codec *codec, size_t part, size_t record, bool opens, struct ox_buf in,
                        struct ox_str *out)
{
    uint8_t key[SNAPSHOT_KEY_BYTES], nonce[NONCE_BYTES], tag[TAG_BYTES];
    if (opens && in.len < TAG_BYTES)
        return false;
    key_derive(codec->key, "seal", codec->name, key);
    ox_put_be32(nonce, (uint32_t)part);
    ox_put_be64(nonce + 4, record);
    int len = (int)in.len - (opens ? TAG_BYTES : 0), written = 0;
    if (opens)
        memcpy(tag, in.data + len, TAG_BYTES);
    uint8_t *to = (uint8_t *)ox_str_reserve(out, in.len + TAG_BYTES);
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    bool ok = cipher && EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), NULL, key, nonce, !opens) &&
              EVP_CipherUpdate(cipher, to, &written, in.data, len) &&
              (!opens || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, TAG_BYTES, tag)) &&
              EVP_CipherFinal_ex(cipher, to + len, &written) &&
              (opens || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, TAG_BYTES, to + len));
    EVP_CIPHER_CTX_free(cipher);
    OX_ASSERT(ok || opens);
    ox_str_grew(out, (size_t)len + (opens ? 0 : TAG_BYTES));
    return ok;
}

// ---- parts

static json_t *part_digest(struct ox_buf stored)
{
    uint8_t digest[DIGEST_BYTES];
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    ox_base64_encode(&text, SHA256(stored.data, stored.len, digest), sizeof digest);
    return json_string(text.data);
}

static void field_append(struct ox_str *records, const struct ox_str *field)
{
    uint8_t len[4];
    ox_put_be32(len, (uint32_t)field->len);
    ox_str_add(records, len, sizeof len);
    ox_str_add(records, ox_str_get(field), field->len);
}

static bool field_take(struct ox_buf *rest, struct ox_buf *ret)
{
    if (rest->len < 4 || ox_get_be32(rest->data) > rest->len - 4)
        return false;
    *ret = ox_buf_static(rest->data + 4, ox_get_be32(rest->data));
    rest->data += 4 + ret->len;
    rest->len -= 4 + ret->len;
    return true;
}

enum ox_err snapshot_part_encode(const struct snapshot_codec *codec, struct ox_buf pages, json_t *parts, struct ox_buf *ret)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str records = {0};
    struct ox_view_node node;
    for (size_t count = 0; ox_view_node_take(&pages, &node);) {
        enum ox_exposure kind = exposure_of(node.path, codec->storage_root);
        if (kind == OX_EXPOSURE_NONE)
            continue;
        struct ox_str omitted = {0}, sealed = {0};
        struct ox_view_node shown = {node.path, exposure_strip(kind, &node, &omitted), node.stat};
        if (omitted.len > 0 && codec->key->is_set)
            (void)value_crypt(codec, json_array_size(parts), count, false, node.value, &sealed);
        ox_view_node_append(&records, &shown);
        field_append(&records, &omitted);
        field_append(&records, &sealed);
        ox_buf_unref(&shown.value);
        ox_str_fini(&omitted);
        ox_str_fini(&sealed);
        count++;
    }
    OX_ASSERT(pages.len == 0);
    if (records.len > SNAPSHOT_OBJECT_BYTES_MAX)
        return OX_E_TOO_BIG;
    enum ox_err err = ox_compress(OX_COMPRESSION_ZSTD, ox_str_get(&records), records.len, ret);
    if (err == OX_OK)
        json_array_append_new(parts, json_pack("{s:I, s:o}", "bytes", (json_int_t)records.len, "sha256", part_digest(*ret)));
    return err;
}

enum ox_err snapshot_part_decode(const struct snapshot_codec *codec, struct ox_buf stored, const json_t *parts,
                                 size_t index, snapshot_node_fn take, void *ctx)
{
    const json_t *part = json_array_get(parts, index);
    json_auto_t *digest = part_digest(stored);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf records = {0};
    if (!json_equal(digest, json_object_get(part, "sha256")) ||
        ox_decompress(OX_COMPRESSION_ZSTD, stored.data, stored.len, (size_t)ox_json_int(part, "bytes"),
                      SNAPSHOT_OBJECT_BYTES_MAX, &records) != OX_OK)
        return OX_E_CORRUPT;
    struct ox_buf rest = records, omitted, sealed;
    for (size_t count = 0; rest.len > 0; count++) {
        struct ox_view_node node;
        OX_CLEANUP(ox_str_fini)
        struct ox_str whole = {0};
        if (!ox_view_node_take(&rest, &node) || !field_take(&rest, &omitted) || !field_take(&rest, &sealed) ||
            !ox_meta_path_valid(node.path) || !node.path[1] || node.stat.version < 0)
            return OX_E_CORRUPT;
        if (omitted.len > 0 && codec->key->is_set) {
            if (!value_crypt(codec, index, count, true, sealed, &whole))
                return OX_E_CORRUPT;
            node.value = ox_buf_static(whole.data, whole.len);
            omitted = ox_buf_empty();
        }
        take(ctx, &node, omitted);
    }
    return OX_OK;
}

// ---- manifests

static void manifest_sign(const struct snapshot_key *key, struct ox_buf json, uint8_t ret[DIGEST_BYTES])
{
    uint8_t derived[SNAPSHOT_KEY_BYTES];
    key_derive(key, "sign", "", derived);
    key_sign(derived, json, ret);
}

struct ox_buf snapshot_manifest_encode(const struct snapshot_codec *codec, json_t *manifest)
{
    json_object_update_new(
        manifest, json_pack("{s:i, s:s, s:b}", "format", FORMAT, "name", codec->name, "keyed", codec->key->is_set));
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf json = ox_json_encode(manifest, 0);
    uint8_t *bytes;
    struct ox_buf stored = ox_buf_new(2 * DIGEST_BYTES + json.len, &bytes);
    memset(bytes, 0, 2 * DIGEST_BYTES);
    memcpy(bytes + 2 * DIGEST_BYTES, json.data, json.len);
    if (codec->key->is_set)
        manifest_sign(codec->key, json, bytes + DIGEST_BYTES);
    SHA256(bytes + DIGEST_BYTES, stored.len - DIGEST_BYTES, bytes);
    return stored;
}

enum ox_err snapshot_manifest_decode(const struct snapshot_codec *codec, struct ox_buf stored, json_t **ret)
{
    static const char *const texts[] = {"instance", "cluster", "storageRoot", "storage", "uri"};
    uint8_t digest[DIGEST_BYTES];
    if (stored.len <= 2 * DIGEST_BYTES ||
        memcmp(SHA256(stored.data + DIGEST_BYTES, stored.len - DIGEST_BYTES, digest), stored.data, DIGEST_BYTES) != 0)
        return OX_E_CORRUPT;
    struct ox_buf json = ox_buf_static(stored.data + 2 * DIGEST_BYTES, stored.len - 2 * DIGEST_BYTES);
    json_auto_t *manifest = ox_json_parse(json);
    if (ox_json_int(manifest, "format") > FORMAT)
        return OX_E_UNSUPPORTED;
    if (codec->key->is_set)
        manifest_sign(codec->key, json, digest);
    if (codec->key->is_set && CRYPTO_memcmp(digest, stored.data + DIGEST_BYTES, DIGEST_BYTES) != 0)
        return OX_E_ACCESS;
    bool is_valid =
        ox_json_text_is(manifest, "name", codec->name) && json_array_size(json_object_get(manifest, "parts")) > 0;
    for (size_t i = 0; i < OX_COUNT(texts); i++)
        is_valid &= ox_json_text(manifest, texts[i]) != NULL;
    if (!is_valid)
        return OX_E_CORRUPT;
    *ret = json_incref(manifest);
    return OX_OK;
}
