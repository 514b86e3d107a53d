# Profile-guided and link-time optimisation. `./dev build pgo` runs both stages with gcc, and the training between them.
# `./dev package tarball` does the same with clang.
set(LOCKSTEP_PGO "" CACHE STRING "generate: programs write a profile; use: optimise with it")

if(LOCKSTEP_PGO STREQUAL generate)
    add_compile_options(-fprofile-generate)
    add_link_options(-fprofile-generate)
elseif(LOCKSTEP_PGO STREQUAL use AND CMAKE_C_COMPILER_ID STREQUAL Clang)
    # The profile is the server's, so clang would warn about functions of the same name in other programs, such as main.
    # The linker needs no options for aliasing and floating point: clang records them in each object's bitcode.
    add_compile_options(-fprofile-use=${CMAKE_BINARY_DIR}/lockstepd.profdata -Wno-backend-plugin -flto=thin)
    add_link_options(-flto=thin)
elseif(LOCKSTEP_PGO STREQUAL use)
    # Code that the training does not reach is optimised as without a profile, not for size. Threads update the
    # counters without locks, which -fprofile-correction allows for.
    add_compile_options(-fprofile-use -fprofile-partial-training -fprofile-correction -Wno-missing-profile -flto)
    if(CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
        # gcc would choose each copy's method by its mean size, which a few large values distort for the many small ones.
        add_compile_options(-mstringop-strategy=libcall)
    endif()
    # The linker compiles, so it needs the options on which correct results depend.
    add_link_options(-flto=auto --param=hot-bb-count-ws-permille=999 -fno-strict-aliasing -ffp-contract=off)
    set(CMAKE_AR ${CMAKE_C_COMPILER_AR})
    set(CMAKE_RANLIB ${CMAKE_C_COMPILER_RANLIB})
elseif(NOT LOCKSTEP_PGO STREQUAL "")
    message(FATAL_ERROR "LOCKSTEP_PGO is generate, use or empty, not '${LOCKSTEP_PGO}'")
endif()
