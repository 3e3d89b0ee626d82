# Real clients against the real program, in the virtual environment that scripts/test makes (build/venv).
ox_pytest(NAME interop.essential PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES essential LABELS interop TIMEOUT 600 COST 100)
file(GLOB files CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/test_*.py ${CMAKE_CURRENT_SOURCE_DIR}/golden/test_*.py)
foreach(file ${files})
    get_filename_component(name ${file} NAME_WE)
    string(REGEX REPLACE "^test_" "" name ${name})
    file(STRINGS ${file} all_essential REGEX "^pytestmark = pytest\\.mark\\.essential")
    if(NOT all_essential)
        ox_pytest(NAME interop.${name} PATH ${file} CASES extended LABELS interop TIMEOUT 300)
    endif()
endforeach()
ox_pytest(NAME interop.soak PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES soak LABELS interop TIMEOUT 3600)
if(TEST interop.compatibility) # it starts first, before tests/cluster needs the ports of the recorded releases
    set_tests_properties(interop.compatibility PROPERTIES COST 2000 TIMEOUT 900)
endif()

add_library(failing_sync MODULE failing_sync.c)
target_compile_definitions(failing_sync PRIVATE _GNU_SOURCE)
