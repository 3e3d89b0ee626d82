ox_module(NAME schema LEVEL 4
    USES base io wire metastore ledger schema/compat
    FOLDERS store .
    TEST_USES sim sim/place
    PACKAGES openssl)
ox_fuzz(NAME schema_records SOURCE records_fuzz.c USES schema)
