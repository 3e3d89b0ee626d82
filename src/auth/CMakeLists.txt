ox_module(NAME auth LEVEL 3
    USES base io metastore
    FOLDERS credentials .)
