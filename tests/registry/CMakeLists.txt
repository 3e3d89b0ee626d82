set(here ${CMAKE_CURRENT_SOURCE_DIR})
ox_pytest(NAME registry PATH ${here} CASES extended LABELS interop TIMEOUT 900 COST 100)
ox_pytest(NAME registry.soak PATH ${here} CASES soak LABELS interop TIMEOUT 1800)
