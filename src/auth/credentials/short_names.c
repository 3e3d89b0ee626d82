// short_names.c - parses and applies the rules for Kerberos principals.
#include "auth/credentials/short_names.h"

#include <stdlib.h>
#include <string.h>

#include "auth/credentials/regex.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"

#define BLANKS " \t\r\n"
#define DIGITS "0123456789"
#define COMPONENTS_MAX 2U // Kafka refuses a principal with more
#define NOT_A_RULE "is neither DEFAULT nor RULE:[N:FORMAT](PATTERN)s/FROM/TO/ with an optional g, and /L or /U"

struct rule {
    char *format; // NULL: DEFAULT
    size_t components;
    struct regex *filter, *substitution; // each may be NULL
    bool repeats;
    char letter_case; // 'L', 'U' or 0
};

struct ox_short_names {
    struct rule *rules;
    size_t count, cap;
};

struct principal {
    struct ox_word parts[1 + COMPONENTS_MAX]; // the realm, and then the components
    size_t components;
};

// Appends a rule's format; without a principal, its parts are empty. False if a $ names no part.
static bool format_add(const struct rule *r, const struct principal *p, struct ox_str *out)
{
    for (const char *at = r->format; *at;) {
        if (*at != '$') {
            ox_str_add(out, at++, 1);
            continue;
        }
        size_t digits = strspn(++at, DIGITS), part = strtoul(at, NULL, 10);
        if (!digits || part > r->components)
            return false;
        if (p)
            ox_str_add(out, p->parts[part].at, p->parts[part].len);
        at += digits;
    }
    return true;
}

// ---- parsing. Each function returns the text after its part, or NULL. It leaves `why` empty if the syntax is wrong.

static const char *rule_parse_format(struct rule *r, const char *at, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str trial = {0};
    size_t digits = strspn(at, DIGITS);
    const char *end = strchr(at, ']');
    if (!digits || at[digits] != ':' || !end)
        return NULL;
    r->components = strtoul(at, NULL, 10);
    r->format = ox_strndup(at + digits + 1, (size_t)(end - at) - digits - 1);
    if (format_add(r, NULL, &trial) && ox_utf8_valid(r->format, strlen(r->format)))
        return end + 1;
    ox_str_addf(why, "has an invalid format: each $ needs a number from 0 to %zu", r->components);
    return NULL;
}

// As in Kafka, the pattern ends at the first closing parenthesis, so it cannot have groups.
static const char *rule_parse_filter(struct rule *r, const char *at, struct ox_str *why)
{
    const char *end = strchr(at, ')');
    r->filter = end ? regex_new(at, (size_t)(end - at), why) : NULL;
    return r->filter ? end + 1 : NULL;
}

// A slash cannot be escaped.
static const char *rule_parse_substitution(struct rule *r, const char *at, struct ox_str *why)
{
    const char *middle = strchr(at, '/'), *end = middle ? strchr(middle + 1, '/') : NULL;
    r->substitution = end ? regex_new(at, (size_t)(middle - at), why) : NULL;
    if (!r->substitution || !regex_set_replacement(r->substitution, middle + 1, (size_t)(end - middle - 1), false, why))
        return NULL;
    r->repeats = end[1] == 'g';
    return end + 1 + r->repeats;
}

static bool rule_parse(struct rule *r, const char *text, struct ox_str *why)
{
    if (!ox_starts_with(text, "RULE:["))
        return strcmp(text, "DEFAULT") == 0;
    const char *at = rule_parse_format(r, text + strlen("RULE:["), why);
    if (at && *at == '(')
        at = rule_parse_filter(r, at + 1, why);
    if (at && ox_starts_with(at, "s/"))
        at = rule_parse_substitution(r, at + 2, why);
    if (!at)
        return false;
    at += *at == '/';
    if (*at == 'L' || *at == 'U')
        r->letter_case = *at++;
    return !*at;
}

// As in Kafka, every comma ends a rule, even inside a pattern.
struct ox_short_names *ox_short_names_new(const char *rules, struct ox_str *error)
{
    struct ox_short_names *names = ox_malloc(sizeof *names);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    OX_CLEANUP(ox_free_ptr)
    char *list = ox_strdup(rules);
    for (char *rest = list, *text; (text = strsep(&rest, ","));) {
        text += strspn(text, BLANKS);
        for (size_t len = strlen(text); len && strchr(BLANKS, text[len - 1]);)
            text[--len] = 0;
        struct rule *r = OX_APPEND(names->rules, names->count, names->cap);
        *r = (struct rule){0};
        if (!rule_parse(r, text, &why)) {
            ox_str_addf(error, "rule %zu %s", names->count, why.len ? why.data : NOT_A_RULE);
            ox_short_names_free(names);
            return NULL;
        }
    }
    return names;
}

void ox_short_names_free(struct ox_short_names *names)
{
    if (!names)
        return;
    for (struct rule *r = names->rules; r < names->rules + names->count; r++) {
        ox_free(r->format);
        regex_free(r->filter);
        regex_free(r->substitution);
    }
    ox_free(names->rules);
    ox_free(names);
}

// ---- applying

// A backslash escapes a separator inside a component, which the rules could not tell from a real one.
static bool principal_parse(const char *text, struct principal *p)
{
    const char *at = text;
    do {
        p->parts[++p->components] = (struct ox_word){at, strcspn(at, "/@")};
        at += p->parts[p->components].len;
    } while (*at == '/' && p->components < COMPONENTS_MAX && at++);
    if (*at++ != '@')
        return false;
    p->parts[0] = (struct ox_word){at, strlen(at)};
    return !strpbrk(at, "/@") && !strchr(text, '\\') && ox_utf8_valid(text, strlen(text));
}

static enum regex_result rule_apply(const struct rule *r, const struct principal *p, const char *default_realm,
                                    struct ox_str *user)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str base = {0};
    if (r->format ? r->components != p->components : strcmp(p->parts[0].at, default_realm) != 0)
        return REGEX_NO_MATCH;
    if (r->format)
        OX_ASSERT(format_add(r, p, &base));
    else
        ox_str_add(&base, p->parts[1].at, p->parts[1].len);
    enum regex_result result = r->filter ? regex_match(r->filter, ox_str_get(&base)) : REGEX_MATCH;
    if (result != REGEX_MATCH)
        return result;
    if (r->substitution)
        return regex_replace(r->substitution, ox_str_get(&base), r->repeats, user) ? REGEX_MATCH : REGEX_FAILED;
    ox_str_adds(user, ox_str_get(&base));
    return REGEX_MATCH;
}

char *ox_short_names_dup_user(const struct ox_short_names *names, const char *principal, const char *default_realm,
                              struct ox_str *why)
{
    struct principal p = {0};
    if (!principal_parse(principal, &p)) {
        ox_str_adds(why, "it is neither NAME@REALM nor NAME/HOST@REALM");
        return NULL;
    }
    for (size_t i = 0; i < names->count; i++) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str user = {0};
        enum regex_result result = rule_apply(&names->rules[i], &p, default_realm, &user);
        if (result == REGEX_NO_MATCH)
            continue;
        bool simple = result == REGEX_MATCH && user.len && !strpbrk(user.data, "/@");
        char *name = simple ? regex_take_in_case(&user, names->rules[i].letter_case) : NULL;
        if (!name)
            ox_str_addf(why, "rule %zu %s", i + 1,
                        result == REGEX_FAILED ? "takes too many steps" : "gives an empty name, or one with / or @");
        return name;
    }
    ox_str_addf(why, "no rule matches, and the default_realm of krb5.conf is %s", *default_realm ? default_realm : "not set");
    return NULL;
}
