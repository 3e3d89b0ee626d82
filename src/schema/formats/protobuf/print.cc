// print.cc - prints a schema as a .proto file in which each message keeps its index.
#include "schema/formats/protobuf/plugin_int.h"

namespace oxbow {
bool is_group(const Field *field)
{
    return field->type() == Field::TYPE_GROUP;
}

string field_type(const Field *field)
{
    if (field->is_map())
        return "map<" + field_type(field->message_type()->field(0)) + ", " + field_type(field->message_type()->field(1)) + ">";
    if (field->message_type())
        return StrCat(".", field->message_type()->full_name());
    return field->enum_type() ? StrCat(".", field->enum_type()->full_name()) : string(field->type_name());
}

string field_label(const Field *field)
{
    if (field->is_repeated() || field->is_required())
        return field->is_repeated() ? "repeated " : "required ";
    FieldDescriptorProto proto;
    if (field->is_extension()) // elsewhere, a hidden oneof stands for proto3's keyword
        field->CopyTo(&proto);
    bool has_keyword = !is_proto3(field->file()) || field->containing_oneof() || proto.proto3_optional();
    return has_keyword && !field->real_containing_oneof() ? "optional " : "";
}

string field_default_json_name(const Field *field)
{
    string name;
    char previous = 0;
    for (char c : field->name()) {
        if (c != '_')
            name += previous == '_' ? ascii_toupper(c) : c;
        previous = c;
    }
    return name;
}

string option_undefined_text(UninterpretedOption &option)
{
    options_unmark(option);
    vector<string> parts;
    for (auto &part : option.name())
        parts.push_back(part.is_extension() ? "(" + part.name_part() + ")" : part.name_part());
    return Join(parts, ".") + " = " +
           (option.has_identifier_value()     ? option.identifier_value()
            : option.has_positive_int_value() ? to_string(option.positive_int_value())
            : option.has_negative_int_value() ? to_string(option.negative_int_value())
            : option.has_double_value()       ? SimpleDtoa(option.double_value())
            : option.has_string_value()       ? quote(option.string_value())
                                              : "{ " + option.aggregate_value() + " }");
}

struct Printer {
    const Schema &schema;
    bool is_sorted;
    string out{}, indent{};
    Splitter splitter{};
    int64_t option_bytes = 0;
    std::set<const Descriptor *> printed{};

    void line(const string &text)
    {
        out += indent + text + "\n";
        limit(out.size(), OX_FORMAT_SOURCE_BYTES_MAX, "bytes of text");
    }

    void enter(const string &head, const Message &options)
    {
        line((indent.empty() ? "\n" : "") + head + " {");
        indent += "  ";
        statements(options);
    }

    void leave()
    {
        indent.resize(indent.size() - 2);
        line("}");
    }

    // Options as `name = value`, or below the top level the members of a value as `name: value`.
    vector<string> assignments(const Descriptor *type, string_view data, int depth)
    {
        vector<string> all;
        for (auto &[number, member] : splitter.split(type, data, depth)) {
            const Field *field = member.field;
            if (!field)
                refuse(StrCat("no import defines option number ", -number, " of ", type->full_name(),
                              "; register the schema as text"),
                       PROTOBUF_UNSUPPORTED);
            string name(depth && is_group(field) ? field->message_type()->name() : field->name());
            if (field->is_extension())
                name = depth ? StrCat("[", field->full_name(), "]") : StrCat("(", field->full_name(), ")");
            vector<string> texts;
            for (Value value : member.values) {
                const Descriptor *inner = field->message_type();
                if (UninterpretedOption option; !depth && number == FileOptions::kUninterpretedOptionFieldNumber &&
                                                option.ParseFromString(string(value.bytes))) {
                    all.push_back(option_undefined_text(option));
                    continue;
                }
                texts.push_back(inner ? "{" + Join(assignments(inner, value.bytes, depth + 1), ", ") + "}"
                                      : value_text(field, value));
                limit(option_bytes += name.size() + texts.back().size(), OX_FORMAT_SOURCE_BYTES_MAX, "bytes of options");
            }
            if (field->is_map())
                std::sort(texts.begin(), texts.end());
            if (depth && field->is_repeated())
                texts = {"[" + Join(texts, ", ") + "]"};
            for (const string &text : texts)
                all.push_back(name + (depth ? ": " : " = ") + text);
        }
        return all;
    }

    vector<string> assignments(const Message &options)
    {
        const Descriptor *extended = schema.pool->FindMessageTypeByName(options.GetTypeName());
        return assignments(extended ? extended : options.GetDescriptor(), options.SerializeAsString(), 0);
    }

    void statements(const Message &options)
    {
        for (const string &option : assignments(options))
            line("option " + option + ";");
    }

    string brackets(const Message &options, vector<string> all = {})
    {
        for (const string &option : assignments(options))
            all.push_back(option);
        return all.empty() ? "" : " [" + Join(all, ", ") + "]";
    }

    // Prints the items in their order, or in that of their keys if the text is to be normalized.
    void lines(vector<std::pair<int64_t, string>> items)
    {
        if (is_sorted)
            std::sort(items.begin(), items.end());
        for (auto &item : items)
            line(item.second + ";");
    }

    static string range(int64_t first, int64_t last, int max)
    {
        return to_string(first) + (first == last ? "" : " to " + (last == max ? "max" : to_string(last)));
    }

    template <class Type> void reserved(const Type *type, int64_t end_offset, int max)
    {
        vector<std::pair<int64_t, string>> items;
        for (auto numbers : ALL(type, reserved_range))
            items.emplace_back(numbers->start, "reserved " + range(numbers->start, numbers->end + end_offset, max));
        for (string_view name : ALL(type, reserved_name))
            items.emplace_back(INT64_MAX, "reserved " + quote(name));
        lines(items);
    }

    void enumeration(const EnumDescriptor *type)
    {
        enter(StrCat("enum ", type->name()), type->options());
        reserved(type, 0, INT32_MAX);
        vector<std::pair<int64_t, string>> items;
        for (auto value : ALL(type, value)) // the first value is the default, and the first alias is a number's name
            items.emplace_back(value->index() ? int64_t(value->number()) * TOKENS_MAX + value->index() : INT64_MIN,
                               StrCat(value->name(), " = ", value->number(), brackets(value->options())));
        lines(items);
        leave();
    }

    // A record names its message by its index in a scope, where each map and group also declares a message.
    struct Scope {
        vector<const Descriptor *> types;
        std::set<const Descriptor *> inlined{}; // those that a field declares
        size_t declared = 0;
    };

    // Prints the messages that come before the next map or group.
    void messages(Scope &scope)
    {
        while (scope.declared < scope.types.size() && !scope.inlined.count(scope.types[scope.declared])) {
            const Descriptor *type = scope.types[scope.declared++];
            message(StrCat("message ", type->name()), type);
        }
    }

    void field(const Field *field, Scope &scope)
    {
        FieldDescriptorProto proto;
        field->CopyTo(&proto);
        vector<string> options;
        if (field->has_default_value())
            options.push_back("default = " + (field->cpp_type() == Field::CPPTYPE_STRING
                                                  ? quote(field->default_value_string())
                                                  : proto.default_value()));
        if (field->json_name() != field_default_json_name(field))
            options.push_back("json_name = " + quote(field->json_name()));
        string tail = StrCat(" = ", field->number(), brackets(proto.options(), options)); // only the copy is sure to have ctype
        const Descriptor *type = field->message_type();
        bool declares = (is_group(field) || field->is_map()) && scope.inlined.count(type);
        scope.declared += declares;
        if (is_group(field))
            message(StrCat(field_label(field), "group ", type->name(), tail), type);
        else if (field->is_map() && !declares)
            line(StrCat("repeated .", type->full_name(), " ", field->name(), tail, ";"));
        else
            line(StrCat(declares ? "" : field_label(field), field_type(field), " ", field->name(), tail, ";"));
    }

    // Oneofs follow the plain fields, as in the text that Confluent's Java client sends. Groups must keep their order.
    vector<const Field *> order(vector<const Field *> fields) const
    {
        auto key = [&](const Field *f) {
            auto oneof = f->real_containing_oneof();
            return std::tuple(f->is_extension(), oneof && is_sorted ? string_view(oneof->name()) : "",
                              oneof ? oneof->index() : -1, is_sorted ? f->number() : 0, f->index());
        };
        if (std::none_of(fields.begin(), fields.end(), is_group))
            std::sort(fields.begin(), fields.end(), [&](auto a, auto b) { return key(a) < key(b); });
        return fields;
    }

    // Java's client counts the entry of a map only if the text spells it out, so it stays if that affects an index.
    bool keeps_entries(const Scope &scope) const
    {
        auto first = std::find_if(scope.types.begin(), scope.types.end(),
                                  [&](auto type) { return schema.spelled_entries.count(type->full_name()); });
        return !is_sorted && !std::all_of(first, scope.types.end(), is_entry);
    }

    template <class Owner> void members(const Owner *owner, vector<const Field *> fields, Scope scope)
    {
        for (auto extension : ALL(owner, extension))
            fields.push_back(extension);
        bool has_maps = !keeps_entries(scope);
        for (auto f : fields)
            if (is_group(f) || (f->is_map() && has_maps))
                scope.inlined.insert(f->message_type());
        fields = order(fields);
        for (auto next = fields.begin(); next != fields.end();) {
            const Field *first = *next;
            auto oneof = first->real_containing_oneof();
            auto end =
                std::find_if(next + 1, fields.end(), [&](auto f) { return !oneof || f->containing_oneof() != oneof; });
            if (std::any_of(next, end, [&](auto f) { return scope.inlined.count(f->message_type()); }))
                messages(scope);
            if (oneof)
                enter(StrCat("oneof ", oneof->name()), oneof->options());
            else if (first->is_extension())
                enter(StrCat("extend .", first->containing_type()->full_name()), OneofOptions());
            while (next != end)
                field(*next++, scope);
            if (oneof || first->is_extension())
                leave();
        }
        messages(scope);
        for (auto type : ALL(owner, enum_type))
            enumeration(type);
    }

    void message(const string &head, const Descriptor *type)
    {
        limit(indent.size() / 2, DEPTH_MAX, "levels of nesting");
        if (!printed.insert(type).second)
            refuse(StrCat("the group ", type->full_name(), " is declared twice"));
        enter(head, type->options());
        reserved(type, -1, Field::kMaxNumber);
        for (auto numbers : ALL(type, extension_range)) {
            auto [start, end, options] = extension_range_parts(numbers);
            line("extensions " + range(start, int64_t(end) - 1, Field::kMaxNumber) +
                 (options ? brackets(*options) : "") + ";");
        }
        members(type, ALL(type, field), {ALL(type, nested_type)});
        leave();
    }

    void service(const ServiceDescriptor *service)
    {
        enter(StrCat("service ", service->name()), service->options());
        for (auto rpc : ALL(service, method)) {
            enter(StrCat("rpc ", rpc->name(), rpc->client_streaming() ? "(stream ." : "(.", rpc->input_type()->full_name(),
                         ") returns ", rpc->server_streaming() ? "(stream ." : "(.", rpc->output_type()->full_name(), ")"),
                  rpc->options());
            leave();
        }
        leave();
    }

    string print()
    {
        const FileDescriptor *file = schema.file;
        line("syntax = " + quote(is_proto3(file) ? "proto3" : "proto2") + ";");
        if (!file->package().empty())
            line(StrCat("package ", file->package(), ";"));
        std::map<const FileDescriptor *, string> kinds;
        for (auto imported : ALL(file, weak_dependency))
            kinds[imported] = "weak ";
        for (auto imported : ALL(file, public_dependency))
            kinds[imported] = "public ";
        vector<std::pair<int64_t, string>> items;
        for (auto imported : ALL(file, dependency))
            items.emplace_back(0, "import " + kinds[imported] + quote(imported->name()));
        out += items.empty() ? "" : "\n";
        lines(items);
        statements(file->options());
        members(file, {}, {ALL(file, message_type)});
        for (auto each : ALL(file, service))
            service(each);
        if (!is_utf8(out))
            refuse("an option is not valid UTF-8");
        return out;
    }
};

string schema_print(const Schema &schema, bool is_sorted)
{
    return Printer{schema, is_sorted}.print();
}
} // namespace oxbow
