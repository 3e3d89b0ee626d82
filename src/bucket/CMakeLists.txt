ox_module(NAME bucket LEVEL 2 USES base io
    SOURCES bucket.c retry.c check.c scheme.c
    TESTS retry_test.c
    TEST_USES sim sim/bucket)
