# The automatic recovery from failovers of PostgreSQL: `oxsim --failover`.
target_sources(oxsim PRIVATE edits.c failover_run.c server.c)
ox_test(NAME sim.failover LABELS release TIMEOUT 300 COMMAND oxsim --failover --seeds 1-15)
ox_test(NAME sim.failover.long LABELS release soak TIMEOUT 1800 COMMAND oxsim --failover --once --seeds 16-1015)
if(NOT OX_PLAIN_RELEASE AND NOT OX_FUZZ)
    ox_test(NAME sim.failover.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --failover --once --seeds 1-5)
endif()
