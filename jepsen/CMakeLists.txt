# For the fault tests (./dev jepsen builds these; nothing else needs them): the library that is preloaded into nodes, and
# lockstepd with planted bugs, of which LOCKSTEP_PLANT_NAME selects one.
add_library(lockstep_faults MODULE EXCLUDE_FROM_ALL faults/faults.c)
target_link_libraries(lockstep_faults PRIVATE lockstep_flags dl pthread)
target_compile_options(lockstep_faults PRIVATE -fvisibility=hidden)
set_target_properties(lockstep_faults PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

add_executable(lockstepd_planted EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/cmd/lockstepd/main.c faults/planted.c)
target_link_libraries(lockstepd_planted PRIVATE lockstep_flags lockstep_heap lockstep_server_planted)
set_target_properties(lockstepd_planted PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
