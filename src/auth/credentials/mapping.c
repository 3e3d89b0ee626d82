// mapping.c - parses and applies the rules, with PCRE2 in place of Java's regular expressions.
#define PCRE2_CODE_UNIT_WIDTH 8
#include "auth/credentials/mapping.h"

#include <ctype.h>
#include <pcre2.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"

#define BLANKS " \t\r\n"
#define STEPS_MAX 200000U // of one match: a few milliseconds
#define HEAP_KIB_MAX 1024U
#define SHARP_S "\xc3\x9f" // Java's upper case of it is SS
#define NOT_A_RULE "is neither DEFAULT nor RULE:PATTERN/REPLACEMENT/ with an optional L or U"

struct rule {
    pcre2_code *pattern; // NULL: DEFAULT
    char *replacement;
    uint32_t groups;
    char letter_case; // 'L', 'U' or 0
};

struct ox_mapping {
    struct rule *rules;
    size_t count, cap;
    pcre2_match_context *limits;
    pcre2_code *everything; // matches any text, for changing its case
};

static pcre2_code *pattern_compile(const char *text, size_t len, uint32_t options, int *error)
{
    PCRE2_SIZE at = 0;
    return pcre2_compile((PCRE2_SPTR)text, len, options | PCRE2_UTF | PCRE2_NEVER_BACKSLASH_C, error, &at, NULL);
}

// A part of the pattern that PCRE2 accepts with another meaning than Java's, or NULL.
static const char *pattern_find_foreign(const char *text, size_t len)
{
    static const char *const parts[] = {"&&", "{Alpha}", "{Lower}", "{Upper}", "{Space}"};
    for (size_t i = 0; i < OX_COUNT(parts); i++)
        if (memmem(text, len, parts[i], strlen(parts[i])))
            return parts[i];
    return NULL;
}

// ---- replacements

// Reads what follows a '$', and returns the group or -1. As in Java, digits count while they name a group.
static int reference_read(const struct rule *r, const char **at)
{
    const char *end = **at == '{' ? strchr(*at, '}') : NULL;
    if (end) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_strndup(*at + 1, (size_t)(end - *at - 1));
        *at = end + 1;
        return OX_MAX(pcre2_substring_number_from_name(r->pattern, (PCRE2_SPTR)name), -1);
    }
    int group = isdigit((unsigned char)**at) ? *(*at)++ - '0' : -1;
    while (group >= 0 && isdigit((unsigned char)**at) && group * 10 + (**at - '0') <= (int)r->groups)
        group = group * 10 + *(*at)++ - '0';
    return group;
}

// Appends the replacement for a match; without `match`, groups are empty. False if a reference is malformed. Kafka takes
// the number of a group that the pattern lacks as text.
static bool replacement_add(const struct rule *r, const char *subject, pcre2_match_data *match, struct ox_str *out)
{
    for (const char *at = r->replacement; *at;) {
        const char *begin = at++;
        if (*begin != '$') {
            ox_str_add(out, *begin == '\\' ? at++ : begin, 1);
            continue;
        }
        int group = reference_read(r, &at);
        if (group < 0 || (group > 0 && r->groups == 0))
            return false;
        const PCRE2_SIZE *span =
            match && group <= (int)r->groups ? pcre2_get_ovector_pointer(match) + 2 * (size_t)group : NULL;
        if (group > (int)r->groups)
            ox_str_add(out, begin, (size_t)(at - begin));
        else if (span && span[0] < span[1])
            ox_str_add(out, subject + span[0], span[1] - span[0]);
    }
    return true;
}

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
    const char *foreign = pattern_find_foreign(text, (size_t)(middle - text));
    if (foreign) {
        ox_str_addf(why, "has %s in its pattern, which is not supported; list the characters in brackets", foreign);
        return NULL;
    }
    int error = 0;
    r->pattern = pattern_compile(text, (size_t)(middle - text), 0, &error);
    if (!r->pattern) {
        char reason[128] = "";
        pcre2_get_error_message(error, (PCRE2_UCHAR *)reason, sizeof reason);
        ox_str_addf(why, "has an invalid pattern: %s", reason);
        return NULL;
    }
    OX_ASSERT(pcre2_pattern_info(r->pattern, PCRE2_INFO_CAPTURECOUNT, &r->groups) == 0);
    r->replacement = ox_strndup(middle + 1, (size_t)(end - middle - 1));
    OX_CLEANUP(ox_str_fini)
    struct ox_str trial = {0};
    if (!replacement_add(r, "", NULL, &trial) || !ox_utf8_valid(r->replacement, strlen(r->replacement))) {
        ox_str_adds(why, "has an invalid replacement: each $ must name a group of the pattern, or be written as \\$");
        return NULL;
    }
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
    m->everything = pattern_compile(".+", 2, PCRE2_DOTALL | PCRE2_UCP, &(int){0});
    m->limits = pcre2_match_context_create(NULL);
    OX_ASSERT(m->everything && m->limits);
    pcre2_set_match_limit(m->limits, STEPS_MAX);
    pcre2_set_heap_limit(m->limits, HEAP_KIB_MAX);
    return m;
}

void ox_mapping_free(struct ox_mapping *m)
{
    if (!m)
        return;
    for (size_t i = 0; i < m->count; i++) {
        pcre2_code_free(m->rules[i].pattern);
        ox_free(m->rules[i].replacement);
    }
    pcre2_code_free(m->everything);
    pcre2_match_context_free(m->limits);
    ox_free(m->rules);
    ox_free(m);
}

// ---- applying

// Kafka tests the whole subject, but then replaces every match that a search finds, and those may be shorter. Returns
// PCRE2's result for the whole subject, or its error.
static int rule_apply(const struct ox_mapping *m, const struct rule *r, const char *subject, struct ox_str *out)
{
    pcre2_match_data *match = pcre2_match_data_create_from_pattern(r->pattern, NULL);
    OX_ASSERT(match);
    const PCRE2_SIZE *span = pcre2_get_ovector_pointer(match);
    size_t len = strlen(subject), copied = 0;
    int result = pcre2_match(r->pattern, (PCRE2_SPTR)subject, len, 0, PCRE2_ANCHORED | PCRE2_ENDANCHORED, match, m->limits);
    for (size_t from = 0; result > 0 && from <= len;) {
        int found = pcre2_match(r->pattern, (PCRE2_SPTR)subject, len, from, 0, match, m->limits);
        if (found < 0 || span[0] < from || span[1] < span[0]) { // \K can move the start of a match
            result = found == PCRE2_ERROR_NOMATCH ? result : PCRE2_ERROR_MATCHLIMIT;
            break;
        }
        ox_str_add(out, subject + copied, span[0] - copied);
        OX_ASSERT(replacement_add(r, subject, match, out));
        from = copied = span[1];
        if (span[0] == span[1])
            from += from < len ? ox_utf8_char_len(subject + from, len - from) : 1;
    }
    if (result > 0)
        ox_str_adds(out, subject + copied);
    pcre2_match_data_free(match);
    return result;
}

// PCRE2 knows the cases of all of Unicode, whatever the locale. A letter's other case has at most twice its bytes.
static char *text_dup_in_case(const struct ox_mapping *m, struct ox_str *text, char letter_case)
{
    for (char *at = text->data; letter_case == 'U' && (at = strstr(at, SHARP_S));)
        at[0] = at[1] = 'S';
    PCRE2_SIZE size = 2 * text->len + 1;
    char *out = ox_malloc(size);
    int count = pcre2_substitute(m->everything, (PCRE2_SPTR)text->data, text->len, 0, PCRE2_SUBSTITUTE_EXTENDED, NULL,
                                 NULL, (PCRE2_SPTR)(letter_case == 'L' ? "\\L$0" : "\\U$0"), PCRE2_ZERO_TERMINATED,
                                 (PCRE2_UCHAR *)out, &size);
    if (count != 1)
        ox_free_ptr(&out);
    return out;
}

bool ox_mapping_is_default(const struct ox_mapping *m)
{
    return !m->rules[0].pattern;
}

char *ox_mapping_dup_user(const struct ox_mapping *m, const char *subject)
{
    for (const struct rule *r = m->rules; r < m->rules + m->count; r++) {
        if (!r->pattern)
            return ox_strdup(subject);
        OX_CLEANUP(ox_str_fini)
        struct ox_str user = {0};
        int result = rule_apply(m, r, subject, &user);
        if (result == PCRE2_ERROR_NOMATCH)
            continue;
        if (result < 0 || !user.len)
            return NULL;
        return r->letter_case ? text_dup_in_case(m, &user, r->letter_case) : ox_str_take(&user);
    }
    return NULL;
}
