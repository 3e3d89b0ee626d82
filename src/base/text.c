// text.c - prefixes, suffixes, lists of words, the encodings of files, and times. UTF-8 itself is in names.c.
#include "base/text.h"

#include <ctype.h>
#include <iconv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define PARTITION_MARK "-partition" // before the last dash
#define ZONE_SECONDS_MAX (18L * 3600)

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

bool ox_text_is_ascii(const char *text)
{
    while (*text && isascii(*text))
        text++;
    return !*text;
}

size_t ox_byte_order_mark_len(const char *text)
{
    return ox_starts_with(text, "\xEF\xBB\xBF") ? 3 : 0;
}

static bool text_convert(struct ox_str *text, const char *encoding, struct ox_str *why)
{
    iconv_t converter = iconv_open("UTF-8", encoding);
    if ((intptr_t)converter == -1) {
        ox_str_addf(why, "the C library cannot read %s; install its gconv modules", encoding);
        return false;
    }
    struct ox_str converted = {0};
    size_t left = text->len, room = 2 * left;
    char *from = text->data, *to = ox_str_reserve(&converted, room);
    (void)iconv(converter, &from, &left, &to, &room); // every byte of ISO 8859-1 is valid, and becomes one or two
    iconv_close(converter);
    ox_str_grew(&converted, 2 * text->len - room);
    ox_str_fini(text);
    *text = converted;
    return true;
}

// UTF-8 is not copied, because a dump of Kafka's metadata can have a gigabyte.
bool ox_text_decode(struct ox_str *contents, enum ox_encoding encoding, struct ox_str *why)
{
    const char *name = encoding == OX_UTF8 ? "UTF-8" : "ISO-8859-1", *text = ox_str_get(contents);
    bool has_zero = strlen(text) != contents->len;
    if (has_zero && strlen(text) > strlen("\xFF\xFE\n") && strchr(text, '\n')) { // iconv would destroy its first lines
        ox_str_addf(why, "it has zero bytes after lines without them, as when PowerShell's >> appends UTF-16; "
                         "write its last lines again");
        return false;
    }
    if (has_zero || (encoding == OX_UTF8 && !ox_utf8_valid(text, contents->len))) {
        ox_str_addf(why, "it %s; save it as %s, for example with `iconv -f %s -t %s`",
                    has_zero ? "has zero bytes, as UTF-16 does" : "is not valid UTF-8", name,
                    has_zero ? "UTF-16" : "WINDOWS-1252", name);
        return false;
    }
    size_t mark = ox_byte_order_mark_len(text);
    if (mark) {
        memmove(contents->data, text + mark, contents->len - mark);
        ox_str_truncate(contents, contents->len - mark);
    }
    return encoding == OX_UTF8 || !contents->len || text_convert(contents, name, why);
}

size_t ox_time_text(uint64_t ms, char out[OX_TIME_TEXT_BYTES])
{
    time_t seconds = (time_t)(ms / 1000);
    struct tm tm;
    gmtime_r(&seconds, &tm);
    size_t len = strftime(out, OX_TIME_TEXT_BYTES, "%Y-%m-%dT%H:%M:%S", &tm);
    return len + (size_t)snprintf(out + len, OX_TIME_TEXT_BYTES - len, ".%03uZ", (unsigned)(ms % 1000));
}

int64_t ox_time_parse(const char *text, bool needs_zone)
{
    struct tm tm = {0};
    const char *rest = text ? strptime(text, "%Y-%m-%dT%H:%M:%S", &tm) : NULL;
    int64_t ms = 0;
    if (rest && *rest == '.')
        for (int64_t unit = 100; *++rest >= '0' && *rest <= '9'; unit /= 10)
            ms += (*rest - '0') * unit;
    if (rest && (*rest || needs_zone))
        rest = *rest == 'z' ? rest + 1 : strptime(rest, "%z", &tm);
    // strptime accepts 31 February, and timegm moves it to March.
    struct tm day = {.tm_year = tm.tm_year, .tm_mon = tm.tm_mon, .tm_mday = tm.tm_mday};
    int64_t seconds = timegm(&day) + tm.tm_hour * 3600L + tm.tm_min * 60L + tm.tm_sec - tm.tm_gmtoff;
    bool is_valid = rest && !*rest && day.tm_mday == tm.tm_mday && labs(tm.tm_gmtoff) <= ZONE_SECONDS_MAX;
    return is_valid ? seconds * 1000 + ms : -1;
}
