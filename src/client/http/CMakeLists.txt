ox_module(NAME client/http LEVEL 2 USES base io io/tls client FOLDERS . TEST_USES sim)
ox_fuzz(NAME http_response SOURCE message_fuzz.c USES client/http)
