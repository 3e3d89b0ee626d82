// zookeeper.c - the configs of users in ZooKeeper, as kafka-configs prints them:
//
//     Configs for user-principal 'a b' are SCRAM-SHA-256=salt=...,stored_key=...,server_key=...,iterations=4096
//
// or as zookeeper-shell does. It does not print the node's path, so that must stand in a line before the data:
//
//     get /config/users/a%20b
//     {"version":1,"config":{"SCRAM-SHA-256":"salt=...,stored_key=...,server_key=...,iterations=4096"}}
#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "oxbowctl/user_files/user_files_int.h"
#include "wire/sasl/scram.h"

#define NODES "/config/users/"
#define ENTITY "user-principal '"
#define ENTITY_END "' are "
#define SCRAM "SCRAM-SHA-"
#define NO_PATH \
    "no line with " NODES "NAME says whose keys these are. Use kafka-configs --zookeeper, which prints the names"
#define NO_DATA "the data of the node before is missing. Print each node's path and then its data"

static char *field_dup(const char *fields, const char *label)
{
    for (struct ox_word w = {.at = fields}; ox_word_next(&w, ", ") && !ox_starts_with(w.at, SCRAM);)
        if (ox_starts_with(w.at, label))
            return ox_strndup(w.at + strlen(label), w.len - strlen(label));
    return ox_strdup("");
}

static bool credential_read(struct ctl_user_files *f, const char *user, enum ox_sasl_mechanism mechanism, const char *fields)
{
    char *values[] = {field_dup(fields, "iterations="), field_dup(fields, "salt="), field_dup(fields, "stored_key="),
                      field_dup(fields, "server_key=")};
    int64_t iterations = 0;
    bool is_number = ox_parse_i64(values[0], 0, INT32_MAX, &iterations) == OX_OK;
    json_auto_t *credential =
        files_credential(f, (int)mechanism, is_number ? iterations : 0, values[1], values[2], values[3]);
    for (size_t i = 0; i < OX_COUNT(values); i++)
        ox_free(values[i]);
    json_auto_t *origin = files_origin(f);
    return credential && files_add_credential(f, user, credential, origin);
}

static bool entity_read(struct ctl_user_files *f, char *user)
{
    char *end = NULL;
    for (char *at = user; (at = strstr(at, ENTITY_END)); at++)
        end = at;
    if (!end)
        return files_refuse(f, "this line is cut off");
    *end = 0;
    for (enum ox_sasl_mechanism mechanism = OX_SASL_SCRAM_256; mechanism <= OX_SASL_SCRAM_512; mechanism++) {
        const char *at = strstr(end + 1, ox_sasl_name(mechanism));
        if (at && !strstr(at, "salt="))
            return files_refuse(
                f,
                "Kafka's API does not give out the keys. Use kafka-configs --zookeeper, or kafka-dump-log for KRaft");
        if (at && !credential_read(f, user, mechanism, ox_skip_prefix(at + strlen(ox_sasl_name(mechanism)), "=")))
            return false;
    }
    return true;
}

static bool node_read(struct ctl_user_files *f, const struct ox_str *user, const char *data)
{
    json_auto_t *node = json_loads(data, 0, NULL);
    if (!node)
        return files_refuse(f, "the node's data is cut off");
    for (enum ox_sasl_mechanism mechanism = OX_SASL_SCRAM_256; mechanism <= OX_SASL_SCRAM_512; mechanism++) {
        const char *fields = ox_json_text(json_object_get(node, "config"), ox_sasl_name(mechanism));
        if (fields && !(user->len ? credential_read(f, user->data, mechanism, fields) : files_refuse(f, NO_PATH)))
            return false;
    }
    return true;
}

// The nodes below a user's hold only quotas, and leave `user` empty.
static bool path_read(struct ctl_user_files *f, const char *name, struct ox_str *user)
{
    size_t len = strcspn(name, " \t\"':{");
    if (user->len)
        return files_refuse(f, NO_DATA);
    return memchr(name, '/', len) || ox_percent_decode(user, name, len) == OX_OK ||
           files_refuse(f, "the node's name has a wrong % sequence");
}

// `user` is the one whose data comes next.
static bool line_read(struct ctl_user_files *f, char *line, struct ox_str *user)
{
    char *entity = strstr(line, ENTITY);
    if (entity)
        return entity_read(f, entity + strlen(ENTITY));
    const char *data = strchr(line, '{'), *path = strstr(line, NODES);
    bool is_empty = strcmp(line, "null") == 0 || ox_starts_with(line, "Node does not exist");
    if (path && !is_empty && (!data || path < data) && !path_read(f, path + strlen(NODES), user))
        return false;
    data = data && (strstr(data, "\"config\"") || data == line) ? data : NULL;
    if (!data && strstr(line, "_key="))
        return files_refuse(f, "this line has a key, but is not a whole node or user");
    bool is_read = !data || node_read(f, user, data);
    if (data || is_empty)
        ox_str_fini(user);
    return is_read;
}

bool zookeeper_read(struct ctl_user_files *f, char *text)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str user = {0};
    for (char *line; (line = files_next_line(f, &text));)
        if (!line_read(f, line, &user))
            return false;
    return !user.len || files_refuse(f, NO_DATA);
}
