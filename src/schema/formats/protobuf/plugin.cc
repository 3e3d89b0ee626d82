// plugin.cc - the entry points of lib/oxbow/protobuf.so.
#include "schema/formats/protobuf/plugin_int.h"

namespace oxbow {
void sink_add(protobuf_sink sink, const string &text)
{
    sink.add(sink.str, text.data(), text.size());
}

template <class Call> protobuf_result guard(protobuf_sink why, Call call)
{
    try {
        call();
        return PROTOBUF_OK;
    } catch (const Refusal &refusal) {
        sink_add(why, refusal.why.substr(0, REASON_BYTES_MAX));
        return refusal.result;
    } catch (const FatalException &failure) {
        sink_add(why, "libprotobuf refuses it: " + string(failure.what()).substr(0, REASON_BYTES_MAX));
        return PROTOBUF_INVALID;
    }
}

std::unique_ptr<Schema> schema_new(const ox_format_source &source, string_view text)
{
    auto schema = std::make_unique<Schema>();
    schema_parse(*schema, source, text);
    schema->canonical = schema_print(*schema, false);
    schema->normalized = schema_print(*schema, true);
    return schema;
}

void schema_check_indexes(const Schema &schema, const vector<const Descriptor *> &originals)
{
    for (auto type : originals) {
        const Descriptor *same = schema.pool->FindMessageTypeByName(type->full_name());
        if (!is_entry(type) && (!same || same->index() != type->index()))
            refuse(StrCat("the message ", type->full_name(), " cannot keep its index; declare groups as messages"),
                   PROTOBUF_UNSUPPORTED);
        schema_check_indexes(schema, ALL(type, nested_type));
    }
}

protobuf_result plugin_parse(const ox_format_source *source, protobuf_sink why, void **ret_schema)
{
    return guard(why, [&] {
        auto schema = schema_new(*source, {source->root.text, source->root.len});
        if (!source->is_stored) { // the registry will store the printed text, so that must be valid too
            auto stored = schema_new(*source, schema->canonical);
            schema_check_indexes(*stored, ALL(schema->file, message_type));
            schema = std::move(stored);
        }
        *ret_schema = schema.release();
    });
}

void plugin_free(void *schema)
{
    delete static_cast<Schema *>(schema);
}

void plugin_print(const void *parsed, ox_format_style style, protobuf_sink out)
{
    auto schema = static_cast<const Schema *>(parsed);
    if (style != OX_FORMAT_SERIALIZED)
        return sink_add(out, style == OX_FORMAT_NORMALIZED ? schema->normalized : schema->canonical);
    FileDescriptorProto proto;
    schema->file->CopyTo(&proto);
    schema->file->CopyJsonNameTo(&proto);
    options_unmark(proto);
    sink_add(out, base64(proto.SerializePartialAsString()));
}

bool plugin_can_read(const void *reader, const void *writer, protobuf_sink why)
{
    auto reasons = schema_compare(*static_cast<const Schema *>(reader), *static_cast<const Schema *>(writer));
    sink_add(why, Join(reasons, "\n"));
    return reasons.empty();
}

protobuf_result plugin_decode(const void *schema, const void *data, size_t len, protobuf_sink json, protobuf_sink why)
{
    return guard(why, [&] {
        limit(len, OX_FORMAT_SOURCE_BYTES_MAX, "bytes");
        sink_add(json, schema_decode(*static_cast<const Schema *>(schema), {static_cast<const char *>(data), len}));
    });
}

__attribute__((constructor)) void plugin_silence_library()
{
    library_silence();
}

__attribute__((visibility("default"))) extern const protobuf_plugin plugin __asm__(PROTOBUF_PLUGIN_SYMBOL);
const protobuf_plugin plugin = {plugin_parse, plugin_free, plugin_print, plugin_can_read, plugin_decode};
} // namespace oxbow
