// compat.h - one interface to libprotobuf 3.21 and to current releases, which use Abseil's strings and log.
// A descriptor's names are strings in the former and views in the latter, so join them with StrCat.
#ifndef SCHEMA_FORMATS_PROTOBUF_COMPAT_H
#define SCHEMA_FORMATS_PROTOBUF_COMPAT_H

#include <string_view>

#include <google/protobuf/descriptor.pb.h>

#define IS_PROTOBUF_3 (GOOGLE_PROTOBUF_VERSION < 4000000)

#if IS_PROTOBUF_3
#include <google/protobuf/stubs/strutil.h>

#define RecordError AddError

namespace oxbow {
using namespace google::protobuf;
using strings::Utf8SafeCEscape;
using ErrorText = const std::string &;

constexpr auto library_silence = [] { SetLogHandler(nullptr); };
constexpr auto is_utf8 = [](std::string_view s) { return internal::IsStructurallyValidUTF8(s.data(), int(s.size())); };
constexpr auto is_proto3 = [](auto file) { return file->syntax() == FileDescriptor::SYNTAX_PROTO3; };
constexpr auto extension_range_parts = [](auto r) { return std::tuple(r->start, r->end, r->options_); };

inline std::string base64(std::string_view bytes)
{
    std::string text;
    Base64Escape({bytes.data(), bytes.size()}, &text);
    return text;
}
} // namespace oxbow
#else
#include <absl/log/globals.h>
#include <absl/strings/escaping.h>
#include <absl/strings/str_join.h>
#include <absl/strings/strip.h>
#include <google/protobuf/descriptor_legacy.h>
#include <google/protobuf/io/strtod.h>
#include <utf8_validity.h>

namespace oxbow {
using namespace google::protobuf;
using absl::ascii_isalnum, absl::ascii_isdigit, absl::ascii_toupper, absl::Base64Unescape, absl::CEscape, absl::StrCat;
using absl::Utf8SafeCEscape, io::SimpleDtoa, io::SimpleFtoa;
using ErrorText = std::string_view;
struct FatalException : std::exception {}; // never thrown: in these releases, a failed check aborts the process

constexpr auto library_silence = [] { absl::SetMinLogLevel(absl::LogSeverityAtLeast::kFatal); };
constexpr auto is_utf8 = utf8_range::IsStructurallyValid;
constexpr auto is_proto3 = [](auto file) { return FileDescriptorLegacy(file).edition() == EDITION_PROTO3; };
constexpr auto extension_range_parts = [](auto r) {
    return std::tuple(r->start_number(), r->end_number(), &r->options());
};
constexpr auto base64 = [](std::string_view bytes) { return absl::Base64Escape(bytes); };
constexpr auto HasPrefixString = absl::StartsWith, HasSuffixString = absl::EndsWith;
constexpr auto StripPrefixString = [](auto &&s, auto &&prefix) { return std::string(absl::StripPrefix(s, prefix)); };
constexpr auto Join = [](auto &&parts, const char *separator) { return absl::StrJoin(parts, separator); };
} // namespace oxbow
#endif

#endif
