// document.c - XML with expat.
#include "bucket/cloud/document.h"

#include <limits.h>
#include <string.h>
#include <time.h>

#include <expat.h>

#include "base/text.h"

#define PATH_BYTES_MAX 512
#define HTTP_DATE "%a, %d %b %Y %H:%M:%S GMT"

struct walk {
    XML_Parser parser;
    struct ox_str path, text;
    cloud_xml_fn visit;
    void *ctx;
};

static void walk_enter(void *ctx, const char *name, const char **attributes)
{
    struct walk *w = ctx;
    (void)attributes;
    ox_str_addf(&w->path, "/%s", name);
    ox_str_fini(&w->text);
    if (w->path.len > PATH_BYTES_MAX)
        XML_StopParser(w->parser, XML_FALSE);
}

static void walk_text(void *ctx, const char *text, int len)
{
    struct walk *w = ctx;
    ox_str_add(&w->text, text, (size_t)len);
}

static void walk_leave(void *ctx, const char *name)
{
    struct walk *w = ctx;
    w->visit(w->ctx, w->path.data, ox_str_get(&w->text));
    ox_str_truncate(&w->path, w->path.len - strlen(name) - 1);
    ox_str_fini(&w->text);
}

// Entities could expand a small document to a huge one.
static void walk_refuse_doctype(void *ctx, const char *name, const char *system, const char *public, int has_subset)
{
    const struct walk *w = ctx;
    (void)name, (void)system, (void)public, (void)has_subset;
    XML_StopParser(w->parser, XML_FALSE);
}

bool cloud_xml_walk(struct ox_buf document, cloud_xml_fn visit, void *ctx)
{
    if (document.len == 0 || document.len > INT_MAX)
        return false;
    struct walk w = {.parser = XML_ParserCreate(NULL), .visit = visit, .ctx = ctx};
    OX_ASSERT(w.parser);
    XML_SetUserData(w.parser, &w);
    XML_SetElementHandler(w.parser, walk_enter, walk_leave);
    XML_SetCharacterDataHandler(w.parser, walk_text);
    XML_SetStartDoctypeDeclHandler(w.parser, walk_refuse_doctype);
    bool valid = XML_Parse(w.parser, (const char *)document.data, (int)document.len, XML_TRUE) == XML_STATUS_OK;
    XML_ParserFree(w.parser);
    ox_str_fini(&w.path);
    ox_str_fini(&w.text);
    return valid;
}

struct search {
    const char *suffix;
    struct ox_str *out;
};

static void search_visit(void *ctx, const char *path, const char *text)
{
    const struct search *search = ctx;
    if (!ox_ends_with(path, search->suffix))
        return;
    ox_str_fini(search->out);
    ox_str_adds(search->out, text);
}

void cloud_xml_find(struct ox_buf document, const char *suffix, struct ox_str *out)
{
    ox_str_fini(out);
    if (!cloud_xml_walk(document, search_visit, &(struct search){suffix, out}))
        ox_str_fini(out);
}

bool cloud_time_parse(const char *text, uint64_t *ret_ms)
{
    int64_t seconds = ox_time_parse(text, true) / 1000;
    if (seconds > 0)
        *ret_ms = (uint64_t)seconds * 1000;
    return seconds > 0;
}

bool cloud_date_parse(const char *text, uint64_t *ret_ms)
{
    struct tm tm = {0};
    const char *rest = strptime(text, HTTP_DATE, &tm);
    int64_t seconds = rest && !*rest ? timegm(&tm) : 0;
    if (seconds > 0)
        *ret_ms = (uint64_t)seconds * 1000;
    return seconds > 0;
}

void cloud_date_add(struct ox_str *out, const char *name, uint64_t ms)
{
    char date[OX_TIME_TEXT_BYTES];
    struct tm tm;
    time_t seconds = (time_t)(ms / 1000);
    OX_ASSERT(strftime(date, sizeof date, HTTP_DATE, gmtime_r(&seconds, &tm)) > 0);
    ox_str_addf(out, "%s:%s\n", name, date);
}
