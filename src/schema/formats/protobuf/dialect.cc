// dialect.cc - adapts what Confluent's registry accepts to libprotobuf, whose further rules serve generated code.
//
// A name that the library would refuse gets a mark, which no output has. `eu-shop` is `euQx7Zq0Qshop` in a pool.
#include "schema/formats/protobuf/plugin_int.h"

namespace oxbow {
constexpr string_view MARK = "Qx7Zq";

// The mark 0 stands for a hyphen, and all others for nothing. In a descriptor, 0 and one before a digit become `_`.
string mark(int number)
{
    return string(MARK) + to_string(number) + "Q";
}

string unmarked(string_view text, const char *hyphen)
{
    string plain;
    for (size_t at = text.find(MARK); at != text.npos; at = text.find(MARK)) {
        size_t end = text.find('Q', at + 1);
        if (end == text.npos)
            break;
        bool precedes_digit = end + 1 < text.size() && ascii_isdigit(text[end + 1]);
        bool shows = text[at + MARK.size()] == '0' || (precedes_digit && *hyphen == '_');
        plain.append(text.substr(0, at)).append(shows ? hyphen : "");
        text.remove_prefix(end + 1);
    }
    return plain.append(text);
}

void dialect_check(string_view input)
{
    if (input.find(MARK) != input.npos)
        refuse("the sequence " + string(MARK) + " is reserved", PROTOBUF_UNSUPPORTED);
}

// Connect's converter takes a package from a topic's name, such as `db-1.2024.orders`.
string name_marked(string_view name)
{
    string marked;
    for (size_t i = 0; i < name.size(); i++) {
        if (i > 0 && name[i - 1] == '.' && ascii_isdigit(name[i]))
            marked += mark(1);
        marked += name[i] == '-' ? mark(0) : string{name[i]};
    }
    return marked;
}

// ---- texts

// The comment, string, word or other byte with which a text begins.
string_view text_first_piece(string_view text)
{
    auto is_word = [](char c) { return ascii_isalnum(c) || c == '_' || c == '.' || c == '-'; };
    if (text.substr(0, 2) == "//")
        return text.substr(0, text.find('\n'));
    if (text.substr(0, 2) == "/*")
        return text.substr(0, std::min(text.find("*/", 2), text.size()) + 2);
    size_t end = 1;
    if (text[0] == '"' || text[0] == '\'') {
        while (end < text.size() && text[end] != text[0])
            end += text[end] == '\\' ? 2 : 1;
        return text.substr(0, end + 1);
    }
    while (is_word(text[0]) && end < text.size() && is_word(text[end]))
        end++;
    return text.substr(0, end);
}

// `reserved-2` and `to-1` are parts of an enum's range.
bool piece_is_name(string_view piece)
{
    char first = piece[piece[0] == '.' && piece.size() > 1];
    string_view stem = piece.substr(0, piece.find_last_not_of("0123456789") + 1);
    return (first == '_' || (ascii_isalnum(first) && !ascii_isdigit(first))) && stem != "reserved-" && stem != "to-";
}

// Turns `option tags = [1, 2];` into `option tags = 1; option tags = 2;`, and likewise between a field's brackets.
struct ListExpander {
    string assignment; // from the separator before an option's name to its `=`
    int depth = 0;     // inside a list

    string next(string_view previous, string piece)
    {
        if (depth == 0 && previous == "=" && piece == "[") {
            depth = 1;
            return " ";
        }
        if (depth == 0) {
            if (piece == "option" || piece == "[" || piece == ",")
                assignment = piece == "option" ? "; option " : ", ";
            else
                assignment += piece;
            return piece;
        }
        depth += (piece == "[" || piece == "{") - (piece == "]" || piece == "}");
        if (depth == 0)
            return previous == "[" || previous == "," ? mark(1) : " "; // options_drop_empty removes this value
        return depth == 1 && piece == "," ? assignment : piece;
    }
};

string dialect_adapt(string_view text)
{
    dialect_check(text);
    string out;
    ListExpander lists;
    for (string_view piece, previous; !text.empty(); text.remove_prefix(piece.size())) {
        piece = text_first_piece(text);
        if (piece[0] == '/' || uint8_t(piece[0]) <= ' ') {
            out += piece;
            continue;
        }
        bool is_infinite = previous == "=" && (piece == "-inf" || piece == "-Infinity");
        out += lists.next(previous, is_infinite ? "-1e999" : piece_is_name(piece) ? name_marked(piece) : string(piece));
        if (previous == "option" && piece == "map_entry") // current parsers refuse it, but Java's client writes it
            out += mark(1);
        limit(out.size(), 2 * OX_FORMAT_SOURCE_BYTES_MAX, "bytes of text");
        previous = piece;
    }
    return out;
}

// ---- descriptors on their way into a pool

string camel_case(string_view name, bool is_type)
{
    string joined;
    char previous = is_type ? '_' : 0;
    for (char c : name) {
        if (c != '_')
            joined += previous == '_' ? ascii_toupper(c) : c;
        previous = c;
    }
    return joined;
}

// The library refuses two names that are the same in this form.
string name_folded(string_view name)
{
    string folded;
    for (char c : name)
        if (c != '_')
            folded += ascii_toupper(c);
    return folded;
}

template <class Change> void names_change(Message &part, const Change &change)
{
    for (const char *member : {"name", "package", "type_name", "extendee", "input_type", "output_type", "name_part"}) {
        const Field *field = part.GetDescriptor()->FindFieldByName(member);
        if (field && !field->is_repeated() && part.GetReflection()->HasField(part, field))
            part.GetReflection()->SetString(&part, field, change(part.GetReflection()->GetString(part, field)));
    }
}

void options_drop_empty(Message &part)
{
    const Field *pending = options_find_pending(part);
    if (!pending)
        return;
    const Reflection *reflection = part.GetReflection();
    int kept = 0, count = reflection->FieldSize(part, pending);
    for (int i = 0; i < count; i++)
        if (static_cast<const UninterpretedOption &>(reflection->GetRepeatedMessage(part, pending, i)).identifier_value() !=
            mark(1))
            reflection->SwapElements(&part, pending, kept++, i);
    while (count-- > kept)
        reflection->RemoveLast(&part, pending);
}

bool type_restore_map_entry(DescriptorProto &type)
{
    bool is_map = type.options().map_entry();
    for (int i = 0; i < type.options().uninterpreted_option_size(); i++) {
        auto option = type.mutable_options()->mutable_uninterpreted_option(i);
        if (option->name_size() == 1 && unmarked(option->name(0).name_part()) == "map_entry") {
            option->mutable_name(0)->set_name_part("map_entry");
            is_map = option->identifier_value() == "true";
        }
    }
    return is_map;
}

// The entry of the map `tags` must be called TagsEntry. Java's client calls it tagsEntry.
void type_name_entries(DescriptorProto &type, const string &full_name)
{
    std::map<string, DescriptorProto *> entries;
    for (auto &nested : *type.mutable_nested_type())
        if (type_restore_map_entry(nested))
            entries[nested.name()] = &nested;
    for (auto &field : *type.mutable_field()) {
        size_t local = field.type_name().rfind('.') + 1;
        string scope = field.type_name().substr(0, local);
        auto entry = entries.find(field.type_name().substr(local));
        if (entry == entries.end() || !HasSuffixString("." + full_name + ".", scope))
            continue;
        entry->second->set_name(camel_case(field.name(), true) + "Entry");
        field.set_type_name(scope + entry->second->name());
        entries.erase(entry);
    }
}

struct Adapter {
    bool is_proto3;
    int marks = 1;

    // `user_name` may stand beside `username`. The same name twice remains an error.
    void fields(DescriptorProto &type)
    {
        std::set<string> names, folded;
        for (auto &field : *type.mutable_field()) {
            if (!names.insert(field.name()).second)
                refuse(StrCat(type.name(), ": the field ", field.name(), " is already defined"));
            if (!is_proto3 || folded.insert(name_folded(field.name())).second)
                continue;
            if (field.json_name() == camel_case(field.name(), false))
                field.clear_json_name();
            *field.mutable_name() += mark(++marks);
        }
    }

    // Confluent's normalized text begins with the negative values, and its parser asks for no zero at all.
    void start_with_zero(RepeatedPtrField<EnumValueDescriptorProto> &values)
    {
        auto is_zero = [](const EnumValueDescriptorProto *value) { return value->number() == 0; };
        if (std::none_of(values.pointer_begin(), values.pointer_end(), is_zero))
            values.Add()->set_name(mark(++marks));
        if (!is_zero(&values[0]))
            std::stable_partition(values.pointer_begin(), values.pointer_end(), is_zero);
    }

    // As in Java, a value's name belongs to its enum, and not to the scope around that.
    void enumeration(EnumDescriptorProto &type, std::set<string> &scope)
    {
        std::set<string> names;
        std::map<string, int> folded;
        string prefix = name_folded(type.name());
        for (auto &value : *type.mutable_value()) {
            if (!names.insert(value.name()).second)
                refuse(StrCat(type.name(), ": the value ", value.name(), " is already defined"));
            int alike = folded.emplace(StripPrefixString(name_folded(value.name()), prefix), value.number()).first->second;
            if (!scope.insert(value.name()).second || (is_proto3 && alike != value.number()))
                *value.mutable_name() += mark(++marks);
        }
        if (is_proto3 && type.value_size() > 0)
            start_with_zero(*type.mutable_value());
    }

    void enumerations(RepeatedPtrField<EnumDescriptorProto> &types)
    {
        std::set<string> scope;
        for (auto &type : types)
            enumeration(type, scope);
    }
};

// Some clients register descriptor.proto itself. It moves to another package, so that it redefines no standard option.
void file_avoid_standard(FileDescriptorProto &file)
{
    auto is_standard = [&](auto &type) { return file.GetDescriptor()->file()->FindMessageTypeByName(type.name()); };
    if (file.package() != "google.protobuf" ||
        std::none_of(file.message_type().begin(), file.message_type().end(), is_standard))
        return;
    parts_visit(file, "", [](Message &part, const string &) {
        names_change(part, [](string name) {
            constexpr string_view PACKAGE = "google.protobuf";
            size_t at = name.find(PACKAGE);
            return at <= 1 ? name.insert(at + PACKAGE.size(), mark(1)) : name;
        });
    });
}

void dialect_adapt(FileDescriptorProto &file)
{
    parts_visit(file, "", [](Message &part, const string &) { names_change(part, name_marked); });
    file_avoid_standard(file);
    Adapter adapter{file.syntax() == "proto3"};
    adapter.enumerations(*file.mutable_enum_type());
    parts_visit(file, "", [&](Message &part, const string &full_name) {
        options_drop_empty(part);
        if (auto type = dynamic_cast<DescriptorProto *>(&part)) {
            type_restore_map_entry(*type);
            adapter.fields(*type);
            adapter.enumerations(*type->mutable_enum_type());
            type_name_entries(*type, full_name);
        }
    });
}

// ---- descriptors on their way to a client

void name_make_unique(string &name, std::set<string> &taken)
{
    name = unmarked(name, "_");
    while (name.empty() || !taken.insert(name).second)
        name += StrCat("_", taken.size());
}

void enumerations_publish(RepeatedPtrField<EnumDescriptorProto> &types)
{
    std::set<string> taken;
    for (auto &type : types)
        for (auto &value : *type.mutable_value())
            name_make_unique(*value.mutable_name(), taken);
}

// No JSON name may be the name or the JSON name of another field.
void fields_publish(DescriptorProto &type)
{
    std::set<string> taken;
    for (auto &field : *type.mutable_field())
        name_make_unique(*field.mutable_name(), taken);
    for (auto &field : *type.mutable_field()) {
        string json_name = unmarked(field.json_name());
        field.set_json_name(taken.insert(json_name).second ? json_name : field.name());
    }
}

void dialect_publish(FileDescriptorProto &file)
{
    enumerations_publish(*file.mutable_enum_type());
    parts_visit(file, "", [](Message &part, const string &) {
        names_change(part, [](const string &name) { return unmarked(name, "_"); });
        if (auto option = dynamic_cast<UninterpretedOption *>(&part); option && option->has_aggregate_value())
            option->set_aggregate_value(unmarked(option->aggregate_value(), "_"));
        else if (option && option->has_identifier_value())
            option->set_identifier_value(unmarked(option->identifier_value()));
        if (auto field = dynamic_cast<FieldDescriptorProto *>(&part)) {
            if (field->has_extendee())
                field->set_json_name(camel_case(field->name(), false));
            if (field->has_default_value())
                field->set_default_value(unmarked(field->default_value(), "_"));
        } else if (auto type = dynamic_cast<DescriptorProto *>(&part)) {
            fields_publish(*type);
            enumerations_publish(*type->mutable_enum_type());
        }
    });
    parts_visit(file, "", [](Message &part, const string &full_name) { // a map's name may have changed
        if (auto type = dynamic_cast<DescriptorProto *>(&part))
            type_name_entries(*type, full_name);
    });
}
} // namespace oxbow
