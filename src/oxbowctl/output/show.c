// show.c - answers for people: names, lines of name and value, tables; and for programs, as they are.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log/printable.h"
#include "base/mem.h"
#include "oxbowctl/output/output.h"

#define COLUMNS_MAX 10 // wider ones are shown as lines

void ctl_print_json(const json_t *answer)
{
    char *text = json_dumps(answer, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));
    ctl_print_json_text(text ? text : "null");
    free(text);
    fflush(stdout);
}

void ctl_print(const struct ctl *ctl, const json_t *answer, void (*show)(const json_t *answer))
{
    (ctl->json ? ctl_print_json : show)(answer);
}

void ctl_show_none(const json_t *answer)
{
    (void)answer;
}

static bool is_plain(const json_t *value)
{
    return !json_is_object(value) && !json_is_array(value);
}

static bool all_plain(const json_t *array)
{
    OX_JSON_EACH(array, item)
        if (!is_plain(item))
            return false;
    return true;
}

// A value in one cell: a text with its control characters escaped, names joined by ", ", nothing as "-", anything else as JSON.
static char *cell(const json_t *value)
{
    if (!value || json_is_null(value) || (json_is_string(value) && json_string_length(value) == 0) ||
        (json_is_array(value) && json_array_size(value) == 0) || (json_is_object(value) && json_object_size(value) == 0))
        return ox_strdup("-");
    struct ox_str text = {0};
    if (json_is_string(value)) {
        ox_printable_add(&text, json_string_value(value), json_string_length(value));
    } else if (json_is_array(value) && all_plain(value)) {
        OX_JSON_EACH(value, item) {
            OX_CLEANUP(ox_free_ptr)
            char *shown = cell(item);
            ox_str_addf(&text, "%s%s", item_index ? ", " : "", shown);
        }
    } else {
        char *dumped = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(6));
        ox_printable_add(&text, dumped, strlen(dumped));
        free(dumped);
    }
    return ox_str_take(&text);
}

static void show_cell(const json_t *answer)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = cell(answer);
    printf("%s\n", text);
}

void ctl_show_text(const json_t *answer)
{
    const char *text = json_string_value(answer);
    if (!text || !*text)
        show_cell(answer);
    for (size_t len; text && *text; text += len + (text[len] == '\n')) {
        len = strcspn(text, "\n");
        ctl_print_line("%.*s", (int)len, text);
    }
}

// ---- lines ----------------------------------------------------------------------------------------------------------

static void lines_add(struct ctl_table *t, const char *name, const json_t *value);

static void lines_members(struct ctl_table *t, const char *prefix, const json_t *object)
{
    OX_JSON_MEMBERS(object, name, value) {
        OX_CLEANUP(ox_free_ptr)
        char *whole = ox_asprintf("%s%s%s", prefix, *prefix ? "." : "", name);
        lines_add(t, whole, value);
    }
}

static void lines_items(struct ctl_table *t, const char *prefix, const json_t *array)
{
    OX_JSON_EACH(array, item) {
        OX_CLEANUP(ox_free_ptr)
        char *whole = ox_asprintf("%s%s%zu", prefix, *prefix ? "." : "", item_index);
        lines_add(t, whole, item);
    }
}

static void lines_add(struct ctl_table *t, const char *name, const json_t *value)
{
    if (json_is_object(value) && json_object_size(value) > 0) {
        lines_members(t, name, value);
    } else if (json_is_array(value) && !all_plain(value)) {
        lines_items(t, name, value);
    } else {
        OX_CLEANUP(ox_free_ptr)
        char *text = cell(value);
        ctl_table_add(t, "%s", name);
        ctl_table_add(t, "%s", text);
    }
}

static void show_lines(const json_t *answer)
{
    struct ctl_table t = {.columns = 2};
    if (json_is_array(answer))
        lines_items(&t, "", answer);
    else
        lines_members(&t, "", answer);
    ctl_table_print(&t, stdout);
}

// ---- tables ---------------------------------------------------------------------------------------------------------

// The names of all members of some objects, in the order of their first appearance: {name: true if all are numbers}.
static json_t *columns_of(const json_t *const *items, size_t count)
{
    json_t *columns = json_object();
    for (size_t i = 0; i < count; i++) {
        OX_JSON_MEMBERS(items[i], name, value) {
            const json_t *before = json_object_get(columns, name);
            json_object_set_new(columns, name, json_boolean(json_is_number(value) && (!before || json_is_true(before))));
        }
    }
    return columns;
}

static void table_head(struct ctl_table *t, bool named, const json_t *columns)
{
    t->columns = json_object_size(columns) + named;
    if (named)
        ctl_table_add(t, "NAME");
    size_t at = named;
    OX_JSON_MEMBERS(columns, name, number) {
        t->right |= json_is_true(number) ? 1u << at : 0;
        at++;
        ctl_table_add(t, "%s", name);
    }
}

static void table_row(struct ctl_table *t, const char *name, const json_t *item, const json_t *columns)
{
    if (name)
        ctl_table_add(t, "%s", name);
    OX_JSON_MEMBERS(columns, column, number) {
        OX_CLEANUP(ox_free_ptr)
        char *text = cell(json_object_get(item, column));
        ctl_table_add(t, "%s", text);
    }
}

// Objects as rows; names NULL: they have none. False: they are too many things for a table.
static bool show_table(const char *const *names, const json_t *const *items, size_t count)
{
    struct ctl_table t = {0};
    json_auto_t *columns = columns_of(items, count);
    bool fits = count > 0 && json_object_size(columns) > 0 && json_object_size(columns) < COLUMNS_MAX;
    if (fits) {
        table_head(&t, names != NULL, columns);
        for (size_t i = 0; i < count; i++)
            table_row(&t, names ? names[i] : NULL, items[i], columns);
        ctl_table_print(&t, stdout);
    }
    return fits;
}

// An object that holds nothing but texts, numbers and lists of them.
static bool is_flat(const json_t *value)
{
    if (!json_is_object(value))
        return false;
    OX_JSON_MEMBERS(value, name, member)
        if (!is_plain(member) && !(json_is_array(member) && all_plain(member)))
            return false;
    return true;
}

static bool show_objects(const json_t *answer)
{
    size_t size = json_is_array(answer) ? json_array_size(answer) : json_object_size(answer), count = 0;
    const char **names = ox_calloc(size + 1, sizeof *names);
    const json_t **items = ox_calloc(size + 1, sizeof *items);
    bool flat = true;
    OX_JSON_EACH(answer, value)
        items[count++] = value;
    OX_JSON_MEMBERS(answer, name, value) {
        names[count] = name;
        items[count++] = value;
    }
    for (size_t i = 0; i < count; i++)
        flat = flat && is_flat(items[i]);
    bool shown = flat && show_table(json_is_array(answer) ? NULL : names, items, count);
    ox_free(names);
    ox_free(items);
    return shown;
}

static void show_names(const json_t *array)
{
    OX_JSON_EACH(array, name)
        show_cell(name);
}

void ctl_show_auto(const json_t *answer)
{
    if (is_plain(answer))
        ctl_show_text(answer);
    else if (json_is_array(answer) && all_plain(answer))
        show_names(answer);
    else if (!show_objects(answer))
        show_lines(answer);
}
