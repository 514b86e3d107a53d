/* What a Lua state keeps between commands. The states of all groups borrow that memory from the node, and give it back
 * when the data needs it (store/interpreters.h). */
#include "base/number.h"
#include "store/interpreters.h"
#include "store/script/engine.h"

/* The most compiled scripts that are cached. Above this, all are dropped. */
#define COMPILED_MAX 1000u
/* The most live data that a Lua state may keep from one script to the next, on a node of any size. */
#define LIVE_BYTES_MAX (SCRIPT_MEMORY_MAX / 4)
/* A small state stays while memory is short. Its heap may be larger, since a few objects can hold many segments. */
#define SMALL_BYTES ((size_t)1024 * 1024)
#define SMALL_HEAP_BYTES (4 * SMALL_BYTES)
/* Outside of a command a collection can't pause, so a state with more live data is closed instead. That is faster. */
#define COLLECTED_BYTES_MAX ((size_t)8 * 1024 * 1024)
/* Lua's own collector keeps the state at about twice its live data. This much more is garbage of a large script. */
#define GARBAGE_BYTES ((size_t)2 * 1024 * 1024)
/* If the node has plenty of memory, up to this much more stays, since scripts with large strings would map it again. */
#define SPARE_BYTES_MAX ((size_t)16 * 1024 * 1024)
/* Compiled scripts are dropped above a sixteenth of store_interpreters.bytes_max, or above this if it is more. */
#define COMPILED_BYTES_MIN ((size_t)8 * 1024 * 1024)

void loans_init(struct store_scripts *s)
{
    struct store_interpreters *all = s->host.interpreters;

    if (all != NULL) {
        s->heap.total_bytes = &all->bytes;
        s->next = all->first;
        all->first = s;
    }
}

void loans_fini(struct store_scripts *s)
{
    s->skips_host = true;
    interpreter_close(s);
    if (s->host.interpreters != NULL) {
        struct store_scripts **link = &s->host.interpreters->first;
        while (*link != s) {
            link = &(*link)->next;
        }
        *link = s->next;
    }
}

/* --- Limits ------------------------------------------------------------------------------------------------------- */

static size_t shared_max(const struct store_scripts *s)
{
    return s->host.interpreters != NULL ? s->host.interpreters->bytes_max : SIZE_MAX;
}

static size_t idle_bytes(const struct store_scripts *s)
{
    return s->lua != NULL && !s->is_in_command ? s->heap.bytes : 0;
}

size_t store_interpreters_idle_bytes(const struct store_interpreters *all)
{
    size_t bytes = 0;

    for (const struct store_scripts *s = all->first; s != NULL; s = s->next) {
        bytes += idle_bytes(s);
    }
    return bytes;
}

/* Returns the most that the heap may keep between commands, since the variables of libraries grow in steps that no
 * other limit refuses. That is what the other states leave, but at least an equal share: they may hold only garbage. */
static size_t kept_max(const struct store_scripts *s)
{
    size_t others = 0, n_states = 1;

    for (const struct store_scripts *other = s->host.interpreters != NULL ? s->host.interpreters->first : NULL;
         other != NULL; other = other->next) {
        others += idle_bytes(other);
        n_states += idle_bytes(other) > 0;
    }
    return max_u64(max_u64(saturating_sub(shared_max(s), others), shared_max(s) / n_states), SMALL_BYTES);
}

static bool is_small(const struct store_scripts *s)
{
    return s->lua_bytes <= SMALL_BYTES && s->heap.bytes <= SMALL_HEAP_BYTES;
}

/* True if `bytes` is so far above `limit` that a collection is due. A state at its limit would otherwise be collected
 * after each command. */
static bool is_well_above(size_t bytes, size_t limit)
{
    return saturating_sub(bytes, limit) > limit / 8;
}

/* --- Giving back -------------------------------------------------------------------------------------------------- */

/* A cycle only halves Lua's buffer for concatenations, and its table of strings. So it is repeated while it gains. */
static void collect(struct store_scripts *s)
{
    size_t before;

    do {
        before = s->lua_bytes;
        (void)lua_gc(s->lua, LUA_GCCOLLECT, 0);
    } while (s->lua_bytes + GARBAGE_BYTES / 2 < before);
    script_heap_trim(&s->heap);
    s->live_bytes = s->heap.bytes;
}

static int tidy_main(lua_State *lua)
{
    struct store_scripts *s = interpreter_engine(lua);

    lua_rawgeti(lua, LUA_REGISTRYINDEX, REGISTRY_GLOBALS);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, REGISTRY_KEYS);
    lua_pushnil(lua);
    lua_rawset(lua, -3);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, REGISTRY_ARGV);
    lua_pushnil(lua);
    lua_rawset(lua, -3);
    collect(s);
    /* The state may double before the next collection. Libraries stay, since the next call would load them again. */
    const size_t most = min_u64(max_u64(shared_max(s) / 16, COMPILED_BYTES_MIN), kept_max(s));
    if (s->n_compiled > 1 && (s->live_bytes > most || s->lua_bytes > LIVE_BYTES_MAX)) {
        lua_newtable(lua);
        lua_rawseti(lua, LUA_REGISTRYINDEX, REGISTRY_COMPILED);
        s->n_compiled = 0;
        collect(s);
    }
    return 0;
}

/* Lua collects only while it allocates, so the garbage of a large script would stay until many others have run. */
static bool is_collection_due(const struct store_scripts *s)
{
    const size_t spare = min_u64(shared_max(s) / 16, SPARE_BYTES_MAX);

    return s->heap.bytes > 2 * s->live_bytes + spare + GARBAGE_BYTES || is_well_above(s->heap.bytes, kept_max(s)) ||
           is_well_above(s->lua_bytes, LIVE_BYTES_MAX);
}

static void free_garbage(struct store_scripts *s)
{
    interpreter_enter(s, s->lua);
    (void)lua_cpcall(s->lua, tidy_main, NULL);
    lua_settop(s->lua, 0);
    s->has_garbage = false;
}

void loans_trim(struct store_scripts *s)
{
    bool is_too_large = false;

    s->has_garbage = true;
    if (!is_small(s) && s->lua != NULL && is_collection_due(s)) {
        free_garbage(s);
        is_too_large = (s->heap.bytes > kept_max(s) && !is_small(s)) || s->lua_bytes > LIVE_BYTES_MAX;
    }
    if (is_too_large || s->n_compiled > COMPILED_MAX || libraries_are_gone(s)) {
        interpreter_close(s);
    }
}

bool store_interpreters_shrink(struct store_interpreters *all, bool is_urgent)
{
    const size_t before = all->bytes;
    struct store_scripts *largest = NULL, *untidy = NULL;

    for (struct store_scripts *s = all->first; s != NULL; s = s->next) {
        if (idle_bytes(s) > SMALL_BYTES) {
            script_heap_trim(&s->heap);
        }
        if (idle_bytes(s) > SMALL_BYTES && (is_urgent || !is_small(s))) {
            largest = largest == NULL || s->heap.bytes > largest->heap.bytes ? s : largest;
            untidy = s->has_garbage && s->live_bytes <= COLLECTED_BYTES_MAX ? s : untidy;
        }
    }
    if (all->bytes < before) {
        return true;
    }
    struct store_scripts *chosen = untidy != NULL ? untidy : largest;
    if (chosen != NULL) {
        chosen->skips_host = true;
        (untidy != NULL ? free_garbage : interpreter_close)(chosen);
        chosen->skips_host = false;
    }
    return chosen != NULL;
}
