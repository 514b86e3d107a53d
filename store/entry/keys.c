/* Finds the keys that an entry names, without applying it. Local reads and pipelined speculation need to know them for
 * entries that are not applied yet. */
#include "store/arg.h"
#include "store/entry/format.h"
#include "store/guards/idmp_record.h"
#include "store/merge.h"
#include "store/merge/payload.h"
#include "store/plant.h"
#include "store/script.h"
#include "store/slots/table.h"

struct walk {
    void (*each)(void *ctx, uint64_t hash);
    void *ctx;
    const struct store *store;
    bool is_for_trial;
    bool named; /* no command touches keys that it does not name */
};

static void walk_key(void *ctx, struct iovec key, unsigned use)
{
    const struct walk *walk = ctx;
    (void)use;
    walk->each(walk->ctx, store_key_hash(walk->store, key));
}

/* True for commands that change settings, script texts and the like. Pipelined speculation reads no idempotency
 * records. */
static bool changes_shared_state(const struct store_command *command)
{
    return (command->flags & (COMMAND_INTERNAL | COMMAND_WRITE)) == (COMMAND_INTERNAL | COMMAND_WRITE) &&
           command->keys[0].use == 0 && command->id != COMMAND_ID_IDMP_RECORD;
}

static void walk_command(struct walk *walk, const struct store_command *command, const struct iovec *argv,
                         unsigned argc)
{
    if (walk->is_for_trial && changes_shared_state(command)) {
        walk->named = false;
    } else if (command->id == COMMAND_ID_MERGE) {
        walk->named = payload_command_keys(argv, argc, walk_key, walk) && walk->named;
    } else if ((command->flags & COMMAND_WRITE) != 0 && !slots_command_is_quiet(command, argv)) {
        walk->named = store_command_keys(command, argv, argc, walk_key, walk) && walk->named;
        walk->named = walk->named && !store_changes_users(command); /* ACL changes affect reads of any key */
    }
}

/* `prepare` counts as touching the keys of its effects, since their transactions may be acknowledged before `finish`.
 * `finish` touches no keys: they are locked until it is applied. */
static void walk_batch(struct walk *walk, const struct store_request *step)
{
    struct store_prepared batch;
    struct store_entry_reader reader;
    if (walk->is_for_trial) { /* a speculation sees only the locks that are already applied */
        walk->named = walk->named && !arg_is(step->argv[1], "prepare");
        return;
    }
    if (!prepared_read(&batch, step->argv, step->argc) || STORE_PLANT(STORE_PLANT_PREPARE_UNSEEN)) {
        return;
    }
    store_entry_reader_init(&reader, batch.effects.iov_base, batch.effects.iov_len);
    while (store_entry_next_command(&reader)) {
        if (reader.request.command != NULL) {
            walk_command(walk, reader.request.command, reader.request.argv, reader.request.argc);
        }
    }
    walk->named = walk->named && !reader.no_memory;
    store_entry_reader_fini(&reader);
}

static bool is_batch(const struct store_command *command)
{
    return command->id == COMMAND_ID_BATCH;
}

static bool walk_entry(struct walk walk, const void *data, size_t len)
{
    struct store_entry_reader reader;
    store_entry_reader_init(&reader, data, len);
    while (store_entry_next(&reader)) {
        const struct store_request *request = &reader.request;
        if (request->command != NULL && is_batch(request->command)) {
            walk_batch(&walk, request);
        } else if (request->command != NULL) {
            walk_command(&walk, request->command, request->argv, request->argc);
        }
        for (unsigned i = 0; i < request->n_commands; i++) {
            const struct store_queued *queued = &request->commands[i];
            const struct iovec name = queued->argv[0];
            walk_command(&walk, store_command_find(name.iov_base, name.iov_len), queued->argv, queued->argc);
        }
    }
    const bool complete = !reader.no_memory;
    store_entry_reader_fini(&reader);
    return walk.named && complete && (entry_header_load(data).flags & ENTRY_IS_LAST_PART) == 0;
}

bool store_entry_keys(const struct store *store, const void *data, size_t len, void (*each)(void *ctx, uint64_t hash),
                      void *ctx)
{
    return walk_entry((struct walk){.each = each, .ctx = ctx, .store = store, .named = true}, data, len);
}

bool store_entry_allows_speculation(const struct store *store, const void *data, size_t len,
                                    void (*each)(void *ctx, uint64_t hash), void *ctx)
{
    const struct walk walk = {.each = each, .ctx = ctx, .store = store, .is_for_trial = true, .named = true};
    return walk_entry(walk, data, len) || STORE_PLANT(STORE_PLANT_EARLY_PASSES_BARRIER);
}
