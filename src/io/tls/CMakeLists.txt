ox_module(NAME io/tls LEVEL 1 USES base io FOLDERS . TEST_USES sim io/posix PACKAGES openssl)
