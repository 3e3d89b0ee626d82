# Storage moves while whole clusters fail: `oxsim --disasters`.
add_library(sim_disaster STATIC clients.c disaster.c kafka.c model.c operator.c pulsar.c rest.c site_bookies.c
    site_bucket.c site_disk.c requests.c rows.c stored.c strikes.c holdings.c merges.c snapshots.c transactions.c)
target_link_libraries(sim_disaster PUBLIC sim_cluster PRIVATE ox_strict)
foreach(name coverage restore scenarios)
    add_executable(test_sim_disaster_${name} ${name}_test.c)
    ox_test_program(test_sim_disaster_${name})
    target_link_libraries(test_sim_disaster_${name} PRIVATE sim_disaster ox_strict ox_pkg_cmocka)
endforeach()
ox_test(NAME sim.disasters LABELS release extended TIMEOUT 900 COMMAND test_sim_disaster_coverage)
# 3984 verifies a schema ledger that a restore has closed with an unreadable last entry.
ox_test(NAME sim.disasters.regressions LABELS release TIMEOUT 300
    COMMAND oxsim --disasters --seeds 3983-3985 --once --without all --with fast-writes)
ox_test(NAME sim.disasters.soak LABELS release soak TIMEOUT 1800
    COMMAND oxsim --disasters --seeds 1-500 --jobs 2 --without bucket)
ox_test(NAME sim.disasters.buckets.soak LABELS release soak TIMEOUT 3600
    COMMAND oxsim --disasters --seeds 1000-1999 --jobs 2 --with bucket --without fast-writes)
ox_test(NAME sim.disasters.buckets.rows.soak LABELS release soak TIMEOUT 3600
    COMMAND oxsim --disasters --seeds 3000-3999 --once --jobs 2 --with fast-writes)
if(NOT OX_PLAIN_RELEASE AND NOT OX_FUZZ)
    ox_test(NAME sim.disasters.sanitized LABELS unit TIMEOUT 300
        COMMAND oxsim --disasters --seeds 61-65 --once --without bucket)
    ox_test(NAME sim.disasters.buckets.sanitized LABELS unit TIMEOUT 300
        COMMAND oxsim --disasters --seeds 1061-1063 --once --with bucket)
endif()
if(NOT OX_FUZZ)
    ox_test(NAME sim.disasters.restore LABELS unit TIMEOUT 300 COMMAND test_sim_disaster_restore)
    ox_test(NAME sim.disasters.scenarios LABELS unit TIMEOUT 300 COMMAND test_sim_disaster_scenarios)
endif()
