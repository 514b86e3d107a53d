# Builds static programs with clang and lld, from the libraries in a sysroot that scripts/tarball/sysroot.sh has made.
# The environment names the sysroot (LOCKSTEP_SYSROOT) and its processor (LOCKSTEP_PROCESSOR: x86_64 or aarch64).
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR $ENV{LOCKSTEP_PROCESSOR})
set(CMAKE_SYSROOT $ENV{LOCKSTEP_SYSROOT})
set(CMAKE_LIBRARY_ARCHITECTURE ${CMAKE_SYSTEM_PROCESSOR}-linux-gnu)
cmake_host_system_information(RESULT host_processor QUERY OS_PLATFORM)
if(host_processor STREQUAL CMAKE_SYSTEM_PROCESSOR)
    set(CMAKE_CROSSCOMPILING_EMULATOR env) # the manual pages are made by running the programs
endif()

set(CMAKE_C_COMPILER clang-22)
set(CMAKE_CXX_COMPILER clang++-22)
cmake_path(GET CMAKE_CURRENT_LIST_DIR PARENT_PATH repository)
foreach(language C CXX)
    set(CMAKE_${language}_COMPILER_TARGET ${CMAKE_LIBRARY_ARCHITECTURE})
    set(CMAKE_${language}_COMPILER_EXTERNAL_TOOLCHAIN ${CMAKE_SYSROOT}/usr)
    set(CMAKE_${language}_FLAGS_INIT "-fPIE -fstack-protector-strong -ffile-prefix-map=${repository}/=")
    set(CMAKE_${language}_FLAGS_RELEASE -O2 CACHE STRING "")
endforeach()
# The symbols stay, for stack traces and profiles.
set(CMAKE_EXE_LINKER_FLAGS_INIT "-fuse-ld=lld -static-pie -Wl,--gc-sections,--strip-debug,--build-id,-z,relro,-z,now")

set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
foreach(kind LIBRARY INCLUDE PACKAGE)
    set(CMAKE_FIND_ROOT_PATH_MODE_${kind} ONLY)
endforeach()
set(PKG_CONFIG_ARGN --static)
set(ENV{PKG_CONFIG_PATH} "")
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${CMAKE_SYSROOT})
set(ENV{PKG_CONFIG_LIBDIR}
    ${CMAKE_SYSROOT}/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE}/pkgconfig:${CMAKE_SYSROOT}/usr/share/pkgconfig)
