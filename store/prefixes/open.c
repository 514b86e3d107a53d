/* What the receiver of a prefix does: it opens what another group has given to it. */
#include <inttypes.h>
#include <stdio.h>

#include "store/arg.h"
#include "store/keyspace/state.h"
#include "store/merge.h"
#include "store/prefixes.h"

/* True if the row assigns its prefix to the group `name`. A merge prefix counts as assigned to all merge groups. */
static bool is_given_to(const struct store_prefix *row, struct iovec name)
{
    const bool merges = name.iov_len > 0 && ((const char *)name.iov_base)[name.iov_len - 1] == STORE_MERGE_MARK;
    return row->state == STORE_PREFIX_AWAY &&
           (merges ? store_merge_rules_of(row->group) != 0 : arg_equal(row->group, name));
}

/* True if the receiver has not opened the prefix yet: in its table the keys still belong to another group. */
static bool is_closed(const struct store *receiver, struct iovec prefix)
{
    struct store_prefix row;
    return prefixes_of_key(&receiver->prefixes, prefix, &row) && row.state == STORE_PREFIX_AWAY &&
           row.prefix.iov_len < prefix.iov_len;
}

/* Adds the longer prefixes within `prefix` that have a row in the giving group. Those that it has given to the receiver
 * before are opened, too: they may not be open yet, and the receiver must keep them if it later gives away the
 * enclosing prefix. */
static unsigned add_parts(const struct store_prefix_opening *o, struct iovec prefix, struct iovec *argv, unsigned argc)
{
    struct store_prefix row;
    for (unsigned i = 0; prefixes_at(&o->giver->prefixes, i, &row); i++) {
        const struct iovec owner = row.state == STORE_PREFIX_AWAY ? row.group : o->giver_name;
        if (row.prefix.iov_len > prefix.iov_len && prefix_begins(prefix, row.prefix) &&
            row.state != STORE_PREFIX_FROZEN) {
            argv[argc++] = row.prefix;
            argv[argc++] = arg_equal(owner, o->receiver_name) ? arg_of("") : owner;
        }
    }
    return argc;
}

uint64_t store_prefix_token(const struct store *store)
{
    return store->tokens.last;
}

bool store_prefix_has_capacity(const struct store *giver, const struct store *receiver, struct iovec prefix)
{
    struct store_prefix row;
    unsigned rows = receiver->prefixes.n + 1;
    for (unsigned i = 0; prefixes_at(&giver->prefixes, i, &row); i++) {
        rows += prefix_begins(prefix, row.prefix);
    }
    return rows + STORE_PREFIXES_FREE <= STORE_PREFIXES_MAX;
}

unsigned store_prefix_open_next(const struct store_prefix_opening *o, struct iovec argv[STORE_PREFIX_OPENING_MAX],
                                char numbers[2][STORE_PREFIX_NUMBER_BYTES])
{
    struct store_prefix row;
    for (unsigned i = 0; prefixes_at(&o->giver->prefixes, i, &row); i++) {
        if (is_given_to(&row, o->receiver_name) && is_closed(o->receiver, row.prefix)) {
            const bool merges = store_merge_rules_of(row.group) != 0;
            argv[0] = arg_of(STORE_PREFIX_COMMAND);
            argv[1] = arg_of(merges ? "merge" : "receive");
            argv[2] = row.prefix;
            (void)snprintf(numbers[0], STORE_PREFIX_NUMBER_BYTES, "%" PRIu64, row.revision);
            (void)snprintf(numbers[1], STORE_PREFIX_NUMBER_BYTES, "%" PRIu64, o->giver->tokens.last);
            argv[3] = arg_of(numbers[0]);
            argv[4] = arg_of(numbers[1]);
            argv[5] = row.group;
            return add_parts(o, row.prefix, argv, merges ? 6 : 5);
        }
    }
    return 0;
}
