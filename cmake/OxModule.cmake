# Modules, their tests, generated sources and fuzz binaries. One call per folder:
#
#   ox_module(NAME ledger/store        # the folder below src/; the library is ox_ledger_store
#             LEVEL 3                  # see ARCHITECTURE.md; USES must name lower levels (or the parent folder)
#             USES base io ledger      # modules this one includes
#             FOLDERS format log .     # sub-folders, lowest first; "." is the module's own folder. Each may use only
#                                      # those before it. Their files are the SOURCES and TESTS, which need no list
#             SOURCES a.c b.c
#             TESTS a_test.c b_test.c  # one executable and one CTest test unit.<module>.<file> each
#             TEST_USES sim            # modules only the tests include; any level
#             TEST_SOURCES fixture.c   # linked into every test of the folder
#             PACKAGES lmdb zlib       # names from OxPackages.cmake
#             MAIN main.c              # optional: also a program ...
#             OUTPUT oxsim             # ... of this name (default: the folder's name)
#             KIND library|program)    # program: MAIN defaults to main.c
#
#   ox_proto(ox_wire spec/proto/x.proto)     # #include "proto/x.pb-c.h"
#   ox_generate(ox_base SCRIPT tools/gen.py INPUT spec/config.json OUTPUTS config_keys.h config_keys.c)
#                                            # runs: python3 SCRIPT INPUT OUT-FOLDER; #include "gen/config_keys.h"
#   ox_plugin(ox_x NAME y PACKAGE z)         # y/*.cc as lib/oxbow/y.so, which ox_x loads with dlopen
#   ox_test(NAME sim.seeds COMMAND oxsim --seeds 10 LABELS release TIMEOUT 200)
#   ox_pytest(NAME kafka PATH ${CMAKE_CURRENT_SOURCE_DIR} CASES extended TIMEOUT 1800)
#   ox_fuzz(NAME frames SOURCE frames_fuzz.c USES wire)
#
# Edges are checked, tests made and build/modules.json is written at the end of the top file by ox_finish().
set(OX_GEN ${CMAKE_BINARY_DIR}/generated)
set(OX_TEST_ENVIRONMENT
    "ASAN_OPTIONS=detect_stack_use_after_return=1:strict_string_checks=1"
    "UBSAN_OPTIONS=print_stacktrace=1")

function(ox_target_name out module)
    string(REPLACE "/" "_" flat "${module}")
    set(${out} ox_${flat} PARENT_SCOPE)
endfunction()

function(ox_module)
    cmake_parse_arguments(M "" "NAME;LEVEL;KIND;MAIN;OUTPUT;TEST_TIMEOUT"
        "USES;FOLDERS;SOURCES;TESTS;TEST_USES;TEST_SOURCES;PACKAGES" ${ARGN})
    if(M_UNPARSED_ARGUMENTS)
        message(FATAL_ERROR "ox_module(${M_NAME}): unknown arguments: ${M_UNPARSED_ARGUMENTS}")
    endif()
    if("${M_LEVEL}" STREQUAL "")
        message(FATAL_ERROR "ox_module(${M_NAME}): LEVEL is missing")
    endif()
    ox_target_name(target ${M_NAME})
    if(M_KIND STREQUAL "program" AND NOT M_MAIN)
        set(M_MAIN main.c)
    endif()
    if(M_FOLDERS)
        ox_find_sources(M_SOURCES M_TESTS ${M_FOLDERS})
    else()
        set(M_FOLDERS .)
    endif()
    list(REMOVE_ITEM M_SOURCES "" ${M_MAIN} ${M_TEST_SOURCES})

    ox_add_library(${target} "${M_SOURCES}" "${M_USES}" "${M_PACKAGES}")
    if(M_MAIN)
        ox_add_program(${target} ${M_NAME} ${M_MAIN} "${M_OUTPUT}")
    endif()

    set_property(GLOBAL APPEND PROPERTY OX_MODULES ${M_NAME})
    foreach(field LEVEL FOLDERS USES TESTS TEST_USES TEST_SOURCES TEST_TIMEOUT PACKAGES)
        set_property(GLOBAL PROPERTY OX_${M_NAME}_${field} "${M_${field}}")
    endforeach()
    set_property(GLOBAL PROPERTY OX_${M_NAME}_FOLDER ${CMAKE_CURRENT_SOURCE_DIR})
endfunction()

function(ox_find_sources out_sources out_tests)
    list(TRANSFORM ARGN APPEND "/*.c" OUTPUT_VARIABLE patterns)
    list(TRANSFORM patterns REPLACE "^\\./" "")
    file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS ${patterns})
    set(tests ${sources})
    list(FILTER tests INCLUDE REGEX "_test\\.c$")
    list(FILTER sources EXCLUDE REGEX "_(test|fuzz)\\.c$")
    set(${out_sources} ${sources} PARENT_SCOPE)
    set(${out_tests} ${tests} PARENT_SCOPE)
endfunction()

function(ox_add_library target sources uses packages)
    set(visibility PUBLIC)
    if(sources)
        add_library(${target} STATIC ${sources})
        target_link_libraries(${target} PRIVATE ox_strict)
    else()
        add_library(${target} INTERFACE)
        set(visibility INTERFACE)
    endif()
    target_include_directories(${target} ${visibility} ${CMAKE_SOURCE_DIR}/src)
    target_include_directories(${target} SYSTEM ${visibility} ${OX_GEN})
    foreach(use ${uses})
        ox_target_name(used ${use})
        target_link_libraries(${target} ${visibility} ${used})
    endforeach()
    foreach(package ${packages})
        if(NOT TARGET ox_pkg_${package})
            message(FATAL_ERROR "${target}: package '${package}' is not listed in cmake/OxPackages.cmake")
        endif()
        target_link_libraries(${target} ${visibility} ox_pkg_${package})
    endforeach()
endfunction()

function(ox_add_program target module main output)
    if(NOT output)
        get_filename_component(output ${module} NAME)
    endif()
    add_executable(${output} ${main})
    target_link_libraries(${output} PRIVATE ${target} ox_strict)
endfunction()

# A shared object in C++. It is built with `target`, but no program links it or its package.
function(ox_plugin target)
    cmake_parse_arguments(P "" "NAME;PACKAGE" "" ${ARGN})
    set(plugin ox_plugin_${P_NAME})
    file(GLOB sources CONFIGURE_DEPENDS ${P_NAME}/*.cc)
    add_library(${plugin} MODULE ${sources})
    if(OX_PLAIN_RELEASE OR OX_FUZZ) # reads the library's headers once; the lint needs the dev build's single files
        set_target_properties(${plugin} PROPERTIES UNITY_BUILD ON)
    endif()
    set_target_properties(${plugin} PROPERTIES PREFIX "" OUTPUT_NAME ${P_NAME} VISIBILITY_INLINES_HIDDEN ON
        CXX_VISIBILITY_PRESET hidden LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib/oxbow)
    target_include_directories(${plugin} PRIVATE ${CMAKE_SOURCE_DIR}/src)
    target_compile_options(${plugin} PRIVATE -g1 -Wall -Wextra -Wshadow -Wconversion -Wno-sign-conversion -Wvla
        $<$<BOOL:${OX_WERROR}>:-Werror>)
    # Clang uses Debian 12's libstdc++, whose std::stable_partition calls a function that it has deprecated itself.
    target_compile_options(${plugin} PRIVATE $<$<CXX_COMPILER_ID:Clang>:-Wno-deprecated-declarations>)
    target_link_libraries(${plugin} PRIVATE ox_pkg_${P_PACKAGE})
    add_dependencies(${target} ${plugin})
    if(OX_SANITIZE) # ASan can pass an exception on only if the C++ runtime is loaded when the program starts
        target_compile_options(${plugin} PRIVATE -fno-sanitize=vptr $<$<CXX_COMPILER_ID:Clang>:-fno-sanitize=function>)
        target_link_options(${target} INTERFACE LINKER:--push-state,--no-as-needed,-lstdc++,--pop-state)
    else()
        # The compiler's libstdc++ can be newer than that of the system which runs the plugin, so the plugin has a
        # private copy. libgcc_s stays shared, because the package's exceptions must unwind through both.
        set(exports ${CMAKE_SOURCE_DIR}/cmake/plugin.map)
        target_link_options(${plugin} PRIVATE -static-libstdc++ LINKER:--gc-sections,--version-script=${exports})
        set_target_properties(${plugin} PROPERTIES LINK_DEPENDS ${exports})
    endif()
endfunction()

# Writes nothing into the source tree: the generated code is a library of its own, compiled without our warnings.
function(ox_proto target proto)
    get_filename_component(name ${proto} NAME_WE)
    get_filename_component(folder ${CMAKE_SOURCE_DIR}/${proto} DIRECTORY)
    find_program(OX_PROTOC_C protoc-c REQUIRED)
    set(out ${OX_GEN}/proto)
    file(MAKE_DIRECTORY ${out})
    add_custom_command(OUTPUT ${out}/${name}.pb-c.c ${out}/${name}.pb-c.h
        COMMAND ${OX_PROTOC_C} --proto_path=${folder} --c_out=${out} ${CMAKE_SOURCE_DIR}/${proto}
        DEPENDS ${CMAKE_SOURCE_DIR}/${proto} COMMENT "protoc-c ${proto}" VERBATIM)
    add_library(${target}_${name}_proto STATIC ${out}/${name}.pb-c.c ${out}/${name}.pb-c.h)
    target_include_directories(${target}_${name}_proto SYSTEM PUBLIC ${OX_GEN} ${out})
    target_link_libraries(${target}_${name}_proto PUBLIC ox_pkg_protobuf-c)
    target_compile_options(${target}_${name}_proto PRIVATE -w)
    ox_link_generated(${target} ${target}_${name}_proto)
endfunction()

function(ox_generate target)
    cmake_parse_arguments(G "" "SCRIPT;INPUT" "OUTPUTS;DEPENDS" ${ARGN})
    set(out ${OX_GEN}/gen)
    file(MAKE_DIRECTORY ${out})
    list(TRANSFORM G_OUTPUTS PREPEND ${out}/)
    list(TRANSFORM G_DEPENDS PREPEND ${CMAKE_SOURCE_DIR}/)
    set(run ${OX_PYTHON} ${CMAKE_SOURCE_DIR}/${G_SCRIPT})
    if(IS_DIRECTORY ${CMAKE_SOURCE_DIR}/${G_SCRIPT}) # a package under tools/
        get_filename_component(package ${G_SCRIPT} NAME)
        set(run ${CMAKE_COMMAND} -E env PYTHONPATH=${CMAKE_SOURCE_DIR}/tools ${OX_PYTHON} -B -m ${package})
    endif()
    add_custom_command(OUTPUT ${G_OUTPUTS}
        COMMAND ${run} ${CMAKE_SOURCE_DIR}/${G_INPUT} ${out}
        DEPENDS ${CMAKE_SOURCE_DIR}/${G_SCRIPT} ${CMAKE_SOURCE_DIR}/${G_INPUT} ${G_DEPENDS}
        COMMENT "${G_SCRIPT} ${G_INPUT}" VERBATIM)
    get_filename_component(name ${G_INPUT} NAME_WE)
    add_custom_target(${target}_${name}_generated DEPENDS ${G_OUTPUTS})
    add_dependencies(${target} ${target}_${name}_generated)
    list(FILTER G_OUTPUTS INCLUDE REGEX "\\.c$")
    if(G_OUTPUTS)
        target_sources(${target} PRIVATE ${G_OUTPUTS})
    endif()
endfunction()

function(ox_link_generated target generated)
    get_target_property(kind ${target} TYPE)
    if(kind STREQUAL "INTERFACE_LIBRARY")
        target_link_libraries(${target} INTERFACE ${generated})
    else()
        target_link_libraries(${target} PUBLIC ${generated})
    endif()
endfunction()

# Makes a test program quick to build, as there are several hundred. Optimizing a test costs more than it saves.
function(ox_test_program target)
    set_target_properties(${target} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
    if(NOT OX_FUZZ)
        target_compile_options(${target} PRIVATE -O0)
    endif()
    if(OX_PLAIN_RELEASE)
        target_compile_options(${target} PRIVATE -g0)
        target_link_options(${target} PRIVATE -Wl,--strip-debug ${OX_QUICK_LINKER})
    endif()
endfunction()

# A CTest test in a folder of its own, so that files left by one test never meet another's.
# A test with the label `release` measures or runs long: only a Release build without instrumentation registers it.
# `make test` runs it, unless it has the label `extended` (only `make test-all`) or `soak` (only `make soak`).
# In the sanitized build, every test is `extended`, and its name ends in `.sanitized`.
# CTest starts the tests with the highest COST first, so that no long test is left running alone at the end.
function(ox_test)
    cmake_parse_arguments(T "SERIAL" "NAME;TIMEOUT;COST" "COMMAND;LABELS;ENVIRONMENT" ${ARGN})
    if(T_LABELS MATCHES "soak" AND NOT "release" IN_LIST T_LABELS)
        message(FATAL_ERROR "ox_test(${T_NAME}): the label soak needs the label release, because `make soak` runs only "
            "the tests of the release build")
    endif()
    if("release" IN_LIST T_LABELS AND NOT OX_PLAIN_RELEASE)
        return()
    endif()
    if(OX_SANITIZE)
        list(APPEND T_LABELS extended)
    endif()
    if(OX_SANITIZE AND NOT OX_FUZZ AND NOT T_NAME MATCHES "\\.sanitized$")
        string(APPEND T_NAME .sanitized)
    endif()
    if(NOT T_TIMEOUT)
        set(T_TIMEOUT 300)
    endif()
    if(CMAKE_CROSSCOMPILING_EMULATOR)
        math(EXPR T_TIMEOUT "${T_TIMEOUT} * 10")
    endif()
    set(run ${CMAKE_BINARY_DIR}/tests/run/${T_NAME})
    file(MAKE_DIRECTORY ${run})
    add_test(NAME ${T_NAME} COMMAND ${T_COMMAND} WORKING_DIRECTORY ${run})
    set_tests_properties(${T_NAME} PROPERTIES TIMEOUT ${T_TIMEOUT} LABELS "${T_LABELS}"
        ENVIRONMENT "${OX_TEST_ENVIRONMENT};${T_ENVIRONMENT}")
    if(T_SERIAL)
        set_tests_properties(${T_NAME} PROPERTIES RUN_SERIAL TRUE)
    endif()
    if(T_COST)
        set_tests_properties(${T_NAME} PROPERTIES COST ${T_COST})
    endif()
endfunction()

# A pytest run of a file or folder against the release build. CASES selects by the marks and sets the label: `essential`
# for `make test`, `soak`, or `extended` for the cases with neither mark. Without CASES, it runs all cases.
function(ox_pytest)
    cmake_parse_arguments(P "" "NAME;PATH;CASES;TIMEOUT;COST" "LABELS;OPTIONS" ${ARGN})
    set(marks_essential "essential and not soak")
    set(marks_extended "not essential and not soak")
    set(marks_soak "soak")
    if(P_CASES)
        list(APPEND P_OPTIONS -m ${marks_${P_CASES}})
        list(APPEND P_LABELS ${P_CASES})
    endif()
    if(NOT "soak" IN_LIST P_LABELS) # the runner of `make soak` names its own file
        list(APPEND P_OPTIONS --junitxml=cases.xml)
    endif()
    ox_test(NAME ${P_NAME} LABELS release ${P_LABELS} TIMEOUT ${P_TIMEOUT} COST ${P_COST}
        ENVIRONMENT OX_BUILD=${CMAKE_BINARY_DIR}
        COMMAND ${CMAKE_SOURCE_DIR}/build/venv/bin/python -B -m pytest -p no:cacheprovider ${P_PATH} ${P_OPTIONS})
endfunction()

# With OX_FUZZ a libFuzzer binary; otherwise a program that runs the kept corpus once.
function(ox_fuzz)
    cmake_parse_arguments(F "" "NAME;SOURCE" "USES" ${ARGN})
    if(NOT OX_FUZZ AND NOT OX_UNIT_TESTS)
        return()
    endif()
    set(corpus ${CMAKE_SOURCE_DIR}/tests/fuzz/corpus/${F_NAME})
    set(target fuzz_${F_NAME})
    add_executable(${target} ${F_SOURCE})
    target_include_directories(${target} PRIVATE ${CMAKE_SOURCE_DIR}/src ${CMAKE_SOURCE_DIR}/tests/fuzz)
    ox_test_program(${target})
    target_link_libraries(${target} PRIVATE ox_strict)
    foreach(use ${F_USES})
        ox_target_name(used ${use})
        target_link_libraries(${target} PRIVATE ${used})
    endforeach()
    if(OX_FUZZ)
        target_link_options(${target} PRIVATE -fsanitize=fuzzer)
        set_property(GLOBAL APPEND PROPERTY OX_FUZZERS ${F_NAME})
    else()
        target_sources(${target} PRIVATE ${CMAKE_SOURCE_DIR}/tests/fuzz/replay.c)
        ox_test(NAME corpus.${F_NAME} LABELS unit COMMAND ${target} ${corpus})
    endif()
endfunction()

# Shares OX_FUZZ_SECONDS out between the fuzz binaries.
function(ox_add_fuzz_tests)
    get_property(names GLOBAL PROPERTY OX_FUZZERS)
    list(LENGTH names count)
    if(count EQUAL 0)
        return()
    endif()
    list(TRANSFORM names PREPEND fuzz_ OUTPUT_VARIABLE targets)
    add_custom_target(fuzzers DEPENDS ${targets})
    math(EXPR seconds "(${OX_FUZZ_SECONDS} + ${count} - 1) / ${count}")
    math(EXPR timeout "${seconds} + 120")
    foreach(name ${names})
        file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/corpus/${name} ${CMAKE_BINARY_DIR}/findings)
        ox_test(NAME fuzz.${name} LABELS fuzz TIMEOUT ${timeout}
            COMMAND fuzz_${name} -max_total_time=${seconds} -timeout=20 -rss_limit_mb=1024 -max_len=65536 -verbosity=0
            -artifact_prefix=${CMAKE_BINARY_DIR}/findings/${name}-
            ${CMAKE_BINARY_DIR}/corpus/${name} ${CMAKE_SOURCE_DIR}/tests/fuzz/corpus/${name})
    endforeach()
endfunction()

function(ox_finish)
    get_property(modules GLOBAL PROPERTY OX_MODULES)
    foreach(module ${modules})
        ox_check_edges(${module})
        if(OX_UNIT_TESTS AND NOT OX_FUZZ)
            ox_add_tests(${module})
        endif()
    endforeach()
    ox_add_fuzz_tests()
    ox_write_modules("${modules}")
endfunction()

function(ox_check_edges module)
    get_property(modules GLOBAL PROPERTY OX_MODULES)
    get_property(level GLOBAL PROPERTY OX_${module}_LEVEL)
    get_property(uses GLOBAL PROPERTY OX_${module}_USES)
    foreach(use ${uses})
        if(NOT use IN_LIST modules)
            message(FATAL_ERROR "Module ${module} USES ${use}, and there is no module of that name")
        endif()
        get_property(used_level GLOBAL PROPERTY OX_${use}_LEVEL)
        string(FIND "${module}" "${use}/" inside)
        if(used_level LESS level OR (used_level EQUAL level AND inside EQUAL 0))
            continue()
        endif()
        message(FATAL_ERROR "Module ${module} (level ${level}) USES ${use} (level ${used_level}): arrows point down only. "
            "Let the lower module declare an interface and the program connect the two.")
    endforeach()
endfunction()

# ox_test_code(TARGET MODULE...): a unit test or its fixtures, which use these modules.
function(ox_test_code target)
    ox_test_program(${target})
    target_compile_options(${target} PRIVATE $<$<C_COMPILER_ID:Clang>:-w>) # only GCC's warnings apply to unit tests
    foreach(use ${ARGN})
        ox_target_name(used ${use})
        target_link_libraries(${target} PRIVATE ${used})
    endforeach()
    target_link_libraries(${target} PRIVATE ox_strict ox_pkg_cmocka)
endfunction()

function(ox_add_tests module)
    foreach(field FOLDER TESTS TEST_USES TEST_SOURCES TEST_TIMEOUT)
        get_property(${field} GLOBAL PROPERTY OX_${module}_${field})
    endforeach()
    ox_target_name(library ${module})
    string(REGEX REPLACE "^ox_" "test_" prefix ${library})
    set(fixtures "")
    if(TEST_SOURCES) # compiled once for all tests of the module
        list(TRANSFORM TEST_SOURCES PREPEND ${FOLDER}/)
        add_library(${prefix}_fixtures OBJECT ${TEST_SOURCES})
        ox_test_code(${prefix}_fixtures ${TEST_USES} ${module})
        set(fixtures $<TARGET_OBJECTS:${prefix}_fixtures>)
    endif()
    foreach(test ${TESTS})
        get_filename_component(file ${test} NAME_WE)
        string(REGEX REPLACE "_test$" "" file ${file})
        set(target ${prefix}_${file})
        add_executable(${target} ${FOLDER}/${test} ${fixtures})
        ox_test_code(${target} ${TEST_USES} ${module})
        string(REPLACE "/" "." dotted ${module})
        ox_test(NAME unit.${dotted}.${file} LABELS unit TIMEOUT "${TEST_TIMEOUT}" COMMAND ${target})
    endforeach()
endfunction()

function(ox_json_list out)
    list(TRANSFORM ARGN REPLACE "(.+)" "\"\\1\"")
    list(JOIN ARGN ", " joined)
    set(${out} "[${joined}]" PARENT_SCOPE)
endfunction()

function(ox_write_modules modules)
    set(rows "")
    foreach(module ${modules})
        get_property(level GLOBAL PROPERTY OX_${module}_LEVEL)
        foreach(field FOLDERS USES TEST_USES PACKAGES TESTS TEST_SOURCES)
            get_property(values GLOBAL PROPERTY OX_${module}_${field})
            ox_json_list(${field} ${values})
        endforeach()
        list(APPEND rows
            "  \"${module}\": {\"level\": ${level}, \"uses\": ${USES}, \"test_uses\": ${TEST_USES}, \"packages\": ${PACKAGES},\n    \"folders\": ${FOLDERS}, \"tests\": ${TESTS}, \"test_sources\": ${TEST_SOURCES}}")
    endforeach()
    list(JOIN rows ",\n" text)
    file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/modules.json CONTENT "{\n${text}\n}\n" @ONLY)
endfunction()
