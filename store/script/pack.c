/* The library `struct`: numbers and strings as bytes, by a format such as ">I2s". The options are those of the library
 * of this name in Redis:
 *
 *   > <       the next numbers have their most, or least, significant byte first
 *   !n        numbers are aligned to their size, at most to n
 *   x         a byte 0
 *   b B h H l L T   integers of 1, 2, 8 and 8 bytes; capital letters: without a sign
 *   i I       integers of 4 bytes; in and In: of n bytes
 *   f d       floating point
 *   s         a string that ends with a byte 0
 *   cn        n bytes; c0: in pack the whole string, in unpack as many as the number before says
 */
#include <ctype.h>
#include <string.h>

#include "store/script/engine.h"
#include "store/script/x86_numbers.h"
#include "store/script/libraries.h"

#define INTEGER_BYTES_MAX 32
#define ALIGN_MAX 8u

struct format {
    const char *at;
    bool big_endian;
    size_t align;
};

/* One parsed option of the format string. */
struct option {
    char letter;
    size_t bytes;
    size_t padding; /* the alignment bytes before the value */
};

static size_t read_number(lua_State *lua, struct format *f, size_t otherwise)
{
    size_t n = 0;
    if (!isdigit((unsigned char)*f->at)) {
        return otherwise;
    }
    while (isdigit((unsigned char)*f->at)) {
        const size_t digit = (size_t)(*f->at++ - '0');
        if (n > (INT32_MAX - digit) / 10) {
            luaL_error(lua, "integral size overflow");
        }
        n = n * 10 + digit;
    }
    return n;
}

static size_t read_bytes(lua_State *lua, struct format *f, char letter)
{
    size_t n;
    switch (letter) {
    case 'B':
    case 'b':
    case 'x':
        return 1;
    case 'H':
    case 'h':
        return 2;
    case 'T':
    case 'L':
    case 'l':
    case 'd':
        return 8;
    case 'f':
        return 4;
    case 'c':
        return read_number(lua, f, 1);
    case 'I':
    case 'i':
        n = read_number(lua, f, 4);
        if (n > INTEGER_BYTES_MAX) {
            luaL_error(lua, "integral size %d is larger than limit of %d", (int)n, INTEGER_BYTES_MAX);
        }
        return n;
    default:
        return 0; /* a string, or no value */
    }
}

/* Handles an option that sets byte order or alignment, or a blank. Returns false if `letter` is no such option. */
static bool read_control(lua_State *lua, struct format *f, char letter)
{
    switch (letter) {
    case ' ':
        return true;
    case '>':
    case '<':
        f->big_endian = letter == '>';
        return true;
    case '!':
        f->align = read_number(lua, f, ALIGN_MAX);
        if (f->align == 0 || (f->align & (f->align - 1)) != 0) {
            luaL_error(lua, "alignment %d is not a power of 2", (int)f->align);
        }
        return true;
    default:
        return false;
    }
}

/* Reads the next option that stands for a value or a byte, at offset `done` of the data. Returns false if none is
 * left. */
static bool next_option(lua_State *lua, struct format *f, size_t done, struct option *option)
{
    while (*f->at != '\0') {
        const char letter = *f->at++;
        option->letter = letter;
        option->bytes = read_bytes(lua, f, letter);
        const size_t align = option->bytes < f->align ? option->bytes : f->align;
        option->padding = align == 0 || letter == 'c' ? 0 : (align - (done & (align - 1))) & (align - 1);
        if (strchr("bBhHlLTiIfdscx", letter) != NULL) {
            return true;
        }
        if (!read_control(lua, f, letter)) {
            lua_pushfstring(lua, "invalid format option '%c'", letter);
            luaL_argerror(lua, 1, lua_tostring(lua, -1));
        }
    }
    return false;
}

/* --- Bytes of numbers --------------------------------------------------------------------------------------------- */

static void put_integer(luaL_Buffer *to, uint64_t value, size_t bytes, bool big_endian)
{
    char text[INTEGER_BYTES_MAX];
    for (size_t i = 0; i < bytes; i++) {
        text[big_endian ? bytes - 1 - i : i] = (char)(i < 8 ? value >> (8 * i) : 0);
    }
    luaL_addlstring(to, text, bytes);
}

static uint64_t get_integer(const char *from, size_t bytes, bool big_endian)
{
    uint64_t value = 0;
    for (size_t i = 0; i < bytes; i++) {
        value = value << 8 | (uint8_t)from[big_endian ? i : bytes - 1 - i];
    }
    return value;
}

static void put_number(lua_State *lua, luaL_Buffer *to, lua_Number n, const struct format *f, const struct option *o)
{
    uint64_t bits = 0;
    const float narrow = (float)n;
    (void)lua;
    if (o->letter == 'f') {
        memcpy(&bits, &narrow, sizeof narrow);
    } else if (o->letter == 'd') {
        memcpy(&bits, &n, sizeof n);
    } else {
        bits = x86_to_uint64(n);
    }
    put_integer(to, bits, o->bytes, f->big_endian);
}

static void push_number(lua_State *lua, const char *from, const struct format *f, const struct option *o)
{
    const uint64_t bits = get_integer(from, o->bytes, f->big_endian);
    const uint32_t low = (uint32_t)bits;
    float narrow;
    double wide;
    if (o->letter == 'f') {
        memcpy(&narrow, &low, sizeof narrow);
        lua_pushnumber(lua, (lua_Number)narrow);
    } else if (o->letter == 'd') {
        memcpy(&wide, &bits, sizeof wide);
        lua_pushnumber(lua, wide);
    } else if (isupper((unsigned char)o->letter)) {
        lua_pushnumber(lua, (lua_Number)bits);
    } else {
        const unsigned unused = o->bytes > 0 && o->bytes < 8 ? 64 - 8 * (unsigned)o->bytes : 0;
        lua_pushnumber(lua, (lua_Number)((int64_t)(bits << unused) >> unused));
    }
}

/* --- Functions ---------------------------------------------------------------------------------------------------- */

static size_t put_text(lua_State *lua, luaL_Buffer *to, int arg, const struct option *o)
{
    size_t len;
    const char *text = luaL_checklstring(lua, arg, &len);
    const size_t bytes = o->letter == 'c' && o->bytes > 0 ? o->bytes : len;
    luaL_argcheck(lua, len >= bytes, arg + 1, "string too short"); /* Redis reports arg + 1, too */
    luaL_addlstring(to, text, bytes);
    if (o->letter == 's') {
        luaL_addchar(to, '\0');
    }
    return bytes + (o->letter == 's' ? 1 : 0);
}

static int struct_pack(lua_State *lua)
{
    struct format f = {.at = luaL_checkstring(lua, 1), .align = 1};
    struct option o;
    luaL_Buffer to;
    size_t done = 0;
    int arg = 2;
    lua_pushnil(lua); /* marks the end of the arguments */
    luaL_buffinit(lua, &to);
    while (next_option(lua, &f, done, &o)) {
        for (size_t i = 0; i < o.padding; i++) {
            luaL_addchar(&to, '\0');
        }
        done += o.padding;
        if (o.letter == 'x') {
            luaL_addchar(&to, '\0');
            done++;
        } else if (o.letter == 's' || o.letter == 'c') {
            done += put_text(lua, &to, arg++, &o);
        } else {
            put_number(lua, &to, luaL_checknumber(lua, arg++), &f, &o);
            done += o.bytes;
        }
    }
    luaL_pushresult(&to);
    return 1;
}

/* Pushes the string at offset `at`, and returns how many bytes of the data it takes. */
static size_t push_text(lua_State *lua, const char *data, size_t len, size_t at, struct option *o)
{
    if (o->letter == 's') {
        const char *end = memchr(data + at, '\0', len - at);
        if (end == NULL) {
            luaL_error(lua, "unfinished string in data");
            return 0;
        }
        lua_pushlstring(lua, data + at, (size_t)(end - data) - at);
        return (size_t)(end - data) - at + 1;
    }
    if (o->bytes == 0) {
        if (!lua_isnumber(lua, -1)) {
            luaL_error(lua, "format 'c0' needs a previous size");
        }
        const lua_Number size = lua_tonumber(lua, -1);
        lua_pop(lua, 1);
        luaL_argcheck(lua, size >= 0 && size <= (lua_Number)(len - at), 2, "data string too short");
        o->bytes = (size_t)size;
    }
    lua_pushlstring(lua, data + at, o->bytes);
    return o->bytes;
}

static int struct_unpack(lua_State *lua)
{
    struct format f = {.at = luaL_checkstring(lua, 1), .align = 1};
    struct option o;
    size_t len;
    const char *data = luaL_checklstring(lua, 2, &len);
    const lua_Number first = luaL_optnumber(lua, 3, 1);
    luaL_argcheck(lua, first != 0, 3, "offset must be 1 or greater");
    luaL_argcheck(lua, first > 0, 2, "data string too short");
    lua_settop(lua, 2);
    size_t at = first - 1 < (lua_Number)len ? (size_t)first - 1 : len + (first - 1 > (lua_Number)len);
    while (next_option(lua, &f, at, &o)) {
        luaL_argcheck(lua, at <= len && o.padding <= len - at && o.bytes <= len - at - o.padding, 2,
                      "data string too short");
        at += o.padding;
        luaL_checkstack(lua, 2, "too many results");
        if (o.letter == 'x') {
            at++;
        } else if (o.letter == 's' || o.letter == 'c') {
            at += push_text(lua, data, len, at, &o);
        } else {
            push_number(lua, data + at, &f, &o);
            at += o.bytes;
        }
    }
    lua_pushnumber(lua, (lua_Number)at + 1);
    return lua_gettop(lua) - 2;
}

static int struct_size(lua_State *lua)
{
    struct format f = {.at = luaL_checkstring(lua, 1), .align = 1};
    struct option o;
    size_t done = 0;
    while (next_option(lua, &f, done, &o)) {
        if (o.letter == 's') {
            luaL_argerror(lua, 1, "option 's' has no fixed size");
        } else if (o.letter == 'c' && o.bytes == 0) {
            luaL_argerror(lua, 1, "option 'c0' has no fixed size");
        }
        done += o.padding + o.bytes;
    }
    lua_pushnumber(lua, (lua_Number)done);
    return 1;
}

void struct_open(lua_State *lua)
{
    static const luaL_Reg functions[] = {
        {"pack", struct_pack}, {"unpack", struct_unpack}, {"size", struct_size}, {NULL, NULL}};
    lua_newtable(lua);
    luaL_register(lua, NULL, functions);
}
