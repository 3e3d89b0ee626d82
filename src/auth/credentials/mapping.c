// mapping.c - parses and applies the rules for subjects.
#include "auth/credentials/mapping.h"

#include <string.h>

#include "auth/credentials/regex.h"
#include "base/mem.h"
#include "base/text.h"

#define BLANKS " \t\r\n"
#define NOT_A_RULE "is neither DEFAULT nor RULE:PATTERN/REPLACEMENT/ with an optional L or U"

struct rule {
    struct regex *pattern; // NULL: DEFAULT
    char letter_case;      // 'L', 'U' or 0
};

struct ox_mapping {
    struct rule *rules;
    size_t count, cap;
};

// ---- parsing

// The first slash that is not escaped, or NULL.
static const char *field_end(const char *at)
{
    for (; *at && *at != '/'; at++)
        at += *at == '\\' && at[1];
    return *at ? at : NULL;
}

// Reads PATTERN/REPLACEMENT/ and its letter. Returns the text after them, or NULL with the fault in `why`.
static const char *rule_parse(struct rule *r, const char *text, struct ox_str *why)
{
    const char *middle = field_end(text), *end = middle ? field_end(middle + 1) : NULL;
    if (!end) {
        ox_str_adds(why, NOT_A_RULE);
        return NULL;
    }
    r->pattern = regex_new(text, (size_t)(middle - text), why);
    if (!r->pattern || !regex_set_replacement(r->pattern, middle + 1, (size_t)(end - middle - 1), true, why))
        return NULL;
    if (end[1] == 'L' || end[1] == 'U')
        r->letter_case = *++end;
    return end + 1;
}

// Adds the rule at the start of the text. Returns as rule_parse does.
static const char *mapping_add(struct ox_mapping *m, const char *text, struct ox_str *why)
{
    struct rule *r = OX_APPEND(m->rules, m->count, m->cap);
    *r = (struct rule){0};
    const char *rest =
        ox_starts_with(text, "RULE:") ? rule_parse(r, text + strlen("RULE:"), why) : ox_skip_prefix(text, "DEFAULT");
    if (!rest)
        return NULL;
    rest += strspn(rest, BLANKS);
    if (!*rest || *rest == ',')
        return rest;
    ox_str_adds(why, NOT_A_RULE);
    return NULL;
}

struct ox_mapping *ox_mapping_new(const char *rules, struct ox_str *error)
{
    struct ox_mapping *m = ox_malloc(sizeof *m);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    const char *at = rules;
    while (at && *(at += strspn(at, BLANKS ",")))
        at = mapping_add(m, at, &why);
    if (!at || !m->count) {
        ox_str_addf(error, "rule %zu %s", OX_MAX(m->count, 1), m->count ? why.data : "is missing");
        ox_mapping_free(m);
        return NULL;
    }
    return m;
}

void ox_mapping_free(struct ox_mapping *m)
{
    if (!m)
        return;
    for (size_t i = 0; i < m->count; i++)
        regex_free(m->rules[i].pattern);
    ox_free(m->rules);
    ox_free(m);
}

// ---- applying

bool ox_mapping_is_default(const struct ox_mapping *m)
{
    return !m->rules[0].pattern;
}

// Kafka tests the whole subject, but then replaces every match that a search finds, and those may be shorter.
char *ox_mapping_dup_user(const struct ox_mapping *m, const char *subject)
{
    for (const struct rule *r = m->rules; r < m->rules + m->count; r++) {
        if (!r->pattern)
            return ox_strdup(subject);
        OX_CLEANUP(ox_str_fini)
        struct ox_str user = {0};
        enum regex_result result = regex_match(r->pattern, subject);
        if (result == REGEX_NO_MATCH)
            continue;
        if (result == REGEX_FAILED || !regex_replace(r->pattern, subject, true, &user) || !user.len)
            return NULL;
        return regex_take_in_case(&user, r->letter_case);
    }
    return NULL;
}
