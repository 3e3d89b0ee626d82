# Three clusters that replicate one topic: `oxsim --replication`. Each is a world of ../world.c.
target_sources(oxsim PRIVATE auditor.c backup.c failover.c producers.c replication_run.c site.c)
ox_test(NAME sim.replication LABELS release TIMEOUT 300 COMMAND oxsim --replication --seeds 1-9)
ox_test(NAME sim.replication.long LABELS release soak TIMEOUT 1800 COMMAND oxsim --replication --once --seeds 10-400)
if(NOT OX_PLAIN_RELEASE AND NOT OX_FUZZ)
    ox_test(NAME sim.replication.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --replication --once --seeds 1-2)
endif()
