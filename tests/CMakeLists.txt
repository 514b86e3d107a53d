set(LOCKSTEP_RAFT_ASSERT ON) # tests use the libraft that checks its contract

# There are about 200 test programs, and mold links them several times faster than the default linker.
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=mold LOCKSTEP_HAS_MOLD)
if(LOCKSTEP_HAS_MOLD)
    add_link_options(-fuse-ld=mold LINKER:--no-threads) # the build runs a job on every core already
endif()

add_library(tsan_threads OBJECT tsan_threads.c)
target_link_libraries(tsan_threads PRIVATE lockstep_flags)
if(LOCKSTEP_SANITIZE STREQUAL thread AND LOCKSTEP_SYNC)
    target_link_libraries(lockstep-sync PRIVATE tsan_threads)
endif()

lockstep_add_test(cmake_dependencies NEEDS python3
    COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/cmake/dependencies.py ${CMAKE_COMMAND} ${CMAKE_GENERATOR})
lockstep_add_test(tidy_cache NEEDS python3 clang-tidy-22 COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/lint/tidy_cache.py)
lockstep_add_test(check_runner NEEDS python3 git COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/checks/run.py)

# Unit tests come after what they test in sim/.
foreach(dir sim unit fuzz conformance bench)
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/CMakeLists.txt)
        add_subdirectory(${dir})
    endif()
endforeach()
