/* The Lua state. It lives from one script to the next, and keeps what it has compiled. It is recreated after a script
 * was aborted, and when it keeps too much memory (loans.c). */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "store/script/engine.h"

static const char memory_error[] = "ERR the script uses too much memory: not executed";

struct store_scripts *interpreter_engine(lua_State *lua)
{
    void *engine;
    (void)lua_getallocf(lua, &engine);
    return engine;
}

/* --- Limits ------------------------------------------------------------------------------------------------------- */

static void hook(lua_State *lua, lua_Debug *debug);

/* Aborts the script: from now on every instruction fails, whatever errors it catches. */
static void end_script(struct store_scripts *s, const char *error)
{
    s->ended = error;
    if (s->lua != NULL) {
        (void)lua_sethook(s->lua, hook, LUA_MASKCOUNT, 1);
    }
}

void interpreter_enter(struct store_scripts *s, lua_State *lua)
{
    const size_t part = s->longest / SCRIPT_SHORT_BYTES;
    const int steps = s->ended != NULL || part >= SCRIPT_INSTRUCTIONS_PER_POLL
                          ? 1
                          : SCRIPT_INSTRUCTIONS_PER_POLL / (int)(part > 0 ? part : 1);
    s->current = lua;
    if (lua_gethookcount(lua) != steps || lua_gethook(lua) != hook) {
        (void)lua_sethook(lua, hook, LUA_MASKCOUNT, steps); /* this restarts the instruction count */
    }
}

/* Lua's parser, its built-in functions and its garbage collector run no hook, but they can pause in the allocator,
 * where they spend most of their time. If they go on allocating after the script was aborted, a block is refused. */
#define WORK_BLOCK 100u
#define WORK_PER_ASK ((size_t)512 * 1024)

/* Checks whether Lua may allocate `bytes`. Returns NULL, or the error that aborts the script. */
static const char *reserve(const struct store_scripts *s, size_t bytes)
{
    if (s->skips_host) {
        return NULL;
    }
    if (s->lua_bytes + bytes > SCRIPT_MEMORY_MAX) {
        return memory_error;
    }
    return bytes >= SCRIPT_RESERVE_BYTES_MIN && s->host.reserve != NULL ? s->host.reserve(s->host.ctx, bytes) : NULL;
}

static void *allocate(void *ctx, void *block, size_t old_bytes, size_t bytes)
{
    struct store_scripts *s = ctx;
    const char *refusal = NULL;
    s->work += WORK_BLOCK + bytes;
    if (s->work > WORK_PER_ASK) {
        s->work = 0;
        refusal = s->skips_host ? NULL : s->ended;
        interpreter_poll_host(s);
    }
    if (bytes == 0) {
        s->lua_bytes -= old_bytes;
        if (block != NULL) {
            script_heap_release(&s->heap, block);
        }
        return NULL;
    }
    refusal = bytes <= old_bytes ? NULL : refusal != NULL ? refusal : reserve(s, bytes - old_bytes);
    if (refusal != NULL) {
        end_script(s, refusal);
        return NULL;
    }
    void *made = block != NULL ? script_heap_resize(&s->heap, block, bytes) : script_heap_alloc(&s->heap, bytes);
    if (bytes > SCRIPT_SHORT_BYTES && bytes > s->longest) {
        s->longest = bytes;
        if (s->current != NULL) {
            interpreter_enter(s, s->current);
        }
    }
    if (made != NULL) {
        s->lua_bytes += bytes - old_bytes;
    }
    return made;
}

/* The host is polled even after the script was aborted, so that it can pause while the state is closed. */
void interpreter_poll_host(struct store_scripts *s)
{
    const char *error = !s->skips_host ? s->host.ask(s->host.ctx) : NULL;
    if (error != NULL && s->ended == NULL) {
        end_script(s, error);
    }
}

void interpreter_poll(lua_State *lua)
{
    struct store_scripts *s = interpreter_engine(lua);
    interpreter_poll_host(s);
    if (s->ended != NULL) {
        luaL_error(lua, "%s", s->ended);
    }
}

static void hook(lua_State *lua, lua_Debug *debug)
{
    (void)debug;
    interpreter_poll(lua);
}

/* --- The state ---------------------------------------------------------------------------------------------------- */

void interpreter_close(struct store_scripts *s)
{
    lua_State *lua = s->lua;
    s->lua = NULL;
    s->current = NULL;
    s->longest = 0;
    if (lua != NULL) {
        lua_close(lua);
    }
    s->n_compiled = 0;
    s->live_bytes = 0;
    s->functions_digest = 0;
    script_heap_trim(&s->heap);
}

static int open_main(lua_State *lua)
{
    string_hash_check(lua);
    sandbox_open(lua);
    lua_newtable(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, REGISTRY_COMPILED);
    lua_pushcfunction(lua, interpreter_explain_error);
    lua_rawseti(lua, LUA_REGISTRYINDEX, REGISTRY_HANDLER);
    lua_pushliteral(lua, "KEYS");
    lua_rawseti(lua, LUA_REGISTRYINDEX, REGISTRY_KEYS);
    lua_pushliteral(lua, "ARGV");
    lua_rawseti(lua, LUA_REGISTRYINDEX, REGISTRY_ARGV);
    /* Lua makes this string after a coroutine's protected call has ended, where it must not allocate. */
    lua_pushboolean(lua, true);
    lua_setfield(lua, LUA_REGISTRYINDEX, "error in error handling");
    return 0;
}

/* coroutine.resume allocates for a suspended coroutine, which can't catch an error. Lua would then exit, so the error
 * goes to the caller instead. Everything else runs in protected mode. */
static int panic_cb(lua_State *lua)
{
    struct store_scripts *s = interpreter_engine(lua);
    assert(s->resumer != NULL);
    assert(s->resumer != lua);
    end_script(s, s->ended != NULL ? s->ended : memory_error);
    return lua_error(s->resumer);
}

/* Creates the Lua state unless it exists. Returns false if memory is exhausted. */
static bool open_state(struct store_scripts *s)
{
    if (s->lua != NULL) {
        return true;
    }
    lua_State *lua = lua_newstate(allocate, s);
    if (lua == NULL) {
        return false;
    }
    s->lua = lua;
    s->resumer = NULL;
    (void)lua_atpanic(lua, panic_cb);
    if (lua_cpcall(lua, open_main, NULL) != 0) {
        interpreter_close(s);
        return false;
    }
    return true;
}

/* --- Compiling ---------------------------------------------------------------------------------------------------- */

static void push_compiled(lua_State *lua)
{
    lua_rawgeti(lua, LUA_REGISTRYINDEX, REGISTRY_COMPILED);
}

/* Pushes the compiled script, and compiles it if needed. On failure, replies with an error and returns false. */
static bool push_function(lua_State *lua, const struct script_run *run)
{
    struct store_scripts *s = interpreter_engine(lua);
    push_compiled(lua);
    lua_pushlstring(lua, run->sha, SCRIPT_SHA_BYTES);
    lua_rawget(lua, -2);
    if (lua_isfunction(lua, -1)) {
        lua_remove(lua, -2);
        return true;
    }
    lua_pop(lua, 1);
    const struct iovec text = run->header.body;
    const bool is_bytecode = text.iov_len > 0 && ((const char *)text.iov_base)[0] == LUA_SIGNATURE[0];
    if (is_bytecode || luaL_loadbuffer(lua, text.iov_base, text.iov_len, "@user_script") != 0) {
        const char *error = is_bytecode ? "bytecode is not allowed" : lua_tostring(lua, -1);
        lua_pushfstring(lua, "ERR Error compiling script (new function): %s", error);
        size_t len;
        error = lua_tolstring(lua, -1, &len);
        run->reply->reply.ops->error(&run->reply->reply, error, len);
        return false;
    }
    lua_pushlstring(lua, run->sha, SCRIPT_SHA_BYTES);
    lua_pushvalue(lua, -2);
    lua_rawset(lua, -4);
    lua_remove(lua, -2);
    s->n_compiled++;
    return true;
}

/* --- Running ------------------------------------------------------------------------------------------------------ */

void interpreter_push_strings(lua_State *lua, const struct iovec *strings, unsigned n)
{
    lua_createtable(lua, (int)n, 0);
    for (unsigned i = 0; i < n; i++) {
        lua_pushlstring(lua, strings[i].iov_base, strings[i].iov_len);
        lua_rawseti(lua, -2, (int)i + 1);
    }
}

int interpreter_explain_error(lua_State *lua)
{
    lua_Debug debug;
    const bool found =
        lua_getstack(lua, 1, &debug) && lua_getinfo(lua, "Sl", &debug) &&
        (strcmp(debug.what, "C") != 0 || (lua_getstack(lua, 2, &debug) && lua_getinfo(lua, "Sl", &debug)));
    if (!lua_istable(lua, 1)) {
        lua_settop(lua, 1);
        if (lua_isstring(lua, 1)) {
            lua_pushfstring(lua, "ERR %s", lua_tostring(lua, 1));
        } else {
            lua_pushfstring(lua, "ERR %s",
                            lua_isboolean(lua, 1) ? lua_toboolean(lua, 1) ? "true" : "false" : luaL_typename(lua, 1));
        }
        lua_createtable(lua, 0, 3);
        lua_insert(lua, -2);
        lua_setfield(lua, -2, "err");
    }
    if (found) {
        lua_pushstring(lua, debug.source);
        lua_setfield(lua, -2, "source");
        lua_pushinteger(lua, debug.currentline);
        lua_setfield(lua, -2, "line");
    }
    return 1;
}

static void raw_field(lua_State *lua, int table, const char *name)
{
    lua_pushstring(lua, name);
    lua_rawget(lua, table);
}

void interpreter_reply_error(lua_State *lua, struct iovec name, struct store_reply *reply)
{
    size_t len;
    const int table = lua_gettop(lua);
    if (!lua_istable(lua, table)) { /* the handler itself failed */
        lua_pushfstring(lua, "ERR Error running script %s", lua_isstring(lua, table) ? lua_tostring(lua, table) : "");
    } else {
        raw_field(lua, table, "err");
        raw_field(lua, table, "source");
        raw_field(lua, table, "line");
        const char *error = lua_isstring(lua, table + 1) ? lua_tostring(lua, table + 1) : "ERR unknown error";
        if (lua_isstring(lua, table + 2) && lua_isstring(lua, table + 3)) {
            lua_pushlstring(lua, name.iov_base, name.iov_len);
            lua_pushfstring(lua, "%s script: %s, on %s:%s.", error, lua_tostring(lua, -1), lua_tostring(lua, table + 2),
                            lua_tostring(lua, table + 3));
        } else {
            lua_pushstring(lua, error);
        }
    }
    const char *text = lua_tolstring(lua, -1, &len);
    reply->ops->error(reply, text, len);
}

void interpreter_reply_result(lua_State *lua, struct reply_record *reply)
{
    static const char error[] = "ERR reached lua stack limit";
    const size_t begin = reply->len;
    if (!convert_from_lua(lua, &reply->reply)) {
        reply->len = begin;
        reply->reply.ops->error(&reply->reply, error, sizeof error - 1);
    }
}

static int run_main(lua_State *lua)
{
    const struct script_run *run = lua_touserdata(lua, 1);
    lua_settop(lua, 0);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, REGISTRY_HANDLER);
    if (!push_function(lua, run)) {
        return 0;
    }
    lua_rawgeti(lua, LUA_REGISTRYINDEX, REGISTRY_GLOBALS);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, REGISTRY_KEYS);
    interpreter_push_strings(lua, run->keys, run->n_keys);
    lua_rawset(lua, -3);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, REGISTRY_ARGV);
    interpreter_push_strings(lua, run->args, run->n_args);
    lua_rawset(lua, -3);
    lua_pop(lua, 1);
    if (lua_pcall(lua, 0, 1, 1) != 0) {
        const struct iovec name = {.iov_base = (void *)(uintptr_t)run->sha, .iov_len = SCRIPT_SHA_BYTES};
        interpreter_reply_error(lua, name, &run->reply->reply);
    } else {
        interpreter_reply_result(lua, run->reply);
    }
    return 0;
}

static int compile_main(lua_State *lua)
{
    const struct script_run *run = lua_touserdata(lua, 1);
    lua_pushboolean(lua, push_function(lua, run));
    return 0;
}

void interpreter_call(struct store_scripts *s, lua_CFunction main, void *ctx, struct reply_record *reply)
{
    const size_t begin = reply->len;
    if (!open_state(s)) {
        s->ended = memory_error;
        return;
    }
    s->longest = s->longest < s->lua_bytes ? s->longest : s->lua_bytes;
    interpreter_enter(s, s->lua);
    s->proto = 2;
    s->random = s->speculation.time_ms ^ ++s->n_calls << 48;
    if (lua_cpcall(s->lua, main, ctx) != 0 && s->ended == NULL) {
        const char *error = lua_tostring(s->lua, -1);
        reply->len = begin;
        reply->reply.ops->error(&reply->reply, error, strlen(error));
    }
    if (s->ended != NULL && s->ended != store_speculation_postponed) {
        interpreter_close(s);
    } else {
        lua_settop(s->lua, 0);
    }
}

void interpreter_run(struct store_scripts *s, const struct script_run *run)
{
    interpreter_call(s, run_main, (void *)(uintptr_t)run, run->reply);
}

bool interpreter_compiles(struct store_scripts *s, const struct script_run *run)
{
    const size_t begin = run->reply->len;
    interpreter_call(s, compile_main, (void *)(uintptr_t)run, run->reply);
    return s->ended == NULL && run->reply->len == begin;
}
