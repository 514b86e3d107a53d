#include "store/commands/growth.h"

#include <stdlib.h>
#include <string.h>

#include "store/arg.h"
#include "store/commands/collections/sort_options.h"
#include "store/commands/growth_notes.h"
#include "store/commands/streams/add.h"
#include "store/commands/streams/read.h"
#include "store/command_databases.h"
#include "store/commands/number.h"
#include "store/commands/strings/bits.h"
#include "store/guards/idmp_record.h"
#include "store/keyspace/key.h"
#include "store/keyspace/keyspace.h"
#include "store/merge/hooks.h"
#include "store/value/compressed.h"
#include "store/value/stream/stream_group.h"
#include "store/value/stream/stream_producer.h"
#include "store/rdb.h"
#include "store/search/hooks.h"
#include "store/value/hll.h"

/* Bounds what an edit adds by expanding a compressed string. The bound is rough: a pending edit may expand it first,
 * and a pending write may give the key any string. */
static uint64_t expansion_of(struct store_growth *g, struct iovec name)
{
    bool is_unknown;
    if (!keyspace_has_compressed(g->store)) {
        return 0;
    }
    const struct key *key = growth_key(g, name, &is_unknown);
    const uint64_t known = key != NULL && key_is_compressed(key) ? key_value_bytes(key) - key_string(key).iov_len : 0;
    const uint64_t bytes = is_unknown ? COMPRESSED_PLAIN_MAX : known;
    g->relying = g->entry; /* an earlier SET counts with its plain size, and may take less */
    g->is_rough = g->is_rough || bytes > 0;
    return bytes;
}

uint64_t growth_append(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const uint64_t more = argv[2].iov_len;
    const struct size size = notes_size_of(g, argv[1]);
    (void)argc;
    notes_change(g, g->database, argv[1], size, without_scores(size.counted + more, size.most + more));
    return KEYSPACE_KEY_BYTES + argv[1].iov_len + expansion_of(g, argv[1]) + more;
}

/* Bounds a write that extends the string `name` to at least `end` bytes. */
static uint64_t grow_to(struct store_growth *g, struct iovec name, uint64_t end)
{
    const struct size size = notes_size_of(g, name);
    const uint64_t expanded = end < COMPRESSED_PLAIN_MAX ? expansion_of(g, name) : 0;
    notes_change(g, g->database, name, size, without_scores(larger(size.counted, end), end));
    if (size.counted > 0) {
        g->relying = g->entry;
    }
    return KEYSPACE_KEY_BYTES + name.iov_len + expanded + (end > size.counted ? end - size.counted : 0);
}

uint64_t growth_setrange(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    int64_t offset = 0;
    (void)argc;
    if (!arg_integer(argv[2], &offset) || offset < 0 || offset > (int64_t)STORE_VALUE_BYTES_MAX ||
        argv[3].iov_len == 0) {
        return 0; /* changes nothing */
    }
    return grow_to(g, argv[1], (uint64_t)offset + argv[3].iov_len);
}

uint64_t growth_setbit(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t offset;
    (void)argc;
    return bits_offset_parse(argv[2], 1, false, &offset) ? grow_to(g, argv[1], offset / 8 + 1) : 0;
}

uint64_t growth_bitfield(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t end = 0, offset;
    for (unsigned i = 3; i < argc; i++) {
        bool has_sign;
        unsigned width;
        if (bits_type_parse(argv[i - 1], &has_sign, &width) && bits_offset_parse(argv[i], width, true, &offset)) {
            end = larger(end, (offset + width + 7) / 8);
        }
    }
    return grow_to(g, argv[1], end);
}

/* The database that a COPY or MOVE names, or else its own. */
static unsigned target_of(const struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    unsigned databases[COMMAND_DATABASES];
    return command_databases(command, argv, argc, databases) > 0 ? databases[0] : g->database;
}

uint64_t growth_copy(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const struct size size = notes_size_of(g, argv[1]);
    const unsigned target = target_of(g, argv, argc);
    const uint64_t rough = notes_pass_rough(g, argv[1], target, argv[2]);
    g->is_rough = g->is_rough || rough > 0;
    notes_replace(g, target, argv[2], (struct size){size.most, size.most, size.scored});
    return KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES + argv[2].iov_len + size.most + rough;
}

/* Notes that a value moves to the key `to`. Unless the move is `sure`, neither key may count on the value's memory. */
static void note_moved(struct store_growth *g, struct iovec from, unsigned database, struct iovec to, bool sure)
{
    const struct size size = notes_size_of(g, from);
    (void)notes_pass_rough(g, from, database, to);
    notes_change(g, g->database, from, size, (struct size){0, size.most, size.scored});
    notes_replace(g, database, to, (struct size){sure ? size.counted : 0, size.most, size.scored});
}

/* MOVE adds no memory: the key ends up in one database or in the other. */
uint64_t growth_move(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    note_moved(g, argv[1], target_of(g, argv, argc), argv[1], false);
    return 0;
}

/* The value takes no further memory: it moves to the other name. */
uint64_t growth_rename(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    note_moved(g, argv[1], g->database, argv[2], !arg_is(argv[0], "RENAMENX"));
    return argv[2].iov_len;
}

uint64_t growth_restore(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    struct rdb_reader reader = {
        .at = argv[3].iov_base, .left = argv[3].iov_len, .version = rdb_payload_version(argv[3])};
    uint64_t number, bytes = 0;
    (void)argc;
    const struct rdb_type *type = rdb_take_number(&reader, 1, &number) ? rdb_type_of((unsigned)number, &reader) : NULL;
    if (type != NULL) {
        /* A malformed value takes memory up to the damage. */
        (void)rdb_value_skip(&reader, type, &bytes);
    }
    if (type != NULL && rdb_type_kind(type) == RDB_JSON) {
        return KEYSPACE_DEADLINE_BYTES + growth_add_rough(g, argv[1], bytes);
    }
    notes_replace(g, g->database, argv[1], without_scores(bytes, bytes));
    return KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES + argv[1].iov_len + bytes;
}

uint64_t growth_swapdb(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argv;
    (void)argc;
    g->swapping = g->entry;
    return 0;
}

/* A HyperLogLog may get its full length. */
uint64_t growth_hyperloglog(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    notes_set(g, argv[1], HLL_DENSE_BYTES);
    return KEYSPACE_KEY_BYTES + argv[1].iov_len + HLL_DENSE_BYTES;
}

uint64_t growth_hyperloglog_debug(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    return growth_hyperloglog(g, argv + 1, argc - 1);
}

/* BITOP: argv[2] gets a string as long as the longest from argv[3] on. */
uint64_t growth_longest(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t bytes = 0;
    for (unsigned i = 3; i < argc; i++) {
        bytes = larger(bytes, notes_size_of(g, argv[i]).most);
    }
    notes_set(g, argv[2], bytes);
    return KEYSPACE_KEY_BYTES + argv[2].iov_len + bytes;
}

/* An element moves from argv[1] to argv[2]: the total already counts its bytes, but argv[2]'s size does not. */
uint64_t growth_element(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    if (!arg_equal(argv[1], argv[2])) {
        notes_add(g, argv[2], notes_size_of(g, argv[1]).most);
    }
    return KEYSPACE_KEY_BYTES + argv[2].iov_len + KEYSPACE_ELEMENT_BYTES_MAX;
}

/* argv[1] gets what is made of the keys from argv[2] on: at most all of their elements. */
uint64_t growth_union(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t bytes = 0;
    for (unsigned i = 2; i < argc; i++) {
        bytes = sum(bytes, notes_size_of(g, argv[i]).most);
    }
    notes_set(g, argv[1], bytes);
    return KEYSPACE_KEY_BYTES + argv[1].iov_len + bytes;
}

/* An upper bound of the collection's elements once all earlier writes are applied. The bytes that those may add are
 * counted as elements of one byte. */
static uint64_t elements_of(const struct store_growth *g, struct iovec name)
{
    const struct key *key = keyspace_find_header(g->store, g->database, name);
    const uint64_t most = notes_size_of(g, name).most;
    struct value value;
    if (key == NULL || key_type(key) == KEYSPACE_STRING || keyspace_is_changing(g->store, key) || key_is_cold(key)) {
        return most;
    }
    value_open(&value, key, key_type(key));
    const uint64_t bytes = keyspace_value_bytes(g->store, key);
    return value.count + (most > bytes ? most - bytes : 0);
}

/* Bounds what SORT stores for a collection of `most` bytes. GET # yields the elements themselves, and other patterns
 * without a star yield nothing. */
static uint64_t sorted_bytes(const struct iovec *argv, unsigned argc, uint64_t most)
{
    unsigned at = 2;
    uint64_t gets = 0;
    enum sort_pattern kind;
    struct iovec pattern;
    while ((kind = sort_options_pattern(argv, argc, &at, &pattern)) != SORT_NO_PATTERN) {
        if (kind == SORT_GET && sort_pattern_names_keys(pattern)) {
            return SORT_STORED_BYTES_MAX;
        }
        gets += kind == SORT_GET;
    }
    const uint64_t bytes = gets > 1 ? gets * most : most;
    return gets > 0 && bytes > SORT_STORED_BYTES_MAX ? SORT_STORED_BYTES_MAX : bytes;
}

/* SORT needs memory for what it compares only while it runs, but on every replica. */
uint64_t growth_sort(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const unsigned to = store_command_stored_key(argv, argc, 2);
    if (to == 0) {
        return 0;
    }
    const uint64_t bytes = sorted_bytes(argv, argc, notes_size_of(g, argv[1]).most);
    notes_set(g, argv[to], bytes);
    const uint64_t elements = elements_of(g, argv[1]);
    return KEYSPACE_KEY_BYTES + argv[to].iov_len + bytes +
           SORT_ELEMENT_BYTES * (elements < SORT_ELEMENTS_MAX ? elements : SORT_ELEMENTS_MAX);
}

/* As growth_union, for sorted sets: elements that have scores already don't grow. */
uint64_t growth_scores(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t bytes = 0;
    for (unsigned i = 2; i < argc; i++) {
        bytes = sum(bytes, notes_size_of(g, argv[i]).scored);
    }
    notes_set_size(g, g->database, argv[1], (struct size){bytes, bytes, bytes});
    return KEYSPACE_KEY_BYTES + argv[1].iov_len + bytes;
}

uint64_t growth_search(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    return growth_scores(g, argv, 3);
}

uint64_t growth_radius(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const unsigned to = store_command_stored_key(argv, argc, 5);
    const struct iovec keys[] = {{0}, argv[to], argv[1]};
    return to > 0 ? growth_scores(g, keys, 3) : 0;
}

/* As growth_union, if the result has no element that is not in argv[2]. */
uint64_t growth_result(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    return growth_union(g, argv, 3);
}

uint64_t growth_real(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    notes_set(g, argv[1], NUMBER_TEXT_BYTES_MAX);
    return KEYSPACE_KEY_BYTES + argv[1].iov_len + NUMBER_TEXT_BYTES_MAX;
}

uint64_t growth_increx(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    return growth_real(g, argv, argc) + KEYSPACE_DEADLINE_BYTES;
}

uint64_t growth_field_real(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const uint64_t more = argv[2].iov_len + NUMBER_TEXT_BYTES_MAX + KEYSPACE_ELEMENT_BYTES_MAX;
    (void)argc;
    notes_add(g, argv[1], more);
    return KEYSPACE_KEY_BYTES + argv[1].iov_len + more;
}

uint64_t growth_fields(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t more = 0;
    for (unsigned i = 2; i < argc; i++) {
        more += argv[i].iov_len + sizeof(uint64_t) + KEYSPACE_ELEMENT_BYTES_MAX;
    }
    notes_add(g, argv[1], more);
    return KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES + argv[1].iov_len + more;
}

static uint64_t noted_of(const struct store_growth *g, unsigned what, struct iovec stream)
{
    return notes_get(g, what, stream).most;
}

/* What pending writes may have done to a stream's consumer groups. If the note was dropped, assumes the worst. */
static uint64_t groups_of(const struct store_growth *g, struct iovec stream)
{
    return notes_may_be_lost(g, OF_GROUPS, stream) ? STREAM_REPLACED : noted_of(g, OF_GROUPS, stream);
}

/* Bounds the growth by a new group or consumer, whose name may be stored twice, and by `n_pending` pending entries. */
static uint64_t grow_group(struct store_growth *g, struct iovec stream, struct iovec name, uint64_t n_pending)
{
    const uint64_t bytes = STREAM_GROUP_BYTES_MAX + 2 * name.iov_len + n_pending * STREAM_PENDING_BYTES_MAX;
    const uint64_t pending = noted_of(g, OF_PENDING, stream);
    notes_add(g, stream, bytes);
    notes_put(g, OF_PENDING + g->database, stream, (struct size){.most = pending + bytes});
    return bytes;
}

uint64_t growth_group(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    if (argc < 4) {
        return 0;
    }
    const struct iovec name = argc > 4 && argv[4].iov_len > argv[3].iov_len ? argv[4] : argv[3];
    notes_put(g, OF_GROUPS + g->database, argv[2],
              (struct size){.most = larger(noted_of(g, OF_GROUPS, argv[2]), GROUP_MOVED)});
    return KEYSPACE_KEY_BYTES + argv[2].iov_len + grow_group(g, argv[2], name, 0);
}

/* With FORCE, each id may become a pending entry. */
uint64_t growth_claim(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    return grow_group(g, argv[1], argv[3], argc - 5);
}

/* Bounds the growth from delivering up to `n` pending entries again, which may give each a sequence number. Returns it
 * as the equivalent number of new pending entries, whose size includes a sequence number. */
static uint64_t redelivery_growth(const struct store_growth *g, struct iovec name, struct iovec group, uint64_t n)
{
    const struct key *key = g->swapping <= g->settled ? keyspace_find_header(g->store, g->database, name) : NULL;
    const bool is_known = key != NULL && key_type(key) == KEYSPACE_STREAM && groups_of(g, name) != STREAM_REPLACED;
    const uint64_t unknown = larger(is_known ? 0 : notes_size_of(g, name).most, STORE_GROWTH_PLAIN_BYTES);
    const uint64_t pending =
        (is_known ? stream_pending_for(key, group) : 0) + unknown / (STREAM_PENDING_BYTES_MAX - STREAM_SEQUENCE_BYTES);
    return (pending < n ? pending : n) * STREAM_SEQUENCE_BYTES / STREAM_PENDING_BYTES_MAX + 1;
}

uint64_t growth_autoclaim(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    int64_t most = STREAM_AUTOCLAIM_COUNT, count;
    for (unsigned i = 7; i < argc; i++) {
        most = arg_integer(argv[i], &count) && count > most ? count : most;
    }
    return grow_group(g, argv[1], argv[3], redelivery_growth(g, argv[1], argv[2], (uint64_t)most));
}

uint64_t growth_producers(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const uint64_t bytes = STREAM_RECORD_BYTES_MAX + (argc > 3 ? argv[2].iov_len + 2 * argv[3].iov_len : 0);
    notes_add(g, argv[1], bytes);
    return bytes;
}

/* Bounds the entries that the consumer group has yet to deliver once all earlier writes are applied. */
static uint64_t entries_for(const struct store_growth *g, struct iovec name, struct iovec group)
{
    const uint64_t most = notes_size_of(g, name).most, pending = noted_of(g, OF_PENDING, name);
    const struct key *key = g->swapping <= g->settled ? keyspace_find_header(g->store, g->database, name) : NULL;
    const uint64_t groups = groups_of(g, name);
    if (key == NULL || key_type(key) != KEYSPACE_STREAM || groups == STREAM_REPLACED) {
        return most / STREAM_ENTRY_BYTES_MIN;
    }
    const uint64_t known = key_value_bytes(key) + pending;
    const uint64_t more = larger(most > known ? most - known : 0, STORE_GROWTH_PLAIN_BYTES);
    return stream_entries_for(key, groups == GROUP_MOVED ? NULL : &group) + more / STREAM_ENTRY_BYTES_MIN;
}

/* XREADGROUP: each new entry that it delivers becomes a pending one. */
uint64_t growth_deliver(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    unsigned n;
    uint64_t bytes = 0, most = STREAM_READ_ENTRIES_MAX;
    int64_t count;
    bool claims = false;
    struct iovec group = {0}, consumer = {0};
    const unsigned keys = store_command_streams(argv, argc, &n);
    for (unsigned i = 1; i + 2 < keys; i++) {
        if (arg_is(argv[i], "GROUP")) {
            group = argv[i + 1];
            consumer = argv[i + 2];
            i += 2;
        } else if (arg_is(argv[i], "COUNT") && arg_integer(argv[i + 1], &count)) {
            most = count > 0 && (uint64_t)count < STREAM_READ_ENTRIES_MAX ? (uint64_t)count : STREAM_READ_ENTRIES_MAX;
        } else if (arg_is(argv[i], "CLAIM")) {
            claims = true;
        }
    }
    for (unsigned i = keys; i < keys + n; i++) {
        const bool wants_new = arg_is(argv[i + n], ">");
        const uint64_t entries = wants_new ? entries_for(g, argv[i], group) : 0;
        const uint64_t turns = claims || !wants_new ? redelivery_growth(g, argv[i], group, most) : 0;
        bytes += grow_group(g, argv[i], consumer, (entries < most ? entries : most) + turns);
    }
    return bytes;
}

/* The stream may be new. The iid of IDMP is kept twice. */
uint64_t growth_entry(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const unsigned idmp = stream_addition_layout(argv, argc).idmp;
    uint64_t bytes = STREAM_GROUP_BYTES_MAX;
    for (unsigned i = 1; i < argc; i++) {
        bytes += argv[i].iov_len + KEYSPACE_ELEMENT_BYTES_MAX;
    }
    bytes += idmp > 0 ? STREAM_RECORD_BYTES_MAX + 2 * STREAM_IID_BYTES + argv[idmp + 2].iov_len : 0;
    if (bytes > STORE_GROWTH_PLAIN_BYTES) {
        notes_add(g, argv[1], bytes);
    }
    return bytes + KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES;
}

uint64_t growth_pairs(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t bytes = 0;
    for (unsigned i = 1; i + 1 < argc; i += 2) {
        if (argv[i + 1].iov_len > STORE_GROWTH_PLAIN_BYTES) {
            notes_set(g, argv[i], argv[i + 1].iov_len);
        }
        bytes += KEYSPACE_KEY_BYTES + argv[i].iov_len + argv[i + 1].iov_len;
    }
    return bytes;
}

uint64_t growth_counted_pairs(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    return growth_pairs(g, argv + 1, argc - 1) + (uint64_t)(argc / 2) * KEYSPACE_DEADLINE_BYTES;
}

/* The bound for a command without a `growth` function: all its arguments may go into one key, replacing a string or
 * becoming further elements of a collection. */
static uint64_t growth_plain(struct store_growth *g, const struct store_command *command, const struct iovec *argv,
                             unsigned argc)
{
    const bool adds = (command->categories & CATEGORY_STRING) == 0;
    uint64_t bytes = NUMBER_INTEGER_BYTES_MAX;
    for (unsigned i = 1; i < argc; i++) {
        bytes += argv[i].iov_len + (adds ? KEYSPACE_ELEMENT_BYTES_MAX : 0);
    }
    if (bytes > STORE_GROWTH_PLAIN_BYTES && adds) {
        notes_add(g, argv[1], bytes);
    } else if (bytes > STORE_GROWTH_PLAIN_BYTES) {
        notes_set(g, argv[1], bytes);
    }
    return bytes + KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES;
}

static uint64_t growth_of(struct store_growth *g, const struct store_command *command, const struct iovec *argv,
                          unsigned argc)
{
    const uint64_t bytes = command->growth != NULL                   ? command->growth(g, argv, argc)
                           : (command->flags & COMMAND_DENYOOM) != 0 ? growth_plain(g, command, argv, argc)
                                                                     : 0;
    const struct store_request request = {.command = command, .argv = argv, .argc = argc};
    if (bytes > 0 && store_has_indexes(g->store)) {
        const bool moves = command->growth == growth_rename || command->growth == growth_move;
        return sum(bytes, search_growth(g->store, &request, moves ? notes_size_of(g, argv[1]).most : bytes));
    }
    return sum(bytes, merge_growth(g->store, &request, bytes));
}

/* --- Guards ------------------------------------------------------------------------------------------------------- */

static void note_access(void *ctx, struct iovec key, unsigned use)
{
    bool *accesses = ctx;
    (void)key;
    *accesses = *accesses || (use & KEY_ACCESS) != 0;
}

/* INCREX BYFLOAT replies two long numbers. */
#define NUMBERS_BYTES_MAX (2u * NUMBER_TEXT_BYTES_MAX + IDMP_RECORD_BYTES_MAX)

/* The popped element's memory passes to the idempotency record, so no later write may count on it being freed. */
static void note_taken(void *ctx, struct iovec key, unsigned use)
{
    struct store_growth *g = ctx;
    const struct size size = notes_size_of(g, key);
    (void)use;
    if (size.counted > STORE_GROWTH_PLAIN_BYTES) {
        notes_change(g, g->database, key, size, (struct size){0, size.most, size.scored});
    }
}

/* Bounds the idempotency record of a pop. The popped element only moves into it, but the key's name may be added. */
static uint64_t taken_bytes(struct store_growth *g, const struct store_command *command, const struct iovec *argv,
                            unsigned argc)
{
    uint64_t name = 0;
    for (unsigned i = 1; i < argc; i++) {
        name = larger(name, argv[i].iov_len);
    }
    (void)store_command_keys(command, argv, argc, note_taken, g);
    return IDMP_RECORD_BYTES_MAX + name;
}

static bool accesses_key(const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    bool accesses = false;
    (void)store_command_keys(command, argv, argc, note_access, &accesses);
    return accesses;
}

/* A bound of the stored reply of a command that is wrapped in IDMP. */
static uint64_t reply_bytes(struct store_growth *g, const struct store_command *command, const struct iovec *argv,
                            unsigned argc)
{
    const enum store_reply_size size = command != NULL ? command->reply_size : REPLY_SIZE_ANY;
    if (size == REPLY_SIZE_NUMBERS) {
        return NUMBERS_BYTES_MAX;
    }
    if (size == REPLY_SIZE_NUMBER || (command != NULL && !accesses_key(command, argv, argc))) {
        return IDMP_RECORD_BYTES_MAX;
    }
    if (size == REPLY_SIZE_TAKEN && (argc == 2 || (command->flags & COMMAND_BLOCKING) != 0)) {
        return taken_bytes(g, command, argv, argc);
    }
    if (size == REPLY_SIZE_VALUE) {
        const uint64_t bytes = sum(IDMP_RECORD_BYTES_MAX, notes_size_of(g, argv[1]).most);
        return bytes < IDMP_RECORD_REPLY_MAX ? bytes : IDMP_RECORD_REPLY_MAX;
    }
    return IDMP_RECORD_REPLY_MAX;
}

uint64_t growth_guarded(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    struct guard guard;
    unsigned at;
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    if (guard_read(&guard, argv, argc, g->database, &at) != NULL) {
        return 0;
    }
    if (at == argc) { /* no wrapped command: the guard applies to the transaction that it begins */
        g->has_idmp = g->has_idmp || guard.has_idmp;
        return guard.has_idmp ? IDMP_RECORD_BYTES_MAX : 0;
    }
    command = store_command_guarded(command, &argv, &argc);
    const uint64_t receipt = guard.has_idmp ? IDMP_RECORD_BYTES_MAX + reply_bytes(g, command, argv, argc) : 0;
    const bool grows = command != NULL && (command->flags & COMMAND_GUARD) == 0;
    return receipt + (grows ? growth_of(g, command, argv, argc) : 0);
}

/* --- Interface ---------------------------------------------------------------------------------------------------- */

uint64_t store_growth_bound(struct store_growth *g, const struct store_request *request, uint64_t entry)
{
    uint64_t bytes = 0, replies = 0;
    notes_begin(g);
    g->entry = entry;
    g->database = request->database;
    g->has_idmp = g->is_rough = g->uses_indexes = false;
    if (request->command != NULL) {
        return growth_of(g, request->command, request->argv, request->argc);
    }
    for (unsigned i = 0; i < request->n_commands; i++) {
        const struct store_queued *queued = &request->commands[i];
        const struct store_command *command = store_command_find(queued->argv[0].iov_base, queued->argv[0].iov_len);
        g->database = queued->database;
        g->uses_indexes = g->uses_indexes || (command != NULL && (command->categories & CATEGORY_SEARCH) != 0);
        if (g->has_idmp) {
            replies = sum(replies, reply_bytes(g, command, queued->argv, queued->argc));
        }
        bytes = sum(bytes, command != NULL ? growth_of(g, command, queued->argv, queued->argc) : 0);
    }
    return sum(bytes, replies < IDMP_RECORD_REPLY_MAX ? replies : IDMP_RECORD_REPLY_MAX); /* longer ones are not kept */
}

bool store_growth_is_rough(const struct store_growth *g)
{
    return g->is_rough && !g->uses_indexes; /* speculative execution has no indexes, so it can't measure this */
}

uint64_t store_growth_worst(struct store_growth *g, const struct store_request *request, uint64_t entry)
{
    g->knows_no_values = true;
    const uint64_t bytes = store_growth_bound(g, request, entry);
    g->knows_no_values = false;
    store_growth_refused(g);
    return bytes;
}

void store_growth_applied(struct store_growth *g, uint64_t entry)
{
    g->settled = larger(g->settled, entry);
}

bool store_growth_relies_on_values(const struct store_growth *g)
{
    return g->relying > g->settled;
}

struct store_growth *store_growth_new(const struct store *store)
{
    struct store_growth *g = calloc(1, sizeof *g);
    if (g != NULL) {
        g->store = store;
    }
    return g;
}

void store_growth_free(struct store_growth *g)
{
    free(g);
}
