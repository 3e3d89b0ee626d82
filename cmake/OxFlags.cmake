# Compiler flags for everything, and the interface target ox_strict that own code links to for warnings.
add_compile_definitions(_GNU_SOURCE)
add_compile_options(${OX_DEBUG_INFO} -fno-omit-frame-pointer -fno-strict-aliasing)
# Assertions stay on in release builds: no NDEBUG.
set(CMAKE_C_FLAGS_RELEASE "-O2")
set(CMAKE_C_FLAGS_DEBUG "${OX_DEBUG_OPTIMIZATION}")
# C++ compiles slowly, and the one plugin spends most of its time in a library.
set(CMAKE_CXX_FLAGS_RELEASE "-O1")
set(CMAKE_CXX_FLAGS_DEBUG "-O0")

find_program(OX_CCACHE ccache)
if(OX_CCACHE AND NOT CMAKE_C_COMPILER_LAUNCHER)
    set(CMAKE_C_COMPILER_LAUNCHER env CCACHE_DEPEND=1 ${OX_CCACHE}) # a miss then runs the preprocessor only once
    set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_C_COMPILER_LAUNCHER})
endif()

add_library(ox_strict INTERFACE)
target_compile_options(ox_strict INTERFACE
    -Wall -Wextra -Wshadow -Wconversion -Wswitch-enum -Wmissing-prototypes -Wvla $<$<BOOL:${OX_WERROR}>:-Werror>)

if(OX_UNIT_TESTS AND NOT OX_FUZZ) # mold links the several hundred test programs much faster
    include(CheckLinkerFlag)
    check_linker_flag(C -fuse-ld=mold OX_MOLD)
    if(OX_MOLD)
        set(OX_QUICK_LINKER -fuse-ld=mold)
    endif()
endif()

if(OX_SANITIZE)
    if(OX_SANITIZE STREQUAL "ON" OR OX_SANITIZE STREQUAL "1")
        set(ox_sanitizers address,undefined)
    else()
        set(ox_sanitizers ${OX_SANITIZE})
    endif()
    add_compile_options(-fsanitize=${ox_sanitizers} -fno-sanitize-recover=all)
    add_link_options(-fsanitize=${ox_sanitizers})
    add_link_options(${OX_QUICK_LINKER})
endif()
if(OX_TSAN)
    add_compile_options(-fsanitize=thread)
    add_link_options(-fsanitize=thread)
endif()
if(OX_COVERAGE)
    add_compile_options(--coverage)
    add_link_options(--coverage)
endif()
if(OX_FUZZ)
    if(NOT CMAKE_C_COMPILER_ID MATCHES "Clang")
        message(FATAL_ERROR "OX_FUZZ needs clang (libFuzzer): configure with the preset 'fuzz' or CC=clang")
    endif()
    add_compile_options(-fsanitize=fuzzer-no-link)
endif()
