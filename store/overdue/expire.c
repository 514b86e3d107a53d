#include "store/overdue/expire.h"

#include "store/arg.h"
#include "store/command.h"
#include "store/keyspace/keys.h"
#include "store/prefixes.h"
#include "store/slots/table.h"
#include "store/tier/hooks.h"
#include "store/value/ledger/ledger.h"

/* --- Steps -------------------------------------------------------------------------------------------------------- */

/* In every release, a write to a hash or ledger begins with one expiry op (collection_change). The commands below
 * change nothing after that, so nodes of older versions can apply them. */

struct store_request store_overdue_op(struct iovec argv[STORE_EXPIRY_OP_ARGS_MAX], unsigned database, struct iovec name,
                                      bool is_hash)
{
    const struct iovec of_ledger[] = {arg_of("xtrim"), name, arg_of("minid"), arg_of("0")};
    const struct iovec of_hash[STORE_EXPIRY_OP_ARGS_MAX] = {
        arg_of("hpexpireat"), name, arg_of("0"), arg_of("gt"), arg_of("fields"), arg_of("1"), arg_of("x")};
    const size_t bytes = is_hash ? sizeof of_hash : sizeof of_ledger;
    memcpy(argv, is_hash ? of_hash : of_ledger, bytes);
    return (struct store_request){.command = store_command_find(argv[0].iov_base, argv[0].iov_len),
                                  .argv = argv,
                                  .argc = (unsigned)(bytes / sizeof *argv),
                                  .database = database};
}

static bool has_only_ledger_expiry_ops(const struct store_request *request)
{
    bool has = request->n_watches == 0;
    for (unsigned i = 0; has && i < store_request_count(request); i++) {
        const struct store_request one = store_request_at(request, i);
        has = one.argc == 4 && arg_is(one.argv[0], "xtrim") && arg_is(one.argv[2], "minid") && arg_is(one.argv[3], "0");
    }
    return has;
}

/* --- What is overdue ---------------------------------------------------------------------------------------------- */

bool overdue_in_key(const struct key *key, uint64_t time_ms)
{
    return key_has_deadline(key) && value_next_deadline(key) <= time_ms &&
           (key_type(key) != KEYSPACE_LEDGER || ledger_backlog(key, time_ms).overdue > 0);
}

bool store_may_have_ledgers(const struct store *store)
{
    return store->local.ledger_marks != NULL;
}

static bool is_open(const struct store *store, struct iovec name)
{
    struct store_prefix row;
    return (store->slots == NULL || slots_state_of(store->slots, name) == STORE_SLOT_OPEN) &&
           (!store_prefix_of_key(store, name, &row) || row.state == STORE_PREFIX_OPEN);
}

struct store_backlog store_key_backlog(const struct store *store, unsigned database, struct iovec name,
                                       uint64_t time_ms)
{
    const struct key *key = keyspace_find_header(store, database, name);
    const bool is_hash = key != NULL && key_type(key) == KEYSPACE_HASH;
    if (key == NULL || (!is_hash && key_type(key) != KEYSPACE_LEDGER) || !is_open(store, name)) {
        return (struct store_backlog){0};
    }
    if (keyspace_is_changing(store, key)) {
        return (struct store_backlog){.is_unknown = true, .is_hash = is_hash};
    }
    return is_hash ? (struct store_backlog){.overdue = overdue_in_key(key, time_ms), .is_hash = true}
                   : ledger_backlog(key, time_ms);
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

struct key_walk {
    void (*each)(void *ctx, unsigned database, struct iovec name);
    void *ctx;
    unsigned database;
};

static void walk_key_cb(void *ctx, struct iovec name, unsigned use)
{
    const struct key_walk *walk = ctx;
    if ((use & KEY_NOT_KEY) == 0) {
        walk->each(walk->ctx, walk->database, name);
    }
}

void store_request_each_key(const struct store_request *request,
                            void (*each)(void *ctx, unsigned database, struct iovec name), void *ctx)
{
    for (unsigned i = 0; i < request->n_watches; i++) {
        each(ctx, request->watches[i].database, request->watches[i].key);
    }
    for (unsigned i = 0; i < store_request_count(request); i++) {
        const struct store_request one = store_request_at(request, i);
        if (one.command != NULL) {
            (void)store_command_keys(one.command, one.argv, one.argc, walk_key_cb,
                                     &(struct key_walk){each, ctx, one.database});
        }
    }
}

/* Expires the overdue parts of this key in all databases, since MOVE, COPY and SWAPDB use several. */
static void expire_name_cb(void *ctx, unsigned database, struct iovec name)
{
    struct store *store = ctx;
    (void)database;
    for (unsigned i = 0; i < store->n_databases && i < STORE_DATABASES; i++) {
        if (database_deadlines(store, i)->n == 0) {
            continue;
        }
        database_select(store, i);
        for (struct key *key; (key = keyspace_find_any(store, name)) != NULL && !keyspace_is_dead(store, key) &&
                              overdue_in_key(key, store->time_ms);) {
            (void)value_expire(store, key, UINT32_MAX);
        }
    }
    database_select(store, 0);
    if (store->local.tier != NULL) { /* the cold hashes of one request may not fit into memory together */
        tier_command_ended(store);
    }
    (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
}

void overdue_expire(struct store *store, const struct store_request *request)
{
    if (!has_only_ledger_expiry_ops(request)) {
        store_request_each_key(request, expire_name_cb, store);
    }
}
