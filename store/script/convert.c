/* Replies of commands as Lua values, and Lua values as replies. A status is a table with the field `ok`, an error one
 * with `err`. With RESP3 there are more: `double`, `map`, `set`. */
#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "store/script/engine.h"
#include "store/script/x86_numbers.h"

/* An upper bound on the nesting of a command's reply, even if it mirrors a JSON document. */
#define COMMAND_DEPTH_MAX 136u
/* The deepest nesting of tables that a script may return. */
#define RETURN_DEPTH_MAX 1000u

/* --- To Lua ------------------------------------------------------------------------------------------------------- */

/* An aggregate that is being filled. Its table is on the stack. For a map, the key that awaits its value is above
 * it. */
struct filling {
    enum reply_kind kind; /* REPLY_ARRAY, REPLY_MAP or REPLY_SET */
    uint64_t left;
    int next;
};

static void push_field(lua_State *lua, const char *name, struct iovec text)
{
    lua_createtable(lua, 0, 1);
    lua_pushlstring(lua, text.iov_base, text.iov_len);
    lua_setfield(lua, -2, name);
}

/* Pushes an error as a client would get it: in one line. */
static void push_error(lua_State *lua, struct iovec text)
{
    luaL_Buffer line;
    const char *bytes = text.iov_base;
    while (text.iov_len > 0 && (bytes[text.iov_len - 1] == '\n' || bytes[text.iov_len - 1] == '\r')) {
        text.iov_len--;
    }
    lua_createtable(lua, 0, 1);
    luaL_buffinit(lua, &line);
    for (size_t i = 0; i < text.iov_len; i++) {
        luaL_addchar(&line, (char)(bytes[i] == '\r' || bytes[i] == '\n' ? ' ' : bytes[i]));
    }
    luaL_pushresult(&line);
    lua_setfield(lua, -2, "err");
}

static void push_real(lua_State *lua, double value, int proto)
{
    char text[64];
    if (proto >= 3) {
        lua_createtable(lua, 0, 1);
        lua_pushnumber(lua, value);
        lua_setfield(lua, -2, "double");
        return;
    }
    const int len = isinf(value) ? snprintf(text, sizeof text, "%s", value > 0 ? "inf" : "-inf")
                                 : snprintf(text, sizeof text, "%.17g", value);
    lua_pushlstring(lua, text, (size_t)len);
}

static void push_scalar(lua_State *lua, const struct reply_element *e, int proto)
{
    switch (e->kind) {
    case REPLY_STATUS:
        push_field(lua, "ok", e->text);
        break;
    case REPLY_ERROR:
        push_error(lua, e->text);
        break;
    case REPLY_INTEGER:
        lua_pushnumber(lua, (lua_Number)e->integer);
        break;
    case REPLY_BOOLEAN:
        if (proto >= 3) {
            lua_pushboolean(lua, e->integer != 0);
        } else {
            lua_pushnumber(lua, (lua_Number)e->integer);
        }
        break;
    case REPLY_REAL:
        push_real(lua, e->real, proto);
        break;
    case REPLY_BULK:
        lua_pushlstring(lua, e->text.iov_base, e->text.iov_len);
        break;
    default:
        if (proto >= 3) {
            lua_pushnil(lua);
        } else {
            lua_pushboolean(lua, 0);
        }
    }
}

/* Put the value on top of the stack into the innermost open aggregate, and close what is complete then. Returns how
 * many are still open. */
static unsigned fill(lua_State *lua, struct filling *open, unsigned n_open)
{
    while (n_open > 0) {
        struct filling *f = &open[n_open - 1];
        if (f->kind == REPLY_ARRAY) {
            lua_rawseti(lua, -2, f->next++);
        } else if (f->kind == REPLY_SET) {
            lua_pushboolean(lua, 1);
            lua_rawset(lua, -3);
        } else if (f->left % 2 == 1) {
            lua_rawset(lua, -3);
        } /* else it is a map's key, which stays on the stack until its value comes */
        if (--f->left > 0) {
            break;
        }
        if (f->kind != REPLY_ARRAY) {
            lua_createtable(lua, 0, 1);
            lua_insert(lua, -2);
            lua_setfield(lua, -2, f->kind == REPLY_MAP ? "map" : "set");
        }
        n_open--;
    }
    return n_open;
}

static void open_aggregate(lua_State *lua, const struct reply_element *e, int proto, struct filling *f)
{
    const enum reply_kind kind = e->kind == REPLY_TABLE && proto >= 3 ? REPLY_MAP : e->kind;
    const bool doubles = kind == REPLY_MAP || (kind == REPLY_PAIRS && proto < 3);
    const uint64_t n = doubles ? 2 * (uint64_t)e->n : e->n;
    const bool has_kind = proto >= 3 && (kind == REPLY_MAP || kind == REPLY_SET);
    *f = (struct filling){.kind = has_kind ? kind : REPLY_ARRAY, .left = n, .next = 1};
    lua_createtable(lua, f->kind == REPLY_ARRAY && n < INT32_MAX ? (int)n : 0, 0);
}

void convert_to_lua(lua_State *lua, const struct reply_record *record, int proto)
{
    struct filling open[COMMAND_DEPTH_MAX];
    struct reply_element element;
    struct reply_reader reader;
    unsigned n_open = 0, steps = 0;
    luaL_checkstack(lua, LUA_MINSTACK, "too many values");
    reply_reader_init(&reader, record->data, record->len);
    do {
        interpreter_count(lua, &steps);
        reply_next(&reader, &element);
        if (element.kind == REPLY_FORMS && n_open == 0) {
            if (proto >= 3) {
                reply_skip(&reader);
            }
            reply_next(&reader, &element);
        }
        if (element.kind == (proto < 3 ? REPLY_PAIR : REPLY_ROW)) {
            continue; /* flatten it: its elements go into the enclosing aggregate */
        }
        const bool aggregate = element.kind >= REPLY_ARRAY && element.kind != REPLY_BOOLEAN;
        if (!aggregate) {
            push_scalar(lua, &element, proto);
        } else {
            assert(n_open < COMMAND_DEPTH_MAX);
            luaL_checkstack(lua, LUA_MINSTACK, "too many values");
            open_aggregate(lua, &element, proto, &open[n_open]);
            if (element.n > 0) {
                n_open++;
                continue;
            }
            if (open[n_open].kind != REPLY_ARRAY) { /* empty */
                lua_createtable(lua, 0, 1);
                lua_insert(lua, -2);
                lua_setfield(lua, -2, open[n_open].kind == REPLY_MAP ? "map" : "set");
            }
        }
        n_open = fill(lua, open, n_open);
    } while (n_open > 0);
}

/* --- From Lua ----------------------------------------------------------------------------------------------------- */

/* A table that is being written to the reply. It is on the stack, and above it the last key of a map or set. */
struct giving {
    enum store_aggregate kind;
    int next; /* for an array, the next index */
    size_t left;
    bool value_next; /* for a map, true if the last key's value is written next */
};

/* Pushes the field `name` of the table on top of the stack. Returns false and pushes nothing if the field has another
 * type. */
static bool push_kind(lua_State *lua, const char *name, int type)
{
    lua_pushstring(lua, name);
    lua_rawget(lua, -2);
    if (lua_type(lua, -1) == type || (type == LUA_TSTRING && lua_type(lua, -1) == LUA_TNUMBER)) {
        return true;
    }
    lua_pop(lua, 1);
    return false;
}

/* A status reply can't contain line breaks. */
static void give_status(lua_State *lua, struct store_reply *reply)
{
    luaL_Buffer line;
    size_t len;
    const char *text = lua_tolstring(lua, -1, &len);
    luaL_buffinit(lua, &line);
    for (size_t i = 0; i < len && text[i] != '\0'; i++) {
        luaL_addchar(&line, (char)(text[i] == '\r' || text[i] == '\n' ? ' ' : text[i]));
    }
    luaL_pushresult(&line);
    reply->ops->status(reply, lua_tostring(lua, -1));
    lua_pop(lua, 1);
}

/* If the table on top of the stack stands for a single value, replies with it and returns true. */
static bool give_special(lua_State *lua, struct store_reply *reply)
{
    size_t len;
    if (push_kind(lua, "err", LUA_TSTRING)) {
        const char *text = lua_tolstring(lua, -1, &len);
        reply->ops->error(reply, text, len);
    } else if (push_kind(lua, "ok", LUA_TSTRING)) {
        give_status(lua, reply);
    } else if (push_kind(lua, "double", LUA_TNUMBER)) {
        reply->ops->real(reply, lua_tonumber(lua, -1));
    } else if (push_kind(lua, "verbatim_string", LUA_TTABLE)) { /* its format is lost */
        lua_pushliteral(lua, "string");
        lua_rawget(lua, -2);
        const char *text = lua_tolstring(lua, -1, &len);
        reply->ops->bulk(reply, text != NULL ? text : "", text != NULL ? len : 0);
        lua_pop(lua, 1);
    } else if (push_kind(lua, "big_number", LUA_TSTRING)) {
        const char *text = lua_tolstring(lua, -1, &len);
        reply->ops->bulk(reply, text, len);
    } else {
        return false;
    }
    lua_pop(lua, 1);
    return true;
}

static size_t count_pairs(lua_State *lua)
{
    size_t n = 0;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
        n++;
    }
    return n;
}

static size_t count_elements(lua_State *lua)
{
    unsigned steps = 0;
    size_t n = 0;
    for (;; n++) {
        interpreter_count(lua, &steps);
        lua_rawgeti(lua, -1, (int)n + 1);
        const bool end = lua_isnil(lua, -1);
        lua_pop(lua, 1);
        if (end) {
            return n;
        }
    }
}

/* Writes the header for the table on top of the stack. For a map or set, the inner table replaces it there. */
static struct giving begin_table(lua_State *lua, struct store_reply *reply)
{
    struct giving g = {.kind = STORE_ARRAY, .next = 1};
    if (push_kind(lua, "map", LUA_TTABLE)) {
        g.kind = STORE_MAP;
    } else if (push_kind(lua, "set", LUA_TTABLE)) {
        g.kind = STORE_SET;
    }
    if (g.kind != STORE_ARRAY) {
        lua_remove(lua, -2);
        g.left = count_pairs(lua);
        lua_pushnil(lua);
    } else {
        g.left = count_elements(lua);
    }
    reply->ops->aggregate(reply, g.kind, g.left);
    g.left *= g.kind == STORE_MAP ? 2 : 1;
    return g;
}

/* Push the next element. */
static void push_next(lua_State *lua, struct giving *g)
{
    g->left--;
    if (g->kind == STORE_ARRAY) {
        lua_rawgeti(lua, -1, g->next++);
        return;
    }
    if (!g->value_next) {
        const int more = lua_next(lua, -2);
        assert(more != 0);
        (void)more;
        lua_pop(lua, 1);
    }
    lua_pushvalue(lua, -1);
    if (g->value_next) {
        lua_rawget(lua, -3);
    }
    g->value_next = g->kind == STORE_MAP && !g->value_next;
}

static void give_scalar(lua_State *lua, struct store_reply *reply)
{
    size_t len;
    const char *text;
    switch (lua_type(lua, -1)) {
    case LUA_TSTRING:
        text = lua_tolstring(lua, -1, &len);
        reply->ops->bulk(reply, text, len);
        break;
    case LUA_TNUMBER:
        reply->ops->integer(reply, x86_to_int64(lua_tonumber(lua, -1)));
        break;
    case LUA_TBOOLEAN:
        if (interpreter_engine(lua)->proto >= 3) {
            reply->ops->boolean(reply, lua_toboolean(lua, -1) != 0);
            break;
        }
        if (lua_toboolean(lua, -1)) {
            reply->ops->integer(reply, 1);
            break;
        }
        reply->ops->null(reply);
        break;
    default:
        reply->ops->null(reply);
    }
}

bool convert_from_lua(lua_State *lua, struct store_reply *reply)
{
    struct giving open[RETURN_DEPTH_MAX];
    unsigned n_open = 0, steps = 0;
    do {
        interpreter_count(lua, &steps);
        if (lua_istable(lua, -1) && !give_special(lua, reply)) {
            if (n_open == RETURN_DEPTH_MAX || !lua_checkstack(lua, 8)) {
                return false;
            }
            open[n_open++] = begin_table(lua, reply);
        } else {
            if (!lua_istable(lua, -1)) {
                give_scalar(lua, reply);
            }
            lua_pop(lua, 1);
        }
        while (n_open > 0 && open[n_open - 1].left == 0) {
            lua_pop(lua, open[n_open - 1].kind == STORE_ARRAY ? 1 : 2); /* a map's last key is popped, too */
            n_open--;
        }
        if (n_open > 0) {
            push_next(lua, &open[n_open - 1]);
        }
    } while (n_open > 0);
    return true;
}
