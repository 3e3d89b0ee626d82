ox_module(NAME auth LEVEL 3
    USES base io io/kerberos metastore
    FOLDERS credentials openid .
    TEST_USES sim
    PACKAGES jansson openssl apr-util pcre2)
ox_fuzz(NAME credentials SOURCE credentials/credentials_fuzz.c USES auth)
ox_fuzz(NAME short_names SOURCE credentials/short_names_fuzz.c USES auth)
ox_fuzz(NAME issuer SOURCE openid/issuer_fuzz.c USES auth)
