pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET GLOBAL jansson)

file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
add_library(lockstep_topology STATIC ${sources})
target_link_libraries(lockstep_topology PRIVATE lockstep_flags
    PUBLIC lockstep_consensus lockstep_store PkgConfig::JANSSON PkgConfig::XXHASH)
