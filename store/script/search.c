/* string.find, match, gmatch and gsub, as in Lua 5.1. Lua's own versions can't be aborted while they run, and some
 * patterns take practically forever. */
#include <ctype.h>
#include <string.h>

#include "store/script/engine.h"
#include "store/script/libraries.h"
#include "store/script/pattern.h"

/* --- Captures ----------------------------------------------------------------------------------------------------- */

/* Pushes capture `i`, counted from 0. If the pattern has no captures, capture 0 is the whole match from `begin` to
 * `end`. */
static void push_capture(lua_State *lua, const struct pattern_match *m, int i, const char *begin, const char *end)
{
    if (i >= m->level) {
        if (i != 0) {
            luaL_error(lua, "invalid capture index");
        }
        lua_pushlstring(lua, begin, (size_t)(end - begin));
        return;
    }
    const struct pattern_capture *capture = &m->captures[i];
    if (capture->len == PATTERN_CAPTURE_OPEN) {
        luaL_error(lua, "unfinished capture");
    } else if (capture->len == PATTERN_CAPTURE_POSITION) {
        lua_pushinteger(lua, capture->begin - m->text + 1);
    } else {
        lua_pushlstring(lua, capture->begin, (size_t)capture->len);
    }
}

/* Pushes all captures. If there are none, pushes the whole match, unless `begin` is NULL. */
static int push_captures(lua_State *lua, const struct pattern_match *m, const char *begin, const char *end)
{
    const int n = m->level == 0 && begin != NULL ? 1 : m->level;
    luaL_checkstack(lua, n, "too many captures");
    for (int i = 0; i < n; i++) {
        push_capture(lua, m, i, begin, end);
    }
    return n;
}

/* --- find and match ----------------------------------------------------------------------------------------------- */

static size_t first_position(lua_State *lua, size_t len)
{
    lua_Integer first = luaL_optinteger(lua, 3, 1);
    if (first < 0) {
        first += (lua_Integer)len + 1;
    }
    return first <= 1 ? 0 : (size_t)first - 1 < len ? (size_t)first - 1 : len;
}

static int find_plain(lua_State *lua, const char *text, size_t len, size_t first)
{
    size_t wanted_len;
    const char *wanted = luaL_checklstring(lua, 2, &wanted_len);
    const char *found = wanted_len == 0 ? text + first : memmem(text + first, len - first, wanted, wanted_len);
    if (found == NULL) {
        lua_pushnil(lua);
        return 1;
    }
    lua_pushinteger(lua, found - text + 1);
    lua_pushinteger(lua, found - text + (ptrdiff_t)wanted_len);
    return 2;
}

static int search(lua_State *lua, bool finds)
{
    size_t len;
    const char *text = luaL_checklstring(lua, 1, &len);
    const char *pattern = luaL_checkstring(lua, 2);
    const size_t first = first_position(lua, len);
    if (finds && (lua_toboolean(lua, 4) || strpbrk(pattern, "^$*+?.([%-") == NULL)) {
        return find_plain(lua, text, len, first);
    }
    struct pattern_match m;
    const bool anchored = *pattern == '^';
    pattern_begin(&m, lua, text, len, pattern);
    pattern += anchored ? 1 : 0;
    for (const char *at = text + first; at <= m.text_end; at++) {
        const char *end = pattern_match(&m, at, pattern);
        if (end != NULL && finds) {
            lua_pushinteger(lua, at - text + 1);
            lua_pushinteger(lua, end - text);
            return push_captures(lua, &m, NULL, NULL) + 2;
        }
        if (end != NULL) {
            return push_captures(lua, &m, at, end);
        }
        if (anchored) {
            break;
        }
    }
    lua_pushnil(lua);
    return 1;
}

static int string_find(lua_State *lua)
{
    return search(lua, true);
}

static int string_match(lua_State *lua)
{
    return search(lua, false);
}

/* --- gmatch ------------------------------------------------------------------------------------------------------- */

/* The iterator of gmatch. Its upvalues are the text, the pattern, and the offset at which to continue. */
static int gmatch_next(lua_State *lua)
{
    struct pattern_match m;
    size_t len;
    const char *text = lua_tolstring(lua, lua_upvalueindex(1), &len);
    const char *pattern = lua_tostring(lua, lua_upvalueindex(2));
    pattern_begin(&m, lua, text, len, pattern);
    for (const char *at = text + lua_tointeger(lua, lua_upvalueindex(3)); at <= m.text_end; at++) {
        const char *end = pattern_match(&m, at, pattern);
        if (end != NULL) {
            lua_pushinteger(lua, end - text + (end == at ? 1 : 0)); /* step past an empty match */
            lua_replace(lua, lua_upvalueindex(3));
            return push_captures(lua, &m, at, end);
        }
    }
    return 0;
}

static int string_gmatch(lua_State *lua)
{
    luaL_checkstring(lua, 1);
    luaL_checkstring(lua, 2);
    lua_settop(lua, 2);
    lua_pushinteger(lua, 0);
    lua_pushcclosure(lua, gmatch_next, 3);
    return 1;
}

/* --- gsub --------------------------------------------------------------------------------------------------------- */

/* Appends the replacement string of gsub, with %0 to %9 expanded to the match and its captures. */
static void add_text(lua_State *lua, const struct pattern_match *m, luaL_Buffer *to, const char *begin, const char *end)
{
    size_t len;
    const char *text = lua_tolstring(lua, 3, &len);
    for (size_t i = 0; i < len; i++) {
        if (text[i] != '%') {
            luaL_addchar(to, text[i]);
            continue;
        }
        i++; /* safe at the end, since Lua strings are NUL-terminated */
        if (!isdigit((unsigned char)text[i])) {
            luaL_addchar(to, text[i]);
        } else if (text[i] == '0') {
            luaL_addlstring(to, begin, (size_t)(end - begin));
        } else {
            push_capture(lua, m, text[i] - '1', begin, end);
            luaL_addvalue(to);
        }
    }
}

/* Appends the replacement for one match. */
static void add_replacement(lua_State *lua, const struct pattern_match *m, luaL_Buffer *to, const char *begin,
                            const char *end)
{
    switch (lua_type(lua, 3)) {
    case LUA_TFUNCTION:
        lua_pushvalue(lua, 3);
        lua_call(lua, push_captures(lua, m, begin, end), 1);
        break;
    case LUA_TTABLE:
        push_capture(lua, m, 0, begin, end);
        lua_gettable(lua, 3);
        break;
    default:
        add_text(lua, m, to, begin, end);
        return;
    }
    if (!lua_toboolean(lua, -1)) {
        lua_pop(lua, 1);
        lua_pushlstring(lua, begin, (size_t)(end - begin));
    } else if (!lua_isstring(lua, -1)) {
        luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
    }
    luaL_addvalue(to);
}

static int string_gsub(lua_State *lua)
{
    struct pattern_match m;
    luaL_Buffer to;
    size_t len;
    const char *text = luaL_checklstring(lua, 1, &len);
    const char *pattern = luaL_checkstring(lua, 2);
    const int type = lua_type(lua, 3);
    const lua_Integer most = luaL_optinteger(lua, 4, (lua_Integer)len + 1);
    luaL_argcheck(lua, type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TFUNCTION || type == LUA_TTABLE, 3,
                  "string/function/table expected");
    const bool anchored = *pattern == '^';
    pattern_begin(&m, lua, text, len, pattern);
    pattern += anchored ? 1 : 0;
    luaL_buffinit(lua, &to);
    lua_Integer n = 0;
    const char *at = text;
    while (n < most) {
        const char *end = pattern_match(&m, at, pattern);
        if (end != NULL) {
            n++;
            add_replacement(lua, &m, &to, at, end);
        }
        if (end != NULL && end > at) {
            at = end;
        } else if (at < m.text_end) {
            luaL_addchar(&to, *at++);
        } else {
            break;
        }
        if (anchored) {
            break;
        }
    }
    luaL_addlstring(&to, at, (size_t)(m.text_end - at));
    luaL_pushresult(&to);
    lua_pushinteger(lua, n);
    return 2;
}

void search_open(lua_State *lua)
{
    static const luaL_Reg functions[] = {{"find", string_find},    {"match", string_match}, {"gmatch", string_gmatch},
                                         {"gfind", string_gmatch}, {"gsub", string_gsub},   {NULL, NULL}};
    luaL_register(lua, NULL, functions);
}
