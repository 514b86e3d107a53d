/* Inside store/: the parts of the Lua engine. Their state is in struct store_scripts.
 *
 *   eval         the commands of clients: EVAL, EVALSHA, SCRIPT
 *   shebang      the first line of a script, with its flags
 *   interpreter  the life of the Lua state, its limits, and how a script is run
 *   loans        what the Lua state keeps between commands
 *   heap         the memory of the Lua state
 *   functions    FCALL and FUNCTION
 *   libraries    the functions that are loaded
 *   sandbox      what scripts see: libraries that can't be changed, and no way out
 *   api          redis.call and its companions
 *   convert      replies of commands to Lua values, and back
 *   string_hash  a better hash for Lua's table of strings */
#ifndef LOCKSTEP_STORE_SCRIPT_ENGINE_H
#define LOCKSTEP_STORE_SCRIPT_ENGINE_H

#include <lauxlib.h>
#include <lua.h>

#include "store/speculation/speculation.h"

/* The memory limit of one engine, for the live data of scripts and for compiled scripts. */
#define SCRIPT_MEMORY_MAX ((size_t)256 * 1024 * 1024)
/* The host is polled after this many Lua instructions, and more often if a block of memory is longer than
 * SCRIPT_SHORT_BYTES: one instruction may compare two strings of that length. */
#define SCRIPT_INSTRUCTIONS_PER_POLL 10000
#define SCRIPT_SHORT_BYTES ((size_t)4096)

struct script_run;

/* --- eval --------------------------------------------------------------------------------------------------------- */

void eval_reply_error(struct reply_record *reply, const char *text);
/* Parses numkeys and the following arguments into `run`. On failure, replies with an error and returns false. */
bool eval_read_keys(const struct iovec *argv, unsigned argc, struct script_run *run);
/* True if this text will fit into the script cache when the entry is applied. The overlay can't show that. */
bool eval_text_fits(const struct store_scripts *s, struct iovec name, struct iovec text);
/* True if the script's shebang flags allow this command to run it. Otherwise an error has been replied. */
bool eval_may_run(struct store_scripts *s, const struct script_run *run);
/* Executes a command that has the flag COMMAND_SCRIPT. */
void eval_command(struct store_scripts *s, const struct store_command *command, const struct store_queued *words,
                  struct reply_record *reply);

/* --- shebang ------------------------------------------------------------------------------------------------------ */

enum {
    SCRIPT_NO_WRITES = 1u << 0,
    SCRIPT_ALLOW_OOM = 1u << 1,
    SCRIPT_ALLOW_STALE = 1u << 2,
    SCRIPT_NO_CLUSTER = 1u << 3,
    SCRIPT_ALLOW_CROSS_SLOT = 1u << 4,
    SCRIPT_FLAGS = 5,
    SCRIPT_NO_HEADER = 1u << 5 /* the script has no shebang line: the older rules apply */
};
struct script_header {
    struct iovec body; /* the text from the end of the shebang line on, so that errors name the right lines */
    unsigned flags;
};
extern const char *const shebang_flag_names[SCRIPT_FLAGS]; /* indexed by the number of the flag's bit */
/* Returns the bit of the flag with this name, or 0 if there is none. */
unsigned shebang_flag(const char *name);
/* Parses the name in a library's first line, "#!lua name=x". On failure, replies with an error and returns false. */
bool shebang_read_library(struct iovec text, struct iovec *name, struct store_reply *reply);
/* Parses a script's shebang line, if it has one. On failure, replies with an error and returns false. */
bool shebang_read(struct iovec text, struct script_header *header, struct store_reply *reply);

/* --- interpreter -------------------------------------------------------------------------------------------------- */

struct script_run {
    const char *sha; /* the script's SHA-1, of SCRIPT_SHA_BYTES digits */
    struct iovec text;
    struct script_header header;
    const struct iovec *keys, *args;
    unsigned n_keys, n_args;
    struct reply_record *reply;
};
/* Runs a script, and records its reply. */
void interpreter_run(struct store_scripts *s, const struct script_run *run);
/* True if the script compiles. Otherwise the error has been replied. */
bool interpreter_compiles(struct store_scripts *s, const struct script_run *run);
void interpreter_close(struct store_scripts *s);
/* Calls `main` in Lua's protected mode. Any error, also one of the interpreter itself, becomes the reply. */
void interpreter_call(struct store_scripts *s, lua_CFunction main, void *ctx, struct reply_record *reply);
/* Pushes a table of strings. */
void interpreter_push_strings(lua_State *lua, const struct iovec *strings, unsigned n);
/* The message handler for lua_pcall: turns any error into a table with the fields `err`, `source` and `line`. */
int interpreter_explain_error(lua_State *lua);
/* Replies with the error that interpreter_explain_error has left on the stack, for the script or function `name`. */
void interpreter_reply_error(lua_State *lua, struct iovec name, struct store_reply *reply);
/* Replies with the value on top of the stack. */
void interpreter_reply_result(lua_State *lua, struct reply_record *reply);
/* Asks the host whether the script may continue, and sets store_scripts.ended if not. */
void interpreter_poll_host(struct store_scripts *s);
/* Records that `lua`, the main state or a coroutine, runs from now on. */
void interpreter_enter(struct store_scripts *s, lua_State *lua);
/* Call during long work in a library's C function. Polls the host about every 0.1 ms, and raises an error if the script
 * must end. */
void interpreter_poll(lua_State *lua);
/* Calls interpreter_poll on every 4096th call, for loops with cheap iterations. */
static inline void interpreter_count(lua_State *lua, unsigned *steps)
{
    if (++*steps % 4096 == 0) {
        interpreter_poll(lua);
    }
}
struct store_scripts *interpreter_engine(lua_State *lua);

/* --- loans -------------------------------------------------------------------------------------------------------- */

/* These add the engine to store_scripts.host.interpreters, and close and remove it. */
void loans_init(struct store_scripts *s);
void loans_fini(struct store_scripts *s);
/* Frees garbage, or the whole state if that is too large. Call only after a command: a function needs its libraries. */
void loans_trim(struct store_scripts *s);

/* --- functions ---------------------------------------------------------------------------------------------------- */

/* Executes FCALL, FCALL_RO or FUNCTION. */
void functions_command(struct store_scripts *s, const struct store_queued *words, struct reply_record *reply);
/* Implements redis.register_function. */
int functions_register(lua_State *lua);

/* --- libraries: the functions that are loaded --------------------------------------------------------------------- */

/* Returns the texts of all libraries, as the running request sees them. */
const struct script_texts *libraries_texts(const struct store_scripts *s);
/* True if the Lua state has libraries, and all of them were deleted since. */
bool libraries_are_gone(const struct store_scripts *s);
/* Loads the libraries that have changed since the last call. On failure, replies with an error and returns false. */
bool libraries_load(struct store_scripts *s, struct reply_record *reply);

/* --- sandbox ------------------------------------------------------------------------------------------------------ */

/* Opens the Lua libraries, and makes them read-only. May raise Lua errors. */
void sandbox_open(lua_State *lua);
/* The values that every call needs have fixed positions in Lua's registry, to avoid hashing and allocation. */
enum {
    REGISTRY_GLOBALS = 1, /* the real globals, which scripts see through a read-only proxy */
    REGISTRY_COMPILED,    /* functions by the SHA-1 of their scripts */
    REGISTRY_HANDLER,     /* interpreter_explain_error */
    REGISTRY_KEYS,        /* the string "KEYS" */
    REGISTRY_ARGV
};
/* Replaces a function in the table on top of the stack by `with`. The old function becomes its upvalue. */
void sandbox_wrap(lua_State *lua, const char *name, lua_CFunction with);
/* From within a wrapper of sandbox_wrap, calls the replaced function with the same arguments. */
int sandbox_call_original(lua_State *lua);
/* Which globals the code of a library sees. */
enum sandbox_view {
    SANDBOX_RUNNING,
    SANDBOX_LOADING,        /* only the globals that are needed to register functions */
    SANDBOX_LOADING_LEVEL7, /* as SANDBOX_LOADING, on nodes that know no feature level above 7 */
    SANDBOX_VIEWS
};
/* Pushes the environment table of functions, and switches it to the globals of `view`. */
void sandbox_push_functions(lua_State *lua, enum sandbox_view view);
/* Pops a value, and stores it in the registry under `key`. */
void sandbox_set_registry(lua_State *lua, char *key);

/* --- api ---------------------------------------------------------------------------------------------------------- */

/* Leaves the table `redis` on the stack. */
void api_open(lua_State *lua);
/* As api_open, with the table that a library sees while it is being loaded. */
void api_open_loading(lua_State *lua, enum sandbox_view view);
/* Pushes a table with the field `err`. A text of the form "-CODE text" keeps its code; any other gets the code ERR. */
void api_push_error(lua_State *lua, const char *text);
/* Raises the table of api_push_error as a Lua error, and so never returns. */
int api_raise(lua_State *lua, const char *text);

/* --- convert ------------------------------------------------------------------------------------------------------ */

/* Pushes a command's reply as the Lua value that the script receives. */
void convert_to_lua(lua_State *lua, const struct reply_record *record, int proto);
/* Replies with the value on top of the stack. Returns false, with an incomplete reply, if it is nested too deeply. */
bool convert_from_lua(lua_State *lua, struct store_reply *reply);

/* --- string_hash -------------------------------------------------------------------------------------------------- */

/* Asserts that Lua has the layout that string_hash.c expects, and uses that file's hash. May raise Lua errors. */
void string_hash_check(lua_State *lua);

#endif
