// passwords.c - parses an htpasswd file. Apache's own library checks the hashes.
#include "auth/credentials/passwords.h"

#include <apr_md5.h>
#include <string.h>

#include "base/encoding/properties.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/text.h"

#define CREDENTIALS_BYTES_MAX 512U // the cost of a hash grows with the password
#define HASH_ALPHABET "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789./"
#define DES_HASH_BYTES 13U
#define MD5_PREFIX "$apr1$"
#define MD5_SALT_BYTES_MAX 8U
#define MD5_HASH_BYTES 22U
#define USER_OF(node) CONTAINER_OF(node, struct user, by_name)

struct user {
    struct ox_map_node by_name;
    const char *name, *hash;
};

struct ox_passwords {
    char *text;          // holds the users' strings
    struct ox_map users; // never empty
    size_t damaged_line;
};

static bool hash_has_length(const char *hash, size_t len)
{
    return strspn(hash, HASH_ALPHABET) == len && !hash[len];
}

static bool hash_is_whole_md5(const char *salt)
{
    size_t len = strcspn(salt, "$");
    return len <= MD5_SALT_BYTES_MAX && salt[len] && hash_has_length(salt + len + 1, MD5_HASH_BYTES);
}

// Blanks and a comment may follow the hash. Apache's server also ignores a third field.
static const char *passwords_add(struct ox_passwords *passwords, char *line, size_t number)
{
    char *hash = strchr(line, ':');
    if (!hash || hash == line)
        return "it is not USER:HASH";
    *hash++ = 0;
    line = ox_properties_trim(line);
    hash = ox_properties_trim(hash);
    hash[strcspn(hash, ": \t")] = 0;
    bool md5 = strncmp(hash, MD5_PREFIX, strlen(MD5_PREFIX)) == 0;
    if (!md5 && !hash_has_length(hash, DES_HASH_BYTES))
        return "the hash is neither Apache MD5 (htpasswd -m) nor crypt (htpasswd -d)";
    if (md5 && !hash_is_whole_md5(hash + strlen(MD5_PREFIX)) && !passwords->damaged_line)
        passwords->damaged_line = number;
    if (ox_map_find_str(&passwords->users, line))
        return "the user is listed twice";
    struct user *user = ox_malloc(sizeof *user);
    user->name = line;
    user->hash = hash;
    ox_map_put_str(&passwords->users, &user->by_name, user->name);
    return NULL;
}

struct ox_passwords *ox_passwords_new(const char *text, size_t len, struct ox_str *error)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str file = {0};
    ox_str_add(&file, text, len);
    if (!ox_text_decode(&file, OX_UTF8, error))
        return NULL;
    struct ox_passwords *passwords = ox_malloc(sizeof *passwords);
    char *rest = passwords->text = ox_str_take(&file);
    const char *why = NULL;
    size_t number = 0;
    for (; rest && !why; number++) {
        size_t end = strcspn(rest, "\r\n");
        bool crlf = rest[end] == '\r' && rest[end + 1] == '\n';
        char *line = ox_properties_trim(strsep(&rest, "\r\n"));
        if (crlf)
            rest++;
        if (*line && *line != '#')
            why = passwords_add(passwords, line, number + 1);
    }
    if (why)
        ox_str_addf(error, "line %zu: %s", number, why);
    else if (ox_map_count(&passwords->users) == 0)
        ox_str_adds(error, "it lists no user");
    else
        return passwords;
    ox_passwords_free(passwords);
    return NULL;
}

size_t ox_passwords_damaged_line(const struct ox_passwords *passwords)
{
    return passwords->damaged_line;
}

void ox_passwords_free(struct ox_passwords *passwords)
{
    if (!passwords)
        return;
    OX_MAP_EACH_OF(&passwords->users, struct user, by_name, user) {
        ox_map_remove(&passwords->users, &user->by_name);
        ox_free(user);
    }
    ox_free(passwords->text);
    ox_free(passwords);
}

bool ox_passwords_have(const struct ox_passwords *passwords, const char *user)
{
    return passwords && ox_map_find_str(&passwords->users, user);
}

// An unknown user costs a hash too, so that the time of a refusal does not tell which users exist.
const char *ox_passwords_check(const struct ox_passwords *passwords, const char *credentials, size_t len)
{
    const char *colon = len && len <= CREDENTIALS_BYTES_MAX ? memchr(credentials, ':', len) : NULL;
    if (!colon || memchr(credentials, 0, len))
        return NULL;
    size_t name_len = (size_t)(colon - credentials);
    struct ox_map_node *found = ox_map_find(&passwords->users, credentials, name_len);
    const struct user *user = USER_OF(found ? found : ox_map_first(&passwords->users));
    char *password = ox_strndup(colon + 1, len - name_len - 1);
    bool matches = apr_password_validate(password, user->hash) == APR_SUCCESS;
    ox_free(password);
    return found && matches ? user->name : NULL;
}
