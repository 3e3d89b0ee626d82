# Noticing that the metadata has gone back, and restoring it.
ox_module(NAME recovery LEVEL 8
    USES base io metastore metastore/layout metastore/url ledger ledger/bucket wire/records mledger schema broker
        move/metadata move/ownership move/storage kafka/log kafka
    FOLDERS changes safety restore
    PACKAGES jansson)
ox_fuzz(NAME home SOURCE safety/home_fuzz.c USES recovery)
