/* Commands on keys of any type: existence, names, and the whole dataset. */
#include "base/levels.h"
#include "store/commands/call.h"
#include "store/database_rules.h"
#include "store/keyspace/keyspace.h"
#include "store/keyspace/state.h"
#include "store/plant.h"
#include "store/prefixes/conversion/marker.h"
#include "store/search/hooks.h"
#include "store/search_shared.h"
#include "store/slots/table.h"

void cmd_del(struct store_call *call)
{
    int64_t deleted = 0;
    for (unsigned i = 1; i < call->argc; i++) {
        struct key *key = keyspace_find(call->store, call->argv[i]);
        deleted += key != NULL;
        keyspace_remove(call->store, call->argv[i], key);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    reply_integer(call, deleted);
}

/* EXISTS and TOUCH: how many of the names are keys; a name given twice counts twice. */
void cmd_exists(struct store_call *call)
{
    int64_t found = 0;
    for (unsigned i = 1; i < call->argc && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        found += keyspace_find_read(call->store, call->argv[i]) != NULL;
    }
    reply_integer(call, found);
}

void cmd_type(struct store_call *call)
{
    const struct key *key = keyspace_find_read(call->store, call->argv[1]);
    reply_status(call, key != NULL ? keyspace_type_name(key_type(key)) : "none");
}

/* Renames argv[1] to argv[2], and sets *renamed. Does nothing if the names are equal, or if argv[2] exists and
 * `replace` is false. Returns false after replying an error, if there is no such key. */
static bool rename_key(struct store_call *call, bool replace, bool *renamed)
{
    struct iovec from = call->argv[1], to = call->argv[2];
    struct key *key = keyspace_find(call->store, from);
    *renamed = false;
    if (key == NULL) {
        reply_error(call, "ERR no such key");
        return false;
    }
    if (arg_equal(from, to) || (!replace && keyspace_find(call->store, to) != NULL)) {
        return true;
    }
    keyspace_rename(call->store, key, to);
    *renamed = true;
    return true;
}

void cmd_rename(struct store_call *call)
{
    bool renamed;
    if (rename_key(call, true, &renamed)) {
        reply_ok(call);
    }
}

void cmd_renamenx(struct store_call *call)
{
    bool renamed;
    if (rename_key(call, false, &renamed)) {
        reply_integer(call, renamed);
    }
}

/* Evicts the key argv[1], unless it has changed since the leader chose it at the revision argv[2]. Its database may
 * have become protected since, too, or a new leader may have chosen it before it had applied that setting. */
void cmd_evict(struct store_call *call)
{
    struct key *key = keyspace_find(call->store, call->argv[1]);
    int64_t revision;
    const bool is_protected =
        (store_protected_databases(call->store, call->level) >> keyspace_selected(call->store) & 1) != 0;
    const bool evicts = key != NULL && !is_protected && arg_integer(call->argv[2], &revision) &&
                        (key_revision(key) == (uint64_t)revision || STORE_PLANT(STORE_PLANT_EVICT_BLINDLY));
    if (evicts) {
        keyspace_evict(call->store, key);
    }
    reply_integer(call, evicts);
}

/* --- Between databases -------------------------------------------------------------------------------------------- */

/* Parses a database number. Replies an error and returns false if there is no such database. */
static bool read_database(struct store_call *call, struct iovec arg, unsigned *database)
{
    const unsigned databases = call->level >= LEVEL_DATABASES ? keyspace_databases(call->store) : 1;
    int64_t index = 0;
    if (!arg_integer(arg, &index)) {
        reply_not_integer(call);
    } else if (index < INT32_MIN || index > INT32_MAX) {
        reply_error(call, "ERR value is out of range, value must between %d and %d", INT32_MIN, INT32_MAX);
    } else if (index < 0 || index >= databases) {
        reply_error(call, "ERR DB index is out of range");
    } else {
        *database = (unsigned)index;
        return true;
    }
    return false;
}

static bool parse_copy(struct store_call *call, bool *replace, unsigned *database)
{
    *replace = false;
    for (unsigned i = 3; i < call->argc; i++) {
        if (arg_is(call->argv[i], "REPLACE")) {
            *replace = true;
        } else if (arg_is(call->argv[i], "DB") && i + 1 < call->argc) {
            if (!read_database(call, call->argv[++i], database)) {
                return false;
            }
        } else {
            reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

static void reply_same_objects(struct store_call *call)
{
    reply_error(call, "ERR source and destination objects are the same");
}

void cmd_copy(struct store_call *call)
{
    struct iovec from = call->argv[1], to = call->argv[2];
    const unsigned own = keyspace_selected(call->store);
    unsigned database = own;
    bool replace;
    if (!parse_copy(call, &replace, &database)) {
        return;
    }
    if (database == own && arg_equal(from, to)) {
        reply_same_objects(call);
        return;
    }
    struct keyspace_loan loan = {0};
    const struct key *key =
        call->store->is_speculative ? keyspace_borrow(call->store, from, &loan) : keyspace_find_read(call->store, from);
    const bool copied = key != NULL && (replace || keyspace_find_header(call->store, database, to) == NULL);
    if (copied && keyspace_admits(call->store, key_value_bytes(key), 0)) {
        keyspace_copy(call->store, key, database, to);
    }
    keyspace_return(call->store, &loan);
    reply_integer(call, copied);
}

void cmd_move(struct store_call *call)
{
    unsigned database;
    if (!read_database(call, call->argv[2], &database)) {
        return;
    }
    if (database == keyspace_selected(call->store)) {
        reply_same_objects(call);
        return;
    }
    struct key *key = keyspace_find(call->store, call->argv[1]);
    const bool moves = key != NULL && keyspace_find_header(call->store, database, call->argv[1]) == NULL;
    if (moves) {
        keyspace_move(call->store, key, database);
    }
    reply_integer(call, moves);
}

static bool is_int(struct iovec arg)
{
    int64_t value;
    return arg_integer(arg, &value) && value >= INT32_MIN && value <= INT32_MAX;
}

void cmd_swapdb(struct store_call *call)
{
    unsigned a, b;
    if (slots_of(call->store) != NULL) {
        reply_error(call, "ERR SWAPDB is not allowed in cluster mode");
    } else if (!is_int(call->argv[1]) || !is_int(call->argv[2])) {
        reply_error(call, "ERR invalid %s DB index", is_int(call->argv[1]) ? "second" : "first");
    } else if (read_database(call, call->argv[1], &a) && read_database(call, call->argv[2], &b)) {
        if (keyspace_is_protected(call->store, a) || keyspace_is_protected(call->store, b)) {
            reply_protected(call);
            return;
        }
        if (a != b && (a == 0 || b == 0) && store_has_indexes(call->store)) {
            reply_error(call, "ERR database 0 has indexes, so it can't be swapped: drop them first");
            return;
        }
        const unsigned protected_databases = store_protected_databases(call->store, call->level);
        if ((protected_databases >> a & 1) != (protected_databases >> b & 1)) {
            reply_error(call, "ERR 'evict-databases' has only one of these databases, so they can't be swapped");
            return;
        }
        keyspace_swap(call->store, a, b);
        reply_ok(call);
    }
}

/* --- All keys ----------------------------------------------------------------------------------------------------- */

void cmd_randomkey(struct store_call *call)
{
    const struct key *key = keyspace_random(call->store, keyspace_read_random(call->store));
    if (key != NULL) {
        reply_bulk(call, key_name(key));
    } else {
        reply_null(call);
    }
}

void cmd_dbsize(struct store_call *call)
{
    reply_integer(call, (int64_t)keyspace_size_live(call->store));
}

/* True if the database may be flushed. Otherwise replies the error. */
static bool may_flush(struct store_call *call, unsigned database)
{
    if (marker_forbids_flush(call->store->beneath != NULL ? call->store->beneath->store : call->store)) {
        reply_error(call, STORE_PREFIX_BUSY);
        return false;
    }
    if (keyspace_is_protected(call->store, database)) {
        reply_protected(call);
        return false;
    }
    return true;
}

/* Checks a flush and its option. ASYNC and SYNC mean the same, since memory is always freed incrementally. */
static bool parse_flush(struct store_call *call, unsigned database)
{
    if (call->argc > 2 || (call->argc == 2 && !arg_is(call->argv[1], "SYNC") && !arg_is(call->argv[1], "ASYNC"))) {
        reply_syntax_error(call);
        return false;
    }
    return may_flush(call, database);
}

void cmd_flushdb(struct store_call *call)
{
    if (parse_flush(call, keyspace_selected(call->store))) {
        slots_interrupt(call->store);
        if (keyspace_selected(call->store) == 0) {
            search_drop_all(call->store);
        }
        if (keyspace_size(call->store) > 0 || keyspace_has_fills(call->store)) {
            keyspace_flush(call->store);
        }
        reply_ok(call);
    }
}

void cmd_flushall(struct store_call *call)
{
    if (parse_flush(call, STORE_DATABASES)) {
        slots_interrupt(call->store);
        search_drop_all(call->store);
        if (store_keys(call->store) > 0 || keyspace_has_fills(call->store)) {
            keyspace_flush_all(call->store);
        }
        reply_ok(call);
    }
}

/* This check goes through the log, so that it is ordered after all earlier transfers. */
void cmd_flushable(struct store_call *call)
{
    const bool all = arg_is(call->argv[1], "flushall");
    if (!may_flush(call, all ? STORE_DATABASES : keyspace_selected(call->store))) {
        return;
    }
    if (store_has_indexes(call->store) && (all || keyspace_selected(call->store) == 0)) {
        reply_status(call, STORE_FLUSH_HAS_INDEXES);
    } else {
        reply_ok(call);
    }
}

void cmd_types(struct store_call *call)
{
    reply_array(call, call->argc - 1);
    for (unsigned i = 1; i < call->argc && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        const struct key *key = keyspace_peek(call->store, call->argv[i]);
        reply_status(call, key != NULL ? keyspace_type_name(key_type(key)) : "none");
    }
}

void cmd_revision(struct store_call *call)
{
    reply_array(call, call->argc - 1);
    for (unsigned i = 1; i < call->argc && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        reply_integer(call, (int64_t)store_watch_revision(call->store, call->argv[i]));
    }
}
