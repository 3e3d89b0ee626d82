# A connection to one Kafka broker.
ox_module(NAME client/kafka LEVEL 2 USES base io io/kerberos io/tls wire wire/kafka wire/sasl client PACKAGES jansson FOLDERS .
    TEST_USES sim)
ox_fuzz(NAME client_properties SOURCE properties_fuzz.c USES client/kafka sim)
