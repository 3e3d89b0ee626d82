# Tests that read the sources instead of running them. Registered once, in builds without instrumentation.
if(OX_SANITIZE OR OX_TSAN OR OX_COVERAGE OR OX_FUZZ)
    return()
endif()
foreach(check includes folders protocols ports globals headers functions readmes docs manual seeds exemptions fixtures crashpoints logevents limits configkeys faults deletes trees locations restroutes fields metrics ctlcommands vocabulary releases)
    ox_test(NAME structure.${check} LABELS structure
        COMMAND ${OX_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/${check}.py ${CMAKE_BINARY_DIR})
endforeach()
# It imports the benchmark's cases, which need the tests' packages.
ox_test(NAME structure.breadth LABELS structure
    COMMAND ${CMAKE_SOURCE_DIR}/build/venv/bin/python -B ${CMAKE_CURRENT_SOURCE_DIR}/breadth.py ${CMAKE_BINARY_DIR})
ox_pytest(NAME structure.tiers PATH ${CMAKE_CURRENT_SOURCE_DIR}/test_tiers.py LABELS structure extended OPTIONS -q)
