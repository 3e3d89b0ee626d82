// opener.c - opens the storage that a URI names, and brings URIs into their one form.
#include "oxbowd/storage/opener.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "oxbowd/storage/store_settings.h"

#define EMBEDDED "embedded:"

static struct opener *opener_of(struct ox_place_opener *o)
{
    return CONTAINER_OF(o, struct opener, opener);
}

// Appends the segments of a path to an absolute one; ".." takes the last one away.
static void opener_walk(struct ox_str *to, const char *path)
{
    while (*path) {
        size_t len = strcspn(path, "/");
        if (len == 2 && memcmp(path, "..", 2) == 0) {
            const char *last = strrchr(ox_str_get(to), '/');
            if (last)
                ox_str_truncate(to, (size_t)(last - to->data));
        } else if (len > 0 && !(len == 1 && *path == '.')) {
            ox_str_addf(to, "/%.*s", (int)len, path);
        }
        path += len + (path[len] == '/');
    }
}

char *opener_absolute(const char *cwd, const char *dir)
{
    struct ox_str to = {0};
    if (*dir != '/')
        opener_walk(&to, cwd);
    opener_walk(&to, dir);
    if (to.len == 0)
        ox_str_adds(&to, "/");
    return ox_str_take(&to);
}

// The directory of a URI, or NULL.
static const char *opener_dir(const char *uri)
{
    size_t len = strlen(EMBEDDED);
    return strncmp(uri, EMBEDDED, len) == 0 && uri[len] ? uri + len : NULL;
}

// True if a directory is this one, or has it somewhere in it.
static bool opener_holds(const char *dir, const char *inner)
{
    size_t len = strlen(dir);
    return !strcmp(dir, "/") || (!strncmp(dir, inner, len) && (inner[len] == '/' || !inner[len]));
}

static bool opener_printable(const char *dir)
{
    while ((unsigned char)*dir >= 0x20 && *dir != 0x7f)
        dir++;
    return !*dir;
}

static char *opener_canonical_bucket(struct opener *o, const char *uri, const char **why)
{
    struct ox_str canonical = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str cause = {0};
    if (ox_cloud_uri_resolve(uri, o->buckets.environment, &canonical, &cause) == OX_OK)
        return ox_str_take(&canonical);
    (void)snprintf(o->why, sizeof o->why, "%s", ox_str_get(&cause));
    *why = o->why;
    return NULL;
}

static char *opener_canonical_bookies(struct opener *o, const char *text, const char **why)
{
    struct ox_bk_uri uri = {0};
    char *canonical = ox_bk_uri_parse(text, &uri, o->why) == OX_OK ? ox_strdup(uri.canonical) : NULL;
    ox_bk_uri_fini(&uri);
    *why = o->why;
    return canonical;
}

static char *opener_canonical(struct ox_place_opener *opener, const char *uri, const char **why)
{
    const char *dir = opener_dir(uri);
    if (!opener_printable(uri)) {
        *why = "it contains a control character";
        return NULL;
    }
    if (ox_bk_uri_matches(uri))
        return opener_canonical_bookies(opener_of(opener), uri, why);
    if (ox_storage_uri_is_bucket(uri))
        return opener_canonical_bucket(opener_of(opener), uri, why);
    if (dir) {
        OX_CLEANUP(ox_free_ptr)
        char *absolute = opener_absolute(opener_of(opener)->cwd, dir);
        if (!opener_of(opener)->data || !opener_holds(absolute, opener_of(opener)->data))
            return ox_asprintf(EMBEDDED "%s", absolute);
        *why = "it contains the broker's own data directory: choose a directory of its own";
        return NULL;
    }
    if (strncmp(uri, EMBEDDED, strlen(EMBEDDED)) == 0)
        *why = "the directory is missing: use embedded:DIR";
    else
        *why = "unknown kind of storage: use zk+hierarchical://HOST:PORT/ledgers, s3://BUCKET/PREFIX, "
               "gs://BUCKET/PREFIX, azblob://CONTAINER/PREFIX?account=NAME or embedded:DIR";
    return NULL;
}

// Each place gets a journal lane of its own while there are some, so that a slow disk under one does not hold up the others.
static enum ox_lane opener_lane(struct opener *o)
{
    static const enum ox_lane lanes[] = {OX_LANE_JOURNAL, OX_LANE_JOURNAL_2, OX_LANE_JOURNAL_3, OX_LANE_JOURNAL_4};
    return lanes[o->opened++ % OX_COUNT(lanes)];
}

static void opener_open(struct ox_place_opener *opener, struct ox_op *op, const char *name, const char *uri,
                        bool existing, struct ox_str *why, struct ox_place **ret)
{
    struct opener *o = opener_of(opener);
    const char *dir = opener_dir(uri);
    if (ox_starts_with(uri, OX_STORAGE_DETACHED)) {
        ox_str_adds(why, "it belongs to the cluster from a copy of whose bucket this one was restored; give its ledgers up, or restore again with --replace-original");
        ox_op_complete(op, OX_E_NOT_ALLOWED);
        return;
    }
    if (ox_storage_uri_is_bucket(uri)) {
        opener_open_bucket(o, op, name, uri, existing, why, ret);
        return;
    }
    if (!dir) {
        opener_open_bookies(o, op, name, uri, why, ret);
        return;
    }
    struct ox_store_config config;
    ox_store_config_init(&config, dir);
    settings_store(o->config, &config);
    config.name = name;
    config.existing = existing;
    config.metrics = o->metrics;
    config.journal_lane = opener_lane(o);
    if (o->segment_bytes)
        config.segment_bytes = o->segment_bytes;
    if (o->table.open)
        config.table = o->table;
    if (o->used_only && !existing)
        opener_adopt_store(o, op, &config, why, ret);
    else
        ox_store_open(o->loop, o->fs, op, &config, ret);
}

static void opener_check(struct ox_place_opener *opener, struct ox_op *op, const char *uri, struct ox_str *why)
{
    opener_check_bucket(opener_of(opener), op, uri, why);
}

void opener_init(struct opener *o)
{
    o->opener = (struct ox_place_opener){.open = opener_open, .canonical = opener_canonical, .check = opener_check};
}
