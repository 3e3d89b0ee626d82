# Noticing that the metadata has gone back, and restoring it.
ox_module(NAME recovery LEVEL 8
    USES base io metastore metastore/layout metastore/url ledger ledger/bucket bucket wire wire/kafka wire/records client/kafka mledger schema broker
        move/metadata move/ownership move/storage replication kafka/log kafka
    FOLDERS changes safety snapshots restore
    PACKAGES jansson openssl)
ox_fuzz(NAME home SOURCE safety/home_fuzz.c USES recovery)
ox_fuzz(NAME metadata_snapshot SOURCE snapshots/format_fuzz.c USES recovery)
