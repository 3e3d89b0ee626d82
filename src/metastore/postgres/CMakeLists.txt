include_directories(SYSTEM ${ox_pc_libpq_INCLUDE_DIRS}) # libpq.c loads the library at run time
ox_module(NAME metastore/postgres LEVEL 2
    USES base io io/posix metastore
    SOURCES url.c address.c batch.c libpq.c password.c connection.c search.c attempt.c peer.c sessions.c
        calls.c channel.c guards.c rows.c view.c store.c sql.c
    PACKAGES openssl
    TESTS url_test.c)
ox_fuzz(NAME postgres SOURCE postgres_fuzz.c USES metastore/postgres)

# These programs need a server, so tests/postgres/test_store.py runs them.
add_executable(test_metastore_postgres_server server_test.c ../conformance.c ../fixture.c)
add_executable(test_metastore_postgres_shell shell_test.c)
foreach(program test_metastore_postgres_server test_metastore_postgres_shell)
    ox_test_program(${program})
    target_link_libraries(${program} PRIVATE ox_metastore_postgres ox_strict ox_pkg_cmocka)
endforeach()
