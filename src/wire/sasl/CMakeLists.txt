# The messages of the SASL mechanisms that Kafka uses.
ox_module(NAME wire/sasl LEVEL 1 USES base FOLDERS . PACKAGES openssl)
ox_fuzz(NAME sasl SOURCE sasl_fuzz.c USES wire/sasl)
