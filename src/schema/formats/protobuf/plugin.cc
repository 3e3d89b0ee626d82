// plugin.cc - all that uses libprotobuf: it reads, prints and compares schemas, and decodes records.
// A function that refuses its input throws a Refusal, which the entry points at the end turn into a result.
#include "schema/formats/protobuf/plugin.h"

#include <algorithm>
#include <map>
#include <ratio>
#include <set>
#include <string_view>

#include <google/protobuf/compiler/parser.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/stubs/strutil.h>
#include <google/protobuf/util/time_util.h>
#include <google/protobuf/wire_format_lite.h>

namespace {
using namespace google::protobuf;
using std::string, std::string_view, std::to_string, std::vector;
using Field = FieldDescriptor;
using Wire = internal::WireFormatLite;

// The counts apply to a schema and its imports together. README.md has the reason for each limit.
constexpr int TOKENS_MAX = 100000, MESSAGES_MAX = 5000, IMPORTS_MAX = 5000, STEPS_MAX = 2000000;
constexpr int DEPTH_MAX = 32, NAME_BYTES_MAX = 512;
constexpr int VALUES_MAX = 1000000, VALUE_DEPTH_MAX = 100, REASONS_MAX = 20, REASON_BYTES_MAX = 1000;

struct Refusal {
    protobuf_result result;
    string why;
};

[[noreturn]] void refuse(const string &why, protobuf_result result = PROTOBUF_INVALID)
{
    throw Refusal{result, why};
}

void limit(int64_t count, int max, const char *what)
{
    if (count > max)
        refuse(StrCat("it has more than ", max, " ", what), PROTOBUF_TOO_BIG);
}

// The list that a descriptor offers as `name(i)` and `name_count()`.
#define ALL(owner, name) collect((owner)->name##_count(), [&](int at) { return (owner)->name(at); })
template <class Get> auto collect(int count, Get get)
{
    vector<decltype(get(0))> items(count);
    for (int i = 0; i < count; i++)
        items[i] = get(i);
    return items;
}

// ---- The wire format ----

struct Value {
    uint64_t bits;     // of a number
    string_view bytes; // of anything else
};

struct Member {
    const Field *field; // null if the type has no field with this number and wire type
    vector<Value> values;
    string merged; // the parts of a message that occurs twice
};

using Members = std::map<int, Member>;

Value value_read(io::CodedInputStream &in, string_view data, uint32_t tag)
{
    Wire::WireType wire = Wire::GetTagWireType(tag);
    int start = in.CurrentPosition(), len = 0;
    uint64_t bits = 0;
    uint32_t half = 0;
    if ((wire == Wire::WIRETYPE_VARINT && in.ReadVarint64(&bits)) ||
        (wire == Wire::WIRETYPE_FIXED64 && in.ReadLittleEndian64(&bits)) ||
        (wire == Wire::WIRETYPE_FIXED32 && in.ReadLittleEndian32(&half)))
        return {bits | half, {}};
    if (wire == Wire::WIRETYPE_LENGTH_DELIMITED && in.ReadVarintSizeAsInt(&len) && in.Skip(len))
        return {0, data.substr(in.CurrentPosition() - len, len)};
    if (wire == Wire::WIRETYPE_START_GROUP && Wire::SkipField(&in, tag))
        return {0, data.substr(start, in.CurrentPosition() - start - io::CodedOutputStream::VarintSize32(tag))};
    refuse(StrCat("field number ", Wire::GetTagFieldNumber(tag), " is cut short or damaged"));
}

io::CodedInputStream stream_open(string_view data)
{
    return io::CodedInputStream(reinterpret_cast<const uint8_t *>(data.data()), int(data.size()));
}

// Splits encoded messages into fields. Unlike DynamicMessage, it needs no memory for the fields that are absent.
struct Splitter {
    int64_t count = 0;

    void add(Member &member, Value value)
    {
        const Field *field = member.field;
        if (!field->is_repeated() && field->message_type() && !member.values.empty()) {
            size_t before = member.merged.size();
            if (!before)
                member.merged = string(member.values[0].bytes);
            value.bytes = member.merged.append(value.bytes);
            count += (member.merged.size() - before) / sizeof value;
        }
        limit(++count, VALUES_MAX, "values");
        if (!field->is_repeated())
            member.values.clear();
        if (field->is_repeated() || field->has_presence() || value.bits || !value.bytes.empty())
            member.values.push_back(value);
    }

    // The fields by number. An unknown one appears under its negative number, and only the first does.
    Members split(const Descriptor *type, string_view data, int depth)
    {
        limit(depth, VALUE_DEPTH_MAX, "levels of nesting");
        Members members;
        std::map<const OneofDescriptor *, int> chosen;
        for (auto in = stream_open(data); size_t(in.CurrentPosition()) < data.size();) {
            uint32_t tag = in.ReadTag();
            int number = Wire::GetTagFieldNumber(tag);
            if (!number)
                refuse("a field of " + type->full_name() + " has no number");
            Value value = value_read(in, data, tag);
            const Field *field = type->FindFieldByNumber(number);
            field = field ? field : type->file()->pool()->FindExtensionByNumber(type, number);
            uint32_t expected =
                field ? Wire::MakeTag(number, Wire::WireTypeForFieldType(Wire::FieldType(field->type()))) : 0;
            bool is_packed = field && field->is_packable() && Wire::GetTagWireType(tag) == Wire::WIRETYPE_LENGTH_DELIMITED;
            if (!field || (tag != expected && !is_packed)) {
                if (members.empty() || members.begin()->first > 0)
                    members[-number] = {};
                continue;
            }
            if (auto oneof = field->containing_oneof(); oneof && chosen[oneof] != number)
                members.erase(std::exchange(chosen[oneof], number));
            Member &member = members[number];
            member.field = field;
            if (!is_packed)
                add(member, value);
            for (auto items = stream_open(value.bytes); is_packed && size_t(items.CurrentPosition()) < value.bytes.size();)
                add(member, value_read(items, value.bytes, expected));
        }
        return members;
    }
};

bool is_utf8(string_view text)
{
    return internal::IsStructurallyValidUTF8(text.data(), int(text.size()));
}

string quote(const string &text)
{
    return '"' + (is_utf8(text) ? strings::Utf8SafeCEscape(text) : CEscape(text)) + '"';
}

// A value that is no message, as a .proto file spells it.
string value_text(const Field *field, Value value)
{
    uint64_t bits = value.bits;
    switch (field->cpp_type()) {
    case Field::CPPTYPE_INT32:
        return to_string(field->type() == Field::TYPE_SINT32 ? Wire::ZigZagDecode32(uint32_t(bits)) : int32_t(bits));
    case Field::CPPTYPE_INT64:
        return to_string(field->type() == Field::TYPE_SINT64 ? Wire::ZigZagDecode64(bits) : int64_t(bits));
    case Field::CPPTYPE_UINT32: return to_string(uint32_t(bits));
    case Field::CPPTYPE_UINT64: return to_string(bits);
    case Field::CPPTYPE_FLOAT: return SimpleFtoa(Wire::DecodeFloat(uint32_t(bits)));
    case Field::CPPTYPE_DOUBLE: return SimpleDtoa(Wire::DecodeDouble(bits));
    case Field::CPPTYPE_BOOL: return bits ? "true" : "false";
    case Field::CPPTYPE_ENUM: {
        auto named = field->enum_type()->FindValueByNumber(int32_t(bits));
        return named ? named->name() : to_string(int32_t(bits));
    }
    default: return quote(string(value.bytes));
    }
}

// ---- Reading a schema ----

constexpr struct {
    const char *name, *text;
} IMPORTS[] = {
#include "schema/formats/protobuf/imports.def"
};
constexpr char DESCRIPTOR_FILE[] = "google/protobuf/descriptor.proto", META_FILE[] = "confluent/meta.proto";
// The standard options of a field that are newer than libprotobuf 3.21.
constexpr char NEWER_OPTIONS[] = R"(message FieldOptions {
    optional bool debug_redact = 16; optional OptionRetention retention = 17; repeated OptionTargetType targets = 19;
    enum OptionRetention { RETENTION_UNKNOWN = 0; RETENTION_RUNTIME = 1; RETENTION_SOURCE = 2; }
    enum OptionTargetType { TARGET_TYPE_UNKNOWN = 0; TARGET_TYPE_FILE = 1; TARGET_TYPE_EXTENSION_RANGE = 2;
        TARGET_TYPE_MESSAGE = 3; TARGET_TYPE_FIELD = 4; TARGET_TYPE_ONEOF = 5; TARGET_TYPE_ENUM = 6;
        TARGET_TYPE_ENUM_ENTRY = 7; TARGET_TYPE_SERVICE = 8; TARGET_TYPE_METHOD = 9; } })";

using Pool = std::unique_ptr<DescriptorPool>;

struct Schema {
    Pool pool = std::make_unique<DescriptorPool>();
    const FileDescriptor *file = nullptr;
    std::set<string> spelled_entries; // the messages whose text has `option map_entry`
    string canonical, normalized;
};

// Stops at the first error, because the parser's recovery can nest deeper than the text does.
struct SyntaxErrors : io::ErrorCollector {
    void AddError(int line, int column, const string &message) override
    {
        refuse(StrCat("line ", line + 1, ", column ", column + 1, ": ", message));
    }
};

struct Tokens {
    SyntaxErrors errors;
    io::ArrayInputStream input;
    io::Tokenizer tokenizer{&input, &errors};
    explicit Tokens(string_view text) : input(text.data(), int(text.size()))
    {
    }
};

const FileDescriptor *pool_build(Pool &pool, const FileDescriptorProto &proto)
{
    struct : DescriptorPool::ErrorCollector {
        string first;
        void AddError(const string &, const string &element, const Message *, ErrorLocation, const string &message) override
        {
            if (first.empty())
                first = element + ": " + message;
        }
    } errors;
    // If one of the library's checks throws, the pool must leak, because its destructor would abort the process.
    DescriptorPool *busy = pool.release();
    const FileDescriptor *file = busy->BuildFileCollectingErrors(proto, &errors);
    pool.reset(busy);
    if (!file)
        refuse(errors.first);
    return file;
}

// Calls `visit` with a part of a descriptor and its full name, and then with each part inside it.
template <class Visit> void parts_visit(Message &part, string name, const Visit &visit)
{
    const Reflection *reflection = part.GetReflection();
    const Field *own =
        part.GetDescriptor()->FindFieldByName(dynamic_cast<FileDescriptorProto *>(&part) ? "package" : "name");
    if (own && !own->is_repeated())
        name += (name.empty() ? "" : ".") + reflection->GetString(part, own);
    limit(name.size(), NAME_BYTES_MAX, "bytes in a full name");
    visit(part, name);
    vector<const Field *> fields;
    reflection->ListFields(part, &fields);
    for (const Field *field : fields) {
        if (field->message_type() && !field->is_repeated())
            parts_visit(*reflection->MutableMessage(&part, field), name, visit);
        for (int i = 0; field->message_type() && field->is_repeated() && i < reflection->FieldSize(part, field); i++)
            parts_visit(*reflection->MutableRepeatedMessage(&part, field, i), name, visit);
    }
}

// The field for options that are still text, if `part` is a list of options.
const Field *options_find_pending(const Message &part)
{
    return part.GetDescriptor()->FindFieldByName("uninterpreted_option");
}

void options_remove_custom(Message &part, const string &)
{
    const Field *pending = options_find_pending(part);
    const Reflection *reflection = part.GetReflection();
    for (int count = pending ? reflection->FieldSize(part, pending) : 0, i = count - 1; i >= 0; i--) {
        auto &name = static_cast<const UninterpretedOption &>(reflection->GetRepeatedMessage(part, pending, i)).name(0);
        if (name.is_extension() || !part.GetDescriptor()->FindFieldByName(name.name_part())) {
            reflection->SwapElements(&part, pending, i, --count);
            reflection->RemoveLast(&part, pending);
        }
    }
}

// Refuses what the library accepts in a schema, but crashes on or garbles in the value of an option.
void part_check(const DescriptorPool &pool, Message &part, const string &name)
{
    if (auto field = dynamic_cast<FieldDescriptorProto *>(&part);
        field && (field->has_extendee() || field->type() == field->TYPE_GROUP))
        if (auto type = pool.FindMessageTypeByName(StripPrefixString(field->type_name(), "."));
            type && type->options().map_entry())
            refuse(name + ": an extension or a group cannot be a map");
    if (auto field = dynamic_cast<FieldOptions *>(&part); field && field->weak())
        refuse(name + ": the option weak is not supported", PROTOBUF_UNSUPPORTED);
    if (auto type = dynamic_cast<MessageOptions *>(&part); type && type->message_set_wire_format())
        refuse(name + ": the option message_set_wire_format is not supported", PROTOBUF_UNSUPPORTED);
}

struct Loader {
    const ox_format_source &source;
    Schema &schema;
    Pool strict = std::make_unique<DescriptorPool>();
    std::set<string> begun{};
    int64_t tokens = 0, messages = 0, imports = 0, steps = 0, fields = 0;
    int64_t widest = 21, most_required = 2; // fields in one message; descriptor.proto has so many

    struct Block {
        char closer;
        std::map<string, int64_t> optionals{}; // how many optional fields have each name
    };

    // Checks the limits of a text, and returns its tokens with a space between them.
    string scan(string_view text)
    {
        string joined;
        vector<Block> open{{0}};
        size_t name_bytes = 0, ranges = 0;
        bool is_optional = false;
        for (Tokens in(text); in.tokenizer.Next();) {
            const string &token = in.tokenizer.current().text, &previous = in.tokenizer.previous().text;
            if (token == "{" || token == "<")
                open.push_back({token == "{" ? '}' : '>'});
            else if (open.size() > 1 && token[0] == open.back().closer)
                open.pop_back();
            name_bytes = token == "." || previous == "." ? name_bytes : 0;
            name_bytes += token[0] == '"' || token[0] == '\'' ? 0 : token.size();
            // The parser copies the options of `extensions 1, 2, 3 [...]`, which may be most of the text, to each range.
            tokens += token == "[" && ranges ? (ranges - 1) * text.size() / 2 : 0;
            bool is_range = token == "," || token == "to" || token == "max" || ascii_isdigit(token[0]);
            ranges = ranges && is_range ? ranges + (token == ",") : token == "extensions";
            // It needs cubic time to name the hidden oneofs of optional fields that have the same name.
            if (token == "=" && is_optional)
                steps += NAME_BYTES_MAX * open.back().optionals[previous]++;
            is_optional = token == "optional" || (is_optional && token != "=");
            limit(tokens += 1 + open.size() / 8, TOKENS_MAX, "tokens");
            limit(open.size() - 1, DEPTH_MAX, "levels of nesting");
            limit(name_bytes, NAME_BYTES_MAX, "bytes in a full name");
            limit(steps, STEPS_MAX, "combinations of ranges, options and fields to check");
            joined.append(joined.empty() ? "" : " ").append(token);
        }
        return joined;
    }

    // Checks the limits of an encoded descriptor, in which two bytes can become an object of some hundred.
    void scan(Splitter &splitter, const Descriptor *type, string_view data, int depth)
    {
        limit(depth, DEPTH_MAX + 4, "levels of nesting"); // a field, its options, one of them and its name
        for (auto &[number, member] : splitter.split(type, data, depth)) {
            limit(tokens += member.values.size(), TOKENS_MAX, "tokens");
            for (Value value : member.values)
                if (member.field->message_type())
                    scan(splitter, member.field->message_type(), value.bytes, depth + 1);
        }
    }

    FileDescriptorProto read(string_view text)
    {
        FileDescriptorProto proto;
        string bytes;
        if (text.find_first_of(" ;{") == text.npos && Base64Unescape(string(text), &bytes)) {
            Splitter splitter;
            limit(bytes.size(), VALUES_MAX, "bytes in a descriptor");
            scan(splitter, proto.GetDescriptor(), bytes, 0);
            if (bytes.empty() || !proto.ParseFromString(bytes))
                refuse("it is neither the text of a .proto file nor a descriptor in base64");
        } else if (HasPrefixString(scan(text), "edition =")) {
            proto.set_syntax("editions");
        } else {
            Tokens in(text);
            compiler::Parser parser;
            parser.RecordErrorsTo(&in.errors);
            if (!parser.Parse(&in.tokenizer, &proto))
                refuse("it is not the text of a .proto file");
        }
        if (proto.syntax() == "editions")
            refuse("Protobuf editions are not supported; use the syntax proto2 or proto3", PROTOBUF_UNSUPPORTED);
        delete proto.release_source_code_info();
        return proto;
    }

    // The library's own files need no checks.
    void load_standard(const FileDescriptor *file)
    {
        FileDescriptorProto proto;
        file->CopyTo(&proto);
        for (auto &type : *proto.mutable_message_type())
            if (type.name() == "FieldOptions" && !FieldOptions::descriptor()->FindFieldByName("debug_redact"))
                type.MergeFrom(read(NEWER_OPTIONS).message_type(0));
        for (const string &dependency : proto.dependency())
            load_import(dependency);
        pool_build(strict, proto);
        pool_build(schema.pool, proto);
    }

    FileDescriptorProto read_import(const string &name)
    {
        for (size_t i = source.count; i-- > 0;)
            if (source.references[i].name && name == source.references[i].name)
                return read({source.references[i].text, source.references[i].len});
        for (auto &known : IMPORTS)
            if (name == known.name)
                return read(string("syntax = 'proto3';") + known.text);
        refuse("no reference has this name; register the file, and add it to the schema's references");
    }

    void load_import(const string &name)
    {
        limit(++imports, IMPORTS_MAX, "imports");
        limit(name.size(), NAME_BYTES_MAX, "bytes in the name of an import");
        if (schema.pool->FindFileByName(name))
            return;
        try {
            if (!begun.insert(name).second)
                refuse("the imports form a cycle");
            if (auto standard = DescriptorPool::generated_pool()->FindFileByName(name))
                return load_standard(standard);
            load(name, read_import(name));
        } catch (Refusal &refusal) {
            if (!HasPrefixString(refusal.why, "import "))
                refusal.why = "import " + quote(name) + ": " + refusal.why;
            throw;
        }
    }

    struct Needs {
        bool options, meta;
        int64_t objects;                     // at least the number of messages in the values of options
        int64_t path_bytes, most_path_bytes; // of the paths to those messages: in all options, and in one
    };

    void weigh_option(UninterpretedOption &option, const string &owner, Needs &needs)
    {
        if (option.name().empty())
            refuse(owner + " has an option without a name");
        limit(option.name_size(), DEPTH_MAX, "levels of nesting");
        for (auto &part : option.name())
            limit(part.name_part().size(), NAME_BYTES_MAX, "bytes in a full name");
        string name = StripPrefixString(option.name(0).name_part(), ".");
        needs.meta |= HasPrefixString(name, "confluent.") && HasSuffixString(name, "_meta");
        // `(google.protobuf.FieldOptions.weak)` would set a standard option that the strict pool has not seen.
        if (name.find("Options.") != name.npos &&
            DescriptorPool::generated_pool()->FindFieldByName(
                "google.protobuf." + StripPrefixString(StripPrefixString(name, "google."), "protobuf.")))
            refuse(owner + ": write the standard option " + name + " without its type and parentheses");
        if (name == "map_entry")
            schema.spelled_entries.insert(owner);
        if (option.has_aggregate_value()) {
            option.set_aggregate_value(scan(option.aggregate_value()));
            const string &text = option.aggregate_value();
            int64_t objects = 1 + std::count_if(text.begin(), text.end(), [](char c) { return c == '{' || c == '<'; });
            int64_t bytes = objects * std::min<int64_t>(NAME_BYTES_MAX + text.size(), NAME_BYTES_MAX * DEPTH_MAX);
            needs.objects += objects;
            needs.path_bytes += bytes;
            needs.most_path_bytes = std::max(needs.most_path_bytes, bytes);
        }
    }

    // Counts the work that grows faster than the input: the library compares ranges and options in pairs.
    void weigh(Message &part, const string &name, Needs &needs)
    {
        if (auto type = dynamic_cast<DescriptorProto *>(&part)) {
            int64_t ranges = type->reserved_range_size() + type->extension_range_size();
            steps += ranges * (ranges + type->field_size());
            fields += type->field_size();
            widest = std::max<int64_t>(widest, type->field_size());
            auto is_required = [](auto &f) { return f.label() == FieldDescriptorProto::LABEL_REQUIRED; };
            most_required =
                std::max<int64_t>(most_required, std::count_if(type->field().begin(), type->field().end(), is_required));
            limit(++messages, MESSAGES_MAX, "messages");
        } else if (auto values = dynamic_cast<EnumDescriptorProto *>(&part)) {
            steps += int64_t(values->reserved_range_size()) * (values->reserved_range_size() + values->value_size());
        } else if (auto field = dynamic_cast<FieldDescriptorProto *>(&part)) {
            limit(std::max(field->type_name().size(), field->extendee().size()), NAME_BYTES_MAX, "bytes in a full name");
        } else if (auto option = dynamic_cast<UninterpretedOption *>(&part)) {
            weigh_option(*option, name, needs);
        } else if (const Field *pending = options_find_pending(part)) {
            int64_t count = part.GetReflection()->FieldSize(part, pending);
            steps += count * count;
            needs.options = true;
        }
    }

    // Confluent's registry accepts options that no import defines. A pool that does so accepts unknown types too, so
    // a strict pool first checks the file without its custom options.
    const FileDescriptor *load(const string &name, FileDescriptorProto proto)
    {
        Needs needs{};
        proto.set_name(name);
        parts_visit(proto, "", [&](Message &part, const string &full_name) { weigh(part, full_name, needs); });
        for (const string &dependency : proto.dependency())
            load_import(dependency);
        // Some clients register descriptor.proto itself. No other file may redefine the standard options.
        bool is_standard = !begun.count(name) && proto.package() == "google.protobuf" && !needs.objects;
        if (needs.options && !is_standard)
            load_import(DESCRIPTOR_FILE);
        if (needs.meta && !std::count(proto.dependency().begin(), proto.dependency().end(), META_FILE) &&
            (begun.count(META_FILE) || !strict->FindMessageTypeByName("confluent.Meta")))
            load_import(*proto.add_dependency() = META_FILE);
        steps += needs.objects ? needs.objects * widest + fields : 0;
        // An error lists the path of each required field that an option lacks. Allow 16 MB at once, and 500 MB in all.
        steps += most_required * std::max(needs.most_path_bytes / 8, needs.path_bytes / 256);
        limit(steps, STEPS_MAX, "combinations of ranges, options and fields to check");
        FileDescriptorProto plain = proto;
        parts_visit(plain, "", options_remove_custom);
        FileDescriptorProto checked;
        pool_build(strict, plain)->CopyTo(&checked);
        parts_visit(checked, "", [&](Message &part, const string &full_name) { part_check(*strict, part, full_name); });
        return pool_build(schema.pool, proto);
    }
};

// ---- Printing ----

bool is_entry(const Descriptor *type)
{
    return type->options().map_entry();
}

bool is_group(const Field *field)
{
    return field->type() == Field::TYPE_GROUP;
}

string field_type(const Field *field)
{
    if (field->is_map())
        return "map<" + field_type(field->message_type()->field(0)) + ", " + field_type(field->message_type()->field(1)) + ">";
    if (field->message_type())
        return "." + field->message_type()->full_name();
    return field->enum_type() ? "." + field->enum_type()->full_name() : field->type_name();
}

string field_label(const Field *field)
{
    return field->is_repeated()            ? "repeated "
           : field->is_required()          ? "required "
           : field->has_optional_keyword() ? "optional "
                                           : "";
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

string option_undefined_text(const UninterpretedOption &option)
{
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
            string name = depth && is_group(field) ? field->message_type()->name() : field->name();
            if (field->is_extension())
                name = depth ? "[" + field->full_name() + "]" : "(" + field->full_name() + ")";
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
        for (const string &name : ALL(type, reserved_name))
            items.emplace_back(INT64_MAX, "reserved " + quote(name));
        lines(items);
    }

    void enumeration(const EnumDescriptor *type)
    {
        enter("enum " + type->name(), type->options());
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
            message("message " + type->name(), type);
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
        string tail = StrCat(" = ", field->number(), brackets(field->options(), options));
        const Descriptor *type = field->message_type();
        bool declares = (is_group(field) || field->is_map()) && scope.inlined.count(type);
        scope.declared += declares;
        if (is_group(field))
            message(field_label(field) + "group " + type->name() + tail, type);
        else if (field->is_map() && !declares)
            line("repeated ." + type->full_name() + " " + field->name() + tail + ";");
        else
            line((declares ? "" : field_label(field)) + field_type(field) + " " + field->name() + tail + ";");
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
                enter("oneof " + oneof->name(), oneof->options());
            else if (first->is_extension())
                enter("extend ." + first->containing_type()->full_name(), OneofOptions());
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
            refuse("the group " + type->full_name() + " is declared twice");
        enter(head, type->options());
        reserved(type, -1, Field::kMaxNumber);
        for (auto numbers : ALL(type, extension_range))
            line("extensions " + range(numbers->start, int64_t(numbers->end) - 1, Field::kMaxNumber) +
                 (numbers->options_ ? brackets(*numbers->options_) : "") + ";");
        members(type, ALL(type, field), {ALL(type, nested_type)});
        leave();
    }

    void service(const ServiceDescriptor *service)
    {
        enter("service " + service->name(), service->options());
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
        line("syntax = " + quote(FileDescriptor::SyntaxName(file->syntax())) + ";");
        if (!file->package().empty())
            line("package " + file->package() + ";");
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

// ---- Compatibility ----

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
    return StripPrefixString(type->full_name(), type->file()->package() + ".");
}

// In each function, `r` belongs to the reader's schema and `w` to the writer's. A reason ends in Confluent's name for it.
struct Comparison {
    vector<string> reasons;
    std::set<std::pair<const Descriptor *, const Descriptor *>> seen;
    vector<std::pair<const Descriptor *, const Descriptor *>> queue;

    void object(const string &what, const string &why, const char *code)
    {
        if (reasons.size() < REASONS_MAX)
            reasons.push_back(StrCat(what, ": ", why, " (", code, ")"));
    }

    void differ(const string &what, const string &r, const string &w, const char *code)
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

    void fields(const string &name, const Field *r, const Field *w)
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
        else if (field_class(r) != Field::TYPE_STRING && r->label() != w->label() && !field_label(r).empty() &&
                 !field_label(w).empty())
            differ(name, field_label(r) + field_type(r), field_label(w) + field_type(w), "FIELD_NUMERIC_LABEL_CHANGED");
        if (code)
            differ(name, field_type(r), field_type(w), code);
    }

    void oneof(const OneofDescriptor *r, const Descriptor *w)
    {
        int moved = 0, stayed = 0;
        for (auto field : ALL(r, field))
            if (auto written = w->FindFieldByNumber(field->number()))
                (written->real_containing_oneof() ? stayed : moved)++;
        if (moved && moved + stayed > 1)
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

// ---- Records as JSON ----

string base64(const string &bytes)
{
    string text;
    Base64Escape(bytes, &text);
    return text;
}

struct Decoder {
    string out;
    Splitter splitter;

    void add(string_view text)
    {
        limit(out.size() + text.size(), OX_FORMAT_DECODED_BYTES_MAX, "bytes as JSON");
        out += text;
    }

    void separate()
    {
        add(out.back() == '{' || out.back() == '[' ? "" : ",");
    }

    void text(string_view text)
    {
        if (!is_utf8(text))
            refuse("a string is not valid UTF-8");
        add("\"");
        for (char c : text)
            add(c == '"' || c == '\\' ? string{'\\', c}
                : c == '\n'           ? "\\n"
                : uint8_t(c) < ' '    ? StrCat("\\u", strings::Hex(c, strings::ZERO_PAD_4))
                                      : string{c});
        add("\"");
    }

    void value(const Field *field, Value value, int depth)
    {
        if (field->message_type())
            return message(field->message_type(), value.bytes, depth + 1);
        if (field->cpp_type() == Field::CPPTYPE_STRING)
            return field->type() == Field::TYPE_BYTES ? text(base64(string(value.bytes))) : text(value.bytes);
        string word = value_text(field, value);
        if (field->enum_type() && field->enum_type()->FindValueByName(word))
            return field->enum_type()->full_name() == "google.protobuf.NullValue" ? add("null") : text(word);
        if (word == "nan" || word == "inf" || word == "-inf")
            return text(word == "nan" ? "NaN" : word == "inf" ? "Infinity" : "-Infinity");
        field->cpp_type() == Field::CPPTYPE_INT64 || field->cpp_type() == Field::CPPTYPE_UINT64 ? text(word) : add(word);
    }

    static Value only(const Member &member)
    {
        return member.values.empty() ? Value{} : member.values[0];
    }

    void entry(const Descriptor *type, string_view data, int depth)
    {
        Members members = splitter.split(type, data, depth);
        Value key = only(members[1]);
        text(type->field(0)->type() == Field::TYPE_STRING ? string(key.bytes) : value_text(type->field(0), key));
        add(":");
        value(type->field(1), only(members[2]), depth);
    }

    void values(const Field *field, const Member &member, int depth)
    {
        if (!field->is_repeated())
            return value(field, only(member), depth);
        add(field->is_map() ? "{" : "[");
        for (Value each : member.values) {
            separate();
            field->is_map() ? entry(field->message_type(), each.bytes, depth) : value(field, each, depth);
        }
        add(field->is_map() ? "}" : "]");
    }

    // Returns false if the message has no notation of its own, or a value that the notation cannot express.
    bool well_known(const Descriptor *type, Members &members, int depth)
    {
        using Time = util::TimeUtil;
        const string &file = type->file()->name();
        if (file == "google/protobuf/wrappers.proto" || file == "google/protobuf/struct.proto") {
            const Field *field =
                members.empty() || !members.rbegin()->second.field ? type->field(0) : members.rbegin()->second.field;
            values(field, members[field->number()], depth);
            return true;
        }
        bool is_time = file == "google/protobuf/timestamp.proto";
        if (!is_time && file != "google/protobuf/duration.proto")
            return false;
        auto seconds = int64_t(only(members[1]).bits), nanos = int64_t(only(members[2]).bits);
        if (seconds < Time::kTimestampMinSeconds || seconds > Time::kTimestampMaxSeconds || nanos <= -std::nano::den ||
            nanos >= std::nano::den)
            return false;
        Duration span = Time::SecondsToDuration(seconds) + Time::NanosecondsToDuration(nanos);
        text(is_time ? Time::ToString(Time::GetEpoch() + span) : Time::ToString(span));
        return true;
    }

    void message(const Descriptor *type, string_view data, int depth)
    {
        Members members = splitter.split(type, data, depth);
        if (well_known(type, members, depth))
            return;
        add("{");
        for (auto &[number, member] : members) {
            if (member.values.empty())
                continue;
            separate();
            text(member.field->is_extension() ? "[" + member.field->full_name() + "]" : member.field->json_name());
            add(":");
            values(member.field, member, depth);
        }
        add("}");
    }
};

// Takes the message indexes off a record: a count and that many indexes, as zigzag varints. A count of 0 means [0].
const Descriptor *record_take_type(const FileDescriptor *file, string_view &data)
{
    auto in = stream_open(data);
    auto next = [&] {
        uint64_t bits = 0;
        if (!in.ReadVarint64(&bits) || bits % 2)
            refuse("the record does not begin with message indexes");
        return bits / 2;
    };
    const Descriptor *type = nullptr;
    for (uint64_t count = next(), i = 0; i < count || !type; i++) {
        uint64_t index = count ? next() : 0;
        auto types = type ? ALL(type, nested_type) : ALL(file, message_type);
        if (index < types.size() && is_entry(types[index])) // Node's client does not count the entries of maps
            types.erase(std::remove_if(types.begin(), types.end(), is_entry), types.end());
        if (index >= types.size())
            refuse(StrCat(type ? type->full_name() : "the schema", " has no message with the index ", index));
        type = types[index];
    }
    data.remove_prefix(in.CurrentPosition());
    return type;
}

// ---- Entry points ----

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
        sink_add(why, "libprotobuf refuses it: " + failure.message().substr(0, REASON_BYTES_MAX));
        return PROTOBUF_INVALID;
    }
}

std::unique_ptr<Schema> schema_new(const ox_format_source &source, string_view text)
{
    auto schema = std::make_unique<Schema>();
    schema->pool->AllowUnknownDependencies();
    Loader loader{source, *schema};
    schema->file = loader.load("default", loader.read(text));
    schema->canonical = Printer{*schema, false}.print();
    schema->normalized = Printer{*schema, true}.print();
    return schema;
}

void schema_check_indexes(const Schema &schema, const vector<const Descriptor *> &originals)
{
    for (auto type : originals) {
        const Descriptor *same = schema.pool->FindMessageTypeByName(type->full_name());
        if (!is_entry(type) && (!same || same->index() != type->index()))
            refuse("the message " + type->full_name() + " cannot keep its index; declare groups as messages",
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
    sink_add(out, base64(proto.SerializePartialAsString()));
}

bool plugin_can_read(const void *reader, const void *writer, protobuf_sink why)
{
    Comparison comparison;
    comparison.files(static_cast<const Schema *>(reader)->file, static_cast<const Schema *>(writer)->file);
    sink_add(why, Join(comparison.reasons, "\n"));
    return comparison.reasons.empty();
}

protobuf_result plugin_decode(const void *schema, const void *data, size_t len, protobuf_sink json, protobuf_sink why)
{
    return guard(why, [&] {
        limit(len, OX_FORMAT_SOURCE_BYTES_MAX, "bytes");
        string_view record(static_cast<const char *>(data), len);
        const Descriptor *type = record_take_type(static_cast<const Schema *>(schema)->file, record);
        Decoder decoder;
        decoder.message(type, record, 0);
        sink_add(json, decoder.out);
    });
}

__attribute__((constructor)) void plugin_silence_library()
{
    SetLogHandler(nullptr);
}
} // namespace

extern const protobuf_plugin plugin __asm__(PROTOBUF_PLUGIN_SYMBOL);
const protobuf_plugin plugin = {plugin_parse, plugin_free, plugin_print, plugin_can_read, plugin_decode};
