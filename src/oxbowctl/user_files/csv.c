// csv.c - a table with a header, as in RFC 4180, but with commas, semicolons or tabs.
#include <ctype.h>
#include <string.h>

#include "base/encoding/properties.h"
#include "base/mem.h"
#include "base/text.h"
#include "oxbowctl/user_files/user_files_int.h"

#define COLUMNS_MAX 256U
#define TITLE_LINES_MAX 20U
#define ABOVE_HEADER "this looks like a row, but stands above the header. Make the header the first line"

enum column { COLUMN_USER, COLUMN_PASSWORD, COLUMN_PRINCIPAL, COLUMN_OTHER, COLUMN_UNNAMED };

// Only the letters of a heading count, in any case.
static const char *const headings[] = {
    [COLUMN_USER] = "user username name login apikey key",
    [COLUMN_PASSWORD] = "password secret apisecret",
    [COLUMN_PRINCIPAL] = "principal serviceaccount",
};

struct table {
    const char *at;
    char separator;
    size_t lines;      // before `at`
    const char *start; // of the header
    size_t n_columns;
    enum column columns[COLUMNS_MAX];
};

struct cell {
    struct ox_str text;
    bool trimmed; // it had no quotes, and spaces at an end
    bool last;    // of its row
};

static void cell_fini(struct cell *c)
{
    ox_str_fini(&c->text);
}

static const char *spaces_skip(const char *at)
{
    return at + strspn(at, " ");
}

// Returns what follows the closing quote, or NULL.
static const char *cell_read_quoted(struct table *t, const char *at, struct cell *c)
{
    for (; *at && (*at != '"' || at[1] == '"'); at++) {
        t->lines += *at == '\n';
        at += *at == '"';
        ox_str_add(&c->text, at, 1);
    }
    return *at ? spaces_skip(at + 1) : NULL;
}

static const char *cell_read_bare(const struct table *t, struct cell *c)
{
    size_t len = strcspn(t->at, (const char[]){t->separator, '\n', 0});
    OX_CLEANUP(ox_free_ptr)
    char *raw = ox_strndup(t->at, len);
    ox_str_adds(&c->text, ox_properties_trim(raw));
    c->trimmed = c->text.len != len;
    return t->at + len;
}

// False if its quotes are wrong.
static bool cell_read(struct table *t, struct cell *c)
{
    cell_fini(c);
    *c = (struct cell){0};
    const char *end = *spaces_skip(t->at) == '"' ? cell_read_quoted(t, spaces_skip(t->at) + 1, c) : cell_read_bare(t, c);
    if (!end || (*end && *end != '\n' && *end != t->separator))
        return false;
    c->last = *end != t->separator;
    t->lines += *end == '\n';
    t->at = end + (*end != 0);
    return true;
}

// ---- the header

static enum column column_of(const char *heading)
{
    char letters[32];
    size_t len = 0;
    for (const char *at = heading; *at && len < sizeof letters; at++)
        if (isalnum((unsigned char)*at))
            letters[len++] = (char)tolower((unsigned char)*at);
    for (enum column column = COLUMN_USER; len && column < COLUMN_OTHER; column++)
        if (ox_words_have(headings[column], " ", letters, len))
            return column;
    return *heading ? COLUMN_OTHER : COLUMN_UNNAMED;
}

static size_t header_count(const struct table *t, enum column column)
{
    size_t count = 0;
    for (size_t i = 0; i < t->n_columns; i++)
        count += t->columns[i] == column;
    return count;
}

static bool header_read(struct table *t)
{
    OX_CLEANUP(cell_fini)
    struct cell c = {0};
    while (!c.last && t->n_columns < COLUMNS_MAX && cell_read(t, &c))
        t->columns[t->n_columns++] = column_of(ox_str_get(&c.text));
    return c.last && header_count(t, COLUMN_USER) &&
           (header_count(t, COLUMN_PASSWORD) || header_count(t, COLUMN_PRINCIPAL));
}

static bool header_find(const char *text, struct table *ret)
{
    for (size_t lines = 0; text && lines < TITLE_LINES_MAX; lines++) {
        for (const char *separator = ",;\t"; *separator; separator++) {
            *ret = (struct table){text, *separator, lines, .start = text};
            if (header_read(ret))
                return true;
        }
        text = strchr(text, '\n');
        text = text ? text + 1 : NULL;
    }
    return false;
}

// Sorting a table moves its header down, and the rows above it must not pass for a title.
static bool title_check(struct ctl_user_files *f, const char *text, const struct table *header)
{
    struct table t = {.at = text, .separator = header->separator};
    OX_CLEANUP(cell_fini)
    struct cell c = {0};
    while (t.at < header->start) {
        size_t filled = 0;
        bool is_comment = *t.at == '#';
        f->line = t.lines + 1;
        for (c.last = false; !c.last; filled += c.text.len > 0)
            if (!cell_read(&t, &c))
                return files_refuse(f, ABOVE_HEADER);
        if (filled > 1 && !is_comment)
            return files_refuse(f, ABOVE_HEADER);
    }
    return true;
}

bool csv_has_header(const char *text)
{
    struct table t;
    return header_find(text, &t);
}

// ---- the rows

struct row {
    struct cell cells[COLUMN_UNNAMED + 1]; // by column
};

static void row_fini(struct row *r)
{
    for (size_t i = 0; i < OX_COUNT(r->cells); i++)
        cell_fini(&r->cells[i]);
}

// A password with an unquoted separator would spill into the next cell.
static bool row_read(struct ctl_user_files *f, struct table *t, struct row *r)
{
    size_t count = 0;
    bool is_blank = true;
    for (bool last = false; !last; count++) {
        enum column column = count < t->n_columns ? t->columns[count] : COLUMN_UNNAMED;
        struct cell *c = &r->cells[column];
        if (!cell_read(t, c))
            return files_refuse(f, "a quote is not closed, or text follows it. Write a quote within quotes twice");
        is_blank &= !c->text.len;
        last = c->last;
        if (!is_blank && column == COLUMN_UNNAMED && (c->text.len || count >= t->n_columns))
            return files_refuse(
                f, "this row has more cells than the header. Put a value that has the separator in quotes");
    }
    if (!is_blank && count < t->n_columns && t->columns[count] != COLUMN_UNNAMED)
        files_warn(f, "some rows have fewer cells than the header; if such a row's password has the separator, it "
                      "needs quotes");
    return true;
}

static bool row_add(struct ctl_user_files *f, const struct row *r)
{
    const char *user = ox_str_get(&r->cells[COLUMN_USER].text), *password = ox_str_get(&r->cells[COLUMN_PASSWORD].text),
               *principal = ox_str_get(&r->cells[COLUMN_PRINCIPAL].text);
    if (!*password && !*principal)
        return !*user || files_refuse(f, "this row has neither a password nor a principal");
    if (*password && r->cells[COLUMN_PASSWORD].trimmed)
        files_warn(f, "spaces around passwords were removed; put a password in quotes to keep them");
    return (!*password || files_add_text(f, user, "password", password)) &&
           (!*principal || files_add_text(f, user, "principal", principal));
}

// Files that have been joined repeat their header.
static bool row_is_skipped(struct ctl_user_files *f, struct table *t)
{
    struct table again = {t->at, t->separator, .lines = t->lines};
    if (header_read(&again) && again.n_columns == t->n_columns && memcmp(again.columns, t->columns, sizeof t->columns) == 0) {
        *t = again;
        return true;
    }
    if (*t->at != '#')
        return false;
    files_warn(f, "lines that begin with # were skipped");
    t->at += strcspn(t->at, "\n");
    return true;
}

bool csv_read(struct ctl_user_files *f, const char *text)
{
    struct table t;
    bool found = header_find(text, &t);
    OX_ASSERT(found);
    if (!title_check(f, text, &t))
        return false;
    f->line = OX_MAX(t.lines, 1);
    for (enum column column = COLUMN_USER; column < COLUMN_OTHER; column++)
        if (header_count(&t, column) > 1)
            return files_refuse(f, "two columns have the same meaning. Keep one each of user, password and principal");
    if (header_count(&t, COLUMN_OTHER))
        files_warn(f, "columns other than user, password and principal were ignored");
    while (*t.at) {
        OX_CLEANUP(row_fini)
        struct row r = {0};
        f->line = t.lines + 1;
        if (!row_is_skipped(f, &t) && !(row_read(f, &t, &r) && row_add(f, &r)))
            return false;
    }
    return true;
}
