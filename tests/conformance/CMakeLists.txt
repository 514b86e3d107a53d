# One store behind a TCP port, without consensus: what differential.py compares with redis-server in the quick test.
add_executable(store_resp store_resp.c)
target_link_libraries(store_resp PRIVATE lockstep_flags lockstep_server lockstep_net lockstep_store)

function(comparison name script)
    lockstep_add_test(conformance_${name} NEEDS python3 redis-server
        COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/${script} ${ARGN})
endfunction()

set(store --start $<TARGET_FILE:store_resp>)
comparison(differential_store differential.py --commands 20000 --seed 1 ${store} --store-only)
comparison(differential_store_resp3 differential.py --commands 10000 --seed 2 --resp3 ${store} --store-only)
comparison(dumps dumps.py ${store})
comparison(differential_finds_a_difference differential.py --self-test)
lockstep_add_test(conformance_memcached_finds_a_difference NEEDS python3 memcached
    COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/memcached.py --self-test)
set_tests_properties(conformance_dumps conformance_memcached_finds_a_difference
    PROPERTIES TIMEOUT ${LOCKSTEP_HEAVY_TEST_TIMEOUT_S})
