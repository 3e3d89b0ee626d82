include_directories(SYSTEM ${ox_pc_libpq_INCLUDE_DIRS}) # libpq.c loads the library at run time
ox_module(NAME metastore/postgres LEVEL 2
    USES base io io/posix metastore
    SOURCES url.c address.c batch.c libpq.c password.c connection.c search.c attempt.c peer.c sessions.c
        calls.c channel.c guards.c rows.c view.c store.c
    PACKAGES openssl
    TESTS url_test.c)
ox_fuzz(NAME postgres SOURCE postgres_fuzz.c USES metastore/postgres)

# Embeds NAME.sql as the string pg_NAME_sql.
set(strings "")
foreach(name prepare schema routines rows guards)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${name}.sql)
    file(READ ${name}.sql bytes HEX)
    string(REGEX REPLACE "(..)" "0x\\1," bytes ${bytes})
    string(APPEND strings "static const char pg_${name}_sql[] = {${bytes} 0};\n")
endforeach()
file(CONFIGURE OUTPUT ${OX_GEN}/gen/postgres_sql.h CONTENT "${strings}" @ONLY)

# These programs need a server, so tests/postgres/test_store.py runs them.
add_executable(test_metastore_postgres_server server_test.c ../conformance.c ../fixture.c)
add_executable(test_metastore_postgres_shell shell_test.c)
foreach(program test_metastore_postgres_server test_metastore_postgres_shell)
    ox_test_program(${program})
    target_link_libraries(${program} PRIVATE ox_metastore_postgres ox_strict ox_pkg_cmocka)
endforeach()
