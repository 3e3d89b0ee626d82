# The tests of this folder's own code. command.py starts the long runs.
set(here ${CMAKE_CURRENT_SOURCE_DIR})
foreach(name parts runner)
    ox_pytest(NAME soak_${name} PATH ${here}/test_${name}.py LABELS interop extended TIMEOUT 300 OPTIONS -q)
endforeach()
# It collects the cases of all folders.
ox_pytest(NAME soak_selection PATH ${here}/test_selection.py LABELS interop soak TIMEOUT 900 OPTIONS -q)
