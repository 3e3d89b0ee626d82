ox_module(NAME metastore/zookeeper LEVEL 2
    USES base io io/posix metastore
    SOURCES url.c store.c connection.c history.c imports.c imports_load.c calls.c write.c watch.c
    TESTS url_test.c
    PACKAGES zookeeper openssl)
ox_fuzz(NAME zookeeper_imports SOURCE imports_fuzz.c USES metastore/zookeeper)

# This test needs a server, so tests/cluster/test_zookeeper.py runs it.
add_executable(test_metastore_zookeeper_server server_test.c ../conformance.c ../fixture.c)
ox_test_program(test_metastore_zookeeper_server)
target_link_libraries(test_metastore_zookeeper_server PRIVATE ox_metastore_zookeeper ox_strict ox_pkg_cmocka)
