# Brokers that lose single links: `oxsim --cuts`.
target_sources(oxsim PRIVATE cuts_run.c episodes.c links.c oracle.c)
ox_test(NAME sim.cuts LABELS release extended TIMEOUT 300 COMMAND oxsim --cuts --once --seeds 3-13)
ox_test(NAME sim.cuts.twice LABELS release TIMEOUT 300 COMMAND oxsim --cuts --seeds 1-2)
ox_test(NAME sim.cuts.long LABELS release soak TIMEOUT 1800 COMMAND oxsim --cuts --once --seeds 14-400)
if(NOT OX_PLAIN_RELEASE AND NOT OX_FUZZ)
    ox_test(NAME sim.cuts.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --cuts --once --seeds 1-2)
endif()
