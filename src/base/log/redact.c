// redact.c - finds secrets by their form. Each finder looks at one position and returns the secret that follows it.
#include "base/log/redact.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/text.h"

#define BLANKS " \t\r\n"
#define MEDIA_TYPE_BYTES_MAX 64U

// Empty if nothing was found.
struct span {
    const char *start, *end;
};

static bool text_ends(const char *text, size_t len, const char *suffix)
{
    size_t suffix_len = strlen(suffix);
    return len >= suffix_len && strncasecmp(text + len - suffix_len, suffix, suffix_len) == 0;
}

// A value ends at a double quote, which a log line may have escaped, or at one of `stops`.
static struct span span_until(const char *start, const char *stops)
{
    const char *end = start;
    while (*end && *end != '"' && !ox_starts_with(end, "\\\"") && !strchr(stops, *end))
        end += ox_starts_with(end, "\\\\") ? 2 : 1;
    return (struct span){start, end};
}

bool ox_redact_is_secret_name(const char *name, size_t len)
{
    static const char *const endings[] = {
        "password",    "secret",      "secretKey",     "secret-key", "token",
        "jaas.config", "auth-params", "basicAuthConf", "authParams", "authenticationParameters"};
    for (size_t i = 0; i < OX_COUNT(endings); i++)
        if (text_ends(name, len, endings[i]))
            return true;
    return false;
}

static struct span find_named_value(const char *text, const char *separator)
{
    size_t len = (size_t)(separator - text);
    size_t quote = text_ends(text, len, "\\\"") ? 2 : text_ends(text, len, "\"");
    if (!ox_redact_is_secret_name(text, len - quote))
        return (struct span){0};
    const char *value = separator + 1 + (quote && separator[1] == ' ');
    const char *quoted = value + (ox_starts_with(value, "\\\"") ? 2 : *value == '"');
    return span_until(quoted, quoted == value || *quoted == ' ' ? BLANKS : "");
}

// What follows the IPv6 address at the start of `authority`, if there is one.
static const char *authority_skip_address(const char *authority)
{
    size_t len = *authority == '[' ? 1 + strspn(authority + 1, "0123456789abcdefABCDEF:.") : 0;
    return len && authority[len] == ']' ? authority + len : authority;
}

// People put '/' and '@' into passwords without encoding them, so the last '@' counts. After HOST/ or HOST:PORT/, an
// '@' belongs to the path. The search ends wherever find_after_colon would start another, which keeps the time linear.
static struct span find_user_info(const char *authority)
{
    const char *last = authority;
    bool password = false;
    for (const char *at = authority_skip_address(authority); *at && !strchr(BLANKS "\"", *at); at++) {
        if (ox_starts_with(at, "://") || (at > authority && strncasecmp(at, "zk:", 3) == 0) || (*at == '/' && !password))
            break;
        if (*at == '@') {
            last = at;
        } else if (*at == ':' && !password) {
            size_t digits = strspn(at + 1, "0123456789");
            password = digits == 0 || !strchr("/,;", at[1 + digits]);
        }
    }
    return (struct span){authority, last};
}

// USER:PASSWORD@HOST:PORT without a scheme. The port tells it from a principal such as User:ann@EXAMPLE.COM.
static struct span find_bare_password(const char *start)
{
    const char *colon = start + strcspn(start, BLANKS "\":");
    const char *end = memrchr(start, '@', (size_t)(colon - start));
    return end && *colon == ':' && isdigit((unsigned char)colon[1]) ? (struct span){start, end} : (struct span){0};
}

static struct span find_data(const char *media_type)
{
    for (const char *at = media_type; *at && !strchr(BLANKS "\"", *at) && at < media_type + MEDIA_TYPE_BYTES_MAX; at++)
        if (*at == ',')
            return span_until(at + 1, BLANKS);
    return (struct span){0};
}

static bool text_ends_with_word(const char *text, size_t len, const char *word)
{
    return text_ends(text, len, word) && (len == strlen(word) || !isalnum((unsigned char)text[len - strlen(word) - 1]));
}

// A PostgreSQL role is no secret, and errors are often about it. Elsewhere the user may be a token.
static struct span find_password(const char *authority)
{
    struct span info = find_user_info(authority);
    size_t len = (size_t)(info.end - info.start);
    const char *colon = memchr(info.start, ':', len);
    return colon ? (struct span){colon + 1, info.end} : (struct span){0};
}

static struct span find_after_colon(const char *text, const char *colon)
{
    size_t len = (size_t)(colon - text);
    if (ox_starts_with(colon, "://") && (text_ends(text, len, "postgresql") || text_ends(text, len, "postgres")))
        return find_password(colon + 3);
    if (ox_starts_with(colon, "://")) // the name of a topic is no URL
        return text_ends(text, len, "persistent") ? (struct span){0} : find_user_info(colon + 3);
    if (text_ends_with_word(text, len, "zk"))
        return find_user_info(colon + 1);
    if (text_ends_with_word(text, len, "data") && !isdigit((unsigned char)colon[1])) // not a host and its port
        return find_data(colon + 1);
    struct span value = find_named_value(text, colon);
    return value.start ? value : find_bare_password(colon + 1);
}

static struct span find_private_key(const char *start)
{
    const char *end = start;
    while (*end && *end != '"' && !ox_starts_with(end, "\\\"") && !ox_starts_with(end, "-----END"))
        end++;
    return (struct span){start, end};
}

static struct span find_at(const char *text, const char *at)
{
    static const char key_start[] = "PRIVATE KEY-----";
    size_t len = (size_t)(at - text);
    switch (*at) {
    case ':': return find_after_colon(text, at);
    case '=': return find_named_value(text, at);
    case ',': return text_ends(text, len, "base64") ? span_until(at + 1, BLANKS) : (struct span){0};
    case '.': return ox_starts_with(at, ".eyJ") ? span_until(at + 1, BLANKS "':;,") : (struct span){0};
    case '$': return text_ends(text, len, "$apr1") ? span_until(at + 1, BLANKS) : (struct span){0};
    case 'P': return ox_starts_with(at, key_start) ? find_private_key(at + strlen(key_start)) : (struct span){0};
    default: return (struct span){0};
    }
}

// "${file:...}" refers to a secret that is kept elsewhere.
static bool span_is_placeholder(struct span s)
{
    static const char *const placeholders[] = {"BYTES", "JWT", "PASSWORD", "TOKEN", "USER:PASSWORD"};
    size_t len = (size_t)(s.end - s.start);
    len -= strchr(",;.)", s.end[-1]) != NULL;
    for (size_t i = 0; i < OX_COUNT(placeholders); i++)
        if (len == strlen(placeholders[i]) && ox_starts_with(s.start, placeholders[i]))
            return true;
    return ox_starts_with(s.start, "${") && s.start[len - 1] == '}';
}

void ox_redact(struct ox_str *text)
{
    const char *all = ox_str_get(text);
    const char *copied = all;
    struct ox_str out = {0};
    for (const char *at = all; *(at += strcspn(at, ":=,.$P"));) {
        struct span secret = find_at(all, at++);
        if (secret.start == secret.end)
            continue;
        at = secret.end;
        if (span_is_placeholder(secret))
            continue;
        ox_str_add(&out, copied, (size_t)(secret.start - copied));
        ox_str_adds(&out, OX_REDACTED);
        copied = secret.end;
    }
    if (copied == all)
        return;
    ox_str_add(&out, copied, text->len - (size_t)(copied - all));
    ox_str_fini(text);
    *text = out;
}

char *ox_redact_dup(const char *text)
{
    struct ox_str copy = {0};
    ox_str_adds(&copy, text);
    ox_redact(&copy);
    return ox_str_take(&copy);
}

const char *ox_redact_json_error(char *text)
{
    char *input = strstr(text, " near '");
    if (input)
        *input = 0;
    return text;
}

bool ox_redact_finds(const char *text)
{
    OX_CLEANUP(ox_free_ptr)
    char *redacted = ox_redact_dup(text);
    return strcmp(redacted, text) != 0;
}
