#include "base/levels.h"
#include "store/database_rules.h"

#include <assert.h>
#include <string.h>

#include "store/arg.h"
#include "store/command.h"
#include "store/command_databases.h"
#include "store/keyspace/state.h"
#include "store/settings.h"

void store_set_database_rules(struct store *store, const struct store_database_rules *rules)
{
    if (store->local.uses != NULL && rules->protected_databases != store->local.rules.protected_databases) {
        uses_note_flush(store); /* the forecast's sample was taken from other databases */
    }
    store->local.rules = *rules;
}

const struct store_database_rules *store_database_rules(const struct store *store)
{
    return &store->local.rules;
}

unsigned store_protected_databases(const struct store *store, unsigned level)
{
    struct store_setting setting;
    unsigned evictable;

    return level >= LEVEL_DATABASE_RULES && store_setting_find(store, STORE_EVICT_DATABASES, &setting) &&
                   store_parse_databases(setting.value, &evictable)
               ? STORE_ALL_DATABASES & ~evictable
               : 0;
}

uint64_t store_unprotected_bytes(const struct store *store)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        bytes += database_is_protected(store, i) ? 0 : database_bytes(store, i);
    }
    return bytes;
}

unsigned store_growing_database(const struct store_request *r)
{
    const struct store_command *command = store_command_as_read(r->command, r->argv, r->argc);
    unsigned named[COMMAND_DATABASES];

    if (command_databases(command, r->argv, r->argc, named) > 0) {
        return command->id != COMMAND_ID_SWAPDB ? named[0] : STORE_DATABASES;
    }
    if (command->cross == CROSS_ELEMENT && (command->flags & COMMAND_LEDGER) == 0) {
        return STORE_DATABASES; /* LMOVE and its relatives add at most a key, and workers need them to drain a queue */
    }
    command = store_command_measured(command, r->argv, r->argc);
    return (command->flags & COMMAND_DENYOOM) != 0 && command->keys[0].use != 0 ? r->database : STORE_DATABASES;
}

#define ERRORS(n)                                                                                                      \
    {                                                                                                                  \
        STORE_FULL_DATABASE(#n), "EXECABORT Transaction discarded because of: " STORE_FULL_DATABASE(#n)                \
    }
static const char *const errors[][2] = {ERRORS(0),  ERRORS(1),  ERRORS(2),  ERRORS(3), ERRORS(4),  ERRORS(5),
                                        ERRORS(6),  ERRORS(7),  ERRORS(8),  ERRORS(9), ERRORS(10), ERRORS(11),
                                        ERRORS(12), ERRORS(13), ERRORS(14), ERRORS(15)};
static_assert(sizeof errors / sizeof *errors == STORE_DATABASES, "each database has its texts");

const char *store_full_database_error(unsigned database, bool is_transaction)
{
    assert(database < STORE_DATABASES);
    return errors[database][is_transaction];
}

unsigned store_full_database_of(struct iovec error)
{
    unsigned database = 0;

    while (database < STORE_DATABASES && !arg_equal(error, arg_of(errors[database][0]))) {
        database++;
    }
    return database;
}
