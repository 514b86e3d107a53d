/* Inside store/: the Lua libraries that Lockstep implements or wraps. Each function leaves the library's table on the
 * stack. */
#ifndef LOCKSTEP_STORE_SCRIPT_LIBRARIES_H
#define LOCKSTEP_STORE_SCRIPT_LIBRARIES_H

#include <lua.h>

void msgpack_open(lua_State *lua); /* cmsgpack */
void struct_open(lua_State *lua);  /* struct */
void json_open(lua_State *lua);    /* cjson */
/* Adds the pattern-matching functions of `string` to the table on top of the stack. */
void search_open(lua_State *lua);
/* Adds math.random and math.randomseed to the table on top of the stack. */
void random_open(lua_State *lua);

/* Declared here because Lua CJSON and Lua BitOp ship no headers. */
int luaopen_cjson(lua_State *lua);
int luaopen_bit(lua_State *lua);

#endif
