# Several brokers: the registry, the leader, and who owns each bundle.
ox_module(NAME move/ownership LEVEL 6
    USES base io metastore client/http ledger mledger broker
    FOLDERS . records view protocol guest run
    PACKAGES jansson)
ox_fuzz(NAME ownership SOURCE records/records_fuzz.c USES move/ownership)
