#include "store/entry/prefetch.h"

#include <assert.h>

#include "base/number.h"
#include "store/commands/number.h"
#include "store/commands/table.h"
#include "store/entry/format.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/value/hash.h"
#include "store/value/ledger/ledger.h"
#include "store/value/ledger/ledger_prefetch.h"
#include "store/value/set.h"
#include "store/value/zset.h"

/* Elements with longer names are not prefetched, since reading the name twice would cost more than it saves. */
#define PREFETCH_NAME_BYTES_MAX 256u
/* The range of value bytes to prefetch. A shorter value is loaded with its key. The CPU fetches the rest of a longer
 * one by itself, once it is being read. */
#define PREFETCH_VALUE_BYTES_MIN 256u
#define PREFETCH_VALUE_BYTES_MAX 2048u
#define LINE_BYTES 64u

/* --- Keys --------------------------------------------------------------------------------------------------------- */

static_assert(PREFETCH_RECORDS <= TABLE_PREFETCH_MAX, "they are fetched in one call");

/* Records that have a key, all in one database. */
struct keyed {
    const uint8_t *records[PREFETCH_RECORDS];
    uint64_t hashes[PREFETCH_RECORDS];
    unsigned n;
    unsigned database;
};

void store_prefetch(const struct store *store, unsigned database, const struct iovec *names, unsigned n)
{
    const struct table *table = database_table(store, database);
    for (uint64_t hashes[TABLE_PREFETCH_MAX]; n > 0 && table->n_segments > 0;) {
        unsigned n_hashes = 0;
        for (; n > 0 && n_hashes < TABLE_PREFETCH_MAX; names++, n--) {
            if (names->iov_len <= PREFETCH_NAME_BYTES_MAX) {
                hashes[n_hashes++] = table_hash(&store->table, names->iov_base, names->iov_len);
            }
        }
        table_prefetch(table, hashes, n_hashes);
    }
}

/* Find the record's first key. False if it has none at a fixed argument position. */
static bool first_key(const uint8_t *record, const struct record_header *header, struct iovec *key)
{
    if (header->kind != RECORD_COMMAND) {
        return false;
    }
    const struct store_command *command = command_by_number(header->number);
    const int first = command->keys[0].first;
    const bool is_known = first == 1 || (first > 1 && (command->flags & COMMAND_SCRIPT) != 0);
    const uint8_t *at = record + RECORD_HEADER_BYTES;
    if (!is_known || (uint32_t)first > header->n) {
        return false;
    }
    for (int i = 0; i < first; i++) {
        at = entry_take_argument(at, key);
    }
    return true;
}

/* --- Elements of large collections -------------------------------------------------------------------------------- */

/* How many arguments after the key name the elements to prefetch: at most a transfer's id and two accounts. */
#define PREFETCH_ARGUMENTS 3u

/* The tree lookups that the next commands will make: up to three for each command. */
struct searches {
    struct tree_prefetch_item at[PREFETCH_ARGUMENTS * PREFETCH_RECORDS];
    unsigned n;
    /* Sorted set members, each with the lookup that finds its score. The score then gives its position. */
    struct {
        const struct large *zset;
        unsigned search;
    } members[PREFETCH_RECORDS];
    unsigned n_members;
    struct ledger_prefetch transfers[PREFETCH_RECORDS];
    unsigned n_transfers;
    /* The key that was looked up last, since many commands in a row change the same key. */
    const struct key *key;
    uint64_t hash;
};

static void add_search(struct searches *searches, const struct tree *tree, uint64_t mark)
{
    searches->at[searches->n++] = (struct tree_prefetch_item){tree->root, mark};
}

/* Queue the lookup of a member. `arguments` follow the key of ZADD, ZINCRBY or ZREM. */
static void add_member(struct searches *searches, const struct large *zset, const struct iovec arguments[2])
{
    double score;
    const bool scored = arguments[1].iov_base != NULL && arguments[1].iov_len <= PREFETCH_NAME_BYTES_MAX &&
                        number_parse_double(arguments[0], &score);
    searches->members[searches->n_members].zset = zset;
    searches->members[searches->n_members++].search = searches->n;
    add_search(searches, &zset->index, zset_large_hash(zset, arguments[scored ? 1 : 0]));
    if (scored) {
        add_search(searches, &zset->tree, zset_mark(score));
    }
}

/* Queue the lookups of a transfer. `arguments` follow the key of LEDGER.TRANSFER. */
static void add_transfer(struct searches *searches, const struct large *ledger, const struct iovec arguments[3])
{
    if (arguments[1].iov_len <= LEDGER_NAME_BYTES_MAX && arguments[2].iov_len <= LEDGER_NAME_BYTES_MAX) {
        ledger_prefetch_begin(&searches->transfers[searches->n_transfers++], ledger, arguments);
    }
}

static const struct key *find_key(struct searches *searches, const struct store *store, uint64_t hash,
                                  struct iovec name)
{
    if (searches->key == NULL || searches->hash != hash || !key_name_is(searches->key, name.iov_base, name.iov_len)) {
        searches->key = table_find(&store->table, hash, name.iov_base, name.iov_len);
        searches->hash = hash;
    }
    return searches->key;
}

static void add_searches(struct searches *searches, const struct store *store, const uint8_t *record, uint64_t hash)
{
    struct iovec name, arguments[PREFETCH_ARGUMENTS] = {{0}};
    const uint32_t n = record_header_load(record).n;
    const uint8_t *at = entry_take_argument(record + RECORD_HEADER_BYTES, &name);
    const struct key *key = n > 1 ? find_key(searches, store, hash, name) : NULL;
    const struct large *large = key != NULL ? key_large(key) : NULL;
    if (large == NULL) {
        return;
    }
    for (unsigned i = 0; i < PREFETCH_ARGUMENTS && i + 1 < n; i++) {
        at = entry_take_argument(at, &arguments[i]);
    }
    if (arguments[0].iov_len > PREFETCH_NAME_BYTES_MAX) {
        return;
    }
    if (key_type(key) == KEYSPACE_HASH) {
        add_search(searches, &large->tree, hash_mark(arguments[0]));
    } else if (key_type(key) == KEYSPACE_SET) {
        add_search(searches, &large->tree, set_mark(arguments[0]));
    } else if (key_type(key) == KEYSPACE_ZSET) {
        add_member(searches, large, arguments);
    } else if (key_type(key) == KEYSPACE_LEDGER && n > PREFETCH_ARGUMENTS) {
        add_transfer(searches, large, arguments);
    }
}

static void fetch_elements(const struct keyed *keyed, const struct store *store)
{
    struct searches first, second;
    first.n = first.n_members = first.n_transfers = second.n = 0;
    first.key = NULL;
    for (unsigned i = 0; i < keyed->n; i++) {
        add_searches(&first, store, keyed->records[i], keyed->hashes[i]);
    }
    for (unsigned i = 0; i < first.n_transfers; i++) {
        first.n += ledger_prefetch_end(&first.transfers[i], &store->nodes, &first.at[first.n]);
    }
    tree_prefetch(first.at, first.n);
    for (unsigned i = 0; i < first.n_members; i++) {
        const struct tree_prefetch_item *score = &first.at[first.members[i].search];
        uint64_t mark;
        if (zset_prefetch_mark(score, &mark)) {
            add_search(&second, &first.members[i].zset->tree, mark);
        }
    }
    tree_prefetch(second.at, second.n);
}

/* --- All ---------------------------------------------------------------------------------------------------------- */

static void fetch_heads(const struct keyed *keyed, const struct store *store)
{
    struct iovec names[PREFETCH_RECORDS];
    for (unsigned i = 0; i < keyed->n; i++) {
        (void)entry_take_argument(keyed->records[i] + RECORD_HEADER_BYTES, &names[i]);
    }
    merge_prefetch(store, keyed->database, names, keyed->n);
}

static void fetch(const struct keyed *keyed, const struct store *store, bool elements)
{
    const struct table *table = database_table(store, keyed->database);
    uint64_t hashes[PREFETCH_RECORDS];
    unsigned n = 0;
    if (keyed->n == 0 || table->n_segments == 0) { /* a database that was never used has no table */
        return;
    }
    for (unsigned i = 0; i < keyed->n; i++) { /* often many commands in a row change the same collection */
        hashes[n] = keyed->hashes[i];
        n += i == 0 || keyed->hashes[i] != keyed->hashes[i - 1];
    }
    table_prefetch(table, hashes, n);
    if (store->merge != NULL) {
        fetch_heads(keyed, store);
    }
    if (elements && keyed->database == 0) {
        fetch_elements(keyed, store);
    }
}

/* A long argument mostly replaces a value of about its size, which is read for the digest before it is overwritten. The
 * CPU would drop most prefetches of so many bytes, so each value is fetched only during the record before its own. */
static void find_values(struct prefetch *ahead, const struct keyed *keyed, const struct store *store)
{
    const struct table *table = database_table(store, keyed->database);
    if (keyed->n == 0 || table->n_segments == 0) {
        return;
    }
    for (unsigned i = keyed->n; i-- > 0;) {
        const size_t bytes = min_u64(record_header_load(keyed->records[i]).bytes, PREFETCH_VALUE_BYTES_MAX);
        ahead->values[ahead->n_values++] = (struct prefetch_value){table_likely_block(table, keyed->hashes[i]), bytes};
    }
    prefetch_value(ahead);
}

void prefetch_value(struct prefetch *ahead)
{
    const struct prefetch_value *value = &ahead->values[--ahead->n_values];
    for (size_t at = TABLE_PREFETCH_BYTES; value->block != 0 && at < value->bytes + LINE_BYTES; at += LINE_BYTES) {
        __builtin_prefetch((const void *)(value->block + at));
    }
}

void prefetch_next(struct prefetch *ahead, const struct store *store, bool elements)
{
    const uint8_t *begin = ahead->at;
    struct keyed keyed;
    keyed.n = keyed.database = 0;
    for (unsigned i = 0; i < PREFETCH_RECORDS && ahead->at != ahead->end; i++) {
        const uint8_t *record = ahead->at;
        struct record_header header = record_header_load(record);
        struct iovec key;
        ahead->at += header.bytes;
        /* For a record of effects, prefetch for its first command. */
        if (header.kind == RECORD_TRANSACTION && header.number != 0 && header.n > 0) {
            record += TRANSACTION_HEADER_BYTES;
            header = record_header_load(record);
        }
        if (first_key(record, &header, &key)) { /* only the header of a command has a database */
            if (header.database != keyed.database) {
                fetch(&keyed, store, elements);
                keyed.n = 0;
                keyed.database = header.database;
            }
            keyed.records[keyed.n] = record;
            keyed.hashes[keyed.n++] = table_hash(&store->table, key.iov_base, key.iov_len);
        }
    }
    fetch(&keyed, store, elements);
    ahead->n_values = 0;
    if ((size_t)(ahead->at - begin) > (size_t)keyed.n * PREFETCH_VALUE_BYTES_MIN) {
        find_values(ahead, &keyed, store);
    }
}
