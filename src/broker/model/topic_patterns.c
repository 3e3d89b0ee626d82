// topic_patterns.c - parses each pattern as a topic name, and compares the full names.
#include "broker/model/topic_patterns.h"

#include <fnmatch.h>
#include <string.h>

#include "base/mem.h"
#include "base/text.h"

#define SEPARATORS ", \t"

static bool pattern_parse(struct ox_topic_name *ret, struct ox_word word)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strndup(word.at, word.len);
    bool is_regex = strpbrk(text, "\\[]()|?^$;\"'") || ox_starts_with(text, ".*");
    return !is_regex && ox_topic_name_parse(ret, text) == OX_OK && ret->partition < 0 && !ox_topic_name_is_system(ret);
}

bool ox_topic_patterns_valid(const char *list)
{
    for (struct ox_word word = {.at = list}; ox_word_next(&word, SEPARATORS);) {
        OX_CLEANUP(ox_topic_name_fini)
        struct ox_topic_name pattern = {0};
        if (!pattern_parse(&pattern, word))
            return false;
    }
    return true;
}

bool ox_topic_patterns_match(const char *list, const struct ox_topic_name *topic)
{
    for (struct ox_word word = {.at = list}; ox_word_next(&word, SEPARATORS);) {
        OX_CLEANUP(ox_topic_name_fini)
        struct ox_topic_name pattern = {0};
        OX_CLEANUP(ox_free_ptr)
        char *base = ox_topic_name_base(topic);
        if (pattern_parse(&pattern, word) && strcmp(pattern.ns, topic->ns) == 0 && fnmatch(pattern.full, base, 0) == 0)
            return !ox_topic_name_is_system(topic);
    }
    return false;
}
