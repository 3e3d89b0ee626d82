ox_module(NAME schema/formats LEVEL 2
    USES base schema/compat
    FOLDERS core avro json protobuf .
    PACKAGES jansson pcre2)
ox_plugin(ox_schema_formats NAME protobuf PACKAGE protobuf)
ox_fuzz(NAME schema_formats SOURCE formats_fuzz.c USES schema/formats)
ox_fuzz(NAME schema_encode SOURCE encode_fuzz.c USES schema/formats)
