# One pytest run for the whole folder, so that its tests share the servers.
ox_pytest(NAME postgres.essential PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES essential LABELS cluster TIMEOUT 300 COST 10)
ox_pytest(NAME postgres PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES extended LABELS cluster TIMEOUT 2700 COST 900)
ox_pytest(NAME postgres.soak PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES soak LABELS cluster TIMEOUT 7200)
