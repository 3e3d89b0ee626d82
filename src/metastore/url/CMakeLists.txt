ox_module(NAME metastore/url LEVEL 3
    USES base metastore/postgres metastore/zookeeper
    FOLDERS .)
