# The live move of a cluster's metadata to another store.
ox_module(NAME move/metadata LEVEL 6
    USES base io metastore metastore/layout metastore/url
    FOLDERS .
    TEST_SOURCES ../../metastore/fixture.c
    PACKAGES jansson)
ox_fuzz(NAME metadata_move SOURCE record_fuzz.c USES move/metadata)
