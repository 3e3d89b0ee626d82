# One pytest run, because all cells share three brokers and run side by side.
ox_pytest(NAME pairs PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES extended LABELS cluster TIMEOUT 1200 COST 90)
ox_pytest(NAME pairs.soak PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES soak LABELS cluster TIMEOUT 3600)
