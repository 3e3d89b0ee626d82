// text.c - prefixes, suffixes, lists of words and times. The character encodings are in names.c.
#include "base/text.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define PARTITION_MARK "-partition" // before the last dash

bool ox_starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

bool ox_ends_with(const char *text, const char *suffix)
{
    size_t len = strlen(text), suffix_len = strlen(suffix);
    return len >= suffix_len && strcmp(text + len - suffix_len, suffix) == 0;
}

const char *ox_skip_prefix(const char *text, const char *prefix)
{
    return ox_starts_with(text, prefix) ? text + strlen(prefix) : text;
}

int32_t ox_partition_suffix(const char *topic)
{
    const char *dash = strrchr(topic, '-');
    size_t mark = strlen(PARTITION_MARK);
    if (!dash || (size_t)(dash - topic) < mark || !ox_starts_with(dash - mark, PARTITION_MARK))
        return -1;
    int64_t n;
    bool leading_zero = dash[1] == '0' && dash[2];
    return !leading_zero && ox_parse_i64(dash + 1, 0, INT32_MAX, &n) == OX_OK ? (int32_t)n : -1;
}

size_t ox_partition_base_len(const char *topic)
{
    if (ox_partition_suffix(topic) < 0)
        return strlen(topic);
    return (size_t)(strrchr(topic, '-') - topic) - strlen(PARTITION_MARK);
}

bool ox_word_next(struct ox_word *w, const char *separators)
{
    if (!w->at)
        return false;
    w->at += w->len + strspn(w->at + w->len, separators);
    w->len = strcspn(w->at, separators);
    return w->len > 0;
}

bool ox_word_is_nocase(struct ox_word w, const char *text)
{
    return w.len == strlen(text) && strncasecmp(w.at, text, w.len) == 0;
}

bool ox_words_have(const char *list, const char *separators, const char *text, size_t len)
{
    for (struct ox_word w = {.at = list}; ox_word_next(&w, separators);)
        if (w.len == len && memcmp(w.at, text, len) == 0)
            return true;
    return false;
}

size_t ox_time_text(uint64_t ms, char out[OX_TIME_TEXT_BYTES])
{
    time_t seconds = (time_t)(ms / 1000);
    struct tm tm;
    gmtime_r(&seconds, &tm);
    size_t len = strftime(out, OX_TIME_TEXT_BYTES, "%Y-%m-%dT%H:%M:%S", &tm);
    return len + (size_t)snprintf(out + len, OX_TIME_TEXT_BYTES - len, ".%03uZ", (unsigned)(ms % 1000));
}
