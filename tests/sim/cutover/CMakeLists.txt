# Forwarding and promotion while brokers and the source fail: `oxsim --cutover`.
add_library(sim_cutover STATIC client.c cutover.c faults.c life.c member.c model.c operator.c oracle.c producer.c
    demotion.c planned.c tenant.c transactions.c write_back.c)
target_link_libraries(sim_cutover PUBLIC sim_cluster PRIVATE ox_strict)
add_executable(test_sim_cutover_scenarios scenarios_test.c)
ox_test_program(test_sim_cutover_scenarios)
target_link_libraries(test_sim_cutover_scenarios PRIVATE sim_cutover ox_strict ox_pkg_cmocka)
ox_test(NAME sim.cutover.scenarios LABELS release TIMEOUT 300 COMMAND test_sim_cutover_scenarios)
ox_test(NAME sim.cutover LABELS release TIMEOUT 300 COMMAND oxsim --cutover --seeds 1-8)
ox_test(NAME sim.cutover.long LABELS release soak TIMEOUT 1800 COMMAND oxsim --cutover --once --seeds 1-500 --jobs 2)
ox_test(NAME sim.cutover.write_back LABELS release TIMEOUT 300 COMMAND oxsim --write-back --seeds 1-4)
ox_test(NAME sim.cutover.write_back.long LABELS release soak TIMEOUT 1800
    COMMAND oxsim --write-back --once --seeds 1-500 --jobs 2)
ox_test(NAME sim.cutover.demotion LABELS release TIMEOUT 300 COMMAND oxsim --demotion --seeds 1-4)
ox_test(NAME sim.cutover.demotion.long LABELS release soak TIMEOUT 1800
    COMMAND oxsim --demotion --once --seeds 1-500 --jobs 2)
if(NOT OX_PLAIN_RELEASE AND NOT OX_FUZZ)
    ox_test(NAME sim.cutover.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --cutover --once --seeds 21-22)
endif()
