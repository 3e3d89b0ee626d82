// protobuf.c - loads the plugin on first use, and passes each call on to it.
#include "schema/formats/protobuf/protobuf.h"

#include <dlfcn.h>
#include <libgen.h>
#include <limits.h>
#include <unistd.h>

#include "base/mem.h"
#include "schema/formats/protobuf/plugin.h"

#define SINK(str) ((struct protobuf_sink){ox_str_add, str})

struct protobuf_schema {
    const struct protobuf_plugin *plugin;
    void *parsed;
};

static const enum ox_err protobuf_errors[] = {
    [PROTOBUF_OK] = OX_OK,
    [PROTOBUF_INVALID] = OX_E_INVALID,
    [PROTOBUF_TOO_BIG] = OX_E_TOO_BIG,
    [PROTOBUF_UNSUPPORTED] = OX_E_UNSUPPORTED,
};

// The plugin stays loaded. $ORIGIN cannot find it, because under a sanitizer that means the sanitizer's folder.
static const struct protobuf_plugin *protobuf_find_plugin(struct ox_str *why)
{
    char program[PATH_MAX] = "";
    const char *folder = readlink("/proc/self/exe", program, sizeof program - 1) > 0 ? dirname(program) : "/usr/bin";
    ox_str_adds(why, "Protobuf support cannot be loaded; install all of Oxbow's files and restart it");
    for (int is_installed = 0; is_installed <= 1; is_installed++) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str path = {0};
        ox_str_addf(&path, "%s/%slib/oxbow/protobuf.so", folder, is_installed ? "../" : "");
        void *library = dlopen(path.data, RTLD_NOW | RTLD_LOCAL);
        const struct protobuf_plugin *plugin = library ? dlsym(library, PROTOBUF_PLUGIN_SYMBOL) : NULL;
        if (plugin) {
            ox_str_truncate(why, 0);
            return plugin;
        }
        ox_str_addf(why, " (%s)", dlerror());
    }
    return NULL;
}

static enum ox_err protobuf_parse(const struct ox_format_source *source, struct ox_str *why, void **ret_schema)
{
    struct protobuf_schema schema = {.plugin = protobuf_find_plugin(why)};
    if (!schema.plugin)
        return OX_E_UNSUPPORTED;
    enum protobuf_result result = schema.plugin->parse(source, SINK(why), &schema.parsed);
    if (result == PROTOBUF_OK)
        *ret_schema = ox_memdup(&schema, sizeof schema);
    return protobuf_errors[result];
}

static void protobuf_free(void *schema)
{
    struct protobuf_schema *s = schema;
    s->plugin->free(s->parsed);
    ox_free(s);
}

static void protobuf_print(const void *schema, enum ox_format_style style, struct ox_str *out)
{
    const struct protobuf_schema *s = schema;
    s->plugin->print(s->parsed, style, SINK(out));
}

static bool protobuf_can_read(const void *reader, const void *writer, struct ox_str *why)
{
    const struct protobuf_schema *r = reader, *w = writer;
    return r->plugin->can_read(r->parsed, w->parsed, SINK(why));
}

static enum ox_err protobuf_decode(const void *schema, const void *data, size_t len, struct ox_str *json, struct ox_str *why)
{
    const struct protobuf_schema *s = schema;
    return protobuf_errors[s->plugin->decode(s->parsed, data, len, SINK(json), SINK(why))];
}

const struct format_ops format_protobuf_ops = {
    .parse = protobuf_parse,
    .free = protobuf_free,
    .print = protobuf_print,
    .can_read = protobuf_can_read,
    .decode = protobuf_decode,
};
