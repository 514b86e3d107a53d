# build/sim (ordinary consensus), build/sim_planted (consensus with planted bugs, consensus/plant.h), and sim_parts, which
# unit tests of the simulator link.
file(GLOB sources CONFIGURE_DEPENDS *.c apps/*.c merge/*.c scenarios/*.c sites/*.c)
# Simulated processes run the server's node and sessions. groups/ stands in for the operating system and the network, and
# shards/ for the links to other shards. So these files must be linked before the server's own.
file(GLOB groups_sources CONFIGURE_DEPENDS groups/*.c shards/*.c shards/recovery/*.c transactions/*.c)
add_library(sim_process OBJECT ${groups_sources} sim_fsm.c sim_mismatch.c sim_taps.c)
target_link_libraries(sim_process PUBLIC lockstep_flags PkgConfig::XXHASH)
target_link_options(sim_process INTERFACE
    LINKER:--wrap=replica_propose,--wrap=replica_read_start,--wrap=replica_read_local # sim_taps.h
    LINKER:--wrap=replica_time_receive # sim_taps.h
    LINKER:--wrap=effects_log # sim_mismatch.c
    LINKER:--wrap=replica_open,--wrap=replica_close,--wrap=executor_installed # sim_fsm.h
    LINKER:--wrap=group_open,--wrap=group_configure,--wrap=identity_find
    -Wl,--wrap=executor_set_time_slice_us # groups/knob_taps.h
    LINKER:--wrap=executor_set_maxmemory,--wrap=replica_set_backlog_memory # the same
    LINKER:--wrap=merging_limits_of,--wrap=merging_set_memory # the same
    LINKER:--wrap=early_snapshot_attach,--wrap=store_tier_attach,--wrap=store_tier_tick # the same
    LINKER:--wrap=getrandom,--wrap=time,--wrap=log_write) # groups/system.h
set(program_sources main.c sim_hunt.c sim_plants.c)
list(FILTER sources EXCLUDE REGEX "/(main|sim_fsm|sim_hunt|sim_mismatch|sim_plants|sim_taps)[.]c$")
add_library(sim_parts STATIC ${sources})
target_link_libraries(sim_parts PUBLIC lockstep_flags PkgConfig::XXHASH)

add_executable(sim ${program_sources})
target_link_libraries(sim PRIVATE sim_process sim_parts lockstep_server lockstep_consensus lockstep_store)

add_executable(sim_planted ${program_sources})
target_link_libraries(sim_planted PRIVATE sim_process sim_parts lockstep_server_planted)

# For ./dev sim --coverage: these copies of the server's files count which of their lines run.
file(GLOB_RECURSE counted_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/cmd/lockstepd/executor/*.c
    ${PROJECT_SOURCE_DIR}/cmd/lockstepd/router/*.c ${PROJECT_SOURCE_DIR}/cmd/lockstepd/session/*.c
    ${PROJECT_SOURCE_DIR}/cmd/lockstepd/control/copies/*.c)
add_library(sim_counted OBJECT EXCLUDE_FROM_ALL ${counted_sources})
target_compile_options(sim_counted PRIVATE --coverage -O0)
target_link_libraries(sim_counted PRIVATE lockstep_flags lockstep_server)
add_executable(sim_coverage EXCLUDE_FROM_ALL ${program_sources})
target_link_libraries(sim_coverage PRIVATE sim_counted sim_process sim_parts lockstep_server lockstep_consensus
    lockstep_store --coverage)

set_target_properties(sim sim_planted sim_coverage PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})

file(GENERATE OUTPUT process_objects CONTENT "$<JOIN:$<TARGET_OBJECTS:sim_process>,\n>\n")
lockstep_add_test(sim_replaces NEEDS python3 nm COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/replaces.py
    @${CMAKE_CURRENT_BINARY_DIR}/process_objects $<TARGET_FILE:sim_parts> --
    $<TARGET_FILE:lockstep_server> $<TARGET_FILE:lockstep_files> $<TARGET_FILE:lockstep_net>
    $<TARGET_FILE:lockstep_consensus> $<TARGET_FILE:lockstep_store>)
add_test(NAME sim_seeds COMMAND sim --seeds 30 --seed 1 --time 8)
add_test(NAME sim_regions COMMAND sim --seeds 8 --seed 1 --regions --time 8 --twice)
add_test(NAME sim_shards COMMAND sim --seeds 4 --seed 1 --shards 3 --time 4 --twice)
add_test(NAME sim_shards_regions COMMAND sim --seeds 2 --seed 1 --shards 2 --regions --time 3)
add_test(NAME sim_shards_losses COMMAND sim --seeds 2 --seed 1 --shards 3 --losses --time 4 --twice)
add_test(NAME sim_transactions COMMAND sim --seeds 10 --seed 1 --transactions --twice)
add_test(NAME sim_shards_cost COMMAND sim --scenario shards-cost --seeds 1 --shards 8)
add_test(NAME sim_merge_stores COMMAND sim --scenario merge-random --seeds 100 --seed 1)
add_test(NAME sim_merge COMMAND sim --seeds 20 --seed 1 --merge --twice)
# In seed 22, full queues hold both copies after a move.
add_test(NAME sim_merge_moves COMMAND sim --scenario merge-move-random --seeds 8 --seed 20)
add_test(NAME sim_merge_shards COMMAND sim --seeds 4 --seed 1 --merge --shards 2 --twice)
# In seed 4, a restarted leader waits for its scratch disk, and is replaced before it has proposed an entry.
add_test(NAME sim_tiering COMMAND sim --seeds 2 --seed 4 --tiering --time 5 --twice)
# In seed 2010, a node loads the snapshot of a merge group with few cells.
add_test(NAME sim_tiering_merge COMMAND sim --seeds 1 --seed 2010 --merge --tiering --time 5)
add_test(NAME sim_wild_clocks COMMAND sim --seeds 60 --seed 1 --wild-clocks)
add_test(NAME sim_scenarios COMMAND sim --scenario all --seeds 2)
add_test(NAME sim_deterministic COMMAND sim --seeds 4 --seed 100 --twice)
add_test(NAME sim_scenario_deterministic COMMAND sim --scenario install-resume --seeds 2 --twice --jobs 1)
add_test(NAME sim_planted COMMAND sim_planted --plant all --seeds 4)
foreach(plant unsettled unchecked)
    add_test(NAME sim_finds_${plant} COMMAND sim_planted --plant trial-${plant} --seeds 1 --random 100 --transactions)
    set_tests_properties(sim_finds_${plant} PROPERTIES LABELS sim PASS_REGULAR_EXPRESSION "random faults: at seed")
endforeach()
set_tests_properties(sim_seeds sim_regions sim_shards sim_shards_regions sim_shards_losses sim_shards_cost sim_wild_clocks
    sim_transactions sim_merge sim_merge_moves sim_merge_shards sim_merge_stores sim_scenarios sim_deterministic
    sim_scenario_deterministic sim_planted sim_tiering sim_tiering_merge PROPERTIES LABELS sim)
set_tests_properties(sim_scenarios sim_planted PROPERTIES TIMEOUT ${LOCKSTEP_HEAVY_TEST_TIMEOUT_S})
