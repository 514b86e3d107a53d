/* The client commands that run scripts, or change the set of cached scripts. */
#include <stdio.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/entry/format.h"
#include "store/keyspace/state.h"
#include "store/script/functions.h"
#include "store/settings.h"
#include "store/tenants.h"

void eval_reply_error(struct reply_record *reply, const char *text)
{
    reply->reply.ops->error(&reply->reply, text, strlen(text));
}

/* --- Texts -------------------------------------------------------------------------------------------------------- */

static bool find_text(const struct store_scripts *s, const char *sha, struct script_text *text)
{
    const struct iovec name = {.iov_base = (void *)(uintptr_t)sha, .iov_len = SCRIPT_SHA_BYTES};
    return script_texts_find(&s->overlay.store->scripts, name, text) ||
           (!s->state.texts_flushed && script_texts_find(&s->store->scripts, name, text));
}

/* Computes the text's SHA-1, and returns true if the script is cached. Clients send the same few texts again and again,
 * so some SHA-1s are memoized. A memoized one is valid if the script cached under it has this text. */
static bool find_same_text(struct store_scripts *s, struct iovec text, char sha[SCRIPT_SHA_BYTES])
{
    const uint64_t hash = XXH3_64bits(text.iov_base, text.iov_len);
    struct script_sum *sum = &s->sums[hash % SCRIPT_SUMS];
    struct script_text known;
    if (sum->hash == hash && find_text(s, sum->sha, &known) && known.text.iov_len == text.iov_len &&
        memcmp(known.text.iov_base, text.iov_base, text.iov_len) == 0) {
        memcpy(sha, sum->sha, SCRIPT_SHA_BYTES);
        return true;
    }
    script_sha(text, sha);
    sum->hash = hash;
    memcpy(sum->sha, sha, SCRIPT_SHA_BYTES);
    return find_text(s, sha, &known);
}

/* Changes the cached scripts, and logs the change as an effect. */
static void change_texts(struct store_scripts *s, const char *how, const struct iovec *text, struct reply_record *reply)
{
    const struct iovec argv[3] = {arg_of(SCRIPT_TEXT_COMMAND), arg_of(how), text != NULL ? *text : (struct iovec){0}};
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    const struct store_queued words = {.argv = argv, .argc = text != NULL ? 3 : 2};
    speculation_command(s, command, &words, reply != NULL ? &reply->reply : NULL);
    if (strcmp(how, "flush") == 0) {
        cross_share_texts(s, &words);
    }
}

/* As change_texts, for SCRIPT LOAD. Other shards may lack the feature level of owners until the setting exists. */
static void load_text(struct store_scripts *s, struct iovec text, uint64_t tenant)
{
    uint8_t owner[SCRIPT_OWNER_BYTES];
    const struct iovec argv[4] = {arg_of(SCRIPT_TEXT_COMMAND), arg_of("load"), text, {owner, sizeof owner}};
    struct store_queued words = {.argv = argv, .argc = tenant != 0 ? 4 : 3};
    (void)entry_store64(owner, tenant);
    speculation_command(s, store_command_find(argv[0].iov_base, argv[0].iov_len), &words, NULL);
    words.argc = store_setting_find(s->store, STORE_TENANTS_SETTING, &(struct store_setting){0}) ? words.argc : 3;
    cross_share_texts(s, &words);
}

/* Marks a cached EVAL script as recently used. This is logged only if the script is halfway to eviction. */
static void note_use(struct store_scripts *s, const char *sha)
{
    const struct iovec name = {.iov_base = (void *)(uintptr_t)sha, .iov_len = SCRIPT_SHA_BYTES};
    struct script_text text;
    if (s->speculation.level >= LEVEL_SCRIPT_USE && !s->state.texts_flushed &&
        script_texts_find(&s->store->scripts, name, &text) && script_texts_is_aging(&s->store->scripts, &text)) {
        change_texts(s, "used", &name, NULL);
    }
}

/* The total size of all script texts, and of those with a given owner. */
struct text_sums {
    size_t all, own;
};

/* Adds to `sums` the sizes of those `texts` that are neither flushed nor evictable when the entry adds a text. */
static void add_what_stays(const struct store_scripts *s, const struct script_texts *texts,
                           const struct script_text *added, struct text_sums *sums)
{
    struct script_text text;
    for (unsigned i = 0; script_texts_at(texts, i, &text); i++) {
        const bool gone = texts == &s->store->scripts && text.origin != SCRIPT_INDEX &&
                          (text.origin == SCRIPT_LIBRARY ? s->state.libraries_copied : s->state.texts_flushed);
        const bool makes_room = s->speculation.level >= LEVEL_BOUNDS &&
                                (text.origin == SCRIPT_EVALUATED || arg_equal(text.name, added->name));
        const size_t bytes = gone || makes_room ? 0 : script_text_bytes(&text);
        sums->all += bytes;
        sums->own += text.owner == added->owner ? bytes : 0;
    }
}

static bool text_fits(const struct store_scripts *s, const struct script_text *added)
{
    const struct script_texts *beneath = &s->store->scripts, *changed = &s->overlay.store->scripts;
    struct text_sums sums = {script_text_bytes(added), script_text_bytes(added)};
    if (beneath->bytes + changed->bytes + sums.all <= SCRIPT_TEXTS_BYTES_MAX) {
        return true;
    }
    add_what_stays(s, beneath, added, &sums);
    add_what_stays(s, changed, added, &sums);
    return script_texts_allow(sums.all, sums.own);
}

bool eval_text_fits(const struct store_scripts *s, struct iovec name, struct iovec text)
{
    return text_fits(s, &(struct script_text){.name = name, .text = text});
}

/* --- EVAL --------------------------------------------------------------------------------------------------------- */

bool eval_read_keys(const struct iovec *argv, unsigned argc, struct script_run *run)
{
    int64_t n;
    if (!arg_integer(argv[2], &n)) {
        eval_reply_error(run->reply, "ERR value is not an integer or out of range");
    } else if (n > (int64_t)argc - 3) {
        eval_reply_error(run->reply, "ERR Number of keys can't be greater than number of args");
    } else if (n < 0) {
        eval_reply_error(run->reply, "ERR Number of keys can't be negative");
    } else {
        run->keys = argv + 3;
        run->n_keys = (unsigned)n;
        run->args = run->keys + n;
        run->n_args = argc - 3 - run->n_keys;
        return true;
    }
    return false;
}

/* A script with a shebang line but without `no-writes` counts as a write, so the _RO commands refuse it. */
bool eval_may_run(struct store_scripts *s, const struct script_run *run)
{
    if (s->read_only && (run->header.flags & (SCRIPT_NO_WRITES | SCRIPT_NO_HEADER)) == 0) {
        eval_reply_error(run->reply, "ERR Can not execute a script with write flag using *_ro command.");
        return false;
    }
    if ((run->header.flags & (SCRIPT_NO_WRITES | SCRIPT_ALLOW_OOM | SCRIPT_NO_HEADER)) == 0 &&
        speculation_is_full(s, KEYSPACE_KEY_BYTES)) {
        eval_reply_error(run->reply, s->speculation.no_memory);
        return false;
    }
    s->read_only = s->read_only || (run->header.flags & SCRIPT_NO_WRITES) != 0;
    s->allows_oom = (run->header.flags & SCRIPT_ALLOW_OOM) != 0;
    return true;
}

static void run_eval(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct reply_record *reply)
{
    char sha[SCRIPT_SHA_BYTES];
    struct script_run run = {.sha = sha, .text = argv[1], .reply = reply};
    if (!eval_read_keys(argv, argc, &run) || !shebang_read(run.text, &run.header, &reply->reply)) {
        return;
    }
    if (!find_same_text(s, run.text, sha)) {
        if (!interpreter_compiles(s, &run)) {
            return;
        }
        if (eval_text_fits(s, (struct iovec){sha, sizeof sha}, argv[1])) { /* else it is compiled each time */
            change_texts(s, "eval", &argv[1], NULL);
        }
    }
    note_use(s, sha);
    if (eval_may_run(s, &run)) {
        interpreter_run(s, &run);
    }
}

/* Converts a client's SHA-1 to lower case. Returns false if the argument is not a SHA-1. */
static bool read_sha(struct iovec word, char sha[SCRIPT_SHA_BYTES])
{
    for (size_t i = 0; i < SCRIPT_SHA_BYTES && word.iov_len == SCRIPT_SHA_BYTES; i++) {
        const char c = ((const char *)word.iov_base)[i];
        sha[i] = (char)(c >= 'A' && c <= 'Z' ? c | 0x20 : c);
    }
    return word.iov_len == SCRIPT_SHA_BYTES;
}

static void run_evalsha(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct reply_record *reply)
{
    char sha[SCRIPT_SHA_BYTES];
    struct script_text known;
    struct script_run run = {.sha = sha, .reply = reply};
    if (!eval_read_keys(argv, argc, &run)) {
        return;
    }
    const bool is_sha = read_sha(argv[1], sha);
    if (is_sha) {
        note_use(s, sha); /* before find_text, since it may move the text in memory */
    }
    if (!is_sha || !find_text(s, sha, &known)) {
        eval_reply_error(reply, "NOSCRIPT No matching script. Please use EVAL.");
        return;
    }
    run.text = known.text;
    if (shebang_read(run.text, &run.header, &reply->reply) && eval_may_run(s, &run)) {
        interpreter_run(s, &run);
    }
}

/* --- lockstep.writes ---------------------------------------------------------------------------------------------- */

/* Returns the flags of the script that EVAL, EVALSHA or FCALL would run, or 0 if it is unknown. Errors go to
 * `errors`. */
static unsigned flags_of(struct store_scripts *s, struct iovec command, struct iovec script,
                         struct reply_record *errors)
{
    char sha[SCRIPT_SHA_BYTES];
    struct script_text known = {.text = script};
    struct script_header header;
    if (arg_is(command, "fcall")) {
        return functions_flags(s, script, errors);
    }
    if (arg_is(command, "evalsha") && (!read_sha(script, sha) || !find_text(s, sha, &known))) {
        return 0;
    }
    return shebang_read(known.text, &header, &errors->reply) ? header.flags : 0;
}

static void run_writes(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct reply_record *reply)
{
    struct reply_record errors;
    bool writes = false;
    reply_record_init(&errors);
    for (unsigned i = 1; i + 1 < argc && !writes; i += 2) {
        writes = (flags_of(s, argv[i], argv[i + 1], &errors) & SCRIPT_NO_WRITES) == 0;
    }
    reply_record_fini(&errors);
    reply->reply.ops->integer(&reply->reply, writes);
}

/* --- SCRIPT ------------------------------------------------------------------------------------------------------- */

static void run_script_load(struct store_scripts *s, const struct iovec *argv, struct reply_record *reply)
{
    char sha[SCRIPT_SHA_BYTES];
    struct script_run run = {.sha = sha, .text = argv[2], .reply = reply};
    script_sha(argv[2], sha);
    if (!shebang_read(run.text, &run.header, &reply->reply) || !interpreter_compiles(s, &run)) {
        return;
    }
    struct script_text known;
    const bool loaded = find_text(s, sha, &known) && known.origin == SCRIPT_LOADED;
    const bool charges = s->host.tenant != NULL && s->speculation.level >= LEVEL_TENANTS;
    const struct script_text added = {
        .name = {sha, sizeof sha}, .text = argv[2], .owner = charges ? s->host.tenant(s->host.ctx) : 0};
    if (!loaded && !text_fits(s, &added)) {
        eval_reply_error(reply, SCRIPT_TEXTS_FULL);
        return;
    }
    load_text(s, added.text, added.owner);
    reply->reply.ops->bulk(&reply->reply, sha, sizeof sha);
}

static void run_script_exists(struct store_scripts *s, const struct iovec *argv, unsigned argc,
                              struct reply_record *reply)
{
    struct script_text known;
    reply->reply.ops->aggregate(&reply->reply, STORE_ARRAY, argc - 2);
    for (unsigned i = 2; i < argc; i++) {
        const bool exists = argv[i].iov_len == SCRIPT_SHA_BYTES && find_text(s, argv[i].iov_base, &known);
        reply->reply.ops->integer(&reply->reply, exists ? 1 : 0);
    }
}

static void run_script_show(struct store_scripts *s, struct iovec name, struct reply_record *reply)
{
    char sha[SCRIPT_SHA_BYTES];
    struct script_text known;
    if (read_sha(name, sha) && find_text(s, sha, &known)) {
        reply->reply.ops->bulk(&reply->reply, known.text.iov_base, known.text.iov_len);
    } else {
        eval_reply_error(reply, "NOSCRIPT No matching script.");
    }
}

static void run_script_flush(struct store_scripts *s, const struct iovec *argv, unsigned argc,
                             struct reply_record *reply)
{
    if (argc > 3 || (argc == 3 && !arg_is(argv[2], "sync") && !arg_is(argv[2], "async"))) {
        eval_reply_error(reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    change_texts(s, "flush", NULL, reply);
    s->state.texts_flushed = true;
}

static void run_script(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct reply_record *reply)
{
    if (arg_is(argv[1], "load")) {
        run_script_load(s, argv, reply);
    } else if (arg_is(argv[1], "exists")) {
        run_script_exists(s, argv, argc, reply);
    } else if (arg_is(argv[1], "show")) {
        run_script_show(s, argv[2], reply);
    } else if (arg_is(argv[1], "flush")) {
        run_script_flush(s, argv, argc, reply);
    } else {
        help_script(&reply->reply);
    }
}

/* --- All ---------------------------------------------------------------------------------------------------------- */

void eval_command(struct store_scripts *s, const struct store_command *command, const struct store_queued *words,
                  struct reply_record *reply)
{
    const struct iovec *argv = words->argv;
    const unsigned argc = words->argc;
    if (!store_command_check(command, argv, argc, &reply->reply)) {
        return;
    }
    const size_t begin = reply->len;
    s->is_in_command = true;
    s->database = words->database;
    s->refusal = NULL;
    s->read_only = (command->flags & (COMMAND_READ | COMMAND_INTERNAL)) == COMMAND_READ;
    if (store_command_has(command, TRAIT_FUNCTIONS)) {
        functions_command(s, words, reply);
    } else if (store_command_has(command, TRAIT_SCRIPT_BY_SHA)) {
        run_evalsha(s, argv, argc, reply);
    } else if (store_command_has(command, TRAIT_SCRIPT_BY_TEXT)) {
        run_eval(s, argv, argc, reply);
    } else if (command->id == COMMAND_ID_SCRIPT_WRITES) {
        run_writes(s, argv, argc, reply);
    } else {
        run_script(s, argv, argc, reply);
    }
    const bool has_failed = reply->len > begin && reply->data[begin] == REPLY_ERROR;
    if (has_failed && s->running.has_written && s->ended == NULL) {
        s->ended = s->refusal;
    }
    loans_trim(s);
    s->is_in_command = false;
}
