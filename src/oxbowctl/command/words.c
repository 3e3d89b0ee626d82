// words.c - the names of words, the nearest to a mistyped one, and the values that were typed for them.
#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "oxbowctl/command/ctl.h"

#define NEAREST_MAX ((size_t)3) // letters that may be wrong

char *ctl_word_label(const struct ctl_word *word)
{
    if (word->positional)
        return ox_strdup(word->name);
    const char *space = strrchr(word->names, ' ');
    return ox_strdup(space ? space + 1 : word->names);
}

// How far a name is from what was typed; a beginning of it counts as one wrong letter.
static size_t nearness(const char *typed, const char *name)
{
    size_t whole = ox_edit_distance(typed, name, NEAREST_MAX + 1), len = strlen(typed);
    if (len < 3 || strlen(name) <= len)
        return whole;
    size_t begun = SIZE_MAX;
    for (size_t cut = len - 1; cut <= len + 1; cut++) {
        OX_CLEANUP(ox_free_ptr)
        char *beginning = ox_strndup(name, cut);
        begun = OX_MIN(begun, 1 + ox_edit_distance(typed, beginning, NEAREST_MAX + 1));
    }
    return OX_MIN(whole, begun);
}

void ctl_nearest_look(struct ctl_nearest *n, const char *names, char separator)
{
    size_t allowed = OX_MIN(NEAREST_MAX, 1 + strlen(n->typed) / 4);
    while (names && *names) {
        const char *end = strchrnul(names, separator);
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_strndup(names, (size_t)(end - names));
        size_t distance = nearness(n->typed, name);
        if (distance <= allowed && (!n->best || distance < n->distance)) {
            n->best = names;
            n->best_len = (size_t)(end - names);
            n->distance = distance;
        }
        names = *end ? end + 1 : end;
    }
}

char *ctl_nearest_hint(const struct ctl_nearest *n)
{
    return n->best ? ox_asprintf(" (did you mean '%.*s'?)", (int)n->best_len, n->best) : ox_strdup("");
}

json_t *ctl_value(const struct ctl *ctl, const char *name)
{
    for (size_t i = 0; i < ctl->row->word_count; i++) {
        const struct ctl_word *w = &ctl->row->words[i];
        if (ox_words_have(w->names, " ", name, strlen(name)) || (w->positional && strcmp(w->name, name) == 0))
            return ctl->values[i];
    }
    return NULL;
}

bool ctl_given(const struct ctl *ctl, const char *name)
{
    for (size_t i = 0; i < ctl->row->word_count; i++)
        if (ox_words_have(ctl->row->words[i].names, " ", name, strlen(name)))
            return ctl->given[i];
    return false;
}

const char *ctl_text(const struct ctl *ctl, const char *name)
{
    return json_string_value(ctl_value(ctl, name));
}

int64_t ctl_integer(const struct ctl *ctl, const char *name)
{
    return json_integer_value(ctl_value(ctl, name));
}

bool ctl_flag(const struct ctl *ctl, const char *name)
{
    return json_is_true(ctl_value(ctl, name));
}

char *ctl_subject(const struct ctl *ctl)
{
    struct ox_str text = {0};
    for (size_t i = 0; i < ctl->row->word_count && ctl->row->words[i].positional; i++)
        if (ctl->values[i]) {
            OX_CLEANUP(ox_free_ptr)
            char *value = ctl_value_text(ctl->values[i]);
            ox_str_addf(&text, "%s%s", text.len ? " " : "", value);
        }
    if (!text.len)
        ox_str_addf(&text, "%s%s%s", ctl->noun->noun, *ctl->row->verb ? " " : "", ctl->row->verb);
    return ox_str_take(&text);
}
