// parse.cc - reads a schema and its imports, and checks their limits before libprotobuf sees them.
#include "schema/formats/protobuf/plugin_int.h"

namespace oxbow {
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

// Stops at the first error, because the parser's recovery can nest deeper than the text does.
struct SyntaxErrors : io::ErrorCollector {
    void RecordError(int line, int column, ErrorText message) override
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

// With `ret_faulty`, an error returns null and the parts of `proto` that have one.
const FileDescriptor *pool_build(Pool &pool, const FileDescriptorProto &proto, std::set<const Message *> *ret_faulty = nullptr)
{
    struct : DescriptorPool::ErrorCollector {
        string first;
        std::set<const Message *> parts;
        void RecordError(ErrorText, ErrorText element, const Message *part, ErrorLocation, ErrorText message) override
        {
            parts.insert(part);
            if (first.empty())
                first = StrCat(element, ": ", message);
        }
    } errors;
    // If one of the library's checks throws, the pool must leak, because its destructor would abort the process.
    DescriptorPool *busy = pool.release();
    const FileDescriptor *file = busy->BuildFileCollectingErrors(proto, &errors);
    pool.reset(busy);
    if (!file && ret_faulty)
        *ret_faulty = errors.parts;
    else if (!file)
        refuse(errors.first);
    return file;
}

void parts_visit(Message &part, string name, const std::function<void(Message &, const string &)> &visit)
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

// Current releases drop an undefined option unless its name is in parentheses, so `other` is marked as `( other)`.
// They also decide which fields are maps before they interpret options, so map_entry is set here.
void options_adapt(Message &part, const string &)
{
    const Field *pending = options_find_pending(part);
    auto type = dynamic_cast<MessageOptions *>(&part);
    for (int i = pending ? part.GetReflection()->FieldSize(part, pending) : 0; i-- > 0;) {
        auto option = static_cast<UninterpretedOption *>(part.GetReflection()->MutableRepeatedMessage(&part, pending, i));
        auto name = option->mutable_name(0);
        if (!name->is_extension() && !part.GetDescriptor()->FindFieldByName(name->name_part())) {
            name->set_name_part(" " + name->name_part());
            name->set_is_extension(true);
        } else if (type && !name->is_extension() && name->name_part() == "map_entry" &&
                   (option->identifier_value() == "true" || option->identifier_value() == "false")) {
            type->set_map_entry(option->identifier_value() == "true");
            type->mutable_uninterpreted_option()->DeleteSubrange(i, 1);
        }
    }
}

// Confluent's registry does not compare an option with its definition. Clients act on its own ones, which must fit.
void option_make_undefined(Message &part)
{
    auto option = dynamic_cast<UninterpretedOption *>(&part);
    if (option && option->name(0).is_extension() &&
        !HasPrefixString(StripPrefixString(option->name(0).name_part(), "."), "confluent."))
        *option->mutable_name(0)->mutable_name_part() += mark(1);
}

// A build names only the first faulty option of each element. After a few, all custom options count as undefined.
const FileDescriptor *pool_build_leniently(Pool &pool, FileDescriptorProto &proto)
{
    for (int builds_left = 3; builds_left-- > 0;) {
        std::set<const Message *> faulty;
        if (auto file = pool_build(pool, proto, &faulty))
            return file;
        parts_visit(proto, "", [&](Message &part, const string &) {
            if (!builds_left || faulty.count(&part))
                option_make_undefined(part);
        });
    }
    return pool_build(pool, proto);
}

void options_unmark(Message &copy)
{
    parts_visit(copy, "", [](Message &part, const string &) {
        if (auto name = dynamic_cast<UninterpretedOption::NamePart *>(&part); name && name->name_part()[0] == ' ') {
            name->set_name_part(name->name_part().substr(1));
            name->set_is_extension(false);
        }
    });
}

// Refuses what the library accepts in a schema, but crashes on or garbles in the value of an option.
void part_check(const DescriptorPool &pool, Message &part, const string &name)
{
    if (auto field = dynamic_cast<FieldDescriptorProto *>(&part);
        field && (field->has_extendee() || field->type() == field->TYPE_GROUP))
        if (auto type = pool.FindMessageTypeByName(StripPrefixString(field->type_name(), "."));
            type && type->options().map_entry())
            refuse(name + ": an extension or a group cannot be a map");
    if (auto weak = part.GetDescriptor()->FindFieldByName("weak"); weak && part.GetReflection()->GetBool(part, weak))
        refuse(name + ": the option weak is not supported", PROTOBUF_UNSUPPORTED);
    if (auto type = dynamic_cast<MessageOptions *>(&part); type && type->message_set_wire_format())
        refuse(name + ": the option message_set_wire_format is not supported", PROTOBUF_UNSUPPORTED);
}

bool text_is_descriptor(string_view text, string &bytes)
{
    return text.find_first_of(" ;{") == text.npos && Base64Unescape(string(text), &bytes);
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
            joined.append(joined.empty() || previous == "-" ? "" : " ").append(token);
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
        if (text_is_descriptor(text, bytes)) {
            dialect_check(bytes);
            Splitter splitter;
            limit(bytes.size(), VALUES_MAX, "bytes in a descriptor");
            scan(splitter, proto.GetDescriptor(), bytes, 0);
            if (bytes.empty() || !proto.ParseFromString(bytes))
                refuse("it is neither the text of a .proto file nor a descriptor in base64");
        } else if (string adapted = dialect_adapt(text); HasPrefixString(scan(adapted), "edition =")) {
            proto.set_syntax("editions");
        } else {
            Tokens in(adapted);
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
        if (!source.is_stored)
            refuse("no reference has this name; register the file, and add it to the schema's references");
        schema.missing_imports.insert(name); // Confluent's registry allows that if only options come from it
        return {};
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
        dialect_adapt(proto);
        proto.set_name(name);
        parts_visit(proto, "", [&](Message &part, const string &full_name) { weigh(part, full_name, needs); });
        for (const string &dependency : proto.dependency())
            load_import(dependency);
        if (needs.options)
            load_import(DESCRIPTOR_FILE);
        if (needs.meta && !std::count(proto.dependency().begin(), proto.dependency().end(), META_FILE) &&
            (begun.count(META_FILE) || !strict->FindMessageTypeByName("confluent.Meta")))
            load_import(*proto.add_dependency() = META_FILE);
        steps += needs.objects ? needs.objects * widest + fields : 0;
        // An error lists the path of each required field that an option lacks. Allow 16 MB at once, and 500 MB in all.
        steps += most_required * std::max(needs.most_path_bytes / 8, needs.path_bytes / 256);
        limit(steps, STEPS_MAX, "combinations of ranges, options and fields to check");
        if (!IS_PROTOBUF_3)
            parts_visit(proto, "", options_adapt);
        FileDescriptorProto plain = proto;
        parts_visit(plain, "", options_remove_custom);
        FileDescriptorProto checked;
        pool_build(strict, plain)->CopyTo(&checked);
        parts_visit(checked, "", [&](Message &part, const string &full_name) { part_check(*strict, part, full_name); });
        return pool_build_leniently(schema.pool, proto);
    }
};

void schema_parse(Schema &schema, const ox_format_source &source, string_view text)
{
    schema.pool->AllowUnknownDependencies();
    Loader loader{source, schema};
    FileDescriptorProto proto = loader.read(text);
    string bytes;
    schema.is_stored = source.is_stored;
    schema.is_descriptor = text_is_descriptor(text, bytes);
    bool may_be_java = !schema.is_descriptor || proto.name() == "default"; // other clients send the file's real name
    if (source.counting == OX_FORMAT_COUNTS_NONE || (source.counting == OX_FORMAT_COUNTS_NORMALIZED && may_be_java))
        schema.counted_entries = Schema::NONE;
    schema.file = loader.load("default", std::move(proto));
}
} // namespace oxbow
