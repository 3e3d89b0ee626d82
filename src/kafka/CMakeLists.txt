# The Kafka front end.
ox_module(NAME kafka LEVEL 7 USES base io wire wire/kafka wire/records metastore client/kafka ledger mledger broker
    FOLDERS server topics data state groups/model groups/membership groups/offsets groups admin .
    PACKAGES jansson
    TEST_SOURCES fixture.c ../broker/fixture.c
    TEST_USES sim sim/place)
