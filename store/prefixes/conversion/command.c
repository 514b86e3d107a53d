/* STORE_CONVERT_COMMAND and STORE_STAGE_COMMAND (store/conversion.h). A batch that fails may have been applied in part:
 * its keys are hidden, and the next attempt drops them. */
#include <stdio.h>

#include "store/commands/call.h"
#include "store/commands/growth.h"
#include "store/commands/number.h"
#include "store/keyspace/keys.h"
#include "store/merge/state.h"
#include "store/migration/arrive.h"
#include "store/prefixes/conversion/marker.h"
#include "store/prefixes/conversion/staged.h"
#include "store/slots.h"
#include "store/value/delta_format.h"

#define SYNTAX "ERR syntax error"
#define FENCED "TRYAGAIN another attempt to convert the prefix has begun"
#define FULL "ERR the settings of the cluster are full: delete some users"
/* The margin added to the deadlines of idempotency records, so that none expires early if two groups' clocks differ. */
#define RECORD_MARGIN_MS 60000u

enum argument { ACTION = 1, RULES = 1, PREFIX, ATTEMPT, BATCH, RECEIVER = BATCH, ARGC_WITH_BATCH };

void cmd_convert(struct store_call *call);
void cmd_stage(struct store_call *call);

static bool read_marker(const struct store_call *call, struct store_marker *marker)
{
    *marker = (struct store_marker){.prefix = call->argv[PREFIX], .receiver = arg_of("")};
    return marker->prefix.iov_len > 0 && marker->prefix.iov_len <= STORE_PREFIX_BYTES_MAX &&
           arg_digits(call->argv[ATTEMPT], &marker->attempt) && marker->attempt < KEY_REVISION_MAX - 1;
}

/* --- Batches ------------------------------------------------------------------------------------------------------ */

/* Returns a staged command, or NULL if it is not allowed in a batch. An allowed one writes only its first argument. */
static const struct store_command *command_of(const struct staged *s, bool only_deletes)
{
    static const char *const words[] = {"set",
                                        "pexpireat",
                                        "hset",
                                        "sadd",
                                        "zadd",
                                        "incrby",
                                        "persist",
                                        "hmset",
                                        "hsetnx",
                                        "hdel",
                                        "hincrby",
                                        "hincrbyfloat",
                                        "srem",
                                        "geoadd",
                                        "zincrby",
                                        "zrem",
                                        "zremrangebyrank",
                                        "zremrangebyscore",
                                        "zremrangebylex",
                                        "zpopmin",
                                        "zpopmax"};
    const bool is_known = arg_is(s->argv[0], "del")
                              ? s->argc == 2
                              : !only_deletes && arg_is_one_of(s->argv[0], words, sizeof words / sizeof *words);
    const struct store_command *command = is_known ? store_command_find(s->argv[0].iov_base, s->argv[0].iov_len) : NULL;

    return command != NULL && store_command_arity_ok(command, s->argc) ? command : NULL;
}

/* Checks that a batch may write this key. Like the functions below, it returns an error, or NULL on success. */
static const char *check_key(const struct store_call *call, struct iovec name)
{
    const struct store *store = call->store;

    if (!prefix_begins(call->argv[PREFIX], name) || !marker_is_away(store, name)) {
        return "TRYAGAIN the prefixes of a group have changed";
    }
    return store_is_sharded(store) && store_slot_state(store, store_key_slot(store, name)) != STORE_SLOT_OPEN
               ? STORE_PREFIX_SLOTS_MOVE
               : NULL;
}

/* Sets the marker's `is_complete`. Returns FENCED if the marker is gone, or belongs to another attempt. */
static const char *set_complete(struct store *store, const struct store_marker *attempt, bool is_complete)
{
    struct store_marker known;

    if (!marker_find(store, attempt->prefix, &known) || known.attempt != attempt->attempt) {
        return FENCED;
    }
    if (known.is_complete || is_complete) {
        known.is_complete = is_complete;
        (void)marker_put(store, &known); /* replacing a marker can't fail */
    }
    return NULL;
}

static const char *execute(const struct store_call *outer, const struct store_command *command, struct staged *s)
{
    char scores[STAGED_ARGS_MAX / 2][NUMBER_DOUBLE_BYTES_MAX];
    struct store *store = outer->store;
    const struct iovec name = s->argv[1];
    struct store_call call = {
        .store = store, .command = command, .argv = s->argv, .argc = s->argc, .level = outer->level};
    const char *error = check_key(outer, name);

    if (error != NULL) {
        return error;
    }
    database_select(store, s->database);
    if (store->merge == NULL) { /* without merging, just delete the key, even if expired or a protected ledger */
        struct key *key = keyspace_find_any(store, name);
        if (key != NULL) {
            keyspace_delete(store, key, STORE_EVENT_DEL);
        }
        return NULL;
    }
    if (s->flags == STAGED_DELTA && keyspace_find(store, name) == NULL) {
        return "TRYAGAIN the copy of a key has expired before its last changes arrived";
    }
    for (unsigned i = 2; s->flags == STAGED_SCORES && i < s->argc; i += 2) {
        double score;
        memcpy(&score, s->argv[i].iov_base, sizeof score);
        s->argv[i] = (struct iovec){scores[i / 2], number_format_double(score, scores[i / 2])};
    }
    call_execute(&call);
    s->argc = 0; /* its arguments may point into `scores` */
    return call.has_failed ? "TRYAGAIN a client has used a command that a merge prefix refuses" : NULL;
}

static const char *run_batch(struct store_call *call, bool only_deletes)
{
    struct store *store = call->store;
    const unsigned selected = store->selected;
    struct reader r = reader_of(call->argv[BATCH]);
    const char *error = NULL;
    struct staged staged;

    while (error == NULL && staged_read(&r, &staged)) {
        const struct store_command *command = command_of(&staged, only_deletes);
        error = command != NULL ? execute(call, command, &staged) : SYNTAX;
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    }
    database_select(store, selected);
    return r.ok ? error : SYNTAX;
}

static const char *check_record_cb(const void *ctx, struct batch_record *r)
{
    const struct store_call *call = ctx;

    if (r->database == DATABASE_IDMP && r->kind == BATCH_KEY) {
        r->deadline_ms += r->deadline_ms < INT64_MAX - RECORD_MARGIN_MS ? RECORD_MARGIN_MS : 0;
        return NULL;
    }
    if (call->store->merge != NULL || r->database >= STORE_DATABASES || r->kind > BATCH_DEADLINE) {
        return SYNTAX;
    }
    if (r->kind == BATCH_DELTA && r->body.iov_len > 0 &&
        (*(const uint8_t *)r->body.iov_base & (DELTA_STAGES | DELTA_UNSTAGES)) != 0) {
        return "ERR an element of a collection is too large to be copied: raise max-entry-size";
    }
    return check_key(call, r->name);
}

/* Applies a batch of records. Refused while a shorter prefix is converted, whose clean-up would drop these keys. */
static const char *run_records(struct store_call *call)
{
    struct store_marker marker, other;

    if (!read_marker(call, &marker)) {
        return SYNTAX;
    }
    for (unsigned cursor = 0; store_marker_next(call->store, &cursor, &other);) {
        if (other.prefix.iov_len < marker.prefix.iov_len && prefix_begins(other.prefix, marker.prefix)) {
            return STORE_CONVERSION_BUSY;
        }
    }
    const char *error = set_complete(call->store, &marker, false);
    return error != NULL ? error : arrive_apply(call->store, call->argv[BATCH], check_record_cb, call);
}

/* Applies a batch of staged commands. The prefix has no row here yet, so the batch runs under a temporary table. Its
 * row is `regional`, which allows single-winner commands: the giving group has already decided who wins. */
static const char *run_stage(struct store_call *call)
{
    struct merge *merge = call->store->merge;
    const unsigned rules = store_merge_rules_of(call->argv[RULES]);
    const char *word = (rules & STORE_MERGE_BOUNDED) != 0       ? "+br"
                       : (rules & STORE_MERGE_DELETE_WINS) != 0 ? "+dr"
                                                                : "+r";
    struct store_marker marker;
    struct prefixes table;

    if (rules == 0 || !read_marker(call, &marker)) {
        return SYNTAX;
    }
    if (merge == NULL || marker.attempt == 0 || store_marker_attempt(call->store, marker.prefix) != marker.attempt) {
        return FENCED;
    }
    const struct prefixes *own = merge->prefixes;
    prefixes_init(&table);
    prefixes_put(&table,
                 &(struct store_prefix){.prefix = marker.prefix, .state = STORE_PREFIX_OPEN, .group = arg_of(word)});
    merge->prefixes = &table;
    const char *error = run_batch(call, false);
    merge->prefixes = own;
    prefixes_fini(&table);
    return error;
}

/* Estimates the memory that a batch adds. A key has a body, a head and perhaps cells of elements, each with its
 * name. */
uint64_t growth_stage(struct store_growth *growth, const struct iovec *argv, unsigned argc)
{
    enum { HEAD_BYTES = 128, CELL_BYTES = 32 };
    struct staged s;
    uint64_t bytes = 2 * argv[argc - 1].iov_len;

    if (arg_is(argv[RULES], STORE_STAGE_RECORDS)) {
        return growth_arrive(growth, argv, argc);
    }
    for (struct reader r = reader_of(argv[argc - 1]); staged_read(&r, &s);) {
        bytes += s.argc > 2 ? s.argv[1].iov_len + (uint64_t)3 * KEYSPACE_KEY_BYTES + HEAD_BYTES : 0;
        bytes += (uint64_t)(s.argc - 2) * CELL_BYTES;
    }
    return bytes;
}

/* --- The commands ------------------------------------------------------------------------------------------------- */

/* Sets the marker. A clean-up after the commit point sets it again, so an existing `is_complete` is kept. */
static const char *run_mark(struct store_call *call, struct store_marker *marker)
{
    struct store_marker known;

    marker->receiver = call->argc > RECEIVER ? call->argv[RECEIVER] : marker->receiver;
    marker->is_complete = marker_find(call->store, marker->prefix, &known) && known.is_complete;
    return marker->receiver.iov_len > STORE_PREFIX_GROUP_BYTES_MAX ? SYNTAX
           : marker_put(call->store, marker)                       ? NULL
                                                                   : FULL;
}

static const char *run_convert(struct store_call *call)
{
    struct store *store = call->store;
    const struct iovec action = call->argv[ACTION];
    struct store_marker marker;

    if (call->argc > ARGC_WITH_BATCH || !read_marker(call, &marker)) {
        return SYNTAX;
    }
    if (arg_is(action, "claim")) {
        mutation_raise(store, marker.attempt);
        marker.attempt = store->revision + 1;
        return run_mark(call, &marker);
    }
    if (marker.attempt == 0 || marker.attempt < store_marker_attempt(store, marker.prefix)) {
        return FENCED;
    }
    if (arg_is(action, "mark")) {
        return run_mark(call, &marker);
    }
    if (arg_is(action, "complete")) {
        return set_complete(store, &marker, true);
    }
    if (arg_is(action, "drop") && call->argc == ARGC_WITH_BATCH) {
        const char *error = set_complete(store, &marker, false);
        return error != NULL ? error : run_batch(call, true);
    }
    if (!arg_is(action, "end")) {
        return SYNTAX;
    }
    marker_remove(store, marker.prefix);
    return NULL;
}

/* Replies with the store's revision, or with the error. The errors of arrive_apply have no code, so they get one
 * here. */
static void reply_outcome(struct store_call *call, const char *error)
{
    if (error != NULL) {
        reply_error(call, "%s%s", error[0] >= 'a' ? "ERR the batch is malformed: " : "", error);
    } else {
        reply_integer(call, (int64_t)call->store->revision);
    }
}

void cmd_convert(struct store_call *call)
{
    reply_outcome(call, run_convert(call));
}

void cmd_stage(struct store_call *call)
{
    reply_outcome(call, arg_is(call->argv[RULES], STORE_STAGE_RECORDS) ? run_records(call) : run_stage(call));
}
