/* The functions of all libraries, as Lua values. Two tables in the registry: one of libraries, by their name, and one
 * of functions, by their name in lower case. A library is an array of functions, with its name as the field `library`.
 * A function is a table: {name, callback, flags, description, library}. Both are made anew when the texts have changed.
 */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "store/keyspace/state.h"
#include "store/script/engine.h"
#include "store/script/functions.h"

/* Keys of the registry. */
static char libraries_key, functions_key, loading_key;

static void push_registry(lua_State *lua, char *key)
{
    lua_pushlightuserdata(lua, key);
    lua_rawget(lua, LUA_REGISTRYINDEX);
}

static void push_lower(lua_State *lua, const char *name, size_t len)
{
    luaL_Buffer lower;
    luaL_buffinit(lua, &lower);
    for (size_t i = 0; i < len; i++) {
        luaL_addchar(&lower, (char)tolower((unsigned char)name[i]));
    }
    luaL_pushresult(&lower);
}

bool libraries_name_is_valid(struct iovec name)
{
    const char *text = name.iov_base;
    for (size_t i = 0; i < name.iov_len; i++) {
        if (!isalnum((unsigned char)text[i]) && text[i] != '_') {
            return false;
        }
    }
    return name.iov_len > 0;
}

const struct script_texts *libraries_texts(const struct store_scripts *s)
{
    return s->state.libraries_copied ? &s->overlay.store->scripts : &s->store->scripts;
}

/* --- redis.register_function -------------------------------------------------------------------------------------- */

/* Converts the table of flags on top of the stack to a bit mask. */
static unsigned read_flags(lua_State *lua)
{
    unsigned flags = 0;
    if (!lua_istable(lua, -1)) {
        api_raise(lua, "flags argument to redis.register_function must be a table representing function flags");
    }
    for (int i = 1;; i++) {
        lua_rawgeti(lua, -1, i);
        if (lua_isnil(lua, -1)) {
            lua_pop(lua, 1);
            return flags;
        }
        const unsigned flag = lua_type(lua, -1) == LUA_TSTRING ? shebang_flag(lua_tostring(lua, -1)) : 0;
        if (flag == 0) {
            api_raise(lua, "unknown flag given");
        }
        flags |= flag;
        lua_pop(lua, 1);
    }
}

/* The value on top of the stack becomes this field of the function's table, as text. */
static void take_text(lua_State *lua, const char *field, const char *error)
{
    if (!lua_isstring(lua, -1)) {
        api_raise(lua, error);
    }
    lua_pushvalue(lua, -1);
    (void)lua_tostring(lua, -1); /* a number becomes a string */
    lua_setfield(lua, 2, field);
}

static void need_field(lua_State *lua, const char *field, const char *error)
{
    lua_getfield(lua, 2, field);
    if (lua_isnil(lua, -1)) {
        api_raise(lua, error);
    }
    lua_pop(lua, 1);
}

/* Reads arguments that are given as fields of one table, and pushes the function's table. */
static void read_named(lua_State *lua)
{
    lua_newtable(lua);
    for (lua_pushnil(lua); lua_next(lua, 1) != 0; lua_pop(lua, 1)) {
        const char *field = lua_type(lua, -2) == LUA_TSTRING ? lua_tostring(lua, -2) : "";
        if (strcmp(field, "function_name") == 0) {
            take_text(lua, "name", "function_name argument given to redis.register_function must be a string");
        } else if (strcmp(field, "description") == 0) {
            take_text(lua, "description", "description argument given to redis.register_function must be a string");
        } else if (strcmp(field, "callback") == 0) {
            if (!lua_isfunction(lua, -1)) {
                api_raise(lua, "callback argument given to redis.register_function must be a function");
            }
            lua_pushvalue(lua, -1);
            lua_setfield(lua, 2, "callback");
        } else if (strcmp(field, "flags") == 0) {
            lua_pushinteger(lua, (lua_Integer)read_flags(lua));
            lua_setfield(lua, 2, "flags");
        } else {
            api_raise(lua, "unknown argument given to redis.register_function");
        }
    }
    need_field(lua, "name", "redis.register_function must get a function name argument");
    need_field(lua, "callback", "redis.register_function must get a callback argument");
}

static void read_pair(lua_State *lua)
{
    if (!lua_isstring(lua, 1)) {
        api_raise(lua, "first argument to redis.register_function must be a string");
    }
    if (!lua_isfunction(lua, 2)) {
        api_raise(lua, "second argument to redis.register_function must be a function");
    }
    lua_newtable(lua);
    lua_insert(lua, 1);
    lua_setfield(lua, 1, "callback");
    (void)lua_tostring(lua, 2); /* a number becomes a string */
    lua_pushvalue(lua, 2);
    lua_setfield(lua, 1, "name");
    lua_settop(lua, 1);
}

int functions_register(lua_State *lua)
{
    const int n = lua_gettop(lua);
    if (n < 1 || n > 2) {
        return api_raise(lua, "wrong number of arguments to redis.register_function");
    }
    if (n == 1 && !lua_istable(lua, 1)) {
        return api_raise(lua, "calling redis.register_function with a single argument is only applicable to Lua table "
                              "(representing named arguments).");
    }
    if (n == 1) {
        read_named(lua);
    } else {
        read_pair(lua);
    }
    const int function = lua_gettop(lua);
    struct iovec name;
    lua_getfield(lua, function, "name");
    name.iov_base = (void *)(uintptr_t)lua_tolstring(lua, -1, &name.iov_len);
    if (!libraries_name_is_valid(name)) {
        return api_raise(lua, LIBRARY_NAME_ERROR);
    }
    push_registry(lua, &loading_key);
    if (!lua_istable(lua, -1)) {
        return api_raise(lua, "redis.register_function can only be called on FUNCTION LOAD command");
    }
    push_lower(lua, name.iov_base, name.iov_len);
    lua_pushvalue(lua, -1);
    lua_rawget(lua, -3);
    if (!lua_isnil(lua, -1)) {
        return api_raise(lua, "Function already exists in the library");
    }
    lua_pop(lua, 1);
    lua_pushvalue(lua, function);
    lua_rawset(lua, -3);
    lua_pushvalue(lua, function);
    lua_rawseti(lua, -2, (int)lua_objlen(lua, -2) + 1);
    return 0;
}

/* --- Loading ------------------------------------------------------------------------------------------------------ */

static bool give_load_error(lua_State *lua, const char *what, struct store_reply *reply)
{
    if (lua_istable(lua, -1)) {
        lua_getfield(lua, -1, "err");
    }
    size_t len;
    lua_pushfstring(lua, "ERR Error %s: %s", what, lua_isstring(lua, -1) ? lua_tostring(lua, -1) : "unknown");
    const char *text = lua_tolstring(lua, -1, &len);
    reply->ops->error(reply, text, len);
    return false;
}

bool libraries_push_new(lua_State *lua, struct iovec code, enum sandbox_view view, struct store_reply *reply)
{
    const char *text = memchr(code.iov_base, '\n', code.iov_len);
    const size_t len = text != NULL ? code.iov_len - (size_t)(text - (const char *)code.iov_base) : 0;
    if (luaL_loadbuffer(lua, text != NULL ? text : "", len, "@user_function") != 0) {
        return give_load_error(lua, "compiling function", reply);
    }
    lua_newtable(lua);
    sandbox_set_registry(lua, &loading_key);
    sandbox_push_functions(lua, view);
    lua_setfenv(lua, -2);
    lua_pushcfunction(lua, interpreter_explain_error);
    lua_insert(lua, -2);
    const int status = lua_pcall(lua, 0, 0, -2);
    sandbox_push_functions(lua, SANDBOX_RUNNING);
    lua_pop(lua, 1);
    push_registry(lua, &loading_key);
    lua_pushnil(lua); /* a function that has kept register_function can't use it any more */
    sandbox_set_registry(lua, &loading_key);
    if (status != 0) {
        lua_pop(lua, 1);
        return give_load_error(lua, "registering functions", reply);
    }
    lua_replace(lua, -2);
    return true;
}

/* Add the library on top of the stack, which stays there, under its name. Its functions get the library as a field. */
static void add_library(lua_State *lua, struct iovec name)
{
    const int library = lua_gettop(lua);
    lua_pushlstring(lua, name.iov_base, name.iov_len);
    lua_setfield(lua, library, ":library");
    push_registry(lua, &libraries_key);
    lua_pushlstring(lua, name.iov_base, name.iov_len);
    lua_pushvalue(lua, library);
    lua_rawset(lua, -3);
    push_registry(lua, &functions_key);
    for (int i = 1; i <= (int)lua_objlen(lua, library); i++) {
        size_t len;
        lua_rawgeti(lua, library, i);
        lua_pushlstring(lua, name.iov_base, name.iov_len);
        lua_setfield(lua, -2, "library");
        lua_getfield(lua, -1, "name");
        const char *text = lua_tolstring(lua, -1, &len);
        push_lower(lua, text, len);
        lua_pushvalue(lua, -3);
        lua_rawset(lua, -5);
        lua_pop(lua, 2);
    }
    lua_settop(lua, library);
}

static int load_main(lua_State *lua)
{
    struct reply_record *reply = lua_touserdata(lua, 1);
    struct store_scripts *s = interpreter_engine(lua);
    struct script_text text;
    s->n_functions = 0;
    lua_newtable(lua);
    sandbox_set_registry(lua, &libraries_key);
    lua_newtable(lua);
    sandbox_set_registry(lua, &functions_key);
    for (unsigned i = 0; script_texts_at(libraries_texts(s), i, &text); i++) {
        if (text.origin == SCRIPT_LIBRARY) {
            lua_settop(lua, 1);
            if (!libraries_push_new(lua, text.text, SANDBOX_LOADING, &reply->reply)) {
                return 0;
            }
            s->n_functions += lua_objlen(lua, -1);
            add_library(lua, (struct iovec){(char *)text.name.iov_base + 1, text.name.iov_len - 1});
        }
    }
    return 0;
}

bool libraries_are_gone(const struct store_scripts *s)
{
    return s->functions_digest > 1 && libraries_texts(s)->library_digests == 0;
}

bool libraries_load(struct store_scripts *s, struct reply_record *reply)
{
    const uint64_t digest = libraries_texts(s)->library_digests + 1;
    const size_t begin = reply->len;
    if (s->lua != NULL && s->functions_digest == digest) {
        return true;
    }
    interpreter_call(s, load_main, reply, reply);
    if (s->ended != NULL || reply->len != begin) {
        s->functions_digest = 0;
        return false;
    }
    s->functions_digest = s->lua != NULL ? digest : 0;
    return true;
}

/* --- Finding ------------------------------------------------------------------------------------------------------ */

bool libraries_push_function(lua_State *lua, struct iovec name)
{
    push_registry(lua, &functions_key);
    push_lower(lua, name.iov_base, name.iov_len);
    lua_rawget(lua, -2);
    lua_remove(lua, -2);
    return lua_istable(lua, -1);
}

bool libraries_push_library(lua_State *lua, struct iovec name)
{
    push_registry(lua, &libraries_key);
    lua_pushlstring(lua, name.iov_base, name.iov_len);
    lua_rawget(lua, -2);
    lua_remove(lua, -2);
    return lua_istable(lua, -1);
}
