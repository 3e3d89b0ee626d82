// properties.c - splits the text of a settings file into keys and values.
#include "base/encoding/properties.h"

#include <ctype.h>
#include <string.h>

// The length of the invisible character at the start of the text, or 0.
static size_t properties_blank(const char *text)
{
    if (strncmp(text, "\xef\xbb\xbf", 3) == 0)
        return 3;
    return strncmp(text, "\xc2\xa0", 2) == 0 ? 2 : isspace((unsigned char)*text) != 0;
}

char *ox_properties_trim(char *text)
{
    while (properties_blank(text))
        text += properties_blank(text);
    char *end = text;
    for (char *at = text; *at;) {
        size_t blank = properties_blank(at);
        at += blank ? blank : 1;
        end = blank ? end : at;
    }
    *end = 0;
    return text;
}

static char *properties_closing_quote(char *text)
{
    return *text == '"' || *text == '\'' ? strchr(text + 1, *text) : NULL;
}

char *ox_properties_unquote(char *text)
{
    text = ox_properties_trim(text);
    char *closing = properties_closing_quote(text);
    if (!closing || closing[1])
        return text;
    *closing = 0;
    return text + 1;
}

// Java's Properties.store() writes "zk\:host\:2181". Other backslashes stay.
static char *properties_unescape(char *text)
{
    char *to = text;
    for (const char *from = text; *from; from++)
        if (*from != '\\' || !from[1] || !strchr(":=#!", from[1]))
            *to++ = *from;
    *to = 0;
    return text;
}

static char *properties_value(char *text)
{
    char *closing = properties_closing_quote(text + strspn(text, " \t"));
    for (char *at = closing ? closing : text; *at; at++) {
        size_t blank = properties_blank(at);
        if (blank && at[blank] == '#')
            at[blank] = 0;
    }
    return properties_unescape(ox_properties_unquote(text));
}

// The next line of the text, trimmed.
static const char *properties_line(struct ox_properties *p)
{
    size_t len = strcspn(p->text, "\r\n");
    ox_str_fini(&p->plain);
    ox_str_addf(&p->plain, " %.*s", (int)len, p->text);
    p->text += len;
    p->text += *p->text == '\r';
    p->text += *p->text == '\n';
    p->lines++;
    return ox_properties_trim(p->plain.data);
}

static void properties_split(struct ox_properties *p)
{
    char *separator = strpbrk(p->line.data, "=:");
    p->value = p->literal = NULL;
    if (separator) {
        ox_str_truncate(&p->plain, 0);
        ox_str_adds(&p->plain, separator + 1);
        *separator = 0;
        p->value = properties_value(p->plain.data);
        p->literal = ox_properties_trim(separator + 1);
    }
    p->key = ox_properties_trim(p->line.data);
}

// A backslash at the end of a comment does not continue the line.
static bool properties_continues(const struct ox_str *line)
{
    return line->len && line->data[line->len - 1] == '\\' && !strstr(line->data, " #") && !strstr(line->data, "\t#");
}

bool ox_properties_next(struct ox_properties *p)
{
    ox_str_fini(&p->line);
    while (*p->text) {
        const char *line = properties_line(p);
        if (!*line || *line == '#' || *line == '!')
            continue;
        p->number = p->lines;
        ox_str_adds(&p->line, line);
        while (properties_continues(&p->line)) {
            ox_str_truncate(&p->line, p->line.len - 1);
            ox_str_adds(&p->line, properties_line(p));
        }
        properties_split(p);
        return true;
    }
    ox_str_fini(&p->plain);
    return false;
}
