ox_module(NAME sim/bucket LEVEL 9 USES base io sim bucket
    SOURCES sim_bucket.c
    TESTS sim_bucket_test.c)
