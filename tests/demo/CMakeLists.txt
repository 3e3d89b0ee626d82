# make demo: needs nothing but the build itself.
add_executable(oxbow-demo main.c broker.c load.c rest.c show.c)
target_include_directories(oxbow-demo PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(oxbow-demo PRIVATE ox_io_posix ox_client ox_pkg_jansson ox_strict)
add_dependencies(oxbow-demo oxbowd)
ox_test(NAME demo LABELS release TIMEOUT 120 COMMAND oxbow-demo)
ox_test(NAME demo.all LABELS release soak TIMEOUT 600 ENVIRONMENT OX_BUILD=${CMAKE_BINARY_DIR}
    COMMAND ${CMAKE_SOURCE_DIR}/build/venv/bin/python -Bu ${CMAKE_CURRENT_SOURCE_DIR}/all_moves.py --rest 1)
ox_test(NAME demo.back LABELS release soak TIMEOUT 600 ENVIRONMENT OX_BUILD=${CMAKE_BINARY_DIR}
    COMMAND ${CMAKE_SOURCE_DIR}/build/venv/bin/python -Bu ${CMAKE_CURRENT_SOURCE_DIR}/way_back.py --rest 1)
