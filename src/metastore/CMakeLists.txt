ox_module(NAME metastore LEVEL 2
    USES base io io/lmdb
    SOURCES metastore.c request.c cache.c settle.c update.c subtree.c view.c tree.c memory.c memory_rows.c lmdb.c lmdb_nodes.c
    TESTS memory_test.c lmdb_test.c metastore_test.c settle_test.c update_test.c subtree_test.c
    TEST_SOURCES conformance.c fixture.c
    PACKAGES lmdb openssl)
ox_fuzz(NAME metadata SOURCE record_fuzz.c USES metastore)
