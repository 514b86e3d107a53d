cmake_minimum_required(VERSION 4.4)
project(lockstep VERSION 0.7.0 LANGUAGES C)

set(LOCKSTEP_SYNC AUTO CACHE STRING "Build the connector lockstep-sync: ON, OFF, or AUTO if its libraries are installed")
option(LOCKSTEP_WERROR "Treat the compiler's warnings as errors" OFF)
option(LOCKSTEP_RAFT_ASSERT "Use the libraft with assertions everywhere, not only in tests" OFF)
option(LOCKSTEP_FUZZ "Build the fuzzers with libFuzzer (clang); without it they only replay inputs" OFF)
option(LOCKSTEP_STATIC "Link the programs statically, as cmake/tarball-toolchain.cmake does" OFF)
set(LOCKSTEP_SANITIZE "" CACHE STRING "Sanitizers, as in -fsanitize=")

set(oldest_GNU 16)
set(oldest_Clang 22)
if(CMAKE_C_COMPILER_VERSION VERSION_LESS "${oldest_${CMAKE_C_COMPILER_ID}}")
    message(FATAL_ERROR "Lockstep needs GCC ${oldest_GNU} or clang ${oldest_Clang}, and ${CMAKE_C_COMPILER} is "
        "${CMAKE_C_COMPILER_VERSION}. Remove ${CMAKE_BINARY_DIR}. Then name a newer one in CC and CXX, or run ./dev build.")
endif()
set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()
# Assertions stay on in every build type.
foreach(type RELEASE RELWITHDEBINFO MINSIZEREL)
    string(REPLACE "-DNDEBUG" "" CMAKE_C_FLAGS_${type} "${CMAKE_C_FLAGS_${type}}")
endforeach()

# All code is tested where char is signed.
if(NOT CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
    add_compile_options(-fsigned-char)
endif()

include(cmake/pgo.cmake)
include(cmake/testing.cmake)
include(cmake/deps.cmake)
include(cmake/hnswlib.cmake)

# gcc assumes too much under strict aliasing: in a loop that moves links from one list to another it read the first
# link only once, and frames to other nodes were sent twice.
add_compile_options(-fno-strict-aliasing)
add_library(lockstep_flags INTERFACE)
target_compile_definitions(lockstep_flags INTERFACE _GNU_SOURCE LOCKSTEP_VERSION="${PROJECT_VERSION}")
target_compile_options(lockstep_flags INTERFACE -Wall -Wextra -Wpedantic -Wconversion -Wshadow -Wstrict-prototypes
    -Wvla $<$<BOOL:${LOCKSTEP_WERROR}>:-Werror> -fno-omit-frame-pointer)
target_include_directories(lockstep_flags INTERFACE ${PROJECT_SOURCE_DIR})
if(LOCKSTEP_STATIC)
    # OpenSSL and GnuTLS have internal functions of these names, which only their shared libraries hide.
    target_compile_definitions(lockstep_flags INTERFACE tls_free=lockstep_tls_free hash_remove=lockstep_hash_remove)
endif()
if(LOCKSTEP_SANITIZE)
    add_compile_options(-fsanitize=${LOCKSTEP_SANITIZE} -fno-sanitize-recover=all)
    add_link_options(-fsanitize=${LOCKSTEP_SANITIZE})
    if(CMAKE_C_COMPILER_ID STREQUAL GNU)
        # gcc's flow-dependent warnings see the sanitizers' own branches and are wrong about them.
        add_compile_options(-Wno-restrict -Wno-maybe-uninitialized -Wno-stringop-overflow
            -Wno-format-truncation)
    endif()
endif()
if(LOCKSTEP_FUZZ)
    if(NOT CMAKE_C_COMPILER_ID MATCHES Clang)
        message(FATAL_ERROR "LOCKSTEP_FUZZ needs clang (CC=clang, or the preset fuzz)")
    endif()
    add_compile_options(-fsanitize=fuzzer-no-link)
endif()

add_subdirectory(store)
add_subdirectory(consensus)
add_subdirectory(net)
add_subdirectory(cmd)
if(BUILD_TESTING)
    include(cmake/planted.cmake)
    add_subdirectory(tests)
    add_subdirectory(jepsen)
endif()
