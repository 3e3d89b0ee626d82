// properties.c - what a client.properties file may contain, and the syntax of JAAS entries.
#include "client/kafka/properties.h"

#include <ctype.h>
#include <string.h>

#include "base/encoding/properties.h"
#include "base/mem.h"

#define SPACES " \t\f\r\n"
#define PROPERTIES_MAX 1000u

// What is wrong with the setting, or NULL.
static const char *setting_store(const struct ox_properties *line, bool any_key, struct ox_kv *properties)
{
    if (!line->value)
        return "\\u needs four hexadecimal digits. Write a backslash as \\\\";
    // Such a line is usually the rest of a secret, which must not be kept and shown as a key.
    if (!any_key && !strchr(line->key, '.') && (!*line->value || *line->value == '=' || *line->value == '"'))
        return "this is not a property. If it continues the line before, end that line with a backslash";
    for (const char *at = line->key; *at; at++)
        if (!isgraph((unsigned char)*at))
            return "the name contains an invisible or non-ASCII character";
    OX_CLEANUP(ox_free_ptr)
    char *value = ox_strdup(line->value);
    ox_kv_set(properties, line->key, ox_properties_strip(value, SPACES));
    return properties->count > PROPERTIES_MAX ? "there are more than 1,000 properties" : NULL;
}

static enum ox_err text_parse(const char *text, size_t len, enum ox_encoding encoding, bool any_key,
                              struct ox_kv *properties, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str decoded = {0};
    ox_str_add(&decoded, text, len);
    if (!ox_text_decode(&decoded, encoding, why))
        return OX_E_INVALID;
    bool is_ambiguous = encoding == OX_LATIN1 && ox_utf8_valid(text, len);
    OX_CLEANUP(ox_properties_fini)
    struct ox_properties line = {.text = ox_str_get(&decoded), .java = true};
    while (ox_properties_next(&line)) {
        const char *wrong = setting_store(&line, any_key, properties);
        if (!wrong && is_ambiguous && !ox_text_is_ascii(line.literal))
            wrong = "Kafka's Java tools read this value as ISO 8859-1, and librdkafka's as UTF-8. Use straight quotes "
                    "and plain spaces, and write other characters outside ASCII as escapes, such as \\u00e9";
        if (wrong) {
            ox_str_addf(why, "line %d: %s", line.number, wrong);
            return OX_E_INVALID;
        }
    }
    return OX_OK;
}

enum ox_err ox_kafka_properties_parse(const char *text, size_t len, struct ox_kv *properties, struct ox_str *why)
{
    return text_parse(text, len, OX_LATIN1, false, properties, why);
}

enum ox_err ox_kafka_secrets_parse(const char *text, size_t len, enum ox_encoding encoding, struct ox_kv *secrets,
                                   struct ox_str *why)
{
    return text_parse(text, len, encoding, true, secrets, why);
}

bool ox_kafka_property_is_secret(const char *key)
{
    static const char *const parts[] = {"pass", "secret", "jaas",    "token",     "credential",
                                        "auth", ".pem",   ".base64", "store.key", "certificate"};
    for (size_t i = 0; i < OX_COUNT(parts); i++)
        if (strcasestr(key, parts[i]))
            return true;
    return false;
}

// ---- JAAS: MODULE FLAG { NAME = VALUE } ;

const char *ox_kafka_jaas_skip(const char *p)
{
    for (;;) {
        p += strspn(p, SPACES);
        const char *comment_end = strncmp(p, "/*", 2) == 0 ? strstr(p + 2, "*/") : NULL;
        if (comment_end)
            p = comment_end + 2;
        else if (strncmp(p, "//", 2) == 0)
            p += strcspn(p, "\r\n");
        else
            return p;
    }
}

// As in Java, a word may have letters outside ASCII. A no-break space and curly quotes are mistakes.
static bool jaas_is_in_word(const char *p)
{
    if ((unsigned char)*p < 0x80)
        return isgraph((unsigned char)*p) && !strchr("=;\"'", *p);
    return strncmp(p, "\xC2\xA0", 2) != 0 && strncmp(p, "\xE2\x80", 2) != 0;
}

const char *ox_kafka_jaas_read(const char *p, struct ox_str *word)
{
    ox_str_fini(word);
    if (p && (*p == '"' || *p == '\'')) {
        p = ox_properties_unescape(p + 1, *p == '"' ? "\"" : "'", word);
        return p && *p ? ox_kafka_jaas_skip(p + 1) : NULL;
    }
    for (; p && jaas_is_in_word(p); p++)
        ox_str_add(word, p, 1);
    return p && word->len ? ox_kafka_jaas_skip(p) : NULL;
}

enum ox_err ox_kafka_jaas_parse(const char *text, struct ox_kv *options, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str name = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str value = {0};
    const char *p = ox_kafka_jaas_read(ox_kafka_jaas_read(ox_kafka_jaas_skip(text), &name), &value);
    while (p && *p && *p != ';' && options->count < PROPERTIES_MAX) {
        p = ox_kafka_jaas_read(p, &name);
        p = ox_kafka_jaas_read(p && *p == '=' ? ox_kafka_jaas_skip(p + 1) : NULL, &value);
        ox_kv_set(options, ox_str_get(&name), ox_str_get(&value));
    }
    if (p && *p == ';' && !*ox_kafka_jaas_skip(p + 1))
        return OX_OK;
    ox_str_adds(why, p && !*p ? "sasl.jaas.config does not end with a semicolon"
                              : "sasl.jaas.config must have this form, with straight quotes: "
                                "MODULE required username=\"NAME\" password=\"PASSWORD\";");
    return OX_E_INVALID;
}
