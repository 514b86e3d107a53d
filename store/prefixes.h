/* Which group of a cluster owns which keys, where several groups have a store each. A key belongs to the group that
 * owns the longest prefix of the key.
 *
 * Every group has a table of prefixes as part of its dataset. So the table is equal on all replicas, and snapshots and
 * backups hold it. It applies to all databases, and FLUSHALL keeps it. A row says of the keys that begin with its
 * prefix:
 *
 *   open    they are in this group. Without any row all keys are
 *   frozen  the prefix is being given away: requests wait until that is done, or until a time
 *   away    they are in another group, for good
 *
 * A merge prefix is given to its rule string (store/merge.h) instead of a group. Every merge group opens it, and has
 * that string in its open row.
 *
 * An entry executes only commands whose keys are all open. A caller of store_read checks store_is_here first.
 *
 * A group gives a prefix away once, while no key begins with it: it freezes the prefix, and then gives it to another
 * group. The other group opens the prefix when it has seen the row that says `away`. That row never changes again, so
 * two groups never own the same key. The command for this is for the nodes themselves, not for clients:
 *
 *   lockstep.prefix freeze PREFIX UNTIL-MS [TARGET]     gives the revision of the freeze
 *   lockstep.prefix reopen PREFIX REVISION
 *   lockstep.prefix give PREFIX REVISION GROUP [FLOOR TOKEN]
 *   lockstep.prefix receive PREFIX REVISION TOKEN [LONGER GROUP]...
 *   lockstep.prefix merge PREFIX REVISION TOKEN RULES [LONGER GROUP]...
 *   lockstep.prefix empty PREFIX                        fails as `give` would if there are keys; changes nothing
 *   lockstep.prefix open PREFIX [REVISION] [LONGER GROUP]...
 *   lockstep.prefix take PREFIX GROUP
 *   lockstep.prefix first PREFIX GROUP [PREFIX GROUP]...
 *   lockstep.prefix copy PREFIX GROUP [PREFIX GROUP]...
 *   lockstep.prefix all                                 the first row of a first group: it has all keys
 *   lockstep.prefix only
 *   lockstep.prefix follow REVISION TOKEN FROZEN PREFIX GROUP [PREFIX GROUP]...
 *
 * `receive` opens a prefix. It gets the revision with which the prefix was given away, and the giver's last token
 * (store/keyspace/locks/tokens.h): what is written under the prefix from now on has higher ones. `merge` is the same in
 * a merge group. `open` is an older form, without the token. LONGER are parts of the prefix; an empty GROUP is this
 * one. `take` takes back what was given to a group that the cluster does not have, after a restore. `first` gives
 * prefixes away at once. It must be the first command in a group without rows. It skips every prefix that a key begins
 * with. `only` forgets all rows: it is for a new cluster that was made from the dataset of one group, and has no other.
 * `copy` gives rows to a group that has neither rows nor keys.
 *
 * A freeze with a TARGET is that of a conversion (store/conversion.h), which has copied the keys to that merge group.
 * The frozen row names the group, and the prefix need not be empty. `follow` then has that row among its pairs, too.
 *
 * With shards (store/slots.h), only the first one changes rows. Its `give` needs FLOOR and TOKEN, the highest revision
 * and token of the other shards. These only `follow`: they take all rows that the first had at REVISION. FROZEN is the
 * prefix that is frozen there, or empty. A command that is refused changes nothing. docs/internals/FORMATS.md, section
 * Prefixes, has the rules. */
#ifndef LOCKSTEP_STORE_PREFIXES_H
#define LOCKSTEP_STORE_PREFIXES_H

#include "store/store.h"

#define STORE_PREFIX_COMMAND "lockstep.prefix"
#define STORE_PREFIXES_SHARDED "ERR this shard can't change its prefixes in that way"
#define STORE_PREFIX_BUSY "TRYAGAIN a prefix is being given away"
#define STORE_PREFIX_SLOTS_MOVE "TRYAGAIN slots are being moved: wait for the end, or run `lockstep shard stop`"
#define STORE_PREFIX_THAWED "ERR the prefix is not frozen any more"
#define STORE_PREFIX_HAS_KEYS "ERR there are keys with this prefix: only an empty prefix can be given away"
#define STORE_PREFIX_MERGES "ERR these keys belong to a merge prefix, which can't be divided or given on"

/* Limits. */
#define STORE_PREFIX_BYTES_MAX 128u      /* the longest prefix; the minimum is 0 */
#define STORE_PREFIX_GROUP_BYTES_MAX 16u /* the longest name of a group; the minimum is 1 */
#define STORE_PREFIXES_MAX 1024u         /* the most rows in one group */

/* `until_ms` of a frozen prefix in any shard but the first. It never times out: the first shard ends the freeze. */
#define STORE_PREFIX_NO_TIMEOUT ((uint64_t)INT64_MAX)

enum store_prefix_state { STORE_PREFIX_OPEN = 1, STORE_PREFIX_FROZEN = 2, STORE_PREFIX_AWAY = 3 };

/* One row. Prefix and group are borrowed until the next entry is applied. */
struct store_prefix {
    struct iovec prefix;
    enum store_prefix_state state;
    struct iovec group; /* if away, the group that has the keys; for a merge prefix, even if open, its rules */
    uint64_t until_ms;  /* if frozen, the first entry at or after this time removes the row */
    uint64_t revision;  /* the revision of the last change, which also identifies a freeze */
};

/* Gets row `i` in the order of prefixes. Returns false past the last row. */
bool store_prefix_at(const struct store *store, unsigned i, struct store_prefix *row);
/* Finds the row of the longest prefix of `key`. Returns false if there is none. */
bool store_prefix_of_key(const struct store *store, struct iovec key, struct store_prefix *row);
/* Returns a hash of the prefix table, or 0 if it has no rows. It changes with the table, also by a snapshot. */
uint64_t store_prefixes_digest(const struct store *store);
/* Returns the highest fencing token that the store has issued or learned of. It moves with an assigned prefix. */
uint64_t store_prefix_token(const struct store *store);

/* True if all keys of the request are in this group and not frozen. Otherwise it must not be executed: `key` gets the
 * first offending key, and `row` the row of its prefix. Costs next to nothing in a group without rows. */
bool store_is_here(const struct store *store, const struct store_request *request, struct store_prefix *row,
                   struct iovec *key);

/* The two groups of a prefix assignment. The receiver's leader uses this to build the commands that open prefixes. */
struct store_prefix_opening {
    const struct store *giver, *receiver; /* this node's copies of the two groups */
    struct iovec giver_name, receiver_name;
};
/* Check before assigning a prefix: true if the receiver's table has capacity for it and its sub-prefixes. Otherwise
 * nobody could ever open the prefix, and its keys would be unreachable. STORE_PREFIXES_FREE rows stay free, since other
 * groups may assign prefixes to the receiver at the same time. */
#define STORE_PREFIXES_FREE 32u
bool store_prefix_has_capacity(const struct store *giver, const struct store *receiver, struct iovec prefix);
#define STORE_PREFIX_OPENING_MAX (6u + 2 * STORE_PREFIXES_MAX)
/* Idempotency records (store/idmp.h) move with a prefix: before the receiver opens it, it copies the records of
 * commands on its keys. This struct holds some records that the receiver lacks. */
#define STORE_PREFIX_IDMP_RECORDS_MAX 256u /* the most records in one command */
struct store_prefix_idmp_records {
    /* public: the command that takes them; argc is 0 if none was found. Borrows from the giver's copy. */
    unsigned argc;
    struct iovec argv[1 + 3 * STORE_PREFIX_IDMP_RECORDS_MAX];
    /* private */
    size_t bytes;
    char deadlines[STORE_PREFIX_IDMP_RECORDS_MAX][24];
};
/* Scans for such records for a bounded time, from `*cursor`, which is 0 at the start and at the end of the scan. */
void store_prefix_idmp_records_next(const struct store_prefix_opening *opening, struct iovec prefix, uint64_t *cursor,
                                    struct store_prefix_idmp_records *found);
#define STORE_PREFIX_NUMBER_BYTES 24u
/* Builds the command that opens the next assigned prefix, and returns its argc, or 0 if there is none. The arguments
 * are borrowed from the two stores, except for two numbers, which are written to `numbers`. */
unsigned store_prefix_open_next(const struct store_prefix_opening *opening, struct iovec argv[STORE_PREFIX_OPENING_MAX],
                                char numbers[2][STORE_PREFIX_NUMBER_BYTES]);

#endif
