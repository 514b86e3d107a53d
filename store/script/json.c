/* The library `cjson`. It writes its text to memory that is not Lua's, and ends the process when that memory can't
 * grow. So cjson.encode measures first what it is to encode. */
#include "store/script/engine.h"

#include "store/script/libraries.h"

#define TEXT_BYTES_MAX (SCRIPT_MEMORY_MAX / 2)
/* The estimated JSON size of a number, a bracket or a literal, with its separator. */
#define ELEMENT_BYTES 16u
/* cjson's own limit, unless a script changes it. */
#define DEPTH_MAX 1000
/* Holes in sparse arrays are encoded too. These cap the arguments `ratio` and `safe` of cjson.encode_sparse_array. */
#define HOLES_RATIO_MAX 10
#define HOLES_MAX 100

static size_t bytes_of(lua_State *lua, int at)
{
    return ELEMENT_BYTES + (lua_type(lua, at) == LUA_TSTRING ? lua_objlen(lua, at) : 0);
}

/* Checks the encoded size of the value on top of the stack. During the walk, the stack holds each open table with its
 * current key. */
static void check_size(lua_State *lua)
{
    const int value = lua_gettop(lua);
    size_t bytes = bytes_of(lua, value);
    unsigned steps = 0;
    if (lua_istable(lua, value)) {
        lua_pushnil(lua);
    }
    while (lua_gettop(lua) > value) {
        interpreter_count(lua, &steps);
        if (lua_next(lua, -2) == 0) {
            lua_settop(lua, lua_gettop(lua) > value ? -2 : value);
            continue;
        }
        bytes += bytes_of(lua, -2) + bytes_of(lua, -1);
        if (bytes > TEXT_BYTES_MAX) {
            luaL_error(lua, "Cannot serialise, the text would be too large");
        }
        if (!lua_istable(lua, -1)) {
            lua_pop(lua, 1);
        } else if (lua_gettop(lua) - value > 2 * DEPTH_MAX || !lua_checkstack(lua, 4)) {
            luaL_error(lua, "Cannot serialise, excessive nesting (%d)", DEPTH_MAX + 1);
        } else {
            lua_pushnil(lua);
        }
    }
}

static int safe_encode(lua_State *lua)
{
    if (lua_gettop(lua) == 1) {
        check_size(lua);
    }
    return sandbox_call_original(lua);
}

static void check_number(lua_State *lua, int arg, int min, int max)
{
    const lua_Number n = lua_tonumber(lua, arg);
    luaL_argcheck(lua, lua_isnoneornil(lua, arg) || (n >= min && n <= max), arg, "out of range");
}

static int safe_sparse_array(lua_State *lua)
{
    check_number(lua, 2, 1, HOLES_RATIO_MAX);
    check_number(lua, 3, 0, HOLES_MAX);
    return sandbox_call_original(lua);
}

static int safe_new(lua_State *lua);

static void guard(lua_State *lua)
{
    sandbox_wrap(lua, "encode", safe_encode);
    sandbox_wrap(lua, "encode_sparse_array", safe_sparse_array);
    sandbox_wrap(lua, "new", safe_new);
}

static int safe_new(lua_State *lua)
{
    (void)sandbox_call_original(lua);
    guard(lua);
    return 1;
}

void json_open(lua_State *lua)
{
    lua_pushcfunction(lua, luaopen_cjson);
    lua_pushliteral(lua, "cjson");
    lua_call(lua, 1, 1);
    guard(lua);
}
