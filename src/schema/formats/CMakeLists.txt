ox_module(NAME schema/formats LEVEL 2
    USES base schema/compat
    FOLDERS core avro protobuf .
    PACKAGES jansson)
ox_plugin(ox_schema_formats NAME protobuf SOURCE protobuf/plugin.cc PACKAGE protobuf)
