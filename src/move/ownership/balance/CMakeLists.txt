ox_module(NAME move/ownership/balance LEVEL 6 USES base io metastore broker move/ownership FOLDERS . PACKAGES jansson)
target_link_libraries(ox_move_ownership_balance PUBLIC m)
