/* What scripts see of Lua. Everything global is behind a *shield*: an empty table that shows the fields of another one,
 * and can't be changed. So no script finds what another one has left. */
#include "store/script/engine.h"

#include <lualib.h>
#include <string.h>

#include "store/script/libraries.h"

/* Keys of the registry. */
static char nothing_key, functions_key, view_keys[SANDBOX_VIEWS];

static const char *const readonly_error = "Attempt to modify a readonly table";

/* --- Shields ------------------------------------------------------------------------------------------------------ */

/* The key under which a shield's metatable has the table that the shield shows. */
static char shown_key;

/* If the value is a shield, push the table that it shows. */
static bool push_shown(lua_State *lua, int index)
{
    if (!lua_istable(lua, index) || !lua_getmetatable(lua, index)) {
        return false;
    }
    lua_pushlightuserdata(lua, &shown_key);
    lua_rawget(lua, -2);
    lua_remove(lua, -2);
    if (lua_istable(lua, -1)) {
        return true;
    }
    lua_pop(lua, 1);
    return false;
}

static int refuse_change(lua_State *lua)
{
    return luaL_error(lua, "%s", readonly_error);
}

/* Raises the error for passing a read-only table to a function that changes it. The error has no line number. */
static int refuse_argument(lua_State *lua)
{
    lua_pushstring(lua, readonly_error);
    return lua_error(lua);
}

static int refuse_unknown(lua_State *lua)
{
    return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
                      lua_isstring(lua, 2) ? lua_tostring(lua, 2) : luaL_typename(lua, 2));
}

/* Pushes an empty, read-only table, which scripts get in place of metatables. */
static void push_nothing(lua_State *lua)
{
    lua_pushlightuserdata(lua, &nothing_key);
    lua_rawget(lua, LUA_REGISTRYINDEX);
    if (!lua_isnil(lua, -1)) {
        return;
    }
    lua_pop(lua, 1);
    lua_newtable(lua);
    lua_createtable(lua, 0, 3);
    lua_pushcfunction(lua, refuse_change);
    lua_setfield(lua, -2, "__newindex");
    lua_pushvalue(lua, -2);
    lua_setfield(lua, -2, "__metatable");
    lua_pushlightuserdata(lua, &shown_key);
    lua_newtable(lua);
    lua_rawset(lua, -3);
    lua_setmetatable(lua, -2);
    lua_pushlightuserdata(lua, &nothing_key);
    lua_pushvalue(lua, -2);
    lua_rawset(lua, LUA_REGISTRYINDEX);
}

/* Replaces the table on top of the stack by a shield, its read-only proxy. */
static void shield(lua_State *lua)
{
    lua_newtable(lua);
    lua_createtable(lua, 0, 4);
    lua_pushvalue(lua, -3);
    lua_setfield(lua, -2, "__index");
    lua_pushcfunction(lua, refuse_change);
    lua_setfield(lua, -2, "__newindex");
    push_nothing(lua);
    lua_setfield(lua, -2, "__metatable");
    lua_pushlightuserdata(lua, &shown_key);
    lua_pushvalue(lua, -4);
    lua_rawset(lua, -3);
    lua_setmetatable(lua, -2);
    lua_remove(lua, -2);
}

/* --- Functions that look through shields, or stop at them --------------------------------------------------------- */

static int safe_next(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_settop(lua, 2);
    if (push_shown(lua, 1)) {
        lua_replace(lua, 1);
    }
    if (lua_next(lua, 1) != 0) {
        return 2;
    }
    lua_pushnil(lua);
    return 1;
}

static int safe_pairs(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_pushcfunction(lua, safe_next);
    lua_pushvalue(lua, 1);
    lua_pushnil(lua);
    return 3;
}

static int safe_rawget(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_checkany(lua, 2);
    lua_settop(lua, 2);
    if (push_shown(lua, 1)) {
        lua_replace(lua, 1);
    }
    lua_rawget(lua, 1);
    return 1;
}

static int safe_rawset(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_checkany(lua, 2);
    luaL_checkany(lua, 3);
    lua_settop(lua, 3);
    if (push_shown(lua, 1)) {
        return refuse_argument(lua);
    }
    lua_rawset(lua, 1);
    return 1;
}

int sandbox_call_original(lua_State *lua)
{
    const int n = lua_gettop(lua);
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    lua_call(lua, n, LUA_MULTRET);
    return lua_gettop(lua);
}

/* Wraps a function that changes its first argument, so that it refuses a shield. The upvalue is the original
 * function. */
static int changes_table(lua_State *lua)
{
    return push_shown(lua, 1) ? refuse_argument(lua) : sandbox_call_original(lua);
}

/* --- Functions that a script could use to go on after its end ----------------------------------------------------- */

/* Call after an error was or may have been caught: if the script was aborted, this raises that error again. */
static void check_end(lua_State *lua)
{
    interpreter_enter(interpreter_engine(lua), lua);
    if (interpreter_engine(lua)->ended != NULL) {
        interpreter_poll(lua);
    }
}

/* Wraps pcall. An error of redis.call is a table, but scripts get its text, as before Redis 7. */
static int safe_pcall(lua_State *lua)
{
    luaL_checkany(lua, 1);
    const int status = lua_pcall(lua, lua_gettop(lua) - 1, LUA_MULTRET, 0);
    if (status != 0 && lua_istable(lua, -1)) {
        lua_getfield(lua, -1, "err");
        lua_remove(lua, lua_isstring(lua, -1) ? -2 : -1);
    }
    check_end(lua);
    lua_pushboolean(lua, status == 0);
    lua_insert(lua, 1);
    return lua_gettop(lua);
}

/* Replaces xpcall. Lua would call the handler where the error is raised. That may be inside the hook, and there no
 * other hook could end the handler. So it is called afterwards. */
static int safe_xpcall(lua_State *lua)
{
    luaL_checkany(lua, 2);
    lua_settop(lua, 2);
    lua_insert(lua, 1);
    const bool ok = lua_pcall(lua, 0, LUA_MULTRET, 0) == 0;
    check_end(lua);
    if (!ok) {
        (void)lua_pcall(lua, 1, 1, 0);
        check_end(lua);
        lua_pushnil(lua);
        lua_insert(lua, 1);
    }
    lua_pushboolean(lua, ok);
    lua_replace(lua, 1);
    return lua_gettop(lua);
}

/* Wraps coroutine.resume, which like pcall could otherwise catch the error that aborts the script. */
static int safe_resume(lua_State *lua)
{
    lua_State *coroutine = lua_tothread(lua, 1);
    interpreter_engine(lua)->resumer = lua;
    if (coroutine != NULL) {
        interpreter_enter(interpreter_engine(lua), coroutine);
    }
    const int n = sandbox_call_original(lua);
    check_end(lua);
    return n;
}

/* The result of coroutine.wrap. Its upvalues are resume and the coroutine, whose errors it raises again. */
static int call_wrapped(lua_State *lua)
{
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    lua_pushvalue(lua, lua_upvalueindex(2));
    lua_insert(lua, 2);
    lua_call(lua, lua_gettop(lua) - 1, LUA_MULTRET);
    if (lua_toboolean(lua, 1)) {
        return lua_gettop(lua) - 1;
    }
    if (lua_isstring(lua, 2)) {
        luaL_where(lua, 1);
        lua_insert(lua, 2);
        lua_settop(lua, 3);
        lua_concat(lua, 2);
    }
    return lua_error(lua);
}

/* Replaces coroutine.wrap. The upvalues are coroutine.resume and coroutine.create. */
static int safe_wrap(lua_State *lua)
{
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_pushvalue(lua, lua_upvalueindex(2));
    lua_pushvalue(lua, 1);
    lua_call(lua, 1, 1);
    lua_pushcclosure(lua, call_wrapped, 2);
    return 1;
}

/* Wraps collectgarbage to poll the host first, since each call may take long. */
static int safe_collectgarbage(lua_State *lua)
{
    interpreter_poll(lua);
    return sandbox_call_original(lua);
}

/* --- Functions whose originals don't survive all arguments -------------------------------------------------------- */

/* Lua's own string.rep takes seconds to repeat an empty string many times. */
static int safe_rep(lua_State *lua)
{
    luaL_Buffer to;
    size_t len;
    const char *text = luaL_checklstring(lua, 1, &len);
    luaL_buffinit(lua, &to);
    for (lua_Integer n = luaL_checkinteger(lua, 2); n > 0 && len > 0; n--) {
        luaL_addlstring(&to, text, len);
    }
    luaL_pushresult(&to);
    return 1;
}

/* In Lua's own unpack, the number of results may overflow (CVE-2025-46817). */
static int safe_unpack(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    const int first = (int)luaL_optinteger(lua, 2, 1);
    const int last = lua_isnoneornil(lua, 3) ? (int)lua_objlen(lua, 1) : (int)luaL_checkinteger(lua, 3);
    const int64_t n = (int64_t)last - first + 1;
    if (n > INT32_MAX || (n > 0 && !lua_checkstack(lua, (int)n))) {
        return luaL_error(lua, "too many results to unpack");
    }
    for (int64_t i = 0; i < n; i++) {
        lua_rawgeti(lua, 1, (int)(first + i));
    }
    return n > 0 ? (int)n : 0;
}

/* Limits the digit count of bit.tohex to the range -8 to 8; a negative count selects capital letters. The original
 * overflows its buffer for the lowest negative count (CVE-2024-31449). */
static int safe_tohex(lua_State *lua)
{
    const lua_Number digits = lua_tonumber(lua, 2);
    if (lua_isnumber(lua, 2) && !(digits >= -8 && digits <= 8)) {
        lua_pushinteger(lua, digits < 0 ? -8 : 8);
        lua_replace(lua, 2);
    }
    return sandbox_call_original(lua);
}

/* --- Compiling ---------------------------------------------------------------------------------------------------- */

/* Returns what loadstring does: the compiled function, or nil and the error message. */
static int compiled(lua_State *lua, int status)
{
    if (status == 0) {
        return 1;
    }
    lua_pushnil(lua);
    lua_insert(lua, -2);
    return 2;
}

static int safe_loadstring(lua_State *lua)
{
    size_t len;
    const char *text = luaL_checklstring(lua, 1, &len);
    const char *name = luaL_optstring(lua, 2, text);
    if (len > 0 && text[0] == LUA_SIGNATURE[0]) {
        lua_pushliteral(lua, "bytecode is not allowed");
        return compiled(lua, LUA_ERRSYNTAX);
    }
    return compiled(lua, luaL_loadbuffer(lua, text, len, name));
}

/* Replaces load. The argument is a function that returns chunks of the text, until there are no more. */
static int safe_load(lua_State *lua)
{
    luaL_Buffer text;
    const char *name = luaL_optstring(lua, 2, "=(load)");
    luaL_checktype(lua, 1, LUA_TFUNCTION);
    lua_settop(lua, 3);
    luaL_buffinit(lua, &text);
    for (;;) {
        lua_pushvalue(lua, 1);
        lua_call(lua, 0, 1);
        if (lua_isnil(lua, -1) || (lua_isstring(lua, -1) && lua_objlen(lua, -1) == 0)) {
            lua_pop(lua, 1);
            break;
        }
        if (!lua_isstring(lua, -1)) {
            return luaL_error(lua, "reader function must return a string");
        }
        luaL_addvalue(&text);
    }
    luaL_pushresult(&text);
    lua_replace(lua, 1);
    lua_pushstring(lua, name);
    lua_replace(lua, 2);
    lua_settop(lua, 2);
    return safe_loadstring(lua);
}

/* --- Opening ------------------------------------------------------------------------------------------------------ */

static void open_library(lua_State *lua, const char *name, lua_CFunction open)
{
    lua_pushcfunction(lua, open);
    lua_pushstring(lua, name);
    lua_call(lua, 1, 0);
}

static void open_module(lua_State *lua, const char *name, lua_CFunction open)
{
    lua_pushcfunction(lua, open);
    lua_pushstring(lua, name);
    lua_call(lua, 1, 1);
    lua_setglobal(lua, name);
}

/* Above this many elements, table.sort gets a comparison function through which the script can be aborted. */
#define SORT_PLAIN_MAX 10000u

static int counted_less(lua_State *lua)
{
    struct store_scripts *s = interpreter_engine(lua);
    if (++s->n_compared % 4096 == 0) {
        interpreter_poll(lua);
    }
    lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
    return 1;
}

/* Wraps table.sort. The upvalue is Lua's own sort, so that equal elements come out in the same order. */
static int safe_sort(lua_State *lua)
{
    if (push_shown(lua, 1)) {
        return refuse_argument(lua);
    }
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_settop(lua, 2);
    if (lua_isnil(lua, 2) && lua_objlen(lua, 1) > SORT_PLAIN_MAX) {
        lua_pushcfunction(lua, counted_less);
        lua_replace(lua, 2);
    }
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    lua_call(lua, 2, 0);
    return 0;
}

void sandbox_wrap(lua_State *lua, const char *name, lua_CFunction with)
{
    lua_getfield(lua, -1, name);
    lua_pushcclosure(lua, with, 1);
    lua_setfield(lua, -2, name);
}

static void replace_functions(lua_State *lua)
{
    static const luaL_Reg functions[] = {
        {"next", safe_next},     {"pairs", safe_pairs},   {"rawget", safe_rawget},
        {"rawset", safe_rawset}, {"pcall", safe_pcall},   {"loadstring", safe_loadstring},
        {"load", safe_load},     {"xpcall", safe_xpcall}, {"unpack", safe_unpack},
    };
    static const char *const removed[] = {"dofile",  "loadfile", "print",    "require", "module",
                                          "getfenv", "setfenv",  "newproxy", "package", "_LOADED"};
    static const char *const changing[] = {"insert", "remove", "setn"};
    for (size_t i = 0; i < sizeof functions / sizeof functions[0]; i++) {
        lua_pushcfunction(lua, functions[i].func);
        lua_setglobal(lua, functions[i].name);
    }
    for (size_t i = 0; i < sizeof removed / sizeof removed[0]; i++) {
        lua_pushnil(lua);
        lua_setglobal(lua, removed[i]);
    }
    lua_pushvalue(lua, LUA_GLOBALSINDEX);
    sandbox_wrap(lua, "setmetatable", changes_table);
    sandbox_wrap(lua, "collectgarbage", safe_collectgarbage);
    lua_getglobal(lua, "table");
    for (size_t i = 0; i < sizeof changing / sizeof changing[0]; i++) {
        sandbox_wrap(lua, changing[i], changes_table);
    }
    sandbox_wrap(lua, "sort", safe_sort);
    lua_getglobal(lua, "coroutine");
    sandbox_wrap(lua, "resume", safe_resume);
    lua_getfield(lua, -1, "resume");
    lua_getfield(lua, -2, "create");
    lua_pushcclosure(lua, safe_wrap, 2);
    lua_setfield(lua, -2, "wrap");
    lua_getglobal(lua, "bit");
    sandbox_wrap(lua, "tohex", safe_tohex);
    lua_getglobal(lua, "string");
    lua_pushcfunction(lua, safe_rep);
    lua_setfield(lua, -2, "rep");
    search_open(lua);
    lua_getglobal(lua, "math");
    random_open(lua);
    lua_pop(lua, 6);
}

/* Of the library `os` only the clock remains. */
static void reduce_os(lua_State *lua)
{
    lua_getglobal(lua, "os");
    lua_getfield(lua, -1, "clock");
    lua_createtable(lua, 0, 1);
    lua_insert(lua, -2);
    lua_setfield(lua, -2, "clock");
    lua_setglobal(lua, "os");
    lua_pop(lua, 1);
}

static void shield_all(lua_State *lua)
{
    static const char *const libraries[] = {"string", "table", "math",  "os",       "coroutine",
                                            "redis",  "bit",   "cjson", "cmsgpack", "struct"};
    for (size_t i = 0; i < sizeof libraries / sizeof libraries[0]; i++) {
        lua_getglobal(lua, libraries[i]);
        shield(lua);
        lua_setglobal(lua, libraries[i]);
    }
    lua_getglobal(lua, "redis");
    lua_setglobal(lua, "server"); /* Valkey calls the table `server` */
    lua_pushliteral(lua, "");
    if (lua_getmetatable(lua, -1)) { /* the metatable of strings, which ("x"):upper() uses */
        push_nothing(lua);
        lua_setfield(lua, -2, "__metatable");
        lua_pop(lua, 1);
    }
    lua_pop(lua, 1);
}

void sandbox_set_registry(lua_State *lua, char *key)
{
    lua_pushlightuserdata(lua, key);
    lua_insert(lua, -2);
    lua_rawset(lua, LUA_REGISTRYINDEX);
}

/* Makes reading a missing field of the table raise an error. */
static void refuse_unknown_in(lua_State *lua, int table)
{
    lua_newtable(lua);
    lua_pushcfunction(lua, refuse_unknown);
    lua_setfield(lua, -2, "__index");
    lua_setmetatable(lua, table);
}

/* Functions have the same globals as scripts, without KEYS and ARGV. */
static void open_functions(lua_State *lua)
{
    lua_newtable(lua);
    for (lua_pushnil(lua); lua_next(lua, LUA_GLOBALSINDEX) != 0; lua_pop(lua, 1)) {
        lua_pushvalue(lua, -2);
        lua_pushvalue(lua, -2);
        lua_rawset(lua, -5);
    }
    refuse_unknown_in(lua, lua_gettop(lua));
    lua_pushvalue(lua, -1);
    sandbox_set_registry(lua, &view_keys[SANDBOX_RUNNING]);
    shield(lua);
    lua_pushvalue(lua, -1);
    sandbox_set_registry(lua, &functions_key);

    lua_pushlightuserdata(lua, &view_keys[SANDBOX_RUNNING]);
    lua_rawget(lua, LUA_REGISTRYINDEX);
    lua_insert(lua, -2);
    lua_pushliteral(lua, "_G");
    lua_insert(lua, -2);
    lua_rawset(lua, -3);
    lua_pop(lua, 1);
}

static void open_loading(lua_State *lua, enum sandbox_view view)
{
    lua_newtable(lua);
    api_open_loading(lua, view);
    refuse_unknown_in(lua, lua_gettop(lua));
    shield(lua);
    if (view != SANDBOX_LOADING_LEVEL7) {
        lua_pushvalue(lua, -1);
        lua_setfield(lua, -3, "server");
    }
    lua_setfield(lua, -2, "redis");
    refuse_unknown_in(lua, lua_gettop(lua));
    sandbox_set_registry(lua, &view_keys[view]);
}

void sandbox_push_functions(lua_State *lua, enum sandbox_view view)
{
    lua_pushlightuserdata(lua, &functions_key);
    lua_rawget(lua, LUA_REGISTRYINDEX);
    (void)lua_getmetatable(lua, -1);
    lua_pushlightuserdata(lua, &view_keys[view]);
    lua_rawget(lua, LUA_REGISTRYINDEX);
    lua_setfield(lua, -2, "__index");
    lua_pop(lua, 1);
}

void sandbox_open(lua_State *lua)
{
    open_library(lua, "", luaopen_base);
    open_library(lua, LUA_TABLIBNAME, luaopen_table);
    open_library(lua, LUA_STRLIBNAME, luaopen_string);
    open_library(lua, LUA_MATHLIBNAME, luaopen_math);
    open_library(lua, LUA_OSLIBNAME, luaopen_os);
    json_open(lua);
    lua_setglobal(lua, "cjson");
    open_module(lua, "bit", luaopen_bit);
    api_open(lua);
    lua_setglobal(lua, "redis");
    msgpack_open(lua);
    lua_setglobal(lua, "cmsgpack");
    struct_open(lua);
    lua_setglobal(lua, "struct");
    replace_functions(lua);
    reduce_os(lua);
    shield_all(lua);

    lua_pushvalue(lua, LUA_GLOBALSINDEX);
    lua_rawseti(lua, LUA_REGISTRYINDEX, REGISTRY_GLOBALS);
    open_functions(lua);
    open_loading(lua, SANDBOX_LOADING);
    open_loading(lua, SANDBOX_LOADING_LEVEL7);
    refuse_unknown_in(lua, LUA_GLOBALSINDEX);
    lua_pushvalue(lua, LUA_GLOBALSINDEX);
    shield(lua);
    lua_pushliteral(lua, "_G");
    lua_pushvalue(lua, -2);
    lua_rawset(lua, LUA_GLOBALSINDEX);
    lua_replace(lua, LUA_GLOBALSINDEX);
}
