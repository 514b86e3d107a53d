/* The library `cmsgpack`: Lua values as MessagePack (https://github.com/msgpack/msgpack/blob/master/spec.md), with the
 * functions and the choices of the library of this name in Redis. */
#include <math.h>
#include <string.h>

#include "store/script/engine.h"
#include "store/script/x86_numbers.h"
#include "store/script/libraries.h"

/* Tables that are nested deeper than this are packed as nil. */
#define PACK_DEPTH_MAX 16u
#define UNPACK_DEPTH_MAX 128u

/* --- Bytes -------------------------------------------------------------------------------------------------------- */

/* A growing output buffer. A luaL_Buffer would need the top of the stack for itself. */
struct bytes {
    lua_State *lua;
    int place; /* the index of its memory on Lua's stack */
    char *data;
    size_t len, capacity;
};

static void bytes_add(struct bytes *b, const void *data, size_t len)
{
    if (b->capacity - b->len < len) {
        const size_t capacity = 2 * (b->len + len);
        char *grown = lua_newuserdata(b->lua, capacity);
        memcpy(grown, b->data, b->len);
        lua_replace(b->lua, b->place);
        b->data = grown;
        b->capacity = capacity;
    }
    if (len > 0) {
        memcpy(b->data + b->len, data, len);
    }
    b->len += len;
}

/* --- Packing ------------------------------------------------------------------------------------------------------ */

/* A table whose elements are being packed. It is on the stack, and above it the last key of a map. */
struct packing {
    bool is_array, value_next;
    size_t left;
    int next;
};

/* Writes the type byte `kind`, then `value` as a big-endian number of `bytes` bytes. */
static void put(struct bytes *to, unsigned kind, uint64_t value, unsigned bytes)
{
    char text[9] = {(char)kind};
    for (unsigned i = 0; i < bytes; i++) {
        text[1 + i] = (char)(value >> (8 * (bytes - 1 - i)));
    }
    bytes_add(to, text, 1 + bytes);
}

/* Writes a length in its shortest form: up to `small_max` inside the type byte `small`, else as a type byte from
 * `kinds` followed by 1, 2 or 4 bytes. */
static void put_len(struct bytes *to, size_t len, unsigned small, size_t small_max, const uint8_t kinds[3])
{
    if (len <= small_max) {
        put(to, small | (unsigned)len, 0, 0);
    } else if (len <= UINT8_MAX && kinds[0] != 0) {
        put(to, kinds[0], len, 1);
    } else if (len <= UINT16_MAX) {
        put(to, kinds[1], len, 2);
    } else {
        put(to, kinds[2], len, 4);
    }
}

static void put_integer(struct bytes *to, int64_t value)
{
    if (value >= 0) {
        const uint64_t positive = (uint64_t)value;
        if (positive <= INT8_MAX) {
            put(to, (unsigned)positive, 0, 0);
        } else if (positive <= UINT8_MAX) {
            put(to, 0xcc, positive, 1);
        } else if (positive <= UINT16_MAX) {
            put(to, 0xcd, positive, 2);
        } else if (positive <= UINT32_MAX) {
            put(to, 0xce, positive, 4);
        } else {
            put(to, 0xcf, positive, 8);
        }
    } else if (value >= -32) {
        put(to, (uint8_t)value, 0, 0);
    } else if (value >= INT8_MIN) {
        put(to, 0xd0, (uint64_t)value, 1);
    } else if (value >= INT16_MIN) {
        put(to, 0xd1, (uint64_t)value, 2);
    } else if (value >= INT32_MIN) {
        put(to, 0xd2, (uint64_t)value, 4);
    } else {
        put(to, 0xd3, (uint64_t)value, 8);
    }
}

static void put_number(struct bytes *to, double value)
{
    const float narrow = (float)value;
    uint64_t bits = 0;
    if (value >= -9223372036854775808.0 && value < 9223372036854775808.0 && floor(value) == value) {
        put_integer(to, (int64_t)value);
    } else if ((double)narrow == value) {
        uint32_t bits32;
        memcpy(&bits32, &narrow, sizeof bits32);
        put(to, 0xca, bits32, 4);
    } else {
        memcpy(&bits, &value, sizeof bits);
        put(to, 0xcb, bits, 8);
    }
}

/* True if the keys of the table on top of the stack are 1 to n. */
static bool is_array(lua_State *lua, size_t *n)
{
    lua_Number max = 0;
    bool array = true;
    unsigned steps = 0;
    *n = 0;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
        interpreter_count(lua, &steps);
        const lua_Number key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        array = array && key > 0 && floor(key) == key;
        max = key > max ? key : max;
        ++*n;
    }
    return array && max == (lua_Number)*n;
}

static void put_scalar(lua_State *lua, int at, struct bytes *to)
{
    static const uint8_t kinds[] = {0xd9, 0xda, 0xdb};
    size_t len;
    const char *text;
    switch (lua_type(lua, at)) {
    case LUA_TSTRING:
        text = lua_tolstring(lua, at, &len);
        put_len(to, len, 0xa0, 31, kinds);
        bytes_add(to, text, len);
        break;
    case LUA_TNUMBER:
        put_number(to, lua_tonumber(lua, at));
        break;
    case LUA_TBOOLEAN:
        put(to, lua_toboolean(lua, at) ? 0xc3 : 0xc2, 0, 0);
        break;
    default:
        put(to, 0xc0, 0, 0);
    }
}

/* Push the next key or value of the table. */
static void push_next(lua_State *lua, struct packing *p)
{
    p->left--;
    if (p->is_array) {
        lua_rawgeti(lua, -1, p->next++);
        return;
    }
    if (!p->value_next) {
        (void)lua_next(lua, -2);
        lua_pop(lua, 1);
    }
    lua_pushvalue(lua, -1);
    if (p->value_next) {
        lua_rawget(lua, -3);
    }
    p->value_next = !p->value_next;
}

static struct packing begin_table(lua_State *lua, struct bytes *to)
{
    static const uint8_t array_kinds[] = {0, 0xdc, 0xdd}, map_kinds[] = {0, 0xde, 0xdf};
    struct packing p = {.next = 1};
    p.is_array = is_array(lua, &p.left);
    put_len(to, p.left, p.is_array ? 0x90 : 0x80, 15, p.is_array ? array_kinds : map_kinds);
    if (!p.is_array) {
        p.left *= 2;
        lua_pushnil(lua);
    }
    return p;
}

/* Pack the value on top of the stack, and pop it. */
static void pack_one(lua_State *lua, struct bytes *to)
{
    struct packing open[PACK_DEPTH_MAX];
    unsigned n_open = 0, steps = 0;
    do {
        interpreter_count(lua, &steps);
        if (lua_istable(lua, -1) && n_open < PACK_DEPTH_MAX) {
            open[n_open++] = begin_table(lua, to);
        } else {
            put_scalar(lua, -1, to);
            lua_pop(lua, 1);
        }
        while (n_open > 0 && open[n_open - 1].left == 0) {
            lua_pop(lua, open[n_open - 1].is_array ? 1 : 2);
            n_open--;
        }
        if (n_open > 0) {
            push_next(lua, &open[n_open - 1]);
        }
    } while (n_open > 0);
}

static int msgpack_pack(lua_State *lua)
{
    char first[256];
    const int n = lua_gettop(lua);
    if (n == 0) {
        return luaL_argerror(lua, 0, "MessagePack pack needs input.");
    }
    luaL_checkstack(lua, 4 * PACK_DEPTH_MAX, "in function msgpack_pack");
    lua_pushnil(lua);
    struct bytes to = {.lua = lua, .place = n + 1, .data = first, .capacity = sizeof first};
    for (int i = 1; i <= n; i++) {
        lua_pushvalue(lua, i);
        pack_one(lua, &to);
    }
    lua_pushlstring(lua, to.data, to.len);
    return 1;
}

/* --- Unpacking ---------------------------------------------------------------------------------------------------- */

struct unpacking {
    const uint8_t *at;
    size_t left;
};

/* A table that is being filled. It is on the stack. For a map, the key that awaits its value is above it. */
struct filling {
    bool is_array;
    size_t left;
    int next;
};

static uint64_t take_number(lua_State *lua, struct unpacking *from, size_t bytes)
{
    uint64_t value = 0;
    if (from->left < bytes) {
        luaL_error(lua, "Missing bytes in input.");
    }
    for (size_t i = 0; i < bytes; i++) {
        value = value << 8 | from->at[i];
    }
    from->at += bytes;
    from->left -= bytes;
    return value;
}

static void push_text(lua_State *lua, struct unpacking *from, size_t len)
{
    if (from->left < len) {
        luaL_error(lua, "Missing bytes in input.");
    }
    lua_pushlstring(lua, (const char *)from->at, len);
    from->at += len;
    from->left -= len;
}

static void push_float(lua_State *lua, struct unpacking *from, bool is_double)
{
    const uint64_t bits = take_number(lua, from, is_double ? 8 : 4);
    const uint32_t bits32 = (uint32_t)bits;
    double wide;
    float narrow;
    memcpy(&wide, &bits, sizeof wide);
    memcpy(&narrow, &bits32, sizeof narrow);
    lua_pushnumber(lua, is_double ? wide : (double)narrow);
}

/* Pushes a value whose type byte is from 0xc0 to 0xdf. Returns true if it is an array or map, which `*f` describes. */
static bool push_kind(lua_State *lua, struct unpacking *from, unsigned kind, struct filling *f)
{
    switch (kind) {
    case 0xc0:
        lua_pushnil(lua);
        return false;
    case 0xc2:
    case 0xc3:
        lua_pushboolean(lua, kind == 0xc3);
        return false;
    case 0xc4:
    case 0xc5:
    case 0xc6:
        push_text(lua, from, take_number(lua, from, (size_t)1 << (kind - 0xc4)));
        return false;
    case 0xca:
    case 0xcb:
        push_float(lua, from, kind == 0xcb);
        return false;
    case 0xcc:
    case 0xcd:
    case 0xce:
    case 0xcf:
        lua_pushnumber(lua, (lua_Number)take_number(lua, from, (size_t)1 << (kind - 0xcc)));
        return false;
    case 0xd0:
        lua_pushnumber(lua, (int8_t)take_number(lua, from, 1));
        return false;
    case 0xd1:
        lua_pushnumber(lua, (int16_t)take_number(lua, from, 2));
        return false;
    case 0xd2:
        lua_pushnumber(lua, (int32_t)take_number(lua, from, 4));
        return false;
    case 0xd3:
        lua_pushnumber(lua, (lua_Number)(int64_t)take_number(lua, from, 8));
        return false;
    case 0xd9:
    case 0xda:
    case 0xdb:
        push_text(lua, from, take_number(lua, from, (size_t)1 << (kind - 0xd9)));
        return false;
    case 0xdc:
    case 0xdd:
    case 0xde:
    case 0xdf:
        *f = (struct filling){.is_array = kind < 0xde, .left = take_number(lua, from, kind % 2 == 0 ? 2 : 4)};
        return true;
    default:
        luaL_error(lua, "Bad data format in input.");
        return false;
    }
}

/* Pushes the next value. For an array or map, pushes an empty table, fills in `*f`, and returns true. */
static bool push_value(lua_State *lua, struct unpacking *from, struct filling *f)
{
    const unsigned kind = (unsigned)take_number(lua, from, 1);
    bool is_table = false;
    if (kind < 0x80 || kind >= 0xe0) {
        lua_pushnumber(lua, (int8_t)kind);
    } else if (kind < 0xa0) {
        *f = (struct filling){.is_array = kind >= 0x90, .left = kind & 15};
        is_table = true;
    } else if (kind < 0xc0) {
        push_text(lua, from, kind & 31);
    } else {
        is_table = push_kind(lua, from, kind, f);
    }
    if (is_table) {
        f->left *= f->is_array ? 1 : 2;
        f->next = 1;
        lua_newtable(lua);
    }
    return is_table;
}

/* Put the value on top of the stack into the innermost table. */
static void fill(lua_State *lua, struct filling *f)
{
    f->left--;
    if (f->is_array) {
        lua_rawseti(lua, -2, f->next++);
    } else if (f->left % 2 == 0) {
        if (lua_isnil(lua, -2)) {
            luaL_error(lua, "Bad data format in input.");
        }
        lua_rawset(lua, -3);
    }
}

static void unpack_one(lua_State *lua, struct unpacking *from)
{
    struct filling open[UNPACK_DEPTH_MAX];
    unsigned n_open = 0;
    luaL_checkstack(lua, 8, "too many return values at once; use unpack_one or unpack_limit instead.");
    do {
        if (n_open == UNPACK_DEPTH_MAX || !lua_checkstack(lua, 8)) {
            luaL_error(lua, "Bad data format in input.");
        }
        if (push_value(lua, from, &open[n_open]) && open[n_open].left > 0) {
            n_open++;
            continue;
        }
        while (n_open > 0) { /* the value is complete, and with it perhaps the tables around it */
            fill(lua, &open[n_open - 1]);
            if (open[n_open - 1].left > 0) {
                break;
            }
            n_open--;
        }
    } while (n_open > 0);
}

/* Unpacks at most `limit` values from `offset` on, or all if `limit` is 0. With a limit, the first result is the next
 * offset, or -1 at the end. */
static int unpack_values(lua_State *lua, lua_Number limit, lua_Number offset)
{
    size_t len;
    const char *text = luaL_checklstring(lua, 1, &len);
    if (offset < 0 || limit < 0) {
        return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.", x86_to_int32(offset),
                          (int)len);
    }
    if (!(offset <= (lua_Number)len)) {
        return luaL_error(lua, "Start offset %d greater than input length %d.", x86_to_int32(offset), (int)len);
    }
    struct unpacking from = {.at = (const uint8_t *)text + (size_t)offset, .left = len - (size_t)offset};
    int n = 0;
    for (; from.left > 0 && (limit == 0 || n < limit); n++) {
        unpack_one(lua, &from);
    }
    if (limit == 0) {
        return n;
    }
    lua_pushnumber(lua, from.left == 0 ? -1 : (lua_Number)(len - from.left));
    lua_insert(lua, -n - 1);
    return n + 1;
}

static int msgpack_unpack(lua_State *lua)
{
    return unpack_values(lua, 0, 0);
}

static int msgpack_unpack_one(lua_State *lua)
{
    const lua_Number offset = luaL_optnumber(lua, 2, 0);
    lua_settop(lua, 1);
    return unpack_values(lua, 1, offset);
}

static int msgpack_unpack_limit(lua_State *lua)
{
    const lua_Number limit = luaL_checknumber(lua, 2), offset = luaL_optnumber(lua, 3, 0);
    lua_settop(lua, 1);
    return unpack_values(lua, limit, offset);
}

void msgpack_open(lua_State *lua)
{
    static const luaL_Reg functions[] = {{"pack", msgpack_pack},
                                         {"unpack", msgpack_unpack},
                                         {"unpack_one", msgpack_unpack_one},
                                         {"unpack_limit", msgpack_unpack_limit},
                                         {NULL, NULL}};
    lua_newtable(lua);
    luaL_register(lua, NULL, functions);
}
