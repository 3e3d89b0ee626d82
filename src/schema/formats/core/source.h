// source.h - what a caller gives to a parser or a printer, and the limits that all formats share.
#ifndef SCHEMA_FORMATS_CORE_SOURCE_H
#define SCHEMA_FORMATS_CORE_SOURCE_H

#include <stdbool.h>
#include <stddef.h>

enum {
    OX_FORMAT_SOURCE_BYTES_MAX = 4 << 20,  // a schema and all its references together
    OX_FORMAT_REFERENCES_MAX = 1000,       // direct and indirect
    OX_FORMAT_DECODED_BYTES_MAX = 1 << 20, // the JSON of one record
};

enum ox_format { OX_FORMAT_AVRO, OX_FORMAT_JSON, OX_FORMAT_PROTOBUF };

struct ox_format_text {
    const char *name; // as the referrer calls it; the root's may be NULL
    const char *text; // needs no terminator
    size_t len;
};

struct ox_format_source {
    enum ox_format format;
    struct ox_format_text root;              // Protobuf: text, or a descriptor in base64
    const struct ox_format_text *references; // direct and indirect ones, each after those that it needs
    size_t count;
    bool is_stored; // a registry has accepted it already, so only faults that make it unusable are errors
    bool is_plain;  // Avro: its records follow the specification alone, as Pulsar's do, and not Confluent's serializers
};

enum ox_format_style {
    OX_FORMAT_CANONICAL,  // what the registry stores; equal for the same schema in another layout
    OX_FORMAT_NORMALIZED, // also equal if only an order without meaning differs
    OX_FORMAT_SERIALIZED, // Protobuf's descriptor in base64; other formats give the canonical text
    OX_FORMAT_RESOLVED,   // Avro's canonical text with the referenced types inlined
};

#endif
