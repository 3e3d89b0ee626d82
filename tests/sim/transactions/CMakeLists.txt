# Pulsar's transactions on three brokers under faults: `oxsim --transactions`.
target_sources(oxsim PRIVATE aim.c app.c commands.c endpoint.c history.c inside.c transactions_run.c witness.c)
ox_test(NAME sim.transactions LABELS release TIMEOUT 300 COMMAND oxsim --transactions --seeds 1-4)
ox_test(NAME sim.transactions.long LABELS release soak TIMEOUT 1800 COMMAND oxsim --transactions --once --seeds 5-504)
if(NOT OX_PLAIN_RELEASE AND NOT OX_FUZZ)
    ox_test(NAME sim.transactions.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --transactions --once --seeds 4-6)
endif()
