# Whole brokers in the simulator: release builds run a thousand seeds, each twice; the sanitized build runs a few.
# The crash points of a move are those of move/storage and what mledger adds for it; found by name in the sources.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/move/*.c ${CMAKE_SOURCE_DIR}/src/mledger/*.c)
find_program(OX_PYTHON python3 REQUIRED)
set(names ${CMAKE_CURRENT_BINARY_DIR}/crash_names.h)
add_custom_command(OUTPUT ${names} COMMAND ${OX_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/crash_names.py ${names} ${sources}
    DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/crash_names.py ${sources} COMMENT "crash points of moves" VERBATIM)
add_subdirectory(cluster)
add_executable(oxsim oxsim.c world.c bookies.c operator.c audit.c workload.c churn.c group.c group_check.c group_lies.c ${names})
target_include_directories(oxsim PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(oxsim PRIVATE sim_cluster ox_oxbowd ox_client ox_sim ox_sim_bookie ox_strict)
ox_test(NAME sim.seeds LABELS release TIMEOUT 300 SERIAL COMMAND oxsim --seeds 1-1000 --jobs 2)
ox_test(NAME sim.bookies LABELS release TIMEOUT 300 COMMAND oxsim --bookies --seeds 1-200)
ox_test(NAME sim.cluster LABELS release TIMEOUT 300 COMMAND oxsim --cluster --seeds 1-60)
if(NOT OX_PLAIN_RELEASE AND NOT OX_FUZZ)
    ox_test(NAME sim.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --seeds 1-60)
    ox_test(NAME sim.bookies.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --bookies --once --seeds 1-30)
    ox_test(NAME sim.cluster.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --cluster --once --seeds 61-70)
endif()
