# Guests beside a model of Pulsar's brokers: `oxsim --guest`.
add_library(sim_guest STATIC cluster.c guest_run.c metadata.c operator.c oracle.c pulsar.c pulsar_bundles.c pulsar_http.c)
target_link_libraries(sim_guest PUBLIC sim_cluster PRIVATE ox_strict)
add_executable(test_sim_guest_scenarios scenarios_test.c)
ox_test_program(test_sim_guest_scenarios)
target_link_libraries(test_sim_guest_scenarios PRIVATE sim_guest ox_strict ox_pkg_cmocka)
ox_test(NAME sim.guest.scenarios LABELS release TIMEOUT 300 COMMAND test_sim_guest_scenarios)
ox_test(NAME sim.guest LABELS release TIMEOUT 300 COMMAND oxsim --guest --seeds 1-6)
# In this seed, Pulsar registers just before the finish, and the leader's watch is late.
ox_test(NAME sim.guest.late_watch LABELS release TIMEOUT 300 COMMAND oxsim --guest --once --seeds 1798310723)
ox_test(NAME sim.guest.long LABELS release soak TIMEOUT 1800 COMMAND oxsim --guest --once --seeds 1-500 --jobs 2)
if(NOT OX_PLAIN_RELEASE AND NOT OX_FUZZ)
    ox_test(NAME sim.guest.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --guest --once --seeds 7-8)
endif()
