/* math.random and math.randomseed, with a different sequence for each script. Lua's own versions use the C library's
 * generator, which the whole process shares. */
#include <math.h>

#include "store/script/engine.h"
#include "store/script/x86_numbers.h"
#include "store/script/libraries.h"

/* Returns a number in [0, 1), by splitmix64 (Steele, Lea, Flood: Fast splittable pseudorandom number generators). */
static lua_Number next(struct store_scripts *s)
{
    uint64_t z = s->random += UINT64_C(0x9e3779b97f4a7c15);
    z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
    return (lua_Number)((z ^ z >> 31) >> 11) * 0x1p-53;
}

static int math_random(lua_State *lua)
{
    const lua_Number random = next(interpreter_engine(lua));
    lua_Number low = 1, high;
    switch (lua_gettop(lua)) {
    case 0:
        lua_pushnumber(lua, random);
        return 1;
    case 1:
        high = luaL_checknumber(lua, 1);
        luaL_argcheck(lua, low <= high, 1, "interval is empty");
        break;
    case 2:
        low = luaL_checknumber(lua, 1);
        high = luaL_checknumber(lua, 2);
        luaL_argcheck(lua, low <= high, 2, "interval is empty");
        break;
    default:
        return luaL_error(lua, "wrong number of arguments");
    }
    lua_pushnumber(lua, floor(random * (floor(high) - floor(low) + 1)) + floor(low));
    return 1;
}

static int math_randomseed(lua_State *lua)
{
    interpreter_engine(lua)->random = (uint64_t)x86_to_int64(luaL_checknumber(lua, 1));
    return 0;
}

void random_open(lua_State *lua)
{
    static const luaL_Reg functions[] = {{"random", math_random}, {"randomseed", math_randomseed}, {NULL, NULL}};
    luaL_register(lua, NULL, functions);
}
