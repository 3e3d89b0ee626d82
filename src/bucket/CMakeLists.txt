ox_module(NAME bucket LEVEL 2 USES base io
    FOLDERS . cloud s3 google azure providers
    TEST_USES sim sim/bucket
    PACKAGES openssl expat)
ox_fuzz(NAME s3 SOURCE providers/s3_fuzz.c USES bucket)
