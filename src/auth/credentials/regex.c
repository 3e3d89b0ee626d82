// regex.c - matches and replaces as Java does.
#define PCRE2_CODE_UNIT_WIDTH 8
#include "auth/credentials/regex.h"

#include <ctype.h>
#include <pcre2.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"

#define STEPS_MAX 200000U // of one match: a few milliseconds
#define HEAP_KIB_MAX 1024U
#define SHARP_S "\xc3\x9f" // Java's upper case of it is SS

struct regex {
    pcre2_code *pattern;
    pcre2_match_context *limits;
    uint32_t groups;
    char *replacement;
    bool lenient;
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

struct regex *regex_new(const char *pattern, size_t len, struct ox_str *why)
{
    const char *foreign = pattern_find_foreign(pattern, len);
    if (foreign) {
        ox_str_addf(why, "has %s in its pattern, which is not supported; list the characters in brackets", foreign);
        return NULL;
    }
    int error = 0;
    struct regex r = {.pattern = pattern_compile(pattern, len, 0, &error)};
    if (!r.pattern) {
        char reason[128] = "";
        pcre2_get_error_message(error, (PCRE2_UCHAR *)reason, sizeof reason);
        ox_str_addf(why, "has an invalid pattern: %s", reason);
        return NULL;
    }
    r.limits = pcre2_match_context_create(NULL);
    OX_ASSERT(r.limits && pcre2_pattern_info(r.pattern, PCRE2_INFO_CAPTURECOUNT, &r.groups) == 0);
    pcre2_set_match_limit(r.limits, STEPS_MAX);
    pcre2_set_heap_limit(r.limits, HEAP_KIB_MAX);
    return ox_memdup(&r, sizeof r);
}

void regex_free(struct regex *r)
{
    if (!r)
        return;
    pcre2_code_free(r->pattern);
    pcre2_match_context_free(r->limits);
    ox_free(r->replacement);
    ox_free(r);
}

// ---- replacements

// Reads what follows a '$', and returns the group or -1. As in Java, digits count while they name a group.
static int reference_read(const struct regex *r, const char **at)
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

// Appends the replacement for a match; without `match`, groups are empty. False if a reference is malformed.
static bool replacement_add(const struct regex *r, const char *subject, pcre2_match_data *match, struct ox_str *out)
{
    for (const char *at = r->replacement; *at;) {
        const char *begin = at++;
        if (*begin == '\\' && !*at)
            return false;
        if (*begin != '$') {
            ox_str_add(out, *begin == '\\' ? at++ : begin, 1);
            continue;
        }
        int group = reference_read(r, &at);
        if (group < 0 || (group > (int)r->groups && (!r->lenient || r->groups == 0)))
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

bool regex_set_replacement(struct regex *r, const char *text, size_t len, bool lenient, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str trial = {0};
    r->replacement = ox_strndup(text, len);
    r->lenient = lenient;
    if (replacement_add(r, "", NULL, &trial) && ox_utf8_valid(text, len))
        return true;
    ox_str_adds(why, "has an invalid replacement: each $ must name a group of the pattern, or be written as \\$");
    return false;
}

// ---- applying

enum regex_result regex_match(const struct regex *r, const char *subject)
{
    pcre2_match_data *match = pcre2_match_data_create_from_pattern(r->pattern, NULL);
    OX_ASSERT(match);
    int result = pcre2_match(r->pattern, (PCRE2_SPTR)subject, strlen(subject), 0, PCRE2_ANCHORED | PCRE2_ENDANCHORED,
                             match, r->limits);
    pcre2_match_data_free(match);
    if (result == PCRE2_ERROR_NOMATCH)
        return REGEX_NO_MATCH;
    return result > 0 ? REGEX_MATCH : REGEX_FAILED;
}

bool regex_replace(const struct regex *r, const char *subject, bool all, struct ox_str *out)
{
    pcre2_match_data *match = pcre2_match_data_create_from_pattern(r->pattern, NULL);
    OX_ASSERT(match);
    const PCRE2_SIZE *span = pcre2_get_ovector_pointer(match);
    size_t len = strlen(subject), copied = 0;
    bool valid = true;
    for (size_t from = 0; from <= len;) {
        int found = pcre2_match(r->pattern, (PCRE2_SPTR)subject, len, from, 0, match, r->limits);
        if (found < 0 || span[0] < from || span[1] < span[0]) { // \K can move the start of a match
            valid = found == PCRE2_ERROR_NOMATCH;
            break;
        }
        ox_str_add(out, subject + copied, span[0] - copied);
        OX_ASSERT(replacement_add(r, subject, match, out));
        from = copied = span[1];
        if (!all)
            break;
        if (span[0] == span[1])
            from += from < len ? ox_utf8_char_len(subject + from, len - from) : 1;
    }
    ox_str_adds(out, subject + copied);
    pcre2_match_data_free(match);
    return valid;
}

// PCRE2 knows the cases of all of Unicode, whatever the locale. A letter's other case has at most twice its bytes.
char *regex_take_in_case(struct ox_str *text, char letter_case)
{
    if (!letter_case)
        return ox_str_take(text);
    pcre2_code *everything = pattern_compile(".+", 2, PCRE2_DOTALL | PCRE2_UCP, &(int){0});
    OX_ASSERT(everything);
    for (char *at = text->data; letter_case == 'U' && (at = strstr(at, SHARP_S));)
        at[0] = at[1] = 'S';
    PCRE2_SIZE size = 2 * text->len + 1;
    char *out = ox_malloc(size);
    int count = pcre2_substitute(everything, (PCRE2_SPTR)text->data, text->len, 0, PCRE2_SUBSTITUTE_EXTENDED, NULL,
                                 NULL, (PCRE2_SPTR)(letter_case == 'L' ? "\\L$0" : "\\U$0"), PCRE2_ZERO_TERMINATED,
                                 (PCRE2_UCHAR *)out, &size);
    pcre2_code_free(everything);
    ox_str_fini(text);
    if (count != 1)
        ox_free_ptr(&out);
    return out;
}
