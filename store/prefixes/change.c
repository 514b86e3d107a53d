/* lockstep.prefix: changes rows of the table of prefixes (store/prefixes.h). All checks come before the first change: a
 * command that is refused has changed nothing. */
#include "base/levels.h"
#include "store/commands/call.h"
#include "store/guards/idmp_record.h"
#include "store/keyspace/keyspace.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/keyspace/state.h"
#include "store/merge.h"
#include "store/plant.h"
#include "store/prefixes/conversion/marker.h"
#include "store/prepared.h"
#include "store/slots.h"
#include "store/succession.h"

#define PREFIX 2u /* the index of the prefix in argv */
#define PAIRS 3u  /* the index of the first prefix and group for `open`, or of the revision before these pairs */

/* --- What a change depends on ------------------------------------------------------------------------------------- */

/* The row of the next shorter prefix, which decides about keys that have no row of their own. */
static bool outer_row(const struct store *store, struct iovec prefix, struct store_prefix *row)
{
    const struct iovec shorter = {.iov_base = prefix.iov_base, .iov_len = prefix.iov_len - 1};
    return prefix.iov_len > 0 && prefixes_of_key(&store->prefixes, shorter, row);
}

static bool has_frozen_part(const struct store *store, struct iovec prefix)
{
    struct store_prefix row;
    for (unsigned i = 0; prefixes_at(&store->prefixes, i, &row); i++) {
        if (row.state == STORE_PREFIX_FROZEN && prefix_begins(prefix, row.prefix)) {
            return true;
        }
    }
    return false;
}

struct search {
    const struct prefixes *prefixes;
    struct iovec prefix;
    bool found;
};

/* A key belongs to the prefix unless it also begins with a longer one that has a row. */
static void search_name(struct search *search, struct iovec name)
{
    struct store_prefix row;
    if (!search->found && prefix_begins(search->prefix, name)) {
        search->found = !prefixes_of_key(search->prefixes, name, &row) || row.prefix.iov_len <= search->prefix.iov_len;
    }
}

static void search_key(void *ctx, const struct key *key)
{
    search_name(ctx, key_name(key));
}

static void search_idmp_record(void *ctx, struct key *key)
{
    search_name(ctx, idmp_record_subject(key));
}

static void search_database(struct store *store, struct search *search)
{
    uint64_t cursor = 0;
    do {
        cursor = keyspace_scan(store, cursor, search_key, search);
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    } while (cursor != 0 && !search->found);
}

static void search_effect(void *ctx, struct iovec key, unsigned use)
{
    (void)use;
    search_name(ctx, key);
}

/* A prepared batch may create the keys that its effects name, and idempotency records. */
static void search_prepared(struct store *store, struct iovec effects, struct search *search)
{
    enum { IDMP_RECORD_SUBJECT = 5 };
    struct store_entry_reader reader;
    const struct store_request *one = &reader.request;
    store_entry_reader_init(&reader, effects.iov_base, effects.iov_len);
    while (!search->found && store_entry_next_command(&reader)) {
        if (one->command != NULL && one->command->id == COMMAND_ID_IDMP_RECORD) {
            search_name(search, one->argv[IDMP_RECORD_SUBJECT]);
        } else if (one->command != NULL) {
            (void)store_command_keys(one->command, one->argv, one->argc, search_effect, search);
        }
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    }
    if (reader.no_memory) {
        memory_exhausted(effects.iov_len);
    }
    store_entry_reader_fini(&reader);
}

/* True if a live key of any database has the prefix. Scans all keys. Idempotency records don't count. */
static bool has_keys(struct store *store, struct iovec prefix)
{
    struct search search = {.prefixes = &store->prefixes, .prefix = prefix};
    const unsigned selected = store->selected;
    if (STORE_PLANT(STORE_PLANT_GIVE_UNSCANNED)) {
        return false;
    }
    for (unsigned i = 0; store_prepared_at(store, i) != NULL; i++) {
        search_prepared(store, store_prepared_at(store, i)->effects, &search);
    }
    for (unsigned i = 0; i < STORE_DATABASES && i < store->n_databases && !search.found; i++) {
        database_select(store, i);
        search_database(store, &search);
    }
    database_select(store, selected);
    return search.found;
}

/* True if the prefix has idempotency records. With shards, only a conversion can move these: the other group may have
 * their slots in another shard. */
static bool has_idmp_records(struct store *store, struct iovec prefix)
{
    struct search search = {.prefixes = &store->prefixes, .prefix = prefix};
    const struct table *table = database_table(store, DATABASE_IDMP);
    uint64_t cursor = 0;
    if (table->n_keys == 0 || STORE_PLANT(STORE_PLANT_IDMP_STAYS)) {
        return false;
    }
    do {
        cursor = table_scan(table, cursor, search_idmp_record, &search);
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    } while (cursor != 0 && !search.found);
    return search.found;
}

/* True if slots are moving. A move could bring keys of the prefix after the check. */
static bool is_moving(const struct store *store)
{
    return store_is_sharded(store) && store_move(store)->stage != STORE_MOVE_NONE &&
           !STORE_PLANT(STORE_PLANT_PREFIX_FROZEN_IN_MOVE);
}

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

static bool read_number(struct store_call *call, unsigned at, uint64_t *number)
{
    int64_t value;
    if (!arg_integer(call->argv[at], &value) || value < 0) {
        reply_not_integer(call);
        return false;
    }
    *number = (uint64_t)value;
    return true;
}

/* Parses another group's revision from argv[at], and its token from the next argument. */
static bool read_counters(struct store_call *call, unsigned at, uint64_t *revision, uint64_t *token)
{
    if (!read_number(call, at, revision) || !read_number(call, at + 1, token)) {
        return false;
    }
    if (*revision >= KEY_REVISION_MAX) {
        reply_not_integer(call);
        return false;
    }
    return true;
}

/* Validates the row, and replies with the error if it is malformed. */
static bool check_row(struct store_call *call, const struct store_prefix *row)
{
    if (!prefix_is_valid(row)) {
        reply_error(call, "ERR not a valid prefix, time or group");
        return false;
    }
    return true;
}

/* The row for the arguments PREFIX GROUP. An empty GROUP means this group. */
static struct store_prefix row_of_pair(const struct iovec *pair)
{
    const bool here = pair[1].iov_len == 0;
    return (struct store_prefix){
        .prefix = pair[0], .state = here ? STORE_PREFIX_OPEN : STORE_PREFIX_AWAY, .group = pair[1]};
}

/* Checks the pairs of prefix and group, up to the last argument. Each prefix must begin with `within`. The table needs
 * capacity for them and `other_rows`. */
static bool check_pairs(struct store_call *call, unsigned first, struct iovec within, unsigned other_rows)
{
    if ((call->argc - first) % 2 != 0) {
        reply_syntax_error(call);
        return false;
    }
    if (other_rows + (call->argc - first) / 2 > STORE_PREFIXES_MAX) {
        reply_error(call, "ERR a group has at most %u prefixes", STORE_PREFIXES_MAX);
        return false;
    }
    for (unsigned i = first; i < call->argc; i += 2) {
        const struct store_prefix row = row_of_pair(call->argv + i);
        if (!check_row(call, &row)) {
            return false;
        }
        if (!prefix_begins(within, row.prefix)) {
            reply_error(call, "ERR a prefix is not a part of the one that is opened");
            return false;
        }
    }
    return true;
}

/* Finds the prefix's row, if it is frozen by the change whose revision the command names. */
static bool find_frozen(struct store_call *call, struct store_prefix *row)
{
    uint64_t revision;
    if (!read_number(call, PREFIX + 1, &revision)) {
        return false;
    }
    if (!prefixes_find(&call->store->prefixes, call->argv[PREFIX], row) || row->state != STORE_PREFIX_FROZEN ||
        row->revision != revision) {
        reply_error(call, STORE_PREFIX_THAWED);
        return false;
    }
    return true;
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

static void put(struct store_call *call, struct store_prefix *row)
{
    row->revision = mutation_table(call->store, STORE_EVENT_PREFIXES);
    prefixes_put(&call->store->prefixes, row);
}

static void freeze(struct store_call *call)
{
    struct store *store = call->store;
    struct store_prefix row = {.prefix = call->argv[PREFIX], .state = STORE_PREFIX_FROZEN}, known;
    const bool converts = call->argc > PREFIX + 2;
    row.group = converts ? call->argv[PREFIX + 2] : row.group;
    if (!read_number(call, PREFIX + 1, &row.until_ms) || !check_row(call, &row)) {
        return;
    }
    if (row.prefix.iov_len == 0) {
        reply_error(call, "ERR the empty prefix can't be given away");
    } else if (store_is_sharded(store) && prefixes_have_frozen(&store->prefixes)) {
        reply_error(call, STORE_PREFIX_BUSY);
    } else if (converts ? store_marker_attempt(store, row.prefix) == 0 : marker_overlaps(store, row.prefix)) {
        reply_error(call, STORE_CONVERSION_BUSY);
    } else if (is_moving(store)) {
        reply_error(call, STORE_PREFIX_SLOTS_MOVE);
    } else if (prefixes_of_key(&store->prefixes, row.prefix, &known) && store_merge_rules_of(known.group) != 0) {
        reply_error(call, STORE_PREFIX_MERGES);
    } else if (prefixes_find(&store->prefixes, row.prefix, &known)) {
        reply_error(call, known.state == STORE_PREFIX_FROZEN ? "ERR the prefix is being given away"
                                                             : "ERR a prefix is given away only once");
    } else if (outer_row(store, row.prefix, &known) && known.state != STORE_PREFIX_OPEN) {
        reply_error(call, "ERR keys with this prefix don't belong to this group");
    } else if (has_frozen_part(store, row.prefix)) {
        reply_error(call, "ERR a part of the prefix is being given away");
    } else if (row.until_ms <= store_time_ms(store)) {
        reply_error(call, "ERR the time has passed until which the prefix was to be frozen");
    } else if (store->prefixes.n == STORE_PREFIXES_MAX) {
        reply_error(call, "ERR a group has at most %u prefixes: give a shorter one instead of many",
                    STORE_PREFIXES_MAX);
    } else {
        put(call, &row);
        reply_integer(call, (int64_t)row.revision);
    }
}

static void reopen(struct store_call *call)
{
    struct store_prefix row;
    if (find_frozen(call, &row)) {
        (void)mutation_table(call->store, STORE_EVENT_PREFIXES);
        prefixes_remove(&call->store->prefixes, row.prefix);
        reply_ok(call);
    }
}

/* Refuses the command if the prefix has keys, unless the frozen row names the group that they were copied to. */
static bool check_empty(struct store_call *call, const struct store_prefix *frozen)
{
    const struct iovec prefix = frozen->prefix;
    if (frozen->group.iov_len == 0 && has_keys(call->store, prefix)) {
        reply_error(call, STORE_PREFIX_HAS_KEYS);
        return false;
    }
    if (frozen->group.iov_len == 0 && store_is_sharded(call->store) && has_idmp_records(call->store, prefix)) {
        reply_error(call, STORE_CONVERSION_HAS_RECORDS);
        return false;
    }
    return true;
}

static void empty(struct store_call *call)
{
    if (check_empty(call, &(struct store_prefix){.prefix = call->argv[PREFIX]})) {
        reply_ok(call);
    }
}

static void give(struct store_call *call)
{
    struct store_prefix frozen,
        row = {.prefix = call->argv[PREFIX], .state = STORE_PREFIX_AWAY, .group = call->argv[PREFIX + 2]};
    uint64_t floor = 0, token = 0;
    if (call->argc == 6) {
        reply_syntax_error(call);
    } else if (store_is_sharded(call->store) &&
               (call->argc == 5 || (store_merge_rules_of(row.group) != 0 && call->level < LEVEL_SHARDED_MERGE))) {
        reply_error(call, STORE_PREFIXES_SHARDED);
    } else if ((call->argc == 5 || read_counters(call, 5, &floor, &token)) && check_row(call, &row) &&
               find_frozen(call, &frozen) && check_empty(call, &frozen)) {
        if (!STORE_PLANT(STORE_PLANT_PREFIX_OWN_COUNTERS)) {
            mutation_raise(call->store, floor);
            tokens_raise(&call->store->tokens, token);
        }
        put(call, &row);
        reply_ok(call);
    }
}

/* Reads the optional revision before the pairs of prefix and group. It is 0 if omitted. */
static bool read_given(struct store_call *call, uint64_t *revision)
{
    *revision = 0;
    if ((call->argc - PAIRS) % 2 == 0) {
        return true;
    }
    if (!read_number(call, PAIRS, revision)) {
        return false;
    }
    if (*revision >= KEY_REVISION_MAX) {
        reply_not_integer(call);
        return false;
    }
    return true;
}

/* Opens a prefix that was given to this group. `revision` and `token` are the giving group's, and may be 0. `rules` is
 * empty unless it is a merge prefix. Pairs of prefix and group follow from argv[pairs] on. */
static void open_after(struct store_call *call, uint64_t revision, uint64_t token, struct iovec rules, unsigned pairs)
{
    struct store_prefix row = {.prefix = call->argv[PREFIX], .state = STORE_PREFIX_OPEN, .group = rules}, known;
    if (!check_row(call, &row) || !check_pairs(call, pairs, row.prefix, call->store->prefixes.n + 1)) {
        return;
    }
    if (prefixes_find(&call->store->prefixes, row.prefix, &known) || !outer_row(call->store, row.prefix, &known) ||
        known.state != STORE_PREFIX_AWAY) {
        reply_error(call, "ERR the prefix was not given to this group, or is open already");
        return;
    }
    mutation_raise(call->store, revision);
    tokens_raise(&call->store->tokens, token);
    put(call, &row);
    for (unsigned i = pairs; i < call->argc; i += 2) {
        struct store_prefix part = row_of_pair(call->argv + i);
        if (!prefixes_find(&call->store->prefixes, part.prefix, &known)) { /* never overwrite an existing row */
            part.revision = row.revision;
            part.state = rules.iov_len > 0 && store_merge_rules_of(part.group) != 0 ? STORE_PREFIX_OPEN : part.state;
            prefixes_put(&call->store->prefixes, &part);
        }
    }
    reply_ok(call);
}

static void open_prefix(struct store_call *call)
{
    uint64_t revision;
    if (read_given(call, &revision)) {
        open_after(call, revision, 0, (struct iovec){0}, PAIRS + (call->argc - PAIRS) % 2);
    }
}

/* Opens a prefix with the giving group's revision and token. The subcommand `merge` has merge rules before the
 * pairs. */
static void receive(struct store_call *call)
{
    const bool merges = arg_is(call->argv[1], "merge");
    uint64_t revision, token;
    if (!read_counters(call, PAIRS, &revision, &token)) {
        return;
    }
    if (merges && store_merge_rules_of(call->argv[PAIRS + 2]) == 0) {
        reply_syntax_error(call);
        return;
    }
    open_after(call, revision, token, merges ? call->argv[PAIRS + 2] : (struct iovec){0}, PAIRS + 2 + merges);
}

/* Takes back a prefix that was assigned to a group which, as the leader has checked, is not in the cluster. */
static void take(struct store_call *call)
{
    struct store_prefix row;
    const struct iovec group = call->argv[PREFIX + 1];
    if (!prefixes_find(&call->store->prefixes, call->argv[PREFIX], &row) || row.state != STORE_PREFIX_AWAY ||
        row.group.iov_len != group.iov_len || !prefix_begins(row.group, group)) {
        reply_error(call, "ERR the prefix does not belong to that group");
        return;
    }
    (void)mutation_table(call->store, STORE_EVENT_PREFIXES);
    prefixes_remove(&call->store->prefixes, call->argv[PREFIX]);
    reply_ok(call);
}

/* Creates the initial table. A prefix that already has keys in this group is not assigned to another. */
static void first(struct store_call *call)
{
    struct store *store = call->store;
    uint64_t revision = 0;
    if (!check_pairs(call, PREFIX, (struct iovec){0}, store->prefixes.n + 1)) {
        return;
    }
    if (store->prefixes.n > 0) {
        reply_error(call, "ERR this group has prefixes already");
        return;
    }
    for (unsigned i = PREFIX; i < call->argc; i += 2) {
        if (call->argv[i + 1].iov_len == 0) { /* only another group can give a prefix to this one */
            reply_error(call, "ERR not a valid prefix, time or group");
            return;
        }
    }
    for (unsigned i = PREFIX; i < call->argc; i += 2) {
        struct store_prefix row = row_of_pair(call->argv + i);
        if (!has_keys(store, row.prefix)) {
            revision = revision != 0 ? revision : mutation_table(store, STORE_EVENT_PREFIXES);
            row.revision = revision;
            prefixes_put(&store->prefixes, &row);
        }
    }
    reply_ok(call);
}

static void copy(struct store_call *call)
{
    struct store *store = call->store;

    if (!check_pairs(call, PREFIX, (struct iovec){0}, store->prefixes.n + 1)) {
        return;
    }
    if (store->prefixes.n > 0 || store_keys(store) > 0) {
        reply_error(call, "ERR this group has prefixes or keys already");
        return;
    }
    const uint64_t revision = mutation_table(store, STORE_EVENT_PREFIXES);
    for (unsigned i = PREFIX; i < call->argc; i += 2) {
        struct store_prefix row = row_of_pair(call->argv + i);
        row.revision = revision;
        prefixes_put(&store->prefixes, &row);
    }
    reply_ok(call);
}

/* Gives this group all prefixes, unless it has a table. This is for a cluster that began with this group alone. */
static void all(struct store_call *call)
{
    if (call->store->prefixes.n == 0) {
        put(call, &(struct store_prefix){.prefix = arg_of(""), .state = STORE_PREFIX_OPEN});
    }
    reply_ok(call);
}

/* True if this group has taken a later table. Its rows have the revision of that table, unless they were received
 * earlier. The end of a freeze by time has no revision of its own. */
static bool is_outdated(const struct prefixes *prefixes, uint64_t revision, bool freezes)
{
    const uint64_t known = prefixes->oldest;
    return !STORE_PLANT(STORE_PLANT_PREFIX_FOLLOWS_OLD) &&
           (revision < known || (revision == known && freezes && !prefixes_have_frozen(prefixes)));
}

static bool are_alike(const struct prefixes *a, const struct prefixes *b)
{
    return a->n == b->n && a->gifts == b->gifts && !prefixes_have_frozen(a) && !prefixes_have_frozen(b);
}

/* The row for the pair at argv[at], in a table of this revision. */
static struct store_prefix followed_row(const struct store_call *call, unsigned at, uint64_t revision)
{
    const struct store *store = call->store;
    struct store_prefix row = row_of_pair(call->argv + at), known;

    row.state = store->merge != NULL && store_merge_rules_of(row.group) != 0 ? STORE_PREFIX_OPEN : row.state;
    row.revision = revision;
    if (call->level < LEVEL_KEPT_REVISIONS || !prefix_was_received(&row)) {
        return row;
    }
    if (store->prefixes.n == 0) {
        row.revision = 1; /* the prefix is older than all changes here */
    } else if (prefixes_find(&store->prefixes, row.prefix, &known) && prefix_was_received(&known)) {
        row.revision = known.revision;
    }
    return row;
}

/* Each new leader of the first shard sends the table again. Observers are notified only of a table that differs. */
static void follow(struct store_call *call)
{
    enum { REVISION = 2, FROZEN = 4, ROWS };
    struct store *store = call->store;
    struct store_prefix frozen = {
        .prefix = call->argv[FROZEN], .state = STORE_PREFIX_FROZEN, .until_ms = STORE_PREFIX_NO_TIMEOUT};
    const bool freezes = frozen.prefix.iov_len > 0;
    struct prefixes table;
    uint64_t token;

    if (!read_counters(call, REVISION, &frozen.revision, &token) || !check_row(call, &frozen) ||
        !check_pairs(call, ROWS, (struct iovec){0}, freezes)) {
        return;
    }
    if (frozen.revision == 0 || is_outdated(&store->prefixes, frozen.revision, freezes)) {
        reply_error(call, "TRYAGAIN the shard has newer prefixes");
        return;
    }
    if (freezes && is_moving(store)) {
        reply_error(call, STORE_PREFIX_SLOTS_MOVE);
        return;
    }
    for (unsigned i = ROWS; freezes && i < call->argc; i += 2) {
        frozen.group = arg_equal(call->argv[i], frozen.prefix) ? call->argv[i + 1] : frozen.group;
    }
    if (freezes && (!check_row(call, &frozen) || !check_empty(call, &frozen))) {
        return;
    }
    prefixes_init(&table);
    for (unsigned i = ROWS; i < call->argc; i += 2) {
        const struct store_prefix row = followed_row(call, i, frozen.revision);
        prefixes_put(&table, &row);
    }
    if (freezes) {
        prefixes_put(&table, &frozen);
    }
    mutation_raise(store, frozen.revision);
    tokens_raise(&store->tokens, token);
    if (are_alike(&table, &store->prefixes)) {
        mutation_raise(store, store->revision + 1);
    } else {
        (void)mutation_table(store, STORE_EVENT_PREFIXES);
    }
    prefixes_replace(&store->prefixes, &table);
    reply_ok(call);
}

/* Drops the table of prefixes. This is for a new cluster that was made from the dataset of one group. */
static void only(struct store_call *call)
{
    if (call->store->settings.n_markers > 0 && call->store->merge == NULL) {
        (void)store_succession_drop(call->store); /* hidden keys may be incomplete */
    }
    (void)mutation_table(call->store, STORE_EVENT_PREFIXES);
    prefixes_fini(&call->store->prefixes);
    reply_ok(call);
}

void cmd_prefix(struct store_call *call)
{
    enum shard_kind { NO_SHARD, FIRST_SHARD, FURTHER_SHARD };
    static const struct {
        const char *word;
        unsigned argc_min, argc_max;
        void (*run)(struct store_call *call);
        enum shard_kind shard; /* the kind of shard that may also run this subcommand */
    } changes[] = {
        {"freeze", 4, 5, freeze, FIRST_SHARD},
        {"reopen", 4, 4, reopen, FIRST_SHARD},
        {"give", 5, 7, give, FIRST_SHARD},
        {"open", 3, UINT32_MAX, open_prefix, NO_SHARD},
        {"receive", 5, UINT32_MAX, receive, FIRST_SHARD},
        {"merge", 6, UINT32_MAX, receive, FIRST_SHARD},
        {"empty", 3, 3, empty, FIRST_SHARD},
        {"take", 4, 4, take, FIRST_SHARD},
        {"first", 4, UINT32_MAX, first, NO_SHARD},
        {"copy", 4, UINT32_MAX, copy, NO_SHARD},
        {"all", 2, 2, all, FIRST_SHARD},
        {"only", 2, 2, only, NO_SHARD},
        {"follow", 7, UINT32_MAX, follow, FURTHER_SHARD},
    };
    const struct store *store = call->store;
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        if (!arg_is(call->argv[1], changes[i].word) || call->argc < changes[i].argc_min ||
            call->argc > changes[i].argc_max) {
            continue;
        }
        if (store_is_sharded(store) && changes[i].shard != (store_shard(store) == 0 ? FIRST_SHARD : FURTHER_SHARD)) {
            reply_error(call, STORE_PREFIXES_SHARDED);
        } else {
            changes[i].run(call);
            marker_review(call->store);
        }
        return;
    }
    reply_syntax_error(call);
}
