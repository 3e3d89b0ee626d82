# Several brokers: the registry, the leader, and who owns each bundle.
ox_module(NAME move/ownership LEVEL 6
    USES base io metastore broker
    FOLDERS . records view protocol
    PACKAGES jansson)
