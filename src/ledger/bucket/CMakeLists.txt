# Ledgers in an object store.
ox_module(NAME ledger/bucket LEVEL 3
    USES base io bucket metastore ledger
    FOLDERS format . core read pack write repair upkeep place
    TEST_USES sim sim/bucket
    TEST_SOURCES rig.c ../conformance.c
    TEST_TIMEOUT 300)

ox_fuzz(NAME bucket_formats SOURCE format/formats_fuzz.c USES ledger/bucket)
