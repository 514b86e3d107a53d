/* Checks the keys of a request against the table of prefixes. */
#include "store/command.h"
#include "store/keyspace/state.h"
#include "store/plant.h"
#include "store/prefixes.h"

struct check {
    const struct prefixes *prefixes;
    struct store_prefix *row;
    struct iovec *key;
    bool here;
};

static void check_key(void *ctx, struct iovec key, unsigned use)
{
    struct check *check = ctx;
    struct store_prefix row;
    (void)use;
    if (check->here && prefixes_of_key(check->prefixes, key, &row) && row.state != STORE_PREFIX_OPEN) {
        *check->row = row;
        *check->key = key;
        check->here = false;
    }
}

static void check_command(struct check *check, const struct store_command *command, const struct iovec *argv,
                          unsigned argc)
{
    (void)store_command_keys(command, argv, argc, check_key, check);
}

bool store_is_here(const struct store *store, const struct store_request *request, struct store_prefix *row,
                   struct iovec *key)
{
    struct check check = {.prefixes = &store->prefixes, .row = row, .key = key, .here = true};
    if (store->prefixes.n == 0) {
        return true;
    }
    if (STORE_PLANT(STORE_PLANT_PREFIX_UNCHECKED_READS) && request->command != NULL &&
        (request->command->flags & COMMAND_WRITE) == 0) {
        return true;
    }
    if (request->command != NULL) {
        check_command(&check, request->command, request->argv, request->argc);
    }
    for (unsigned i = 0; i < request->n_watches; i++) {
        check_key(&check, request->watches[i].key, 0);
    }
    for (unsigned i = 0; i < request->n_commands && check.here; i++) {
        const struct store_queued *queued = &request->commands[i];
        const struct iovec name = queued->argv[0];
        check_command(&check, store_command_find(name.iov_base, name.iov_len), queued->argv, queued->argc);
    }
    return check.here;
}
