# Everything but main.c and heap.c goes into a library, so that tests can link it.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/main.c ${CMAKE_CURRENT_SOURCE_DIR}/heap.c)
add_library(lockstep_heap INTERFACE)
target_sources(lockstep_heap INTERFACE ${CMAKE_CURRENT_SOURCE_DIR}/heap.c)
target_link_options(lockstep_heap INTERFACE
    LINKER:--wrap=free,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=aligned_alloc)
# The page of the console stands in the program.
file(GLOB page CONFIGURE_DEPENDS console/page/*)
add_custom_command(OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/page.c
    COMMAND ${CMAKE_COMMAND} -DNAME=page -DHEADER=cmd/lockstepd/console/page.h
        -DOUTPUT=${CMAKE_CURRENT_BINARY_DIR}/page.c "-DFILES=${page}" -P ${PROJECT_SOURCE_DIR}/cmake/embed.cmake
    DEPENDS ${page} ${PROJECT_SOURCE_DIR}/cmake/embed.cmake VERBATIM)
add_library(lockstep_page STATIC ${CMAKE_CURRENT_BINARY_DIR}/page.c)
target_link_libraries(lockstep_page PRIVATE lockstep_flags)
if(sources)
    add_library(lockstep_server STATIC ${sources})
    target_link_libraries(lockstep_server PRIVATE lockstep_flags
        PUBLIC lockstep_page lockstep_net lockstep_topology lockstep_files lockstep_consensus lockstep_store)
endif()
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/main.c)
    add_executable(lockstepd main.c)
    target_link_libraries(lockstepd PRIVATE lockstep_flags lockstep_heap lockstep_server)
    set_target_properties(lockstepd PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
    install(TARGETS lockstepd)
    include(GNUInstallDirs)
    # The unit names the program where it is installed, which --prefix decides.
    install(CODE "
        set(PROGRAM \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_BINDIR}/lockstepd\")
        configure_file(\"${CMAKE_CURRENT_SOURCE_DIR}/lockstepd.service.in\"
            \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/lib/systemd/system/lockstepd.service\" @ONLY)")
endif()
if(BUILD_TESTING)
    # For tests of upgrades: servers that understand one feature level more, only that of the last release, or only 10.
    foreach(level next_level released_level level_10)
        add_executable(lockstepd_${level} main.c ${PROJECT_SOURCE_DIR}/tests/integration/${level}.c)
        target_link_libraries(lockstepd_${level} PRIVATE lockstep_flags lockstep_heap lockstep_server)
        set_target_properties(lockstepd_${level} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/integration)
    endforeach()
    # Preloaded by the tests of a disk that hangs.
    add_library(lockstep_hung_disk MODULE ${PROJECT_SOURCE_DIR}/tests/integration/hung_disk.c)
    target_link_libraries(lockstep_hung_disk PRIVATE lockstep_flags dl)
    set_target_properties(lockstep_hung_disk PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
endif()
if(BUILD_TESTING AND LOCKSTEP_SANITIZE STREQUAL thread)
    foreach(server lockstepd lockstepd_next_level)
        target_sources(${server} PRIVATE ${PROJECT_SOURCE_DIR}/tests/integration/tsan_openat.c)
        target_link_options(${server} PRIVATE LINKER:--wrap=openat)
    endforeach()
endif()
