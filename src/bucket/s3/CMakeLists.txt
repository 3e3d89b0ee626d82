ox_module(NAME bucket/s3 LEVEL 2 USES base io bucket
    SOURCES uri.c sign.c document.c answer.c lifecycle.c source.c google.c azure.c credentials.c split.c s3.c msk.c
    TESTS formats_test.c providers_test.c s3_test.c
    TEST_USES sim
    PACKAGES openssl expat)
ox_fuzz(NAME s3 SOURCE s3_fuzz.c USES bucket/s3)
