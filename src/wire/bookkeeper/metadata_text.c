// metadata_text.c - ledger metadata of format version 2, as Java prints protobuf text: one field on each line.
#include <string.h>

#include "base/encoding/varint.h"
#include "base/mem.h"
#include "wire/bookkeeper/metadata_int.h"

struct text_word {
    const char *name;
    uint32_t number;
};

static const struct text_word text_fields[] = {
    {"quorumSize:", FIELD_WRITE},
    {"ensembleSize:", FIELD_ENSEMBLE},
    {"length:", FIELD_LENGTH},
    {"lastEntryId:", FIELD_LAST_ENTRY},
    {"state:", FIELD_STATE},
    {"segment", FIELD_SEGMENT},
    {"digestType:", FIELD_DIGEST},
    {"password:", FIELD_PASSWORD},
    {"ackQuorumSize:", FIELD_ACK},
    {"ctime:", FIELD_CTIME},
    {"customMetadata", FIELD_CUSTOM},
    {"cToken:", FIELD_TOKEN},
    {NULL, 0},
};
static const struct text_word text_inner_fields[] = {
    {"ensembleMember:", FIELD_SEGMENT_BOOKIE},
    {"firstEntryId:", FIELD_SEGMENT_FIRST},
    {"key:", FIELD_CUSTOM_KEY},
    {"value:", FIELD_CUSTOM_VALUE},
    {NULL, 0},
};
static const struct text_word text_constants[] = {
    {"OPEN", OX_BK_OPEN}, {"IN_RECOVERY", OX_BK_IN_RECOVERY}, {"CLOSED", OX_BK_CLOSED}, {"CRC32", OX_BK_CRC32},
    {"HMAC", OX_BK_HMAC}, {"CRC32C", OX_BK_CRC32C},           {"DUMMY", OX_BK_DUMMY},   {NULL, 0},
};

static uint32_t text_find(const struct text_word *words, const char *name)
{
    while (words->name && strcmp(words->name, name) != 0)
        words++;
    return words->number;
}

// Unescapes, in place, what follows an opening quote.
static bool text_string(struct ox_str *to, uint32_t number, char *text)
{
    static const char escapes[] = "abfnrtv\\'\"", meanings[] = "\a\b\f\n\r\t\v\\'\"";
    const char *p = text, *escape;
    size_t len = 0;
    while (*p && *p != '"') {
        if (*p != '\\') {
            text[len++] = *p++;
        } else if (strspn(p + 1, "01234567") >= 3) {
            text[len++] = (char)((p[1] - '0') << 6 | (p[2] - '0') << 3 | (p[3] - '0'));
            p += 4;
        } else if (p[1] && (escape = strchr(escapes, p[1]))) {
            text[len++] = meanings[escape - escapes];
            p += 2;
        } else {
            return false;
        }
    }
    ox_pb_add_bytes(to, number, text, len);
    return strcmp(p, "\"") == 0;
}

static bool text_value(struct ox_str *to, uint32_t number, char *text)
{
    if (text[0] == '"')
        return text_string(to, number, text + 1);
    int64_t value = text_find(text_constants, text);
    if (value == 0 && ox_parse_i64(text, INT64_MIN, INT64_MAX, &value) != OX_OK)
        return false;
    ox_pb_add_int(to, number, (uint64_t)value);
    return true;
}

// Reads lines up to the end of the text or, in a nested message, up to its closing brace.
static bool text_message(struct ox_str *to, char **rest, bool nested)
{
    bool good = true;
    for (char *line; good && (line = strsep(rest, "\n"));) {
        line += strspn(line, " ");
        if (!line[0])
            continue;
        if (strcmp(line, "}") == 0)
            return nested;
        uint32_t number = text_find(nested ? text_inner_fields : text_fields, strsep(&line, " "));
        if (!number || !line)
            return false;
        if (!nested && strcmp(line, "{") == 0) {
            struct ox_str inner = {0};
            good = text_message(&inner, rest, true);
            ox_pb_add_bytes(to, number, inner.data, inner.len);
            ox_str_fini(&inner);
        } else {
            good = text_value(to, number, line);
        }
    }
    return good && !nested;
}

bool bk_metadata_from_text(struct ox_str *to, const uint8_t *text, size_t len)
{
    char *copy = ox_strndup((const char *)text, len), *rest = copy;
    bool good = strlen(copy) == len && text_message(to, &rest, false);
    ox_free(copy);
    return good;
}
