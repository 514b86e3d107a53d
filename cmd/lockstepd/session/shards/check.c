#include "cmd/lockstepd/session/shards/check.h"

#include <assert.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "store/libraries.h"
#include "store/prepared.h"

#define NAME_BYTES_MAX 60u /* the most bytes of a key that an example shows */

struct reason {
    const char *text, *advice;
    bool stays_refused; /* else the request is slow, and refused only below LEVEL_PREPARED */
};

static const struct reason swaps = {"exchanges databases", "Switch between key prefixes instead.", true};
static const struct reason pattern = {"a pattern names other keys",
                                      "Sort without patterns, and read the other keys separately.", true};
static const struct reason tokens = {"LOCK, GETFILL or IFFILL with keys of other slots",
                                     "Send that command on its own, or keep the keys together.", true};
static const struct reason not_alone = {"concerns all shards, but is not sent on its own",
                                        "Send it without MULTI, IDMP or CHECK.", true};
static const struct reason several_slots = {"keys of several slots",
                                            "No change is needed. Writes take two commits instead of one.", false};
static const struct reason copies = {"copies values between slots",
                                     "Values above max-entry-size are refused: keep large keys together.", false};
static const struct reason undeclared = {
    "a script uses undeclared keys of other slots",
    "Each call to another shard is a round trip. If frequent, keep its keys together.", false};
static const struct reason all_keys = {
    "a script uses all keys", "All shards wait for it. If frequent, send this command from the client.", false};
static const struct reason wrapped = {"uses all keys in a transaction",
                                      "All shards wait for it. If frequent, send it without MULTI, IDMP or CHECK.",
                                      false};

struct finding {
    const char *command;
    const struct reason *reason; /* NULL if shards make no difference to the command */
    struct iovec names[2];
    unsigned n_names;
    const struct store *store;
    struct iovec prefix; /* common prefix of all keys so far, up to a colon; may be empty */
};

/* --- Finding ------------------------------------------------------------------------------------------------------ */

static bool stays_refused(const struct finding *f)
{
    return f->reason != NULL && f->reason->stays_refused;
}

static struct iovec prefix_of(struct iovec key)
{
    const char *name = key.iov_base, *colon = memchr(name + 1, ':', key.iov_len - 1);

    return (struct iovec){key.iov_base,
                          colon == NULL || key_has_tag(name, key.iov_len) ? 0 : (size_t)(colon + 1 - name)};
}

/* Keep the first key, and the first one of another slot. */
static void key_cb(void *ctx, struct iovec key, unsigned use)
{
    struct finding *f = ctx;

    (void)use;
    if (f->n_names == 0 ||
        (f->n_names == 1 && store_key_slot(f->store, key) != store_key_slot(f->store, f->names[0]))) {
        f->names[f->n_names++] = key;
    }
    if (key.iov_len > 0 && f->prefix.iov_base == NULL) { /* scripts get empty names for keys that they don't use */
        f->prefix = prefix_of(key);
    } else if (key.iov_len > 0 && !arg_equal(f->prefix, prefix_of(key))) {
        f->prefix.iov_len = 0;
    }
}

static struct finding find_keys(const struct store *store, const struct store_request *request,
                                const struct reason *reason)
{
    struct finding f = {
        .command = request->command != NULL ? request->command->name : "exec", .reason = reason, .store = store};

    f.command = strcmp(f.command, "lockstep.revision") == 0 ? "watch" : f.command;
    for (unsigned i = 0; i < request->n_watches; i++) {
        key_cb(&f, request->watches[i].key, 0);
    }
    for (unsigned i = 0; i < store_request_count(request); i++) {
        const struct store_request one = store_request_at(request, i);
        if (one.command != NULL) {
            (void)store_command_keys(one.command, one.argv, one.argc, key_cb, &f);
        }
    }
    return f;
}

static bool copies_values(const struct store_request *one)
{
    return one->command->cross == CROSS_COPY;
}

static bool uses_token(const struct store_request *one)
{
    bool uses = store_command_has(one->command, TRAIT_ISSUES_TOKEN);

    for (unsigned i = 3; !uses && i + 1 < one->argc && store_command_has(one->command, TRAIT_ACCEPTS_TOKEN); i++) {
        uses = arg_is(one->argv[i], "iffill");
    }
    return uses;
}

static bool has_command(const struct store_request *request, bool (*is_wanted)(const struct store_request *one))
{
    bool has = false;

    for (unsigned i = 0; !has && i < store_request_count(request); i++) {
        struct store_request one = store_request_at(request, i);
        one.command = one.command != NULL ? store_command_guarded(one.command, &one.argv, &one.argc) : NULL;
        has = one.command != NULL && is_wanted(&one);
    }
    return has;
}

static bool changes_code(const struct store_request *one)
{
    return store_changes_libraries(one->argv, one->argc) ||
           (one->argc > 1 && arg_is(one->argv[0], "script") && arg_is(one->argv[1], "flush"));
}

static struct finding find_in_command(struct store_request one, bool is_queued)
{
    const struct store_command *command =
        one.command != NULL ? store_command_guarded(one.command, &one.argv, &one.argc) : NULL;
    const char *name = command != NULL ? command->name : "";

    if (command != NULL && command->id == COMMAND_ID_SWAPDB) {
        return (struct finding){.command = name, .reason = &swaps};
    }
    if (command != NULL && (is_queued || command != one.command)) {
        if (changes_code(&one) || (command->categories & CATEGORY_SEARCH) != 0) {
            return (struct finding){.command = name, .reason = &not_alone};
        }
        if ((command->flags & (COMMAND_ALL_KEYS | COMMAND_INTERNAL)) == COMMAND_ALL_KEYS) {
            return (struct finding){.command = name, .reason = &wrapped};
        }
    }
    for (unsigned i = 2; command != NULL && store_command_has(command, TRAIT_KEY_PATTERNS) && i + 1 < one.argc; i++) {
        const struct iovec next = one.argv[i + 1];
        const bool has_pattern = arg_is(one.argv[i], "by") || arg_is(one.argv[i], "get");
        const char *star = has_pattern && next.iov_len > 0 ? memchr(next.iov_base, '*', next.iov_len) : NULL;
        const unsigned slot = key_slot(one.argv[1].iov_base, one.argv[1].iov_len);
        /* The slots are equal if the key's hash tag comes before the star. */
        if (star != NULL && (key_slot(next.iov_base, next.iov_len) != slot ||
                             key_slot(next.iov_base, (size_t)(star - (const char *)next.iov_base)) != slot)) {
            return (struct finding){.command = "sort", .reason = &pattern, .names = {next}, .n_names = 1};
        }
        i += has_pattern || arg_is(one.argv[i], "store");
    }
    return (struct finding){.reason = NULL};
}

/* Returns what shards would change for the request. A refusal takes precedence over other findings. */
static struct finding find_in_request(const struct store *store, const struct store_request *request)
{
    struct finding f = {.reason = NULL};

    if (store_request_slot(store, request) == STORE_SEVERAL_SLOTS) {
        f = find_keys(store, request, has_command(request, copies_values) ? &copies : &several_slots);
    }
    for (unsigned i = 0; i < store_request_count(request); i++) {
        const struct finding one = find_in_command(store_request_at(request, i), request->command == NULL);
        if (stays_refused(&one)) {
            return one;
        }
        f = f.reason != NULL ? f : one;
    }
    return f.reason != NULL && has_command(request, uses_token) ? find_keys(store, request, &tokens) : f;
}

/* `slot` is that of the request's declared keys, or STORE_SEVERAL_SLOTS once the request is known to be slow. */
static struct finding find_in_call(const struct store *store, const struct store_request *request, unsigned slot,
                                   const struct store_request *call)
{
    const unsigned used = store_request_slot(store, call);
    struct finding f = find_in_command(*call, false);

    if (f.reason == NULL && (call->command->flags & COMMAND_ALL_KEYS) != 0) {
        f = (struct finding){.command = call->command->name, .reason = &all_keys};
    } else if (f.reason == NULL && slot != STORE_SEVERAL_SLOTS && used != STORE_NO_SLOT && used != slot) {
        f = find_keys(store, request, &undeclared);
        (void)store_command_keys(call->command, call->argv, call->argc, key_cb, &f);
    }
    return f;
}

/* --- Counting ----------------------------------------------------------------------------------------------------- */

static void write_example(char example[SHARD_CHECK_EXAMPLE_BYTES], const struct finding *f)
{
    static_assert(2 * (NAME_BYTES_MAX + 1) <= SHARD_CHECK_EXAMPLE_BYTES, "two names, a blank and the NUL");
    size_t len = 0;

    for (unsigned i = 0; i < f->n_names; i++) {
        const char *name = f->names[i].iov_base;
        if (i > 0) {
            example[len++] = ' ';
        }
        for (size_t at = 0; at < f->names[i].iov_len && at < NAME_BYTES_MAX; at++) {
            example[len++] = (char)(name[at] > ' ' && name[at] <= '~' ? name[at] : '?');
        }
    }
    example[len] = '\0';
}

static bool is_refused(const struct shard_check *check, const struct finding *f)
{
    return stays_refused(f) ||
           (f->reason != NULL && replica_feature_level(group_replica(check->sessions->first_group)) < LEVEL_PREPARED);
}

static const char *advice_for(const struct shard_check *check, const struct finding *f)
{
    const struct store_command *command = store_command_find(f->command, strlen(f->command));

    if (is_refused(check, f)) {
        return stays_refused(f) ? f->reason->advice
                                : "It works at feature level 9: upgrade all nodes, then run lockstep upgrade.";
    }
    return command != NULL && (command->flags & COMMAND_SCRIPT) != 0 ? undeclared.advice : f->reason->advice;
}

static void count(struct shard_check *check, const struct finding *f)
{
    struct shard_check_findings *found = is_refused(check, f) ? &check->refused : &check->slow;

    found->count++;
    for (unsigned i = 0; i < found->n_rows; i++) {
        if (found->rows[i].reason == f->reason->text && strcmp(found->rows[i].command, f->command) == 0) {
            found->rows[i].count++;
            return;
        }
    }
    if (found->n_rows < SHARD_CHECK_ROWS_MAX) {
        struct shard_check_row *row = &found->rows[found->n_rows++];
        *row = (struct shard_check_row){
            .command = f->command, .reason = f->reason->text, .advice = advice_for(check, f), .count = 1};
        write_example(row->example, f);
    }
}

static void check_request(struct shard_check *check, const struct store_request *request)
{
    const struct finding f = find_in_request(group_store(check->sessions->first_group), request);

    check->requests++;
    if (f.reason != NULL) {
        count(check, &f);
    }
}

/* The caller's note is the slot for find_in_call, and these flags. */
enum note { NOTE_SLOT = 0xffff, NOTE_BEGUN = 1 << 16, NOTE_USES_TOKENS = 1 << 17, NOTE_REFUSED = 1 << 18 };

/* Only scripts get a suggestion. Other requests cost little, and the prefix of a cache's MGET would undo the sharding.
 */
static void note_finding(struct shard_check *check, struct store_script_caller *caller, const struct finding *f)
{
    caller->note =
        (caller->note & ~(unsigned)NOTE_SLOT) | STORE_SEVERAL_SLOTS | (is_refused(check, f) ? NOTE_REFUSED : 0u);
    if (f->n_names > 1) {
        (void)together_add(&check->suggested, f->prefix); /* fails if --together would refuse the prefix */
    }
}

void shard_check_script(struct shard_check *check, const struct store_command *command,
                        const struct store_script_call *call)
{
    const struct store *store = group_store(check->sessions->first_group);
    const struct store_request called = {.command = command, .argv = call->argv, .argc = call->argc};
    struct store_script_caller *caller = call->caller;

    if (caller == NULL || (caller->note & NOTE_REFUSED) != 0) {
        return;
    }
    if (caller->note == 0) { /* first call: skip what the client's node has counted already */
        const struct finding shown = find_in_request(store, caller->request);
        caller->note = NOTE_BEGUN | store_request_slot(store, caller->request) |
                       (has_command(caller->request, uses_token) ? NOTE_USES_TOKENS : 0u);
        if (shown.reason != NULL) {
            note_finding(check, caller, &shown);
        }
    }
    caller->note |= has_command(&called, uses_token) ? NOTE_USES_TOKENS : 0u;
    const bool was_slow = (caller->note & NOTE_SLOT) == STORE_SEVERAL_SLOTS;
    struct finding f = find_in_call(store, caller->request, caller->note & NOTE_SLOT, &called);
    if (!stays_refused(&f) && (was_slow || f.reason != NULL) && (caller->note & NOTE_USES_TOKENS) != 0) {
        f = find_keys(store, caller->request, &tokens);
    }
    if ((caller->note & NOTE_REFUSED) == 0 && (was_slow ? stays_refused(&f) : f.reason != NULL)) {
        count(check, &f);
        note_finding(check, caller, &f);
    }
}

void shard_check_blocking(struct shard_check *check, const struct store_request *request)
{
    check_request(check, request);
}

static void seen_cb(void *ctx, const struct store_request *request)
{
    if (request->command == NULL || (request->command->flags & COMMAND_BLOCKING) == 0) {
        check_request(ctx, request);
    }
}

/* --- Starting and stopping ---------------------------------------------------------------------------------------- */

void shard_check_start(struct sessions *sessions, unsigned seconds)
{
    struct shard_check *check = &sessions->redirects->check;
    const uint64_t ms = (uint64_t)(seconds < SHARD_CHECK_SECONDS_MAX ? seconds : SHARD_CHECK_SECONDS_MAX) * 1000;

    memset(check, 0, sizeof *check);
    check->sessions = sessions;
    check->is_running = true;
    check->began_ms = uv_now(sessions->loop);
    check->end_ms = check->began_ms + ms;
    for (unsigned i = 0; i < node_groups(sessions->node); i++) {
        executor_on_seen(group_executor(node_group(sessions->node, i)), seen_cb, check);
    }
}

void shard_check_stop(struct sessions *sessions)
{
    struct shard_check *check = &sessions->redirects->check;

    if (check->is_running) {
        check->is_running = false;
        check->end_ms = uv_now(sessions->loop);
        for (unsigned i = 0; i < node_groups(sessions->node); i++) {
            executor_on_seen(group_executor(node_group(sessions->node, i)), NULL, NULL);
        }
    }
}

const struct shard_check *shard_check_get(const struct sessions *sessions)
{
    return &sessions->redirects->check;
}
