# One pytest run for the whole folder, so that its tests share the servers.
ox_pytest(NAME buckets PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES extended LABELS cluster TIMEOUT 1200 COST 240)
ox_pytest(NAME buckets.soak PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES soak LABELS cluster TIMEOUT 7200)

add_executable(bucket_driver bucket_driver.c)
target_link_libraries(bucket_driver PRIVATE ox_bucket ox_io_posix ox_strict)
ox_test_program(bucket_driver)

add_executable(bucket_conformance bucket_conformance.c ${CMAKE_SOURCE_DIR}/src/ledger/conformance.c)
target_link_libraries(bucket_conformance
    PRIVATE ox_ledger_bucket ox_bucket ox_metastore_zookeeper ox_io_posix ox_strict ox_pkg_cmocka)
ox_test_program(bucket_conformance)
