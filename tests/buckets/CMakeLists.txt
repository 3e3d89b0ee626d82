# One pytest run for the whole folder, so that its tests share the servers.
ox_pytest(NAME buckets PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES extended LABELS cluster TIMEOUT 1200 COST 180)
