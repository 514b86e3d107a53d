#include "store/commands/growth.h"

#include "base/number.h"
#include "store/commands/number.h"
#include "store/commands/streams/add.h"
#include "store/commands/streams/read.h"
#include "store/commands/strings/bits.h"
#include "store/database_rules.h"
#include "store/guards/idmp_record.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/rdb.h"
#include "store/search/hooks.h"
#include "store/tier.h"
#include "store/tier/stub.h"
#include "store/value/bloom/bloom.h"
#include "store/value/compressed.h"
#include "store/value/hll.h"
#include "store/value/stream/stream_group.h"
#include "store/value/stream/stream_producer.h"

/* What a sorted set's member, or a hash field's deadline, usually takes in the second tree of a large collection. */
#define SECOND_ELEMENT_BYTES 16u

uint64_t store_resident_memory(const struct store *store, bool is_tiered)
{
    return saturating_sub(store_charged_memory(store), is_tiered ? store_spillable_memory(store) : 0) +
           store->derived_bytes;
}

/* The most memory that loading one cold value takes. */
static uint64_t value_bytes_max(const struct store *store)
{
    return store->wide_bytes > 0 ? STUB_STRING_BYTES_MAX : STUB_EXTENT_BYTES_MAX;
}

/* Returns the key, or NULL if it is absent or nothing is known about it. */
static const struct key *known_key(const struct store_growth *g, struct iovec name)
{
    return g->is_next ? keyspace_find_header(g->store, g->database, name) : NULL;
}

static uint64_t argument_bytes(const struct iovec *argv, unsigned argc)
{
    uint64_t bytes = 0;
    for (unsigned i = 1; i < argc; i++) {
        bytes += argv[i].iov_len + KEYSPACE_ELEMENT_BYTES_MAX;
    }
    return bytes;
}

uint64_t growth_unbounded(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argv, (void)argc;
    g->is_unbounded = true;
    return KEYSPACE_KEY_BYTES;
}

/* --- Strings ------------------------------------------------------------------------------------------------------ */

/* Bounds the growth of an edited string. An edit expands a compressed string, and pads a short one up to `offset`. A
 * string that gets too long can no longer be spilled. */
static uint64_t edit_string(struct store_growth *g, struct iovec name, uint64_t offset, uint64_t len)
{
    const struct key *key = known_key(g, name);
    const uint64_t loose = g->loose_bytes;
    if (key != NULL) {
        const uint64_t end = max_u64(offset, key_value_bytes(key));
        g->loose_bytes += saturating_sub(end, key_stored_bytes(key));
        g->resident_bytes +=
            g->is_tiered && end + len + g->bytes + g->loose_bytes > STUB_EXTENT_BYTES_MAX ? stub_saving(key) : 0;
    } else {
        const bool expands = !g->is_next && (g->compresses || g->store->compressed.n_keys > 0);
        g->loose_bytes += max_u64(offset, expands ? COMPRESSED_PLAIN_MAX : 0);
    }
    g->known_bytes += g->loose_bytes - loose;
    return KEYSPACE_KEY_BYTES + name.iov_len + len;
}

uint64_t growth_append(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    g->resident_bytes += g->is_tiered && !g->is_next ? STUB_EXTENT_BYTES_MAX : 0;
    return edit_string(g, argv[1], 0, argv[2].iov_len);
}

uint64_t growth_setrange(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    int64_t offset = 0;
    (void)argc;
    if (!arg_integer(argv[2], &offset) || offset < 0 || offset > (int64_t)STORE_VALUE_BYTES_MAX ||
        argv[3].iov_len == 0) {
        return 0; /* changes nothing */
    }
    return edit_string(g, argv[1], (uint64_t)offset, argv[3].iov_len);
}

uint64_t growth_setbit(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t offset;
    (void)argc;
    return bits_offset_parse(argv[2], 1, false, &offset) ? edit_string(g, argv[1], offset / 8, 1) : 0;
}

uint64_t growth_bitfield(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t end = 0, offset;
    for (unsigned i = 3; i < argc; i++) {
        bool has_sign;
        unsigned width;
        if (bits_type_parse(argv[i - 1], &has_sign, &width) && bits_offset_parse(argv[i], width, true, &offset)) {
            end = max_u64(end, (offset + width + 7) / 8);
        }
    }
    return edit_string(g, argv[1], end, 0);
}

uint64_t growth_pairs(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)g;
    return argument_bytes(argv, argc) + (uint64_t)(argc / 2) * (KEYSPACE_KEY_BYTES - 2 * KEYSPACE_ELEMENT_BYTES_MAX);
}

/* MSETEX has pairs from argv[2] on, which may get deadlines. */
uint64_t growth_counted_pairs(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    return growth_pairs(g, argv + 1, argc - 1) + (uint64_t)(argc / 2) * KEYSPACE_DEADLINE_BYTES;
}

uint64_t growth_real(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)g, (void)argc;
    return KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES + argv[1].iov_len + NUMBER_TEXT_BYTES_MAX;
}

uint64_t growth_hyperloglog(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)g, (void)argc;
    return KEYSPACE_KEY_BYTES + argv[1].iov_len + HLL_DENSE_BYTES;
}

/* PFMERGE has all its sources in memory at once. */
uint64_t growth_hyperloglog_merge(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    g->resident_bytes += g->is_tiered ? (uint64_t)argc * HLL_DENSE_BYTES : 0;
    return growth_hyperloglog(g, argv, argc);
}

/* --- Keys and collections ----------------------------------------------------------------------------------------- */

/* MOVE and SWAPDB add nothing. After them, the present lengths of keys say nothing about the later commands. */
uint64_t growth_move(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argv, (void)argc;
    g->is_next = false;
    return 0;
}

uint64_t growth_rename(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    g->resident_bytes += g->is_tiered && argv[2].iov_len > STUB_NAME_BYTES_MAX ? value_bytes_max(g->store) : 0;
    const uint64_t bytes = growth_move(g, argv, argc) + argv[2].iov_len;
    growth_may_pin(g, argv[1]); /* for later writes, which don't find the value under its new name yet */
    return bytes;
}

/* RESTORE's payload may be compressed. A malformed one also takes memory, until the parser reaches the damage. */
uint64_t growth_restore(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    struct rdb_reader reader = {
        .at = argv[3].iov_base, .left = argv[3].iov_len, .version = rdb_payload_version(argv[3])};
    uint64_t number, bytes = 0;
    (void)argc;
    const struct rdb_type *type = rdb_take_number(&reader, 1, &number) ? rdb_type_of((unsigned)number, &reader) : NULL;
    if (type != NULL) {
        (void)rdb_value_skip(&reader, type, &bytes);
    }
    g->loose_bytes += saturating_sub(bytes, argv[3].iov_len);
    g->known_bytes += saturating_sub(bytes, argv[3].iov_len);
    g->resident_bytes += bytes;
    return KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES + argv[1].iov_len + min_u64(bytes, argv[3].iov_len);
}

void growth_may_pin(struct store_growth *g, struct iovec name)
{
    if (!g->is_tiered) {
        return;
    }
    /* An earlier write may bring the key from another database. */
    const unsigned databases = g->is_next ? 1u << g->database : g->store->wide_bytes > 0 ? STORE_ALL_DATABASES : 0;
    uint64_t saving = 0;
    for (unsigned left = databases; left != 0; left &= left - 1) {
        const struct key *key = keyspace_find_header(g->store, (unsigned)__builtin_ctz(left), name);
        saving = max_u64(saving, key != NULL ? stub_saving(key) : 0);
    }
    /* After other writes, the present size is only a hint. Values that this test misses become oversized
     * (tier/stub.h). */
    g->resident_bytes += g->is_next || saving + g->bytes > STUB_COLLECTION_BYTES_MAX / 8 * 7 ? saving : 0;
    g->resident_bytes += g->is_next ? 0 : VALUE_SMALL_BYTES;
}

/* Counts the second tree that a collection gets when it becomes large. That tree also holds the existing elements. */
static void may_index(struct store_growth *g, uint64_t n)
{
    g->resident_bytes += (VALUE_SMALL_ELEMENTS + n) * SECOND_ELEMENT_BYTES;
}

/* An element moves from argv[1] to argv[2], perhaps from a value that could be spilled. */
uint64_t growth_element(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    growth_may_pin(g, argv[1]);
    growth_may_pin(g, argv[2]);
    g->resident_bytes += g->is_tiered && !g->is_next && g->store->wide_bytes > 0 ? 2 * STUB_COLLECTION_BYTES_MAX : 0;
    return KEYSPACE_KEY_BYTES + argv[2].iov_len + KEYSPACE_ELEMENT_BYTES_MAX;
}

uint64_t growth_field_real(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    growth_may_pin(g, argv[1]);
    return KEYSPACE_KEY_BYTES + argument_bytes(argv, argc) + NUMBER_TEXT_BYTES_MAX;
}

/* Hash fields may get deadlines. */
uint64_t growth_fields(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    growth_may_pin(g, argv[1]);
    may_index(g, argc);
    return KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES + argument_bytes(argv, argc) + argc * sizeof(uint64_t);
}

/* Each bit of an item may need a new page. */
uint64_t growth_bloom(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    g->loose_bytes += sizeof(struct bloom_header) + (uint64_t)(argc - 2) * BLOOM_HASHES_MAX * BLOOM_PAGE_COST;
    return KEYSPACE_KEY_BYTES + argv[1].iov_len;
}

uint64_t growth_bloom_chunk(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)g, (void)argc;
    return KEYSPACE_KEY_BYTES + argv[1].iov_len + bloom_bits_cost(argv[3].iov_len);
}

/* --- Streams ------------------------------------------------------------------------------------------------------ */

/* The name of a new group or consumer may be stored twice. */
static uint64_t member_bytes(struct iovec name)
{
    return STREAM_GROUP_BYTES_MAX + 2 * name.iov_len;
}

uint64_t growth_group(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)g;
    if (argc < 5 || arg_is(argv[1], "DELCONSUMER")) { /* DESTROY has fewer arguments */
        return 0;
    }
    return KEYSPACE_KEY_BYTES + argv[2].iov_len + max_u64(member_bytes(argv[3]), member_bytes(argv[4]));
}

/* With FORCE, each id may become a pending entry. */
uint64_t growth_claim(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)g;
    return member_bytes(argv[3]) + (uint64_t)(argc - 5) * STREAM_PENDING_BYTES_MAX;
}

/* A pending entry that is delivered again may get a sequence number. */
uint64_t growth_autoclaim(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    int64_t most = STREAM_AUTOCLAIM_COUNT, count;
    for (unsigned i = 7; i < argc; i++) {
        most = arg_integer(argv[i], &count) && count > most ? count : most;
    }
    g->loose_bytes += min_u64((uint64_t)most, UINT32_MAX) * STREAM_SEQUENCE_BYTES;
    return member_bytes(argv[3]);
}

uint64_t growth_producers(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)g;
    return STREAM_RECORD_BYTES_MAX + (argc > 3 ? argv[2].iov_len + 2 * argv[3].iov_len : 0);
}

/* Each entry that XREADGROUP delivers may become a pending one. */
uint64_t growth_deliver(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    unsigned n;
    uint64_t most = STREAM_READ_ENTRIES_MAX;
    int64_t count;
    struct iovec consumer = {0};
    const unsigned keys = store_command_streams(argv, argc, &n);
    for (unsigned i = 1; i + 2 < keys; i++) {
        if (arg_is(argv[i], "GROUP")) {
            consumer = argv[i + 2];
            i += 2;
        } else if (arg_is(argv[i], "COUNT") && arg_integer(argv[i + 1], &count)) {
            most = count > 0 ? min_u64((uint64_t)count, STREAM_READ_ENTRIES_MAX) : STREAM_READ_ENTRIES_MAX;
        }
    }
    g->loose_bytes += min_u64(n * most, STREAM_READ_ENTRIES_MAX) * STREAM_PENDING_BYTES_MAX;
    return n * member_bytes(consumer);
}

/* XADD may create the stream. The iid of IDMP is kept twice. */
uint64_t growth_entry(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const unsigned idmp = stream_addition_layout(argv, argc).idmp;
    (void)g;
    return KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES + STREAM_GROUP_BYTES_MAX + argument_bytes(argv, argc) +
           (idmp > 0 ? STREAM_RECORD_BYTES_MAX + 2 * STREAM_IID_BYTES + argv[idmp + 2].iov_len : 0);
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

bool growth_reads_many(const struct store *store, const struct store_request *r)
{
    return (r->command->flags & (COMMAND_READ | COMMAND_IGNORES_VALUES)) == COMMAND_READ &&
           r->command->keys[0].last != r->command->keys[0].first &&
           r->argc > max_u64(2, STORE_GROWTH_WORKING_BYTES / value_bytes_max(store));
}

/* All arguments of a plain command may go into one key, as a string or as further elements of a collection. */
static uint64_t growth_plain(struct store_growth *g, const struct store_request *r)
{
    if ((r->command->flags & COMMAND_DENYOOM) == 0) {
        g->resident_bytes += g->is_tiered && growth_reads_many(g->store, r) ? r->argc * value_bytes_max(g->store) : 0;
        return 0;
    }
    if ((r->command->categories & CATEGORY_STRING) == 0) {
        growth_may_pin(g, r->argv[1]);
    }
    if ((r->command->categories & (CATEGORY_SORTEDSET | CATEGORY_GEO)) != 0) {
        may_index(g, r->argc / 2);
    }
    return KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES + NUMBER_INTEGER_BYTES_MAX + argument_bytes(r->argv, r->argc);
}

static uint64_t growth_of(struct store_growth *g, const struct store_request *r)
{
    const uint64_t loose = g->loose_bytes;
    const uint64_t bytes = r->command->growth != NULL ? r->command->growth(g, r->argv, r->argc) : growth_plain(g, r);
    /* A value that outgrows what can be spilled has got at least half of its bytes from writes in flight (stub.h). */
    g->resident_bytes += g->is_tiered && g->store->wide_bytes > 0 ? bytes : 0;
    if (g->store->merge != NULL) {
        g->loose_bytes += merge_growth(g->store, r, g->loose_bytes - loose);
        return bytes + merge_growth(g->store, r, bytes);
    }
    if (g->store->local.search == NULL) {
        return bytes;
    }
    const bool moves = r->command->growth == growth_rename || r->command->growth == growth_move;
    const uint64_t indexed = moves ? STORE_VALUE_BYTES_MAX : bytes + g->loose_bytes - loose;
    g->loose_bytes += search_growth(g->store, r, indexed);
    return bytes;
}

static void note_access_cb(void *accesses, struct iovec key, unsigned use)
{
    (void)key;
    *(bool *)accesses = *(bool *)accesses || (use & KEY_ACCESS) != 0;
}

/* Bounds the stored reply of a command that is wrapped in IDMP. INCREX BYFLOAT replies two long numbers. */
static uint64_t reply_bytes(const struct store_request *r)
{
    bool accesses = false;
    if (r->command->reply_size == REPLY_SIZE_NUMBERS) {
        return 2u * NUMBER_TEXT_BYTES_MAX + IDMP_RECORD_BYTES_MAX;
    }
    (void)store_command_keys(r->command, r->argv, r->argc, note_access_cb, &accesses);
    const bool is_short = !accesses && r->argc < IDMP_RECORD_BYTES_MAX / NUMBER_INTEGER_BYTES_MAX;
    return is_short || r->command->reply_size == REPLY_SIZE_NUMBER ? IDMP_RECORD_BYTES_MAX : IDMP_RECORD_REPLY_MAX;
}

/* Every replica executes a read whose reply IDMP keeps, and can't give it up. Only a fast one surely needs little
 * working memory. */
static bool may_need_memory(const struct store_request *r)
{
    return (r->command->flags & COMMAND_FAST) == 0 && guard_changes_nothing(r->command, r->argv, r->argc);
}

uint64_t growth_guarded(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    struct store_request r = {.argv = argv, .argc = argc};
    struct guard guard;
    unsigned at;
    if (guard_read(&guard, argv, argc, g->database, &at) != NULL) {
        return 0;
    }
    const uint64_t record = guard.has_idmp ? IDMP_RECORD_BYTES_MAX : 0;
    r.command = store_command_guarded(store_command_find(argv[0].iov_base, argv[0].iov_len), &r.argv, &r.argc);
    if (r.command == NULL || (r.command->flags & COMMAND_GUARD) != 0) {
        g->has_idmp = g->has_idmp || guard.has_idmp; /* the guard applies to the transaction that it begins */
        return record;
    }
    g->loose_bytes += guard.has_idmp ? reply_bytes(&r) : 0;
    g->is_unbounded = g->is_unbounded || (guard.has_idmp && may_need_memory(&r));
    return record + growth_of(g, &r);
}

void store_growth_bound(struct store_growth *g, const struct store_request *request)
{
    uint64_t replies = 0;
    for (unsigned i = 0; i < store_request_count(request); i++) {
        const struct store_request one = store_request_at(request, i);
        if (one.command != NULL) {
            g->database = one.database;
            replies += g->has_idmp ? reply_bytes(&one) : 0;
            g->is_unbounded = g->is_unbounded || (g->has_idmp && may_need_memory(&one));
            g->bytes += growth_of(g, &one);
        }
    }
    g->loose_bytes += min_u64(replies, IDMP_RECORD_REPLY_MAX); /* longer replies are not kept */
}
