ox_module(NAME metastore/copy LEVEL 3
    USES base io metastore
    FOLDERS .)
