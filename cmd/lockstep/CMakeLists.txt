# Everything but main goes into a library, so that tests can link it.
find_package(Threads REQUIRED)
pkg_check_modules(EXPAT REQUIRED IMPORTED_TARGET expat)
pkg_check_modules(HIREDIS REQUIRED IMPORTED_TARGET hiredis)
pkg_check_modules(LIBEDIT REQUIRED IMPORTED_TARGET libedit)
pkg_check_modules(LIBCURL REQUIRED IMPORTED_TARGET libcurl>=7.86)

file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/main.c)

# The template unit lockstepd@K is lockstepd.service with the pool's paths. `lockstep host add` carries it, for /usr/local.
set(single_unit ${PROJECT_SOURCE_DIR}/cmd/lockstepd/lockstepd.service.in)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${single_unit})
file(READ ${single_unit} unit)
string(REGEX REPLACE "Description=[^\n]*" "Description=Lockstep, node %i of this host" unit "${unit}")
string(REPLACE "/etc/lockstep.conf" "/etc/lockstep/pool.conf --pool-index %i" unit "${unit}")
string(REPLACE "Directory=lockstep\n" "Directory=lockstep-pool\n" unit "${unit}")
string(REPLACE "LimitNOFILE=" "RuntimeDirectoryPreserve=yes\nLimitNOFILE=" unit "${unit}")
set(pool_unit ${CMAKE_CURRENT_BINARY_DIR}/lockstepd@.service)
file(WRITE ${pool_unit}.in "${unit}")
set(PROGRAM /usr/local/bin/lockstepd)
configure_file(${pool_unit}.in ${pool_unit} @ONLY)
set(bundled ${CMAKE_CURRENT_SOURCE_DIR}/host/remote.sh ${pool_unit})
add_custom_command(OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/bundled.c
    COMMAND ${CMAKE_COMMAND} -DNAME=bundle -DHEADER=cmd/lockstep/host/bundle.h
        -DOUTPUT=${CMAKE_CURRENT_BINARY_DIR}/bundled.c "-DFILES=${bundled}" -P ${PROJECT_SOURCE_DIR}/cmake/embed.cmake
    DEPENDS ${bundled} ${PROJECT_SOURCE_DIR}/cmake/embed.cmake VERBATIM)

add_library(lockstep_cli STATIC ${sources} ${CMAKE_CURRENT_BINARY_DIR}/bundled.c)
target_link_libraries(lockstep_cli PRIVATE lockstep_flags PkgConfig::EXPAT PkgConfig::SODIUM
    PUBLIC lockstep_tls lockstep_scan lockstep_topology lockstep_files lockstep_consensus lockstep_store PkgConfig::XXHASH
    PkgConfig::HIREDIS PkgConfig::LIBEDIT PkgConfig::JANSSON PkgConfig::LIBCURL Threads::Threads m)

add_executable(lockstep main.c)
target_link_libraries(lockstep PRIVATE lockstep_flags lockstep_cli)
set_target_properties(lockstep PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
install(TARGETS lockstep)
include(GNUInstallDirs)
install(CODE "
    set(PROGRAM \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_BINDIR}/lockstepd\")
    configure_file(\"${pool_unit}.in\"
        \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/lib/systemd/system/lockstepd@.service\" @ONLY)
    set(PROGRAM \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_BINDIR}/lockstep\")
    configure_file(\"${CMAKE_CURRENT_SOURCE_DIR}/lockstep-ledger-archive@.service.in\"
        \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/lib/systemd/system/lockstep-ledger-archive@.service\" @ONLY)
    configure_file(\"${CMAKE_CURRENT_SOURCE_DIR}/lockstep-backup.service.in\"
        \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/lib/systemd/system/lockstep-backup.service\" @ONLY)")
foreach(program lockstep lockstepd) # bash looks for a file with the program's name
    install(FILES ${PROJECT_SOURCE_DIR}/deploy/lockstep.bash-completion DESTINATION share/bash-completion/completions
        RENAME ${program})
endforeach()
foreach(folder vendor-completions site-functions) # Debian's zsh searches the first below /usr, the second below /usr/local
    install(FILES ${PROJECT_SOURCE_DIR}/deploy/lockstep.zsh-completion DESTINATION share/zsh/${folder} RENAME _lockstep)
endforeach()
install(FILES ${PROJECT_SOURCE_DIR}/deploy/lockstep.fish-completion DESTINATION share/fish/vendor_completions.d
    RENAME lockstep.fish)
