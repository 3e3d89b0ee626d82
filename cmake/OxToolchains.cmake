# Refuses a compiler or a Python that is too old, also in a build that scripts/setup has not checked.
set(ox_oldest_GNU 16)
set(ox_oldest_Clang 22)
foreach(language C CXX)
    set(id ${CMAKE_${language}_COMPILER_ID})
    set(found ${CMAKE_${language}_COMPILER_VERSION})
    if(NOT DEFINED ox_oldest_${id} OR found VERSION_LESS ox_oldest_${id})
        message(FATAL_ERROR "${CMAKE_${language}_COMPILER} is ${id} ${found}, but Oxbow needs GCC ${ox_oldest_GNU} or "
            "Clang ${ox_oldest_Clang}. See 'Toolchains' in docs/start/getting-started.md. A build folder keeps its "
            "first compiler, so then delete ${CMAKE_BINARY_DIR}.")
    endif()
endforeach()

set(Python3_FIND_UNVERSIONED_NAMES FIRST) # the python3 on the PATH, if that is new enough
find_package(Python3 3.14 REQUIRED COMPONENTS Interpreter)
set(OX_PYTHON ${Python3_EXECUTABLE})
