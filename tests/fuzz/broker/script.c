// script.c - builds well-formed frames and requests around fuzzed values, so that the values get past the parsers.
#include "script.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/encoding/varint.h"
#include "base/mem.h"

#define LINE_BYTES_MAX 200000u
#define NESTING_MAX 4

void script_expand(struct ox_str *out, const char *line)
{
    while (*line) {
        char c = *line++, *end;
        ox_str_add(out, &c, 1);
        if (*line != '^')
            continue;
        for (unsigned long n = strtoul(line + 1, &end, 10); n > 0 && out->len < LINE_BYTES_MAX; n--)
            ox_str_add(out, &c, 1);
        line = end;
    }
}

const ProtobufCFieldDescriptor *script_command(const char *word)
{
    const ProtobufCFieldDescriptor *f =
        protobuf_c_message_descriptor_get_field_by_name(&oxpb__base_command__descriptor, word);
    return f && f->type == PROTOBUF_C_TYPE_MESSAGE ? f : NULL;
}

static void put_varint(struct ox_str *out, uint64_t value)
{
    uint8_t bytes[OX_VARINT_BYTES_MAX];
    ox_str_add(out, bytes, ox_varint_put(bytes, value));
}

static void put_bytes(struct ox_str *out, uint64_t field, const char *data, size_t len)
{
    put_varint(out, field << 3 | 2);
    put_varint(out, len);
    ox_str_add(out, data, len);
}

// Appends a part behind its 32-bit length, and frees it.
static void put_sized(struct ox_str *out, struct ox_str *part)
{
    uint8_t size[4];
    ox_put_be32(size, (uint32_t)part->len);
    ox_str_add(out, size, sizeof size);
    ox_str_add(out, ox_str_get(part), part->len);
    ox_str_fini(part);
}

static void put_scalar(struct ox_str *out, const ProtobufCFieldDescriptor *f, const char *value)
{
    if (f->type == PROTOBUF_C_TYPE_STRING || f->type == PROTOBUF_C_TYPE_BYTES) {
        put_bytes(out, f->id, value, strlen(value));
        return;
    }
    put_varint(out, (uint64_t)f->id << 3);
    put_varint(out, strtoull(value, NULL, 10));
}

// Consumes words up to the next ";". Required fields get a default first; in protobuf the last value wins.
static void put_message(struct ox_str *out, const ProtobufCMessageDescriptor *type, char **words, int depth)
{
    for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields; f++)
        if (f->label == PROTOBUF_C_LABEL_REQUIRED && f->type != PROTOBUF_C_TYPE_MESSAGE)
            put_scalar(out, f, "log");
    for (char *word; (word = strsep(words, " ")) && strcmp(word, ";") != 0;) {
        const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field_by_name(type, strsep(&word, "="));
        if (f && f->type != PROTOBUF_C_TYPE_MESSAGE) {
            put_scalar(out, f, word ? word : "1");
        } else if (f && depth < NESTING_MAX) {
            struct ox_str inner = {0};
            put_message(&inner, f->descriptor, words, depth + 1);
            put_bytes(out, f->id, ox_str_get(&inner), inner.len);
            ox_str_fini(&inner);
        }
    }
}

// The metadata of an entry, then each message of its batch. Each payload is one byte.
static void put_entry(struct ox_str *out, char *words)
{
    const ProtobufCMessageDescriptor *type = &oxpb__message_metadata__descriptor;
    do {
        struct ox_str part = {0};
        put_message(&part, type, &words, 0);
        put_sized(out, &part);
        if (!words || type != &oxpb__message_metadata__descriptor)
            ox_str_adds(out, "v");
        type = &oxpb__single_message_metadata__descriptor;
    } while (words);
}

void script_frame(struct ox_str *out, const ProtobufCFieldDescriptor *command, char *words)
{
    struct ox_str fields = {0}, base = {0}, frame = {0};
    put_message(&fields, command->descriptor, &words, 0);
    put_varint(&base, 1 << 3);
    put_varint(&base, command->id);
    put_bytes(&base, command->id, ox_str_get(&fields), fields.len);
    ox_str_fini(&fields);
    put_sized(&frame, &base);
    if (command->id == OXPB__BASE_COMMAND__TYPE__SEND)
        put_entry(&frame, words);
    put_sized(out, &frame);
}

void script_request(struct ox_str *out, const char *method, char *words)
{
    const char *path = strsep(&words, " "), *body = words ? words : "";
    ox_str_addf(out, "%s %s%s HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s", method,
                *path == '/' ? "" : "/admin/v2/", path, strlen(body), body);
}
