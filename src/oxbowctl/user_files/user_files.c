// user_files.c - recognizes the formats, and merges what the files say about each user.
#include <string.h>

#include "base/encoding/base64.h"
#include "base/encoding/properties.h"
#include "base/mem.h"
#include "base/text.h"
#include "oxbowctl/user_files/user_files_int.h"
#include "wire/sasl/scram.h"

#define NO_FORMAT                                                                                                  \
    "this is neither the output of kafka-dump-log, kafka-configs or zookeeper-shell, nor a JAAS file. A CSV file " \
    "needs "                                                                                                       \
    "a header such as user,password or user,principal"

void ctl_user_files_init(struct ctl_user_files *f)
{
    *f = (struct ctl_user_files){.users = json_object(), .warnings = json_object()};
}

void ctl_user_files_fini(struct ctl_user_files *f)
{
    json_decref(f->users);
    json_decref(f->warnings);
    ox_str_fini(&f->error);
    kraft_free(f->kraft);
}

json_t *files_origin(const struct ctl_user_files *f)
{
    OX_CLEANUP(ox_free_ptr)
    char *origin = ox_asprintf("%s, line %zu", f->path, f->line);
    return ox_json_string(origin);
}

static bool origin_refuse(struct ctl_user_files *f, const json_t *origin, const char *reason)
{
    ox_str_addf(&f->error, "%s: %s", json_string_value(origin), reason);
    return false;
}

bool files_refuse(struct ctl_user_files *f, const char *reason)
{
    json_auto_t *origin = files_origin(f);
    return origin_refuse(f, origin, reason);
}

void files_warn(struct ctl_user_files *f, const char *warning)
{
    OX_CLEANUP(ox_free_ptr)
    char *sentence = ox_asprintf("%s: %s", f->path, warning);
    json_object_set_new_nocheck(f->warnings, sentence, json_true());
}

char *files_next_line(struct ctl_user_files *f, char **rest)
{
    char *line = *rest && **rest ? strsep(rest, "\n") : NULL;
    f->line += line != NULL;
    return line ? ox_properties_trim(line) : NULL;
}

// ---- users

static size_t base64_size(const char *text)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    return text && ox_base64_decode(&bytes, text, strlen(text)) ? bytes.len : 0;
}

json_t *files_credential(struct ctl_user_files *f, int mechanism, json_int_t iterations, const char *salt,
                         const char *stored_key, const char *server_key)
{
    size_t size = ox_scram_key_bytes((enum ox_sasl_mechanism)mechanism);
    if (base64_size(salt) && base64_size(stored_key) == size && base64_size(server_key) == size &&
        iterations >= OX_SCRAM_ITERATIONS_MIN)
        return json_pack("{s:s, s:I, s:s, s:s, s:s}", "mechanism", ox_sasl_name((enum ox_sasl_mechanism)mechanism),
                         "iterations", iterations, "salt", salt, "storedKey", stored_key, "serverKey", server_key);
    files_refuse(f, "the salt, a key or the number of iterations is missing, hidden or cut off");
    return NULL;
}

// The codes from U+0080 to U+009F are what Windows' quotes and its euro sign become if converted as Latin-1.
static bool text_has_controls(const char *text)
{
    for (const uint8_t *at = (const uint8_t *)text; *at; at++)
        if ((*at < ' ' && *at != '\t') || (*at == 0xC2 && at[1] < 0xA0))
            return true;
    return !ox_utf8_valid(text, strlen(text));
}

// NULL with the error set.
static json_t *user_get(struct ctl_user_files *f, const char *name, json_t *origin)
{
    if (!*name || text_has_controls(name)) {
        origin_refuse(f, origin, *name ? "the user's name has a control character" : "the user's name is empty");
        return NULL;
    }
    if (!json_object_get(f->users, name))
        json_object_set_new(f->users, name, json_pack("{s:s, s:O}", "name", name, "origin", origin));
    return json_object_get(f->users, name);
}

static bool user_refuse_conflict(struct ctl_user_files *f, const json_t *user, const json_t *origin, const char *what)
{
    OX_CLEANUP(ox_free_ptr)
    char *reason =
        ox_asprintf("this user already has another %s (see %s). Keep one of them", what, ox_json_text(user, "origin"));
    return origin_refuse(f, origin, reason);
}

bool files_add_text(struct ctl_user_files *f, const char *name, const char *member, const char *text)
{
    json_auto_t *origin = files_origin(f);
    json_t *user = user_get(f, name, origin);
    if (!user)
        return false;
    if (!*text || text_has_controls(text))
        return files_refuse(
            f, *text ? "a value has a line break or a control character. Check its quotes, and save the file as UTF-8"
                     : "the password is empty");
    bool has_keys = strcmp(member, "password") == 0 && json_object_get(user, "credentials");
    if (has_keys || (json_object_get(user, member) && !ox_json_text_is(user, member, text)))
        return user_refuse_conflict(f, user, origin, member);
    json_object_set_new(user, member, json_string(text));
    return true;
}

bool files_add_credential(struct ctl_user_files *f, const char *name, json_t *credential, json_t *origin)
{
    json_t *user = user_get(f, name, origin);
    if (!user)
        return false;
    if (json_object_get(user, "password"))
        return user_refuse_conflict(f, user, origin, "password");
    if (!json_object_get(user, "credentials"))
        json_object_set_new(user, "credentials", json_array());
    json_t *credentials = json_object_get(user, "credentials");
    OX_JSON_EACH(credentials, other)
        if (ox_json_text_is(other, "mechanism", ox_json_text(credential, "mechanism")))
            return json_equal(other, credential) || user_refuse_conflict(f, user, origin, "password");
    json_array_append(credentials, credential);
    return true;
}

// ---- files

static void contents_unify_line_ends(struct ox_str *contents)
{
    size_t kept = 0;
    for (size_t i = 0; i < contents->len; i++) {
        if (contents->data[i] != '\r')
            contents->data[kept++] = contents->data[i];
        else if (contents->data[i + 1] != '\n')
            contents->data[kept++] = '\n';
    }
    ox_str_truncate(contents, kept);
}

static bool file_refuse(struct ctl_user_files *f, const char *reason)
{
    ox_str_addf(&f->error, "%s: %s", f->path, reason);
    return false;
}

bool ctl_user_files_add(struct ctl_user_files *f, const char *path, struct ox_str *contents)
{
    f->path = path;
    f->line = 0;
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (!ox_text_decode(contents, OX_UTF8, &why)) {
        ox_str_adds(&why, ". Save a spreadsheet as CSV in UTF-8, and print Kafka's binary metadata with "
                          "kafka-dump-log --cluster-metadata-decoder");
        return file_refuse(f, why.data);
    }
    contents_unify_line_ends(contents);
    char *text = contents->data;
    if (!contents->len)
        return file_refuse(f, "the file is empty");
    if (csv_has_header(text))
        return csv_read(f, text);
    if (strstr(text, "baseOffset: ") || strstr(text, " payload: "))
        return kraft_read(f, text);
    if (strstr(text, "LoginModule"))
        return jaas_read(f, text);
    return strstr(text, "SCRAM-SHA-") ? zookeeper_read(f, text) : file_refuse(f, NO_FORMAT);
}

bool ctl_user_files_finish(struct ctl_user_files *f)
{
    if (f->kraft && !kraft_finish(f))
        return false;
    if (!json_object_size(f->users))
        ox_str_adds(&f->error, "the files have no users");
    return !f->error.len;
}
