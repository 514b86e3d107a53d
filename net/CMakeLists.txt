# TLS without sockets: `lockstep` uses it, too, and needs neither libuv nor HTTP.
file(GLOB tls_sources CONFIGURE_DEPENDS tls/*.c)
add_library(lockstep_tls STATIC ${tls_sources})
target_link_libraries(lockstep_tls PRIVATE lockstep_flags PUBLIC PkgConfig::OPENSSL)

# The scanners of RESP replies and of frames, which `lockstep` uses, too.
add_library(lockstep_scan STATIC scan/resp_scan.c frame.c)
target_link_libraries(lockstep_scan PRIVATE lockstep_flags PkgConfig::XXHASH)

file(GLOB sources CONFIGURE_DEPENDS *.c http/*.c transport/*.c)
list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/frame.c)
add_library(lockstep_net STATIC ${sources})
target_link_libraries(lockstep_net PRIVATE lockstep_flags PkgConfig::XXHASH PkgConfig::MICROHTTPD PkgConfig::GNUTLS
    PUBLIC lockstep_tls lockstep_scan PkgConfig::LIBUV)
