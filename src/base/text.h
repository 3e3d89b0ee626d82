// text.h - prefixes, suffixes, lists of words, characters and times in zero-terminated text.
#ifndef BASE_TEXT_H
#define BASE_TEXT_H

#include "base/str.h"

// True if the text begins with `prefix`.
bool ox_starts_with(const char *text, const char *prefix);
// True if the text ends with `suffix`.
bool ox_ends_with(const char *text, const char *suffix);
// The text after `prefix`, or all of it if it begins otherwise.
const char *ox_skip_prefix(const char *text, const char *prefix);

// N of a topic name that ends in "-partition-N", or -1. A number with a leading zero or a sign is no partition.
int32_t ox_partition_suffix(const char *topic);
// The length of a topic name without that suffix.
size_t ox_partition_base_len(const char *topic);

// A word in a list: `for (struct ox_word w = {.at = list}; ox_word_next(&w, ", ");)`. A NULL list has no words.
struct ox_word {
    const char *at; // not terminated after the word
    size_t len;
};

// Moves to the next run of characters that are not `separators`, so a word is never empty. False at the end.
bool ox_word_next(struct ox_word *w, const char *separators);
// True if the word equals `text`, ignoring case.
bool ox_word_is_nocase(struct ox_word w, const char *text);
// True if the first `len` bytes of `text` are a word of the list.
bool ox_words_have(const char *list, const char *separators, const char *text, size_t len);

// The value of a hexadecimal digit in either case, or -1.
int ox_hex_digit(char c);
// The length of the UTF-8 character at the start of `len` bytes, or 0 if it is not well-formed.
size_t ox_utf8_char_len(const char *s, size_t len);
// Appends the text with every byte percent-encoded, except the unreserved characters of RFC 3986.
void ox_percent_encode(struct ox_str *out, const char *text);

// The length of UTF-8's byte order mark if the text begins with one, or else 0.
size_t ox_byte_order_mark_len(const char *text);
// True if every byte is below 128.
bool ox_text_is_ascii(const char *text);

enum ox_encoding {
    OX_UTF8,
    OX_LATIN1, // ISO 8859-1, in which Kafka's tools and Pulsar read their properties files
};

// Turns a file's contents into UTF-8 without a byte order mark, in place. False if they have a zero byte or are not
// valid in `encoding`. It then appends the cause and the remedy to `why`, but none of the contents.
bool ox_text_decode(struct ox_str *contents, enum ox_encoding encoding, struct ox_str *why) OX_CHECKED;

#define OX_TIME_TEXT_BYTES 40

// Writes milliseconds since the epoch in ISO 8601, as in "2024-05-01T12:00:00.250Z", and returns the length.
size_t ox_time_text(uint64_t ms, char out[OX_TIME_TEXT_BYTES]);
// The reverse. The fraction is optional, and the zone may be an offset such as +02:00, +0200 or +02. A time without a
// zone is in UTC, unless `needs_zone` refuses it. Negative for NULL, for any other text, and for a time before 1970.
int64_t ox_time_parse(const char *text, bool needs_zone);

#endif
