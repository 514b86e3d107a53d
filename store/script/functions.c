/* FCALL runs a function of a library, FUNCTION changes and shows the libraries. */
#include "store/script/functions.h"

#include <stdio.h>
#include <string.h>

#include "store/arg.h"
#include "store/glob.h"
#include "store/keyspace/state.h"

/* --- FCALL -------------------------------------------------------------------------------------------------------- */

static int fcall_main(lua_State *lua)
{
    struct script_run *run = lua_touserdata(lua, 1);
    struct store_scripts *s = interpreter_engine(lua);
    lua_settop(lua, 0);
    lua_pushcfunction(lua, interpreter_explain_error);
    if (!libraries_push_function(lua, run->text)) {
        eval_reply_error(run->reply, "ERR Function not found");
        return 0;
    }
    lua_getfield(lua, -1, "flags");
    run->header.flags = (unsigned)lua_tointeger(lua, -1);
    if (!eval_may_run(s, run)) {
        return 0;
    }
    lua_getfield(lua, 2, "name");
    struct iovec name;
    name.iov_base = (void *)(uintptr_t)lua_tolstring(lua, -1, &name.iov_len);
    lua_getfield(lua, 2, "callback");
    if (lua_getupvalue(lua, -1, 1) != NULL) {
        lua_pop(lua, 1);
        s->state.has_used_variables = true;
    }
    if (s->speculation.is_early && s->state.has_used_variables) {
        speculation_postpone(s);
        return 0;
    }
    interpreter_push_strings(lua, run->keys, run->n_keys);
    interpreter_push_strings(lua, run->args, run->n_args);
    if (lua_pcall(lua, 2, 1, 1) != 0) {
        interpreter_reply_error(lua, name, &run->reply->reply);
    } else {
        interpreter_reply_result(lua, run->reply);
    }
    return 0;
}

static void run_fcall(struct store_scripts *s, const struct store_queued *words, struct reply_record *reply)
{
    struct script_run run = {.text = words->argv[1], .reply = reply};
    int64_t n;
    if (!arg_integer(words->argv[2], &n)) {
        eval_reply_error(reply, "ERR Bad number of keys provided");
    } else if (eval_read_keys(words->argv, words->argc, &run) && libraries_load(s, reply)) {
        s->fcall = words;
        interpreter_call(s, fcall_main, &run, reply);
        s->fcall = NULL;
    }
}

static int flags_main(lua_State *lua)
{
    struct script_run *run = lua_touserdata(lua, 1);
    if (libraries_push_function(lua, run->text)) {
        lua_getfield(lua, -1, "flags");
        run->header.flags = (unsigned)lua_tointeger(lua, -1);
    }
    return 0;
}

unsigned functions_flags(struct store_scripts *s, struct iovec name, struct reply_record *errors)
{
    struct script_run run = {.text = name};
    if (libraries_load(s, errors)) {
        interpreter_call(s, flags_main, &run, errors);
    }
    return run.header.flags;
}

/* --- FUNCTION LOAD ------------------------------------------------------------------------------------------------ */

static void copy_libraries(struct script_texts *to, const struct script_texts *from)
{
    struct script_text text;
    for (unsigned i = 0; script_texts_at(from, i, &text); i++) {
        if (text.origin == SCRIPT_LIBRARY) {
            script_texts_put(to, &text);
        }
    }
}

static void own_libraries(struct store_scripts *s)
{
    if (!s->state.libraries_copied) {
        copy_libraries(&s->overlay.store->scripts, &s->store->scripts);
        s->state.libraries_copied = true;
    }
}

void functions_begin(struct store_scripts *s, struct libraries_before *before)
{
    own_libraries(s);
    *before = (struct libraries_before){.effects_lost = s->effects_lost,
                                        .checksum = s->checksum,
                                        .n_effects = store_batch_count(&s->effects),
                                        .effects_bytes = s->effects.len};
    copy_libraries(&before->texts, &s->overlay.store->scripts);
}

void functions_end(struct store_scripts *s, struct libraries_before *before, bool keep)
{
    if (!keep) {
        script_texts_flush(&s->overlay.store->scripts, true);
        copy_libraries(&s->overlay.store->scripts, &before->texts);
        store_batch_truncate(&s->effects, before->n_effects, before->effects_bytes);
        s->effects_lost = before->effects_lost;
        s->checksum = before->checksum;
    }
    script_texts_fini(&before->texts);
}

/* Changes the libraries, and logs the change as an effect. The overlay gets a copy of all libraries first. */
static void change_libraries(struct store_scripts *s, const struct iovec *argv, unsigned argc,
                             struct store_reply *reply)
{
    const struct store_queued words = {.argv = argv, .argc = argc};
    own_libraries(s);
    speculation_command(s, store_command_find(argv[0].iov_base, argv[0].iov_len), &words, reply);
    cross_share_texts(s, &words);
}

/* Builds a library's name in the table of script texts (a colon, then `name`) in the buffer `key`. */
static struct iovec library_key(char key[SCRIPT_LIBRARY_NAME_MAX + 1], struct iovec name)
{
    key[0] = ':';
    memcpy(key + 1, name.iov_base, name.iov_len);
    return (struct iovec){key, name.iov_len + 1};
}

static bool library_exists(const struct store_scripts *s, struct iovec name)
{
    char key[SCRIPT_LIBRARY_NAME_MAX + 1];
    struct script_text text;
    return name.iov_len <= SCRIPT_LIBRARY_NAME_MAX &&
           script_texts_find(libraries_texts(s), library_key(key, name), &text);
}

struct loading {
    struct iovec name, code;
    enum sandbox_view view;
    struct reply_record *reply;
    bool ok;
};

/* True if another library has a function of this name. */
static bool is_taken(lua_State *lua, struct iovec function, struct iovec library)
{
    struct iovec owner;
    if (!libraries_push_function(lua, function)) {
        lua_pop(lua, 1);
        return false;
    }
    lua_getfield(lua, -1, "library");
    owner.iov_base = (void *)(uintptr_t)lua_tolstring(lua, -1, &owner.iov_len);
    const bool other = !arg_equal(owner, library);
    lua_pop(lua, 2);
    return other;
}

/* Tests whether the library can be loaded together with the others. */
static int load_main(lua_State *lua)
{
    struct loading *loading = lua_touserdata(lua, 1);
    struct store_reply *reply = &loading->reply->reply;
    if (!libraries_push_new(lua, loading->code, loading->view, reply)) {
        return 0;
    }
    const int n = (int)lua_objlen(lua, -1);
    if (n == 0) {
        eval_reply_error(loading->reply, "ERR No functions registered");
        return 0;
    }
    for (int i = 1; i <= n; i++) {
        struct iovec name;
        lua_rawgeti(lua, -1, i);
        lua_getfield(lua, -1, "name");
        name.iov_base = (void *)(uintptr_t)lua_tolstring(lua, -1, &name.iov_len);
        if (is_taken(lua, name, loading->name)) {
            size_t len;
            lua_pushfstring(lua, "ERR Function %s already exists", lua_tostring(lua, -1));
            const char *error = lua_tolstring(lua, -1, &len);
            reply->ops->error(reply, error, len);
            return 0;
        }
        lua_pop(lua, 2);
    }
    loading->ok = true;
    return 0;
}

static bool can_load(struct store_scripts *s, struct loading *loading, enum sandbox_view view)
{
    loading->view = view;
    loading->ok = false;
    interpreter_call(s, load_main, loading, loading->reply);
    return loading->ok && s->ended == NULL;
}

bool functions_add(struct store_scripts *s, struct iovec code, const struct library_options *options,
                   struct reply_record *reply)
{
    struct loading loading = {.code = code, .reply = reply};
    char error[SCRIPT_LIBRARY_NAME_MAX + 64];
    if (speculation_is_full(s, code.iov_len)) {
        eval_reply_error(reply, s->speculation.no_memory);
        return false;
    }
    if (!shebang_read_library(code, &loading.name, &reply->reply)) {
        return false;
    }
    if (!libraries_name_is_valid(loading.name) || loading.name.iov_len > SCRIPT_LIBRARY_NAME_MAX) {
        eval_reply_error(reply, "ERR " LIBRARY_NAME_ERROR);
        return false;
    }
    if (!options->replaces && library_exists(s, loading.name)) {
        const char *quote = options->is_restore ? "" : "'";
        (void)snprintf(error, sizeof error, "ERR Library %s%.*s%s already exists", quote, (int)loading.name.iov_len,
                       (const char *)loading.name.iov_base, quote);
        eval_reply_error(reply, error);
        return false;
    }
    if (!libraries_load(s, reply)) {
        return false;
    }
    /* A node of level 7 or below may lead next, and would run no function if it failed to load one library. */
    if ((s->speculation.level <= 7 && !can_load(s, &loading, SANDBOX_LOADING_LEVEL7)) ||
        !can_load(s, &loading, SANDBOX_LOADING)) {
        return false;
    }
    const struct iovec argv[] = {arg_of(SCRIPT_TEXT_COMMAND), arg_of("library"), loading.name, code};
    char key[SCRIPT_LIBRARY_NAME_MAX + 1];
    if (!eval_text_fits(s, library_key(key, loading.name), code)) {
        eval_reply_error(reply, SCRIPT_TEXTS_FULL);
        return false;
    }
    change_libraries(s, argv, 4, NULL);
    reply->reply.ops->bulk(&reply->reply, loading.name.iov_base, loading.name.iov_len);
    return true;
}

static void run_load(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct reply_record *reply)
{
    char error[160];
    struct library_options options = {.replaces = false};
    for (unsigned i = 2; i + 1 < argc; i++) {
        if (!arg_is(argv[i], "replace")) {
            (void)snprintf(error, sizeof error, "ERR Unknown option given: %.*s",
                           argv[i].iov_len < 100 ? (int)argv[i].iov_len : 100, (const char *)argv[i].iov_base);
            eval_reply_error(reply, error);
            return;
        }
        options.replaces = true;
    }
    (void)functions_add(s, argv[argc - 1], &options, reply);
}

/* --- FUNCTION LIST ------------------------------------------------------------------------------------------------ */

static void give_text(struct store_reply *reply, const char *text)
{
    reply->ops->bulk(reply, text, strlen(text));
}

/* Replies with the string or nil on top of the stack, and pops it. */
static void give_string(lua_State *lua, struct store_reply *reply)
{
    size_t len;
    const char *text = lua_tolstring(lua, -1, &len);
    if (text != NULL) {
        reply->ops->bulk(reply, text, len);
    } else {
        reply->ops->null(reply);
    }
    lua_pop(lua, 1);
}

/* Replies with the FUNCTION LIST entry of the function on top of the stack. */
static void give_function(lua_State *lua, struct store_reply *reply)
{
    reply->ops->aggregate(reply, STORE_MAP, 3);
    give_text(reply, "name");
    lua_getfield(lua, -1, "name");
    give_string(lua, reply);
    give_text(reply, "description");
    lua_getfield(lua, -1, "description");
    give_string(lua, reply);
    give_text(reply, "flags");
    lua_getfield(lua, -1, "flags");
    const unsigned flags = (unsigned)lua_tointeger(lua, -1);
    lua_pop(lua, 1);
    reply->ops->aggregate(reply, STORE_SET, (size_t)__builtin_popcount(flags));
    for (unsigned i = 0; i < SCRIPT_FLAGS; i++) {
        if ((flags & 1u << i) != 0) {
            reply->ops->status(reply, shebang_flag_names[i]);
        }
    }
}

struct listing {
    const struct iovec *pattern; /* the pattern of library names, or NULL for all libraries */
    bool with_code;
    size_t steps; /* the remaining budget for glob matching */
    struct reply_record *reply;
};

static bool is_listed(lua_State *lua, struct listing *listing, struct iovec name)
{
    const enum glob_result result =
        listing->pattern != NULL ? glob_match_within(*listing->pattern, name, &listing->steps) : GLOB_YES;
    if (result == GLOB_MORE) {
        (void)luaL_error(lua, "%s", GLOB_ERROR);
    }
    return result == GLOB_YES;
}

static int list_main(lua_State *lua)
{
    struct listing *listing = lua_touserdata(lua, 1);
    const struct script_texts *texts = libraries_texts(interpreter_engine(lua));
    struct store_reply *reply = &listing->reply->reply;
    struct script_text text;
    size_t n = 0;
    reply->ops->open(reply);
    for (unsigned i = 0; script_texts_at(texts, i, &text); i++) {
        const struct iovec name = {(char *)text.name.iov_base + 1, text.name.iov_len - 1};
        if (text.origin != SCRIPT_LIBRARY || !is_listed(lua, listing, name)) {
            continue;
        }
        lua_settop(lua, 1);
        (void)libraries_push_library(lua, name);
        const size_t functions = lua_objlen(lua, -1);
        reply->ops->aggregate(reply, STORE_MAP, listing->with_code ? 4 : 3);
        give_text(reply, "library_name");
        reply->ops->bulk(reply, name.iov_base, name.iov_len);
        give_text(reply, "engine");
        give_text(reply, "LUA");
        give_text(reply, "functions");
        reply->ops->aggregate(reply, STORE_ARRAY, functions);
        for (size_t f = 1; f <= functions; f++) {
            lua_rawgeti(lua, -1, (int)f);
            give_function(lua, reply);
            lua_pop(lua, 1);
        }
        if (listing->with_code) {
            give_text(reply, "library_code");
            reply->ops->bulk(reply, text.text.iov_base, text.text.iov_len);
        }
        n++;
    }
    reply->ops->close(reply, STORE_ARRAY, n);
    return 0;
}

static void run_list(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct reply_record *reply)
{
    struct listing listing = {.reply = reply, .steps = GLOB_STEPS_OF_COMMAND};
    char error[160];
    for (unsigned i = 2; i < argc; i++) {
        if (!listing.with_code && arg_is(argv[i], "withcode")) {
            listing.with_code = true;
        } else if (listing.pattern == NULL && arg_is(argv[i], "libraryname")) {
            if (i + 1 == argc) {
                eval_reply_error(reply, "ERR library name argument was not given");
                return;
            }
            listing.pattern = &argv[++i];
        } else {
            (void)snprintf(error, sizeof error, "ERR Unknown argument %.*s",
                           argv[i].iov_len < 100 ? (int)argv[i].iov_len : 100, (const char *)argv[i].iov_base);
            eval_reply_error(reply, error);
            return;
        }
    }
    if (libraries_load(s, reply)) {
        interpreter_call(s, list_main, &listing, reply);
    }
}

/* --- Others ------------------------------------------------------------------------------------------------------- */

bool store_scripts_run_function(const struct store_scripts *s)
{
    return s->fcall != NULL;
}

static void give_running(const struct store_queued *fcall, uint64_t duration_ms, struct store_reply *reply)
{
    reply->ops->aggregate(reply, STORE_MAP, 3);
    give_text(reply, "name");
    reply->ops->bulk(reply, fcall->argv[1].iov_base, fcall->argv[1].iov_len);
    give_text(reply, "command");
    reply->ops->aggregate(reply, STORE_ARRAY, fcall->argc);
    for (unsigned i = 0; i < fcall->argc; i++) {
        reply->ops->bulk(reply, fcall->argv[i].iov_base, fcall->argv[i].iov_len);
    }
    give_text(reply, "duration_ms");
    reply->ops->integer(reply, (int64_t)duration_ms);
}

void store_scripts_describe(const struct store_scripts *s, uint64_t duration_ms, struct store_reply *reply)
{
    reply->ops->aggregate(reply, STORE_MAP, 2);
    give_text(reply, "running_script");
    if (s->fcall != NULL) {
        give_running(s->fcall, duration_ms, reply);
    } else {
        reply->ops->null(reply);
    }
    give_text(reply, "engines");
    reply->ops->aggregate(reply, STORE_MAP, 1);
    give_text(reply, "LUA");
    reply->ops->aggregate(reply, STORE_MAP, 2);
    give_text(reply, "libraries_count");
    reply->ops->integer(reply, libraries_texts(s)->n_libraries);
    give_text(reply, "functions_count");
    reply->ops->integer(reply, (int64_t)s->n_functions);
}

static void run_stats(struct store_scripts *s, struct reply_record *record)
{
    if (libraries_load(s, record)) {
        store_scripts_describe(s, 0, &record->reply);
    }
}

static void run_delete(struct store_scripts *s, struct iovec name, struct reply_record *reply)
{
    if (!library_exists(s, name)) {
        eval_reply_error(reply, "ERR Library not found");
        return;
    }
    const struct iovec argv[] = {arg_of(SCRIPT_TEXT_COMMAND), arg_of("forget"), name};
    change_libraries(s, argv, 3, &reply->reply);
}

void functions_reply_arity(struct iovec word, struct reply_record *reply)
{
    char error[160];
    (void)snprintf(error, sizeof error,
                   "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try FUNCTION HELP.",
                   (int)word.iov_len, (const char *)word.iov_base);
    eval_reply_error(reply, error);
}

void functions_flush(struct store_scripts *s, struct store_reply *reply)
{
    const struct iovec argv[] = {arg_of(SCRIPT_TEXT_COMMAND), arg_of("forget")};
    change_libraries(s, argv, 2, reply);
}

static void run_flush(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct reply_record *reply)
{
    if (argc > 3) {
        functions_reply_arity(argv[1], reply);
        return;
    }
    if (argc == 3 && !arg_is(argv[2], "sync") && !arg_is(argv[2], "async")) {
        eval_reply_error(reply, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
        return;
    }
    functions_flush(s, &reply->reply);
}

void functions_command(struct store_scripts *s, const struct store_queued *words, struct reply_record *reply)
{
    const struct iovec *argv = words->argv;
    if (!arg_is(argv[0], "function")) {
        run_fcall(s, words, reply);
    } else if (arg_is(argv[1], "load")) {
        run_load(s, argv, words->argc, reply);
    } else if (arg_is(argv[1], "delete")) {
        run_delete(s, argv[2], reply);
    } else if (arg_is(argv[1], "flush")) {
        run_flush(s, argv, words->argc, reply);
    } else if (arg_is(argv[1], "list")) {
        run_list(s, argv, words->argc, reply);
    } else if (arg_is(argv[1], "stats")) {
        run_stats(s, reply);
    } else if (arg_is(argv[1], "dump")) {
        functions_dump(s, reply);
    } else if (arg_is(argv[1], "restore")) {
        functions_restore(s, argv, words->argc, reply);
    } else {
        help_function(&reply->reply);
    }
}
