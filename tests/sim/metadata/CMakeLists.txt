# Moves of the metadata while brokers and stores fail: `oxsim --metadata`.
add_library(sim_metadata STATIC churn.c metadata_run.c oracle.c site.c stores.c strikes.c)
target_link_libraries(sim_metadata PUBLIC sim_cluster PRIVATE ox_strict)
add_executable(test_sim_metadata_scenarios scenarios_test.c)
ox_test_program(test_sim_metadata_scenarios)
target_link_libraries(test_sim_metadata_scenarios PRIVATE sim_metadata ox_strict ox_pkg_cmocka)
ox_test(NAME sim.metadata.scenarios LABELS release TIMEOUT 300 COMMAND test_sim_metadata_scenarios)
ox_test(NAME sim.metadata LABELS release TIMEOUT 300 COMMAND oxsim --metadata --seeds 1-3)
# One job, because the check that every strike has hit needs the counts of all seeds.
ox_test(NAME sim.metadata.long LABELS release soak TIMEOUT 1800 COMMAND oxsim --metadata --once --seeds 1-500)
if(NOT OX_PLAIN_RELEASE AND NOT OX_FUZZ)
    ox_test(NAME sim.metadata.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --metadata --once --seeds 6-7)
endif()
