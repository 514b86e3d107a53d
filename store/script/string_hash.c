/* Lua keeps each string once, in a hash table. Lua 5.1 hashes at most 32 bytes of a string, so long strings that differ
 * elsewhere, such as jobs in JSON, all collide. The linker sends the library's calls of luaS_newlstr here (--wrap,
 * cmake/lua.cmake), and long strings get a hash of all their bytes.
 *
 * The table is no part of Lua's interface. The structs below describe the beginnings of Lua's own, which have not
 * changed since its last release, 5.1.5. string_hash_check asserts that they fit. */
#include <assert.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/script/engine.h"

/* Strings count as long from this length on. Lua itself hashes all bytes of shorter ones. */
#define LONG_BYTES 32u
/* The collector's two whites. An object with the one that is not current is garbage, and not yet freed. */
#define WHITES 3u

struct interned {
    struct interned *next; /* the next string in the same bucket */
    unsigned char type, color, reserved;
    unsigned hash;
    size_t len;
    char bytes[];
};

struct shared_state {
    struct interned **buckets;
    uint32_t n_strings;
    int n_buckets; /* a power of two */
    lua_Alloc allocate;
    void *allocate_ctx;
    unsigned char white;
};

struct thread_state {
    void *next;
    unsigned char type, color, status;
    void *top, *base;
    struct shared_state *shared;
};

struct interned *string_hash_stock(lua_State *lua, const char *bytes, size_t len) __asm__("__real_luaS_newlstr");
struct interned *string_hash_intern(lua_State *lua, const char *bytes, size_t len) __asm__("__wrap_luaS_newlstr");

static struct shared_state *shared_of(lua_State *lua)
{
    return ((struct thread_state *)lua)->shared;
}

static struct interned **bucket_of(const struct shared_state *shared, unsigned hash)
{
    return &shared->buckets[hash & (unsigned)(shared->n_buckets - 1)];
}

static void rehash(const struct shared_state *shared, struct interned *string, unsigned hash)
{
    struct interned **link = bucket_of(shared, string->hash);
    while (*link != string) {
        link = &(*link)->next;
    }
    *link = string->next;
    string->hash = hash;
    string->next = *bucket_of(shared, hash);
    *bucket_of(shared, hash) = string;
}

struct interned *string_hash_intern(lua_State *lua, const char *bytes, size_t len)
{
    if (len < LONG_BYTES) {
        return string_hash_stock(lua, bytes, len);
    }
    const struct shared_state *shared = shared_of(lua);
    const unsigned hash = (unsigned)XXH3_64bits(bytes, len);
    for (struct interned *at = *bucket_of(shared, hash); at != NULL; at = at->next) {
        if (at->hash == hash && at->len == len && memcmp(at->bytes, bytes, len) == 0) {
            if ((at->color & (shared->white ^ WHITES) & WHITES) != 0) {
                at->color ^= WHITES; /* the string is in use again, so the collector must not free it */
            }
            return at;
        }
    }
    struct interned *made = string_hash_stock(lua, bytes, len);
    rehash(shared, made, hash);
    return made;
}

void string_hash_check(lua_State *lua)
{
    static const char text[] = "a text that is long enough to be hashed here";
    const struct shared_state *shared = shared_of(lua);
    void *ctx;
    const lua_Alloc allocate = lua_getallocf(lua, &ctx);
    assert(shared->allocate == allocate);
    assert(shared->allocate_ctx == ctx);
    lua_pushstring(lua, text);
    const struct interned *string = (const void *)(lua_tostring(lua, -1) - offsetof(struct interned, bytes));
    assert(string->len == sizeof text - 1);
    assert(string->hash == (unsigned)XXH3_64bits(text, sizeof text - 1));
    assert((string->color & WHITES) == (shared->white & WHITES));
    lua_pop(lua, 1);
}
