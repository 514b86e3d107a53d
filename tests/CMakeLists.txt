set(LOCKSTEP_RAFT_ASSERT ON) # tests use the libraft that checks its contract

# There are about 200 test programs, and mold links them several times faster than the default linker.
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=mold LOCKSTEP_HAS_MOLD)
if(LOCKSTEP_HAS_MOLD)
    add_link_options(-fuse-ld=mold LINKER:--no-threads) # the build runs a job on every core already
endif()

add_library(tsan_threads OBJECT tsan_threads.c)
target_link_libraries(tsan_threads PRIVATE lockstep_flags)
if(LOCKSTEP_SANITIZE STREQUAL thread)
    target_link_libraries(lockstep-sync PRIVATE tsan_threads)
endif()

add_test(NAME cmake_refuses_old_raft COMMAND ${CMAKE_COMMAND} -DSOURCE=${PROJECT_SOURCE_DIR}
    -DWORK=${CMAKE_CURRENT_BINARY_DIR}/old-raft -P ${CMAKE_CURRENT_SOURCE_DIR}/cmake/refuses_old_raft.cmake)

# Unit tests come after what they test in sim/.
foreach(dir sim unit fuzz conformance bench)
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/CMakeLists.txt)
        add_subdirectory(${dir})
    endif()
endforeach()
