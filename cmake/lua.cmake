# Defines lockstep_lua: Lua with the modules cjson and bit. They are linked statically, so that store/script/string_hash.c
# can take the place of a function inside Lua. The installed ones are used if all three have the pinned versions, and
# only on x86-64: elsewhere they compute other numbers (store/script/x86_numbers.h), and fuse multiplication and addition.

# Sets RESULT to the installed static libraries, or to nothing if one is missing.
function(lockstep_find_lua_archives result)
    set(${result} "" PARENT_SCOPE)
    foreach(name lua5.1-cjson lua5.1-bitop lua5.1)
        find_library(archive_${name} lib${name}.a HINTS ${LUA_LIBRARY_DIRS} NO_CACHE)
        if(NOT archive_${name})
            return()
        endif()
        list(APPEND archives ${archive_${name}})
    endforeach()
    set(${result} ${archives} PARENT_SCOPE)
endfunction()

# The sources stay in the build directory, so PATTERN must not match the REPLACEMENT.
function(lockstep_patch path pattern replacement)
    file(READ ${path} original)
    string(REGEX REPLACE "${pattern}" "${replacement}" patched "${original}")
    if(NOT patched STREQUAL original)
        file(WRITE ${path} "${patched}")
    endif()
endfunction()

function(lockstep_build_lua target)
    lockstep_sources(lua lua)
    lockstep_sources(lua-cjson cjson)
    lockstep_sources(LuaBitOp bitop)

    # CVE-2014-5461, which no release of 5.1 fixes: a call of a vararg function reserves no stack for its fixed
    # parameters. Debian's Lua reserves the same amount as this one, so scripts reach the memory limit alike.
    lockstep_patch(${lua}/src/ldo.c "maxstacksize([)];\n *func =)" "maxstacksize + p->numparams\\1")

    set(argument "(luaL_checknumber[(]L, arg[)])")
    lockstep_patch(${lua}/src/lstrlib.c "[(]int[)]${argument}" "x86_to_int32(\\1)")
    lockstep_patch(${lua}/src/lstrlib.c "[(]LUA_INTFRM_T[)]${argument}" "x86_to_int64(\\1)")
    lockstep_patch(${lua}/src/lstrlib.c "[(]unsigned LUA_INTFRM_T[)]${argument}" "x86_to_uint64(\\1)")
    lockstep_patch(${lua}/src/luaconf.h "=[(]lua_Integer[)][(]d[)]" "=x86_to_int64(d)")
    lockstep_patch(${lua}/src/luaconf.h "(luai_num(add|sub|mul|div|mod|pow)[(]a,b[)]\t)([(][^\n]*)"
        "\\1x86_result(\\3, a, b)")
    lockstep_patch(${cjson}/lua_cjson.c "max = k;" "max = x86_to_int32(k);")

    file(GLOB sources ${lua}/src/*.c ${cjson}/*.c ${bitop}/*.c)
    list(FILTER sources EXCLUDE REGEX "/(lua|luac|print)[.]c$")
    lockstep_pinned_library(${target} ${sources})
    target_include_directories(${target} SYSTEM PUBLIC ${lua}/src)
    # The tag's sources say "2.1devel". Scripts can read cjson._VERSION, so it must be equal on all nodes.
    target_compile_definitions(${target} PRIVATE "CJSON_VERSION=\"${PIN_lua-cjson_VERSION}\"")
    # The linker's --wrap misses calls that link-time optimisation has resolved.
    target_compile_options(${target} PRIVATE -DLUA_USE_POSIX -ffp-contract=off -fno-lto
        -include ${PROJECT_SOURCE_DIR}/store/script/x86_numbers.h)
endfunction()

add_library(lockstep_lua INTERFACE)
lockstep_find_installed(LUA lua5.1=${PIN_lua_VERSION} lua5.1-cjson lua5.1-bitop=${PIN_LuaBitOp_VERSION})
string(REPLACE "+dfsg" "" cjson_version "${LUA_lua5.1-cjson_VERSION}") # Debian's mark of a repacked archive
lockstep_find_lua_archives(lua_archives)
if(LUA_FOUND AND cjson_version STREQUAL PIN_lua-cjson_VERSION AND lua_archives AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
    message(STATUS "Lua ${PIN_lua_VERSION}: using the installed one")
    target_link_libraries(lockstep_lua INTERFACE ${lua_archives})
    target_include_directories(lockstep_lua SYSTEM INTERFACE ${LUA_INCLUDE_DIRS})
else()
    message(STATUS "Lua ${PIN_lua_VERSION}: building it from source")
    lockstep_build_lua(pinned_lua)
    target_link_libraries(lockstep_lua INTERFACE pinned_lua)
endif()
target_link_libraries(lockstep_lua INTERFACE m ${CMAKE_DL_LIBS} -Wl,--wrap=luaS_newlstr)
