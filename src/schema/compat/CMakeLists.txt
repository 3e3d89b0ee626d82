ox_module(NAME schema/compat LEVEL 1 USES base FOLDERS . PACKAGES jansson openssl)
ox_fuzz(NAME schema_definitions SOURCE compat_fuzz.c USES schema/compat)
