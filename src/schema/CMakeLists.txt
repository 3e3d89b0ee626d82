ox_module(NAME schema LEVEL 4
    USES base io wire metastore ledger schema/compat
    FOLDERS store .
    TEST_USES sim sim/place
    PACKAGES openssl)
