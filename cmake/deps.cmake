# Packaged libraries, each with its reason in docs/internals/DEPENDENCIES.md.
find_package(PkgConfig REQUIRED)
pkg_check_modules(LIBUV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd)
pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET openssl>=3.0)
pkg_check_modules(GNUTLS REQUIRED IMPORTED_TARGET gnutls)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium>=1.0.18)
pkg_check_modules(LZ4 REQUIRED IMPORTED_TARGET liblz4)
pkg_check_modules(MD REQUIRED IMPORTED_TARGET libmd)
pkg_check_modules(UTF8PROC REQUIRED IMPORTED_TARGET libutf8proc)
pkg_check_modules(CBOR REQUIRED IMPORTED_TARGET libcbor>=0.8)

# libstemmer has no file for pkg-config.
find_library(STEMMER_LIBRARY stemmer)
find_path(STEMMER_HEADERS libstemmer.h)
if(NOT STEMMER_LIBRARY OR NOT STEMMER_HEADERS)
    message(FATAL_ERROR "libstemmer is missing. Install it: the package is libstemmer-dev or libstemmer-devel.")
endif()
add_library(lockstep_stemmer INTERFACE)
target_link_libraries(lockstep_stemmer INTERFACE ${STEMMER_LIBRARY})
target_include_directories(lockstep_stemmer SYSTEM INTERFACE ${STEMMER_HEADERS})

# pkg_check_modules for optional libraries. Keeps no answer of an earlier run: they may have changed since.
macro(lockstep_find_installed prefix)
    unset(__pkg_config_checked_${prefix} CACHE)
    pkg_check_modules(${prefix} QUIET IMPORTED_TARGET ${ARGN})
endmacro()

if(BUILD_TESTING)
    lockstep_find_installed(CHECK check)
    if(NOT CHECK_FOUND)
        message(FATAL_ERROR "The tests need the library Check. Install it (the package is check or check-devel), or "
            "configure with -DBUILD_TESTING=OFF.")
    endif()
endif()

if(LOCKSTEP_SYNC STREQUAL AUTO)
    lockstep_find_installed(SYNC_LIBRARIES libpq rdkafka>=2.0)
    if(NOT SYNC_LIBRARIES_FOUND)
        message(STATUS "lockstep-sync is not built: it needs libpq and librdkafka 2.0 or later")
        set(LOCKSTEP_SYNC OFF)
    endif()
endif()

# A static library of pinned sources, hardened as distributions do it. Its warnings are not ours to fix.
function(lockstep_pinned_library target)
    add_library(${target} STATIC EXCLUDE_FROM_ALL ${ARGN})
    set_target_properties(${target} PROPERTIES C_EXTENSIONS ON)
    target_compile_options(${target} PRIVATE -D_GNU_SOURCE -w -fno-omit-frame-pointer -fno-strict-aliasing
        -fstack-protector-strong)
endfunction()

include(cmake/pins.cmake)
include(cmake/sources.cmake)
include(cmake/raft.cmake)
include(cmake/lua.cmake)
include(cmake/yyjson.cmake)
