# Two clusters that mirror one topic from each other: `oxsim --mirror`.
add_library(sim_mirror STATIC site.c view.c oracle.c producers.c verbs.c mirror_run.c)
target_link_libraries(sim_mirror PUBLIC sim_cluster PRIVATE ox_strict)
ox_test(NAME sim.mirror LABELS release TIMEOUT 300 COMMAND oxsim --mirror --seeds 1-10)
ox_test(NAME sim.mirror.long LABELS release soak TIMEOUT 1800 COMMAND oxsim --mirror --once --seeds 1-500)
if(NOT OX_PLAIN_RELEASE AND NOT OX_FUZZ)
    ox_test(NAME sim.mirror.sanitized LABELS unit TIMEOUT 300 COMMAND oxsim --mirror --once --seeds 1-4)
endif()
