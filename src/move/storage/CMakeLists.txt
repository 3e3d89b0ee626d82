# The storage switch: registry of places, the directive, its stages; moving the data.
ox_module(NAME move/storage LEVEL 6
    USES base io wire/records metastore bucket ledger ledger/bucket mledger schema
    FOLDERS . core peers registry copy loss switch tier operations
    PACKAGES jansson
    TEST_USES sim sim/place ledger/store wire
    TEST_SOURCES control_fixture.c peers_fixture.c data_rig.c ../../mledger/fixture.c ../../ledger/store/table_memory.c
    TEST_TIMEOUT 300)
ox_fuzz(NAME switch SOURCE core/storage_fuzz.c USES move/storage)
