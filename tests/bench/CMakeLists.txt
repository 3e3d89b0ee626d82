# Benchmarks of parts; the load generator for brokers is src/bench.
add_executable(oxbow-bench-move move.c)
target_link_libraries(oxbow-bench-move PRIVATE ox_move_storage ox_ledger_store ox_io_posix ox_strict)
add_executable(oxbow-bench-calls calls.c)
target_link_libraries(oxbow-bench-calls PRIVATE ox_base ox_strict)
add_executable(oxbow-bench-copy copy.c)
target_link_libraries(oxbow-bench-copy PRIVATE ox_ledger_bookkeeper ox_metastore_zookeeper ox_io_posix ox_strict)
add_executable(oxbow-bench-bookies bookies.c)
target_link_libraries(oxbow-bench-bookies PRIVATE ox_ledger_bookkeeper ox_metastore_zookeeper ox_io_posix ox_strict)
add_executable(oxbow-bench-metadata metadata.c)
target_link_libraries(oxbow-bench-metadata PRIVATE ox_metastore_postgres ox_metastore_zookeeper ox_strict)

ox_pytest(NAME bench.tools PATH ${CMAKE_CURRENT_SOURCE_DIR} TIMEOUT 60 OPTIONS -q)
