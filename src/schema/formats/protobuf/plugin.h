// plugin.h - the interface of lib/oxbow/protobuf.so, which uses no symbol of the program that loads it.
#ifndef SCHEMA_FORMATS_PROTOBUF_PLUGIN_H
#define SCHEMA_FORMATS_PROTOBUF_PLUGIN_H

#include "schema/formats/core/source.h"

enum protobuf_result { PROTOBUF_OK, PROTOBUF_INVALID, PROTOBUF_TOO_BIG, PROTOBUF_UNSUPPORTED };

struct ox_str;
struct protobuf_sink {
    void (*add)(struct ox_str *str, const void *data, size_t len);
    struct ox_str *str;
};

// The calls of `struct format_ops`.
struct protobuf_plugin {
    enum protobuf_result (*parse)(const struct ox_format_source *source, struct protobuf_sink why, void **ret_schema);
    void (*free)(void *schema);
    void (*print)(const void *schema, enum ox_format_style style, struct protobuf_sink out);
    bool (*can_read)(const void *reader, const void *writer, struct protobuf_sink why);
    enum protobuf_result (*decode)(const void *schema, const void *data, size_t len, struct protobuf_sink json,
                                   struct protobuf_sink why);
};

// An upgrade replaces the file while a broker runs. So raise the number whenever a type here or in source.h changes.
#define PROTOBUF_PLUGIN_SYMBOL "ox_protobuf_plugin_2"

#endif
