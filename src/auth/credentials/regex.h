// regex.h - Java's regular expressions and replacements, on PCRE2, for the rules of Kafka's names. Private to this folder.
#ifndef AUTH_CREDENTIALS_REGEX_H
#define AUTH_CREDENTIALS_REGEX_H

#include "base/str.h"

struct regex;

enum regex_result { REGEX_MATCH, REGEX_NO_MATCH, REGEX_FAILED }; // it fails after too many steps, or on invalid UTF-8

// Compiles a pattern. NULL: a phrase that begins with "has" was appended to `why`.
struct regex *regex_new(const char *pattern, size_t len, struct ox_str *why);
// NULL is allowed.
void regex_free(struct regex *r);
// Sets the text that replaces a match, in which $1 and ${name} refer to groups. With `lenient`, the number of a group
// that the pattern lacks counts as text. False: a phrase was appended to `why`.
bool regex_set_replacement(struct regex *r, const char *text, size_t len, bool lenient, struct ox_str *why) OX_CHECKED;
// Tests the whole subject.
enum regex_result regex_match(const struct regex *r, const char *subject);
// Appends the subject with its first match or all of them replaced. False if matching fails.
bool regex_replace(const struct regex *r, const char *subject, bool all, struct ox_str *out) OX_CHECKED;
// Takes a text that is not empty, in lower case for 'L', in upper case for 'U', or as it is for 0. NULL if that fails.
char *regex_take_in_case(struct ox_str *text, char letter_case);

#endif
