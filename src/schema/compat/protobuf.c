// protobuf.c - finds the root message in a PROTOBUF_NATIVE definition: JSON around a FileDescriptorSet in base64.
#include <string.h>

#include <openssl/evp.h>

#include "base/encoding/varint.h"
#include "base/mem.h"
#include "schema/compat/definition_int.h"

// Field numbers of descriptor.proto.
enum { SET_FILE = 1, ANY_NAME = 1, FILE_PACKAGE = 2, FILE_MESSAGE = 4, MESSAGE_NESTED = 3 };

// Takes fields off the front of `rest` until one is the length-delimited field `number`.
static bool descriptor_next(struct ox_pb_field *rest, uint32_t number, struct ox_pb_field *field)
{
    const uint8_t *end = rest->data + rest->len;
    while (ox_pb_next(&rest->data, end, field) > 0) {
        rest->len = (size_t)(end - rest->data);
        if (field->number == number && field->wire_type == 2)
            return true;
    }
    return false;
}

// Replaces `parent` with its child of this name.
static bool descriptor_enter(struct ox_pb_field *parent, uint32_t number, const char *name, size_t len)
{
    for (struct ox_pb_field rest = *parent; descriptor_next(&rest, number, parent);) {
        struct ox_pb_field child = *parent, found;
        if (descriptor_next(&child, ANY_NAME, &found) && found.len == len && memcmp(found.data, name, len) == 0)
            return true;
    }
    return false;
}

static bool descriptor_has_message(struct ox_pb_field file, const char *name)
{
    struct ox_pb_field rest = file, package;
    if (descriptor_next(&rest, FILE_PACKAGE, &package) && package.len < strlen(name) &&
        memcmp(package.data, name, package.len) == 0 && name[package.len] == '.')
        name += package.len + 1;
    for (uint32_t number = FILE_MESSAGE;; number = MESSAGE_NESTED) {
        size_t len = strcspn(name, ".");
        if (!descriptor_enter(&file, number, name, len))
            return false;
        if (!name[len])
            return true;
        name += len + 1;
    }
}

const char *protobuf_root_find(const json_t *json, struct ox_str *why)
{
    const char *encoded = json_string_value(json_object_get(json, "fileDescriptorSet"));
    const char *file = json_string_value(json_object_get(json, "rootFileDescriptorName"));
    const char *root = json_string_value(json_object_get(json, "rootMessageTypeName"));
    if (!encoded || !file || !root) {
        ox_str_adds(why, "it needs the strings fileDescriptorSet, rootFileDescriptorName and rootMessageTypeName");
        return NULL;
    }
    OX_CLEANUP(ox_free_ptr)
    uint8_t *bytes = ox_malloc(strlen(encoded));
    int len = EVP_DecodeBlock(bytes, (const uint8_t *)encoded, (int)strlen(encoded)); // padding decodes to zero bytes
    struct ox_pb_field at = {.data = bytes, .len = (size_t)len};
    if (len < 0)
        ox_str_adds(why, "fileDescriptorSet is not base64");
    else if (!descriptor_enter(&at, SET_FILE, file, strlen(file)))
        ox_str_addf(why, "fileDescriptorSet has no file '%s'", file);
    else if (!descriptor_has_message(at, root))
        ox_str_addf(why, "the file '%s' has no message '%s'", file, root);
    else
        return root;
    return NULL;
}
