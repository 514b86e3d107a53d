/* The table `redis`: commands and errors, as scripts use them. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/commands/ledger/idmp_lookup.h"
#include "store/commands/number.h"
#include "store/keyspace/keyspace.h"
#include "store/script/engine.h"

/* A call with up to this many arguments needs no allocation for them. */
#define ARGS_INLINE 32

void api_push_error(lua_State *lua, const char *text)
{
    const bool has_code = text[0] == '-';
    size_t len = strlen(text);
    while (len > 0 && (text[len - 1] == '\n' || text[len - 1] == '\r')) {
        len--;
    }
    lua_createtable(lua, 0, 1);
    lua_pushstring(lua, has_code && memchr(text, ' ', len) != NULL ? "" : "ERR ");
    lua_pushlstring(lua, has_code ? text + 1 : text, has_code ? len - 1 : len);
    lua_concat(lua, 2);
    lua_setfield(lua, -2, "err");
}

int api_raise(lua_State *lua, const char *text)
{
    api_push_error(lua, text);
    return lua_error(lua);
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

/* Formats a number as "%.17g" does, which is slow. Returns the length. */
static size_t write_number(double value, char digits[64])
{
    const double largest = 1e15;
    if (value > -largest && value < largest && value == trunc(value) && !(value == 0 && signbit(value))) {
        return number_format_integer((int64_t)value, digits);
    }
    return (size_t)snprintf(digits, 64, "%.17g", value);
}

/* Reads the arguments as strings, and converts numbers on the stack. Returns false if one is neither string nor
 * number. */
static bool read_args(lua_State *lua, struct iovec *argv, int argc)
{
    char digits[64];
    for (int i = 0; i < argc; i++) {
        if (lua_type(lua, i + 1) == LUA_TNUMBER) {
            lua_pushlstring(lua, digits, write_number(lua_tonumber(lua, i + 1), digits));
            lua_replace(lua, i + 1);
        } else if (lua_type(lua, i + 1) != LUA_TSTRING) {
            return false;
        }
        argv[i].iov_base = (void *)(uintptr_t)lua_tolstring(lua, i + 1, &argv[i].iov_len);
    }
    return true;
}

/* True for BLPOP and its relatives, except BLMPOP and BZMPOP. */
static bool is_blocking_pop(const struct store_command *command)
{
    return store_command_has(command, TRAIT_BLOCKING_POP) && command->keys[0].last != KEYS_COUNTED;
}

/* True for XREAD or XREADGROUP with BLOCK. False after an earlier syntax error, which the command itself reports. */
static bool has_block_option(const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    unsigned at = 1;
    if ((command->flags & COMMAND_BLOCKING) == 0 || command->keys[0].last != KEYS_AFTER_STREAMS) {
        return false;
    }
    while (at + 1 < argc && !arg_is(argv[at], "BLOCK")) {
        int64_t count;
        if (arg_is(argv[at], "COUNT") && arg_integer(argv[at + 1], &count)) {
            at += 2;
        } else if (arg_is(argv[at], "GROUP")) {
            at += 3;
        } else if (arg_is(argv[at], "NOACK")) {
            at++;
        } else {
            return false;
        }
    }
    return at + 1 < argc;
}

/* True if the command repeats an earlier ledger transfer. That adds no data, and its client must learn the outcome. The
 * ledger is in the overlay if a command of this speculation has touched it, and otherwise in the store beneath. */
static bool is_repeated(const struct store_scripts *s, const struct store_command *command, const struct iovec *argv,
                        unsigned argc)
{
    return ledger_repeats(s->overlay.store, s->database, command, argv, argc) ||
           ledger_repeats(s->store, s->overlay.origins[s->database], command, argv, argc);
}

/* Pushes the error for a limit that Redis lacks. Scripts can catch it, but have no effects if they then fail. */
static const char *refuse(lua_State *lua, const char *error)
{
    interpreter_engine(lua)->refusal = error;
    return lua_pushfstring(lua, "-%s", error);
}

static const char *check_of_node(const struct store_script_node *node, const struct iovec *argv, unsigned argc)
{
    bool is_allowed = false;
    const struct store_command *row = node->find(node->ctx, argv, argc, &is_allowed);
    if (row == NULL) {
        return "Unknown Redis command called from script";
    }
    if (!store_command_arity_ok(row, argc)) {
        return "Wrong number of args calling Redis command from script";
    }
    return is_allowed ? NULL : "This Redis command is not allowed from script";
}

/* Returns the error if the script may not call this command, else NULL. */
static const char *check(lua_State *lua, const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    struct store_scripts *s = interpreter_engine(lua);
    if (command == NULL && s->host.node != NULL) {
        return check_of_node(s->host.node, argv, argc);
    }
    if (command == NULL || command->level > s->speculation.level || (command->flags & COMMAND_INTERNAL) != 0) {
        return "Unknown Redis command called from script";
    }
    const struct store_command *sub = store_subcommand_find(command, argv, argc);
    const struct store_command *row = sub != NULL ? sub : command;
    const bool is_valid = store_command_check(command, argv, argc, NULL);
    if (!store_command_arity_ok(row, argc) ||
        (command->options_level != 0 && (!is_valid || store_command_level(command, argc) > s->speculation.level))) {
        return "Wrong number of args calling Redis command from script";
    }
    if (!is_valid) {
        return "Unknown Redis command called from script";
    }
    const bool may_block = s->speculation.level >= LEVEL_BLOCKING_IN_SCRIPTS;
    if (((row->flags | command->flags) & (COMMAND_NOSCRIPT | COMMAND_SCRIPT)) != 0 ||
        (!may_block && is_blocking_pop(row))) {
        return "This Redis command is not allowed from script";
    }
    if (s->read_only && (row->flags & (COMMAND_WRITE | COMMAND_LOGGED)) != 0) {
        return "Write commands are not allowed from read-only scripts.";
    }
    if (!may_block &&
        has_block_option(row, argv, argc)) { /* in Redis the command itself fails, so it counts as a write */
        s->running.has_written = s->running.has_written || (row->flags & COMMAND_WRITE) != 0;
        return lua_pushfstring(lua, "%s command is not allowed with BLOCK option from scripts",
                               (const char *)argv[0].iov_base);
    }
    const struct store_request request = {.command = command, .argv = argv, .argc = argc, .database = s->database};
    const char *refusal = speculation_check_call(s, &request);
    if ((row->flags & COMMAND_DENYOOM) != 0 && !s->allows_oom &&
        speculation_is_full(s, speculation_argument_bytes(argv, argc)) && !is_repeated(s, row, argv, argc) &&
        (s->state.reach != STORE_REACH_CLUSTER || cross_is_local(s, &request))) {
        return lua_pushfstring(lua, "-%s", s->speculation.no_memory);
    }
    /* Across shards, the shard that executes the command checks its own database. */
    const char *full = s->running.has_written || s->allows_oom || s->state.reach == STORE_REACH_CLUSTER
                           ? NULL
                           : speculation_database_refusal(s, &request);
    return refusal != NULL ? refuse(lua, refusal) : full != NULL ? lua_pushfstring(lua, "-%s", full) : NULL;
}

static const char *check_user(const struct store_scripts *s, const struct iovec *argv, unsigned argc)
{
    return s->host.check_user != NULL ? s->host.check_user(s->host.ctx, &(struct store_queued){argv, argc, s->database})
                                      : NULL;
}

/* TIME stands still while a script runs, as do deadlines. */
static bool run_time(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct store_reply *reply)
{
    char text[32];
    if (argc != 1 || !arg_is(argv[0], "time")) {
        return false;
    }
    s->running.has_read_time = true;
    reply->ops->aggregate(reply, STORE_ARRAY, 2);
    int len = snprintf(text, sizeof text, "%llu", (unsigned long long)(s->speculation.time_ms / 1000));
    reply->ops->bulk(reply, text, (size_t)len);
    len = snprintf(text, sizeof text, "%llu", (unsigned long long)(s->speculation.time_ms % 1000 * 1000));
    reply->ops->bulk(reply, text, (size_t)len);
    return true;
}

/* SELECT in a script stays in effect for the rest of the script. */
static bool run_select(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct store_reply *reply)
{
    static const char not_integer[] = "ERR value is not an integer or out of range";
    static const char out_of_range[] = "ERR DB index is out of range";
    int64_t number;
    if (argc != 2 || !arg_is(argv[0], "select")) {
        return false;
    }
    if (!arg_integer(argv[1], &number)) {
        reply->ops->error(reply, not_integer, sizeof not_integer - 1);
    } else if (number < 0 || number >= (int64_t)keyspace_databases(s->overlay.store)) {
        reply->ops->error(reply, out_of_range, sizeof out_of_range - 1);
    } else {
        s->database = (unsigned)number;
        reply->ops->status(reply, "OK");
    }
    return true;
}

/* True for TIME and SELECT, which the script engine executes by itself. */
static bool is_own(const struct iovec *argv, unsigned argc)
{
    return (argc == 1 && arg_is(argv[0], "time")) || (argc == 2 && arg_is(argv[0], "select"));
}

static void run_command(struct store_scripts *s, const struct store_command *command, const struct iovec *argv,
                        unsigned argc)
{
    const struct store_request request = {.command = command, .argv = argv, .argc = argc, .database = s->database};
    if (s->host.calls != NULL) {
        s->host.calls(s->host.ctx, command);
    }
    if (s->state.reach == STORE_REACH_CLUSTER) {
        struct cross_call call = {.scripts = s,
                                  .request = request,
                                  .flags = s->running.has_written || s->allows_oom ? 0 : OPERATION_CHECKS_MEMORY,
                                  .may_refuse = true,
                                  .reply = &s->reply};
        cross_command(&call, false);
    } else if (s->ended == NULL) {
        speculation_command(s, command, &(struct store_queued){argv, argc, s->database}, &s->reply.reply);
        speculation_check_database(s, &request);
    }
}

/* Executes the command in argv, and pushes its reply for the script. Returns false if the reply is an error. */
static bool execute(lua_State *lua, struct iovec *argv, unsigned argc)
{
    struct store_scripts *s = interpreter_engine(lua);
    struct reply_record *reply = &s->reply;
    reply_record_clear(reply);
    reply->max = SCRIPT_MEMORY_MAX; /* Lua's memory limit */
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    const char *error = is_own(argv, argc) ? NULL : check(lua, command, argv, argc);
    error = error == NULL ? check_user(s, argv, argc) : error;
    if (error != NULL) {
        api_push_error(lua, error);
        return false;
    }
    if (!run_time(s, argv, argc, &reply->reply) && !run_select(s, argv, argc, &reply->reply) && command != NULL) {
        run_command(s, command, argv, argc);
    }
    if (s->ended == NULL && reply->lacks_memory) {
        s->ended = STORE_REPLY_NO_MEMORY; /* an error of the command would leave the script's earlier writes in place */
    }
    if (s->ended != NULL) {
        interpreter_poll(lua);
    }
    if (s->host.node != NULL && !reply->failed) {
        const struct store_script_call call = {
            .argv = argv, .argc = argc, .database = s->database, .proto = s->proto, .caller = &s->running.caller};
        s->host.node->called(s->host.node->ctx, &call, reply);
        if (s->host.called != NULL) {
            s->host.called(s->host.ctx, &call, reply->failed || reply->data[0] == REPLY_ERROR);
        }
        if (command == NULL || (command->flags & COMMAND_PUBSUB) != 0) {
            interpreter_poll(lua); /* the node's work for pub/sub is unbounded, and not counted in instructions */
        }
    }
    if (reply->failed) {
        api_push_error(lua, refuse(lua, "ERR out of memory for the reply of a command"));
        return false;
    }
    lua_settop(lua, 0); /* the stack may be full of arguments */
    convert_to_lua(lua, reply, s->proto);
    return reply->data[0] != REPLY_ERROR;
}

/* Executes the command whose arguments are on the stack, and leaves its reply there. Returns false for an error
 * reply. */
static bool call(lua_State *lua)
{
    struct iovec inline_args[ARGS_INLINE];
    const int argc = lua_gettop(lua);
    if (argc == 0) {
        api_push_error(lua, "Please specify at least one argument for this redis lib call");
        return false;
    }
    struct iovec *argv = inline_args;
    if (argc > ARGS_INLINE) { /* let Lua own the memory, since an error may unwind this function at any time */
        argv = lua_newuserdata(lua, (size_t)argc * sizeof *argv);
    }
    if (!read_args(lua, argv, argc)) {
        api_push_error(lua, "Lua redis lib command arguments must be strings or integers");
        return false;
    }
    return execute(lua, argv, (unsigned)argc);
}

static int api_call(lua_State *lua)
{
    return call(lua) ? 1 : lua_error(lua);
}

static int api_pcall(lua_State *lua)
{
    (void)call(lua);
    return 1;
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* redis.error_reply. If the text has several words, the first one is the error code. */
static int api_error_reply(lua_State *lua)
{
    if (lua_gettop(lua) != 1 || lua_type(lua, -1) != LUA_TSTRING) {
        api_push_error(lua, "wrong number or type of arguments");
        return 1;
    }
    const char *text = lua_tostring(lua, 1);
    api_push_error(lua, text[0] == '-' ? text : lua_pushfstring(lua, "-%s", text));
    return 1;
}

static int api_status_reply(lua_State *lua)
{
    if (lua_gettop(lua) != 1 || lua_type(lua, -1) != LUA_TSTRING) {
        api_push_error(lua, "wrong number or type of arguments");
        return 1;
    }
    lua_createtable(lua, 0, 1);
    lua_insert(lua, -2);
    lua_setfield(lua, -2, "ok");
    return 1;
}

static int api_setresp(lua_State *lua)
{
    if (lua_gettop(lua) != 1) {
        return api_raise(lua, "redis.setresp() requires one argument.");
    }
    const lua_Number proto = lua_tonumber(lua, 1);
    if (proto != 2 && proto != 3) {
        return api_raise(lua, "RESP version must be 2 or 3.");
    }
    interpreter_engine(lua)->proto = (int)proto;
    return 0;
}

/* --- Others ------------------------------------------------------------------------------------------------------- */

static int api_sha1hex(lua_State *lua)
{
    char sha[SCRIPT_SHA_BYTES];
    struct iovec text;
    if (lua_gettop(lua) != 1) {
        return api_raise(lua, "wrong number of arguments");
    }
    text.iov_base = (void *)(uintptr_t)lua_tolstring(lua, 1, &text.iov_len);
    if (text.iov_base == NULL) {
        text = (struct iovec){.iov_base = (void *)(uintptr_t) ""};
    }
    script_sha(text, sha);
    lua_pushlstring(lua, sha, sizeof sha);
    return 1;
}

static int api_log(lua_State *lua)
{
    const struct store_scripts *s = interpreter_engine(lua);
    const int n = lua_gettop(lua);
    if (n < 2) {
        return api_raise(lua, "redis.log() requires two arguments or more.");
    }
    if (!lua_isnumber(lua, 1)) {
        return api_raise(lua, "First argument must be a number (log level).");
    }
    const lua_Number level = lua_tonumber(lua, 1);
    if (!(level >= 0 && level <= 3)) {
        return api_raise(lua, "Invalid debug level.");
    }
    luaL_Buffer line;
    luaL_buffinit(lua, &line);
    for (int i = 2; i <= n; i++) {
        size_t len;
        const char *text = lua_tolstring(lua, i, &len);
        if (text != NULL) {
            if (i > 2) {
                luaL_addchar(&line, ' ');
            }
            luaL_addlstring(&line, text, len);
        }
    }
    luaL_pushresult(&line);
    size_t len;
    const char *text = lua_tolstring(lua, -1, &len);
    if (s->host.log != NULL) {
        s->host.log(s->host.ctx, (int)level, text, len);
    }
    return 0;
}

/* redis.replicate_commands: always true, since scripts are always replicated by their effects. */
static int api_replicate_commands(lua_State *lua)
{
    lua_pushboolean(lua, 1);
    return 1;
}

static int api_set_repl(lua_State *lua)
{
    if (lua_gettop(lua) != 1) {
        return api_raise(lua, "redis.set_repl() requires two arguments.");
    }
    const lua_Number flags = lua_tonumber(lua, 1);
    if (!(flags >= 0 && flags <= 3)) {
        return api_raise(lua, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
    }
    if (flags != 3) {
        return api_raise(lua, "every change is replicated here: use redis.REPL_ALL");
    }
    return 0;
}

static int api_acl_check_cmd(lua_State *lua)
{
    struct iovec argv[ARGS_INLINE] = {{0}};
    const int argc = lua_gettop(lua);
    if (argc == 0) {
        return api_raise(lua, "Please specify at least one argument for this redis lib call");
    }
    if (argc > ARGS_INLINE || !read_args(lua, argv, argc)) {
        return api_raise(lua, "redis.acl_check_cmd() requires strings");
    }
    const struct store_script_node *node = interpreter_engine(lua)->host.node;
    bool is_allowed;
    if (store_command_find(argv[0].iov_base, argv[0].iov_len) == NULL &&
        (node == NULL || node->find(node->ctx, argv, (unsigned)argc, &is_allowed) == NULL)) {
        return api_raise(lua, "Invalid command passed to redis.acl_check_cmd()");
    }
    lua_pushboolean(lua, check_user(interpreter_engine(lua), argv, (unsigned)argc) == NULL);
    return 1;
}

static void set_functions(lua_State *lua, const luaL_Reg *functions, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        lua_pushcfunction(lua, functions[i].func);
        lua_setfield(lua, -2, functions[i].name);
    }
}

static void set_version(lua_State *lua, const char *text, int number)
{
    lua_pushstring(lua, text);
    lua_setfield(lua, -2, "REDIS_VERSION");
    lua_pushinteger(lua, number);
    lua_setfield(lua, -2, "REDIS_VERSION_NUM");
}

static void set_constants(lua_State *lua)
{
    static const struct {
        const char *name;
        int value;
    } numbers[] = {
        {"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2},   {"LOG_WARNING", 3}, {"REPL_NONE", 0},
        {"REPL_AOF", 1},  {"REPL_SLAVE", 2},  {"REPL_REPLICA", 2}, {"REPL_ALL", 3},
    };
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        lua_pushinteger(lua, numbers[i].value);
        lua_setfield(lua, -2, numbers[i].name);
    }
    set_version(lua, REDIS_VERSION, REDIS_VERSION_NUM);
}

void api_open(lua_State *lua)
{
    static const luaL_Reg functions[] = {
        {"call", api_call},
        {"pcall", api_pcall},
        {"error_reply", api_error_reply},
        {"status_reply", api_status_reply},
        {"setresp", api_setresp},
        {"sha1hex", api_sha1hex},
        {"log", api_log},
        {"replicate_commands", api_replicate_commands},
        {"set_repl", api_set_repl},
        {"acl_check_cmd", api_acl_check_cmd},
    };
    lua_newtable(lua);
    set_functions(lua, functions, sizeof functions / sizeof functions[0]);
    set_constants(lua);
}

void api_open_loading(lua_State *lua, enum sandbox_view view)
{
    static const luaL_Reg functions[] = {{"register_function", functions_register}, {"log", api_log}};
    lua_newtable(lua);
    set_functions(lua, functions, sizeof functions / sizeof functions[0]);
    set_constants(lua);
    if (view == SANDBOX_LOADING_LEVEL7) {
        set_version(lua, "7.0.15", 0x0007000f);
    }
}
