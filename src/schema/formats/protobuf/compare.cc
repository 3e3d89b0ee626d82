// compare.cc - decides whether one schema can read another's records, by the rules of Confluent's registry.
#include "schema/formats/protobuf/plugin_int.h"

namespace oxbow {
// Types of one class can read each other's values.
Field::Type field_class(const Field *field)
{
    switch (field->type()) {
    case Field::TYPE_INT64:
    case Field::TYPE_UINT32:
    case Field::TYPE_UINT64:
    case Field::TYPE_BOOL:
    case Field::TYPE_ENUM: return Field::TYPE_INT32;
    case Field::TYPE_SINT64: return Field::TYPE_SINT32;
    case Field::TYPE_SFIXED32: return Field::TYPE_FIXED32;
    case Field::TYPE_SFIXED64: return Field::TYPE_FIXED64;
    case Field::TYPE_BYTES: return Field::TYPE_STRING;
    default: return field->type();
    }
}

string local_name(const Descriptor *type)
{
    return StripPrefixString(type->full_name(), StrCat(type->file()->package(), "."));
}

// In each function, `r` belongs to the reader's schema and `w` to the writer's. A reason ends in Confluent's name for it.
struct Comparison {
    vector<string> reasons;
    std::set<std::pair<const Descriptor *, const Descriptor *>> seen;
    vector<std::pair<const Descriptor *, const Descriptor *>> queue;

    void object(string_view what, const string &why, const char *code)
    {
        if (reasons.size() < REASONS_MAX)
            reasons.push_back(StrCat(string(what), ": ", why, " (", code, ")"));
    }

    void differ(string_view what, const string &r, const string &w, const char *code)
    {
        object(what, StrCat("the reader has ", r, ", but the writer has ", w), code);
    }

    void enqueue(const Descriptor *r, const Descriptor *w)
    {
        if (!r && !is_entry(w))
            object(w->full_name(), "the reader lacks this message", "MESSAGE_REMOVED");
        else if (r && !is_entry(w) && seen.emplace(r, w).second)
            queue.emplace_back(r, w);
    }

    void fields(string_view name, const Field *r, const Field *w)
    {
        const Descriptor *r_type = r->message_type(), *w_type = w->message_type();
        const char *code = nullptr;
        if (r->is_map() != w->is_map() || !r_type != !w_type)
            code = "FIELD_KIND_CHANGED";
        else if (field_class(r) != field_class(w))
            code = "FIELD_SCALAR_KIND_CHANGED";
        else if (r_type && r->is_map())
            for (int i : {0, 1})
                fields(name, r_type->field(i), w_type->field(i));
        else if (r_type && local_name(r_type) != local_name(w_type))
            code = "FIELD_NAMED_TYPE_CHANGED";
        else if (r_type)
            enqueue(r_type, w_type);
        else if (field_class(r) != Field::TYPE_STRING && field_label(r) != field_label(w) && !field_label(r).empty() &&
                 !field_label(w).empty())
            differ(name, field_label(r) + field_type(r), field_label(w) + field_type(w), "FIELD_NUMERIC_LABEL_CHANGED");
        if (code)
            differ(name, field_type(r), field_type(w), code);
    }

    void oneof(const OneofDescriptor *r, const Descriptor *w)
    {
        size_t moved = 0;
        std::set<const OneofDescriptor *> merged;
        for (auto field : ALL(r, field)) {
            auto written = w->FindFieldByNumber(field->number());
            if (written && written->real_containing_oneof())
                merged.insert(written->containing_oneof());
            else if (written)
                moved++;
        }
        if (moved + merged.size() > 1)
            object(r->full_name(), "the writer can set several fields of the reader's oneof",
                   moved > 1 ? "MULTIPLE_FIELDS_MOVED_TO_ONEOF" : "FIELD_MOVED_TO_EXISTING_ONEOF");
    }

    void messages(const Descriptor *r, const Descriptor *w)
    {
        for (auto written : ALL(w, field)) {
            const Field *read = r->FindFieldByNumber(written->number());
            if (read)
                fields(read->full_name(), read, written);
            else if (written->is_required())
                object(written->full_name(), "the reader lacks this required field", "REQUIRED_FIELD_REMOVED");
            auto same = written->real_containing_oneof() ? r->FindOneofByName(written->containing_oneof()->name()) : nullptr;
            if (same && (!read || read->containing_oneof() != same))
                object(written->full_name(), "the reader's oneof lacks this field", "ONEOF_FIELD_REMOVED");
        }
        for (auto read : ALL(r, field))
            if (auto written = w->FindFieldByNumber(read->number());
                read->is_required() && (!written || written->real_containing_oneof()))
                object(read->full_name(), "the writer can omit this required field", "REQUIRED_FIELD_ADDED");
        for (auto each : ALL(r, oneof_decl))
            oneof(each, w);
        for (auto nested : ALL(w, nested_type))
            enqueue(r->FindNestedTypeByName(nested->name()), nested);
    }

    void files(const FileDescriptor *r, const FileDescriptor *w)
    {
        if (r->package() != w->package())
            differ("package", quote(r->package()), quote(w->package()), "PACKAGE_CHANGED");
        for (auto type : ALL(w, message_type))
            enqueue(r->FindMessageTypeByName(type->name()), type);
        for (size_t i = 0; i < queue.size() && reasons.size() < REASONS_MAX; i++)
            messages(queue[i].first, queue[i].second);
    }
};

vector<string> schema_compare(const Schema &reader, const Schema &writer)
{
    Comparison comparison;
    comparison.files(reader.file, writer.file);
    return comparison.reasons;
}
} // namespace oxbow
