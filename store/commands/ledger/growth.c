/* How much the commands of ledgers may add (store/growth.h). */
#include "store/commands/growth.h"

#include "store/arg.h"
#include "store/value/fields.h"
#include "store/value/ledger/ledger.h"

/* Each argument may be stored twice: in an entry, and in a record or in the space that a hold reserves for ending. */
static uint64_t add_to_ledger(struct store_growth *g, const struct iovec *argv, unsigned argc, uint64_t more)
{
    more += LEDGER_CALL_BYTES_MAX;
    for (unsigned i = 2; i < argc; i++) {
        more += 2 * argv[i].iov_len;
    }
    (void)g;
    return KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES + argv[1].iov_len + more;
}

uint64_t growth_ledger(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const uint64_t legs = (argc - 2) / 4, name_bytes = argv[2].iov_len;
    return add_to_ledger(
        g, argv, argc, 2 * name_bytes + legs * (2 * (LEDGER_LEG_BYTES_MAX + name_bytes) + LEDGER_LEG_LIMITS_BYTES_MAX));
}

uint64_t growth_ledger_consumer(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    return arg_is(argv[1], "CREATE") ? add_to_ledger(g, argv + 1, argc - 1, 0) : 0;
}

/* An imported name may be stored in an element, in its metadata and in a tally. Each leg of a hold takes space, and
 * perhaps a tally. */
uint64_t growth_ledger_import(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t more = 0;
    for (unsigned i = 4; i < argc; i++) {
        int64_t legs;
        more += argv[i].iov_len + NUMBER_BYTES_MAX;
        if (arg_is(argv[i - 1], "legs") && arg_integer(argv[i], &legs) && legs > 0 && legs <= LEDGER_LEGS_MAX) {
            more += (uint64_t)legs * (LEDGER_LEG_BYTES_MAX + 5 * LEDGER_NAME_BYTES_MAX);
        }
    }
    return argc > 5 || arg_is(argv[argc - 1], "BEGIN") ? add_to_ledger(g, argv, argc, more) : 0;
}
