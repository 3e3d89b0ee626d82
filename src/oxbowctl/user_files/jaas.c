// jaas.c - the users of Kafka's PlainLoginModule, in a JAAS file or in server.properties:
//
//     KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret"; };
//
// The options `username` and `password` are the broker's own login, and other modules list no users of Kafka.
#include <string.h>

#include "base/encoding/properties.h"
#include "base/mem.h"
#include "base/text.h"
#include "client/kafka/properties.h"
#include "oxbowctl/user_files/user_files_int.h"

#define USER_OPTION "user_"
#define PROPERTY "sasl.jaas.config"
#define SYNTAX "a JAAS entry must have this form, with straight quotes: MODULE required user_NAME=\"PASSWORD\";"

struct reader {
    struct ctl_user_files *f;
    const char *at;
    struct ox_str name, value;
};

static void reader_fini(struct reader *r)
{
    ox_str_fini(&r->name);
    ox_str_fini(&r->value);
}

// Moves to `to`, which is NULL after a mistake.
static bool reader_move(struct reader *r, const char *to)
{
    if (!to)
        return files_refuse(r->f, SYNTAX);
    for (; r->at < to; r->at++)
        r->f->line += *r->at == '\n';
    return true;
}

// Java reads these differently from the escapes of a properties file: "\101" is "A", for example.
static bool has_rare_escape(const char *at, const char *end)
{
    for (; at + 1 < end; at++)
        if (*at == '\\' && strchr("01234567abuv", *++at))
            return true;
    return false;
}

static bool option_read(struct reader *r, bool lists_users)
{
    const char *sign = ox_kafka_jaas_read(r->at, &r->name);
    const char *next = ox_kafka_jaas_read(sign && *sign == '=' ? ox_kafka_jaas_skip(sign + 1) : NULL, &r->value);
    const char *name = ox_str_get(&r->name), *password = ox_str_get(&r->value);
    if (next && lists_users && ox_starts_with(name, USER_OPTION)) {
        if (strstr(password, "${"))
            return files_refuse(
                r->f, "this password refers to a variable or a file. Put the password itself into a CSV file");
        if (has_rare_escape(r->at, next))
            return files_refuse(r->f, "this password has a backslash before a digit or one of a, b, u and v. Put the "
                                      "password itself into a CSV file");
        if (!files_add_text(r->f, name + strlen(USER_OPTION), "password", password))
            return false;
    }
    return reader_move(r, next);
}

static bool entry_read(struct reader *r)
{
    const char *options = ox_kafka_jaas_read(ox_kafka_jaas_read(r->at, &r->name), &r->value);
    bool lists_users = ox_ends_with(ox_str_get(&r->name), "PlainLoginModule");
    if (!reader_move(r, options))
        return false;
    while (*r->at != ';')
        if (!option_read(r, lists_users))
            return false;
    return true;
}

// The names and braces of the sections say nothing about users.
static bool entries_read(struct ctl_user_files *f, const char *text)
{
    OX_CLEANUP(reader_fini)
    struct reader r = {.f = f, .at = text};
    while (reader_move(&r, ox_kafka_jaas_skip(r.at)) && *r.at) {
        const char *mark = strchr("};", *r.at) ? r.at : ox_kafka_jaas_skip(r.at + strcspn(r.at, " \t\n{"));
        if (!(mark == r.at || *mark == '{' ? reader_move(&r, mark + 1) : entry_read(&r)))
            return false;
    }
    return true;
}

bool jaas_read(struct ctl_user_files *f, const char *text)
{
    OX_CLEANUP(ox_properties_fini)
    struct ox_properties p = {.text = text, .java = true};
    size_t before = json_object_size(f->users);
    bool has_properties = false;
    while (ox_properties_next(&p)) {
        if (!p.key || !ox_ends_with(p.key, PROPERTY))
            continue;
        has_properties = true;
        f->line = (size_t)p.number;
        if (!(p.value ? entries_read(f, p.value) : files_refuse(f, SYNTAX)))
            return false;
    }
    f->line = 1;
    if (!has_properties && !entries_read(f, text))
        return false;
    if (json_object_size(f->users) == before)
        files_warn(f, "no PlainLoginModule has an option " USER_OPTION "NAME for a further user");
    return true;
}
