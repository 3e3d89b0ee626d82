// encode.cc - turns the JSON of decode.cc into a record. Keys are compared by their bytes, so it writes what the
// clients write: fields in the order of their numbers, and no defaults.
#include <charconv>

#include "schema/formats/protobuf/plugin_int.h"

namespace oxbow {
using Json = protobuf_json;

string varint(uint64_t bits)
{
    uint8_t bytes[10];
    return string(bytes, io::CodedOutputStream::WriteVarint64ToArray(bits, bytes));
}

template <class Number> bool number_parse(string_view text, Number &ret)
{
    auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), ret);
    return error == std::errc() && end == text.data() + text.size();
}

struct Encoder {
    const Schema &schema;
    vector<string> path = {};
    int64_t steps = 0;

    [[noreturn]] void fail(const string &cause) const
    {
        refuse(StrCat("at ", path.empty() ? "the top" : "/" + Join(path, "/"), ": ", cause));
    }

    [[noreturn]] void expect(const string &what, const Json &json) const
    {
        string_view start = text(json).substr(0, 60);
        fail(StrCat("expected ", what, ", but found ", json.kind == PROTOBUF_STRING ? quote(start) : string(start)));
    }

    static string_view text(const Json &json)
    {
        return {json.text, json.len};
    }

    template <class Number> Number integer(const Field *field, const Json &json) const
    {
        string_view digits = text(json);
        size_t last = digits.find_last_not_of('0');
        if (json.kind == PROTOBUF_NUMBER && last != string::npos && digits[last] == '.')
            digits = digits.substr(0, last);
        Number number = 0;
        if (!number_parse(digits, number))
            expect("the type " + field_type(field), json);
        return number;
    }

    template <class Number> Number real(const Field *field, const Json &json) const
    {
        Number number = 0;
        if (!number_parse(text(json), number))
            expect("the type " + field_type(field), json);
        return number;
    }

    int32_t symbol(const Field *field, const Json &json)
    {
        auto type = field->enum_type();
        if (json.kind == PROTOBUF_NULL && type->full_name() == "google.protobuf.NullValue")
            return 0;
        if (json.kind == PROTOBUF_NUMBER) {
            auto number = integer<int32_t>(field, json);
            if (is_proto3(type->file()) || type->FindValueByNumber(number))
                return number;
        }
        limit(steps += type->value_count(), STEPS_MAX, "steps");
        vector<string> symbols;
        for (auto each : ALL(type, value))
            if (symbols.emplace_back(unmarked(each->name())) == text(json) && json.kind == PROTOBUF_STRING)
                return each->number();
        expect("one of " + Join(symbols, ", ").substr(0, 500), json);
    }

    uint64_t bits(const Field *field, const Json &json)
    {
        if (field->type() == Field::TYPE_SINT32)
            return Wire::ZigZagEncode32(integer<int32_t>(field, json));
        if (field->type() == Field::TYPE_SINT64)
            return Wire::ZigZagEncode64(integer<int64_t>(field, json));
        switch (field->cpp_type()) {
        case Field::CPPTYPE_INT32: return integer<int32_t>(field, json);
        case Field::CPPTYPE_INT64: return integer<int64_t>(field, json);
        case Field::CPPTYPE_UINT32: return integer<uint32_t>(field, json);
        case Field::CPPTYPE_UINT64: return integer<uint64_t>(field, json);
        case Field::CPPTYPE_FLOAT: return Wire::EncodeFloat(real<float>(field, json));
        case Field::CPPTYPE_DOUBLE: return Wire::EncodeDouble(real<double>(field, json));
        case Field::CPPTYPE_ENUM: return symbol(field, json);
        default: break;
        }
        if (text(json) != "true" && text(json) != "false")
            expect("true or false", json);
        return text(json) == "true";
    }

    string bytes(const Field *field, const Json &json) const
    {
        string given(text(json)), decoded;
        if (json.kind != PROTOBUF_STRING)
            expect("a string", json);
        if (field->type() == Field::TYPE_STRING)
            return given;
        std::replace(given.begin(), given.end(), '-', '+');
        std::replace(given.begin(), given.end(), '_', '/');
        if (!Base64Unescape(given, &decoded))
            expect("bytes in base64", json);
        return decoded;
    }

    static Wire::WireType wire_type(const Field *field)
    {
        return Wire::WireTypeForFieldType(Wire::FieldType(field->type()));
    }

    static string tag(const Field *field, Wire::WireType wire)
    {
        return varint(Wire::MakeTag(field->number(), wire));
    }

    static string delimited(const string &data)
    {
        return varint(data.size()) + data;
    }

    // What follows the tag.
    string value(const Field *field, const Json &json, int depth)
    {
        Wire::WireType wire = wire_type(field);
        if (wire == Wire::WIRETYPE_START_GROUP)
            return message(field->message_type(), json, depth + 1) + tag(field, Wire::WIRETYPE_END_GROUP);
        if (wire == Wire::WIRETYPE_LENGTH_DELIMITED)
            return delimited(field->message_type() ? message(field->message_type(), json, depth + 1) : bytes(field, json));
        if (wire == Wire::WIRETYPE_VARINT)
            return varint(bits(field, json));
        uint8_t fixed[8];
        uint8_t *end = io::CodedOutputStream::WriteLittleEndian64ToArray(bits(field, json), fixed);
        return string(fixed, wire == Wire::WIRETYPE_FIXED32 ? fixed + 4 : end);
    }

    string entry(const Descriptor *type, const Json &json, int depth)
    {
        Json key = {};
        key.kind = PROTOBUF_STRING;
        key.text = json.name;
        key.len = strlen(json.name);
        string out = tag(type->field(0), wire_type(type->field(0))) + value(type->field(0), key, depth);
        return delimited(out + tag(type->field(1), wire_type(type->field(1))) + value(type->field(1), json, depth));
    }

    string values(const Field *field, const Json &json, int depth)
    {
        string out, head = tag(field, wire_type(field));
        if (!field->is_repeated()) {
            out = value(field, json, depth);
            return field->has_presence() || out.find_first_not_of('\0') != string::npos ? head + out : "";
        }
        if (json.kind != (field->is_map() ? PROTOBUF_OBJECT : PROTOBUF_ARRAY))
            expect(field->is_map() ? "an object" : "an array", json);
        for (size_t i = 0; i < json.count; i++) {
            const Json &item = json.members[i];
            path.push_back(item.name ? item.name : to_string(i));
            out += field->is_packed() ? "" : head;
            out += item.name ? entry(field->message_type(), item, depth) : value(field, item, depth);
            path.pop_back();
        }
        return field->is_packed() && json.count ? tag(field, Wire::WIRETYPE_LENGTH_DELIMITED) + delimited(out) : out;
    }

    // The library's parser of durations accepts other texts in each release, and checks the range with an assertion.
    string duration(const Json &json) const
    {
        string_view all = text(json), number = all.substr(0, all.size() - 1);
        size_t point = std::min(number.find('.'), number.size());
        string fraction(number.substr(std::min(point + 1, number.size())));
        int64_t seconds = 0;
        uint32_t nanos = 0;
        if (!number_parse(number.substr(0, point), seconds) || all.back() != 's' || fraction.size() > 9 ||
            !number_parse(fraction.append(9 - fraction.size(), '0'), nanos) ||
            seconds < util::TimeUtil::kDurationMinSeconds || seconds > util::TimeUtil::kDurationMaxSeconds)
            expect("a duration such as \"1.5s\"", json);
        Duration span;
        span.set_seconds(seconds);
        span.set_nanos(all[0] == '-' ? -int32_t(nanos) : int32_t(nanos));
        return span.SerializeAsString();
    }

    string timestamp(const Json &json) const
    {
        Timestamp time;
        if (!json.is_time || json.seconds < util::TimeUtil::kTimestampMinSeconds ||
            json.seconds > util::TimeUtil::kTimestampMaxSeconds)
            expect("a time such as \"2026-01-31T08:00:00Z\"", json);
        time.set_seconds(json.seconds);
        time.set_nanos(json.nanos);
        return time.SerializeAsString();
    }

    static bool holds_null(const Field *field)
    {
        return !field->is_repeated() &&
               ((field->message_type() && field->message_type()->full_name() == "google.protobuf.Value") ||
                (field->enum_type() && field->enum_type()->full_name() == "google.protobuf.NullValue"));
    }

    string fields(const Descriptor *type, const Json &json, int depth)
    {
        std::map<int, string> encoded;
        std::set<const OneofDescriptor *> chosen;
        for (size_t i = 0; i < json.count; i++) {
            const Json &member = json.members[i];
            const Field *field = schema.find_field(type, member.name);
            if (!field)
                fail(StrCat(type->full_name(), " has no field '", member.name, "'"));
            if (member.kind == PROTOBUF_NULL && !holds_null(field))
                continue;
            path.emplace_back(member.name);
            if (!encoded.emplace(field->number(), values(field, member, depth)).second)
                fail("the field is given twice");
            if (auto oneof = field->containing_oneof(); oneof && !chosen.insert(oneof).second)
                fail(StrCat("another field of the oneof '", oneof->name(), "' is given too"));
            path.pop_back();
        }
        limit(steps += type->field_count(), STEPS_MAX, "steps");
        for (auto field : ALL(type, field))
            if (field->is_required() && !encoded.count(field->number()))
                fail(StrCat("the required field '", field->name(), "' is missing"));
        string out;
        for (auto &[number, data] : encoded)
            out += data;
        return out;
    }

    static bool is_type_url(const Json &member)
    {
        return strcmp(member.name, "@type") == 0;
    }

    // `json` has the member "@type".
    string any(const Descriptor *type, const Json &json, int depth)
    {
        vector<Json> members(json.members, json.members + json.count);
        auto at = std::find_if(members.begin(), members.end(), is_type_url);
        const Json url = *at;
        members.erase(at);
        const Descriptor *inner = url.kind == PROTOBUF_STRING ? schema.find_any_type(text(url)) : nullptr;
        if (!inner)
            expect("in \"@type\" the URL of a message that the schema has", url);
        Json content = json;
        content.members = members.data();
        content.count = members.size();
        if (has_own_notation(inner) && (members.size() != 1 || strcmp(members[0].name, "value") != 0))
            fail(StrCat("an Any with ", inner->full_name(), " has only \"@type\" and \"value\""));
        string data = message(inner, has_own_notation(inner) ? members[0] : content, depth + 1);
        string out = values(type->field(0), url, depth);
        return data.empty() ? out : out + tag(type->field(1), Wire::WIRETYPE_LENGTH_DELIMITED) + delimited(data);
    }

    string message(const Descriptor *type, const Json &json, int depth)
    {
        limit(depth, VALUE_DEPTH_MAX, "levels of nesting");
        string_view file = type->file()->name();
        if (file == "google/protobuf/wrappers.proto" || file == "google/protobuf/struct.proto")
            return values(type->field(type->name() == "Value" ? int(json.kind) : 0), json, depth);
        if (json.kind == PROTOBUF_OBJECT && is_any(type) && std::any_of(json.members, json.members + json.count, is_type_url))
            return any(type, json, depth);
        if (json.kind == PROTOBUF_OBJECT)
            return fields(type, json, depth);
        if (file == "google/protobuf/timestamp.proto")
            return timestamp(json);
        if (file == "google/protobuf/duration.proto")
            return duration(json);
        expect(StrCat("an object for ", type->full_name()), json);
    }
};

// Searches depth first, and leaves the message's indexes in `indexes`.
const Descriptor *type_find(const Schema &schema, const vector<const Descriptor *> &declared, const char *name,
                            vector<size_t> &indexes)
{
    indexes.push_back(0);
    for (auto type : schema.by_index(declared)) {
        string full = unmarked(type->full_name());
        if (!is_entry(type) && (!name || full == name || full == unmarked(schema.file->package()) + "." + name))
            return type;
        if (auto nested = type_find(schema, ALL(type, nested_type), name, indexes))
            return nested;
        indexes.back()++;
    }
    indexes.pop_back();
    return nullptr;
}

string schema_encode(const Schema &schema, const char *message_type, const protobuf_json &json)
{
    vector<size_t> indexes;
    const Descriptor *type = type_find(schema, ALL(schema.file, message_type), message_type, indexes);
    if (!type)
        refuse(message_type ? StrCat("the schema has no message '", message_type, "'") : "the schema has no message");
    if (indexes == vector<size_t>{0})
        indexes.clear();
    string out = varint(2 * indexes.size());
    for (size_t index : indexes)
        out += varint(2 * index);
    return out + Encoder{schema}.message(type, json, 0);
}
} // namespace oxbow
