/* Applying entries: the one way in which the dataset changes. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "store/commands/call.h"
#include "store/commands/table.h"
#include "store/cut.h"
#include "store/entry/allocate.h"
#include "store/entry/prefetch.h"
#include "store/entry/checksum.h"
#include "store/entry/expansion.h"
#include "store/entry/format.h"
#include "store/guards/guarded.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/pause.h"
#include "store/keyspace/watch/watch.h"
#include "store/merge/hooks.h"
#include "store/overdue/expire.h"
#include "store/parts.h"
#include "store/prefixes.h"
#include "store/reply_discard.h"
#include "store/slots/table.h"

static void argv_reserve(struct store *store, unsigned n)
{
    if (n <= store->local.argv_capacity) {
        return;
    }
    unsigned capacity = store->local.argv_capacity == 0 ? 64 : store->local.argv_capacity;
    while (capacity < n) {
        capacity *= 2;
    }
    free(store->local.argv);
    store->local.argv = must_malloc(capacity * sizeof *store->local.argv);
    store->local.argv_capacity = capacity;
}

/* Execute a command, and call the hooks around it. */
__attribute__((always_inline)) static inline void execute(struct store_call *call,
                                                          const struct store_apply_hooks *hooks)
{
    if (hooks == NULL || hooks->executes == NULL) {
        call_execute(call);
        return;
    }
    const struct store_command *command = call->command; /* IDMP and CHECK advance `call` to the wrapped command */
    const struct iovec *argv = call->argv;
    const unsigned argc = call->argc;
    const bool is_guard = (command->flags & COMMAND_GUARD) != 0;
    hooks->executes(hooks->ctx, is_guard ? store_command_measured(command, argv, argc) : command);
    call_execute(call);
    hooks->executed(hooks->ctx, command, argv, argc);
}

__attribute__((noinline)) static void execute_read(struct store_call *call, const struct store_apply_hooks *hooks)
{
    if (pause_read_begins(call->store, call->reply)) {
        execute(call, hooks);
        pause_read_ends(call->store);
    }
}

static void apply_command(struct store *store, const uint8_t *at, unsigned level, struct store_reply *reply,
                          const struct store_apply_hooks *hooks)
{
    struct record_header header = record_header_load(at);
    const struct store_command *command = command_by_number(header.number);
    assert(command != NULL);
    assert(command->level <= level);
    if (reply == NULL && command->flags & COMMAND_READ) {
        return; /* a read in a transaction changes nothing, and nobody waits for it here */
    }
    unsigned argc = header.n + 1;
    argv_reserve(store, argc);
    struct iovec *argv = store->local.argv;
    argv[0] = (struct iovec){.iov_base = (void *)command->name, .iov_len = command->name_len};
    at += RECORD_HEADER_BYTES;
    for (unsigned i = 1; i < argc; i++) {
        at = entry_take_argument(at, &argv[i]);
    }
    struct store_call call = {
        .store = store, .command = command, .argv = argv, .argc = argc, .level = level, .reply = reply};
    database_select(store, header.database);
    if ((command->flags & COMMAND_READ) != 0) {
        execute_read(&call, hooks);
    } else {
        execute(&call, hooks);
    }
}

/* Decodes a record. The result is valid until the next call. */
static const struct store_request *read_request(struct store *store, const uint8_t *at)
{
    if (!store_request_read(&store->local.requests, at)) {
        fprintf(stderr, "store: out of memory for a request; lower maxmemory or add memory\n");
        abort();
    }
    return &store->local.requests.request;
}

/* True if the transaction begins with IDMP, CHECK or the conditions of EXEC. */
static bool is_guarded(const uint8_t *at)
{
    return record_header_load(at).n > 0 &&
           (command_by_number(record_header_load(record_commands(at)).number)->flags & COMMAND_GUARD) != 0;
}

/* Apply a transaction that is guarded by IDMP, CHECK or the conditions of EXEC. */
static void apply_guarded(struct store *store, const uint8_t *at, unsigned level, struct store_reply *reply,
                          const struct store_apply_hooks *hooks)
{
    guarded_run(store, read_request(store, at), level, reply, hooks);
    store_request_reader_trim(&store->local.requests);
}

/* Returns true if a CRDT store refuses the transaction, which it always does as a whole. */
__attribute__((noinline)) static bool is_refused(struct store *store, const uint8_t *at, struct store_reply *reply)
{
    const char *error = store_merge_refusal(store, read_request(store, at));
    store_request_reader_trim(&store->local.requests);
    if (error != NULL && reply != NULL) {
        reply->ops->error(reply, error, strlen(error));
    }
    return error != NULL;
}

static void apply_transaction(struct store *store, const uint8_t *at, unsigned level, struct store_reply *reply,
                              const struct store_apply_hooks *hooks)
{
    struct record_header header = record_header_load(at);
    uint32_t n_watches = entry_load32(at + RECORD_HEADER_BYTES);
    if (store->merge != NULL && is_refused(store, at, reply)) {
        return;
    }
    if (is_guarded(at)) {
        apply_guarded(store, at, level, reply, hooks);
        return;
    }
    at += TRANSACTION_HEADER_BYTES;
    bool unchanged = true;
    for (uint32_t i = 0; i < n_watches; i++) {
        const uint64_t word = entry_load64(at);
        struct store_watch watch = {.revision = word & (((uint64_t)1 << WATCH_DATABASE_SHIFT) - 1),
                                    .database = (unsigned)(word >> WATCH_DATABASE_SHIFT)};
        at = entry_take_argument(at + sizeof word, &watch.key);
        unchanged = unchanged && watch_is_unchanged(store, &watch, level);
    }
    if (!unchanged) {
        if (reply != NULL) {
            reply->ops->null_array(reply);
        }
        return;
    }
    if (reply != NULL) {
        reply->ops->aggregate(reply, STORE_ARRAY, header.n);
    }
    for (uint32_t i = 0; i < header.n; i++) {
        apply_command(store, at, level, reply, hooks);
        at += record_header_load(at).bytes;
        (void)pause_after(store, KEYSPACE_WORK_KEY);
    }
}

/* Executes the commands of a record of effects, and returns the checksum of their replies. */
static uint32_t execute_effects(struct store *store, const uint8_t *at, unsigned level, struct store_reply *reply,
                                const struct store_apply_hooks *hooks)
{
    const struct record_header header = record_header_load(at);
    const bool is_transaction = header.kind == RECORD_TRANSACTION;
    const uint32_t logged = record_checksum(at, level);
    uint32_t checksum = 0;
    if (is_transaction && logged == 0 && store->merge != NULL && is_refused(store, at, reply)) {
        return 0; /* refused, as on replicas that take these effects for a client's transaction */
    }
    if (is_transaction && reply != NULL) {
        reply->ops->aggregate(reply, STORE_ARRAY, header.n);
    }
    const uint8_t *end = at + header.bytes;
    for (at += is_transaction ? TRANSACTION_HEADER_BYTES : 0; at < end; at += record_header_load(at).bytes) {
        const struct store_command *command = command_by_number(record_header_load(at).number);
        struct reply_hash hash;
        if (logged != 0 && !checksum_counts(command) && checksum != logged) {
            store->running.has_mismatch = true; /* set now, since the idempotency record that follows depends on it */
        }
        reply_hash_init(&hash, reply);
        apply_command(store, at, level, &hash.reply, hooks);
        checksum = checksum_add(checksum, command, hash.value);
        (void)pause_after(store, KEYSPACE_WORK_KEY);
    }
    store->running.has_mismatch = store->running.has_mismatch || (logged != 0 && checksum != logged);
    return checksum;
}

/* Applies a record of effects, and verifies its checksum. Returns false and applies nothing if no checksum is known. */
__attribute__((noinline)) static bool apply_effects(struct store *store, const uint8_t *at, unsigned level,
                                                    struct store_reply *reply, const struct store_apply_hooks *hooks)
{
    uint32_t expected = record_checksum(at, level);
    if (level < LEVEL_CHECKSUMS && hooks != NULL && hooks->checksum != NULL) {
        expected = hooks->checksum(hooks->ctx);
    }
    if (expected != 0 && execute_effects(store, at, level, reply, hooks) != expected) {
        store->local.stats.mismatches++;
        if (hooks != NULL && hooks->mismatched != NULL) {
            hooks->mismatched(hooks->ctx);
        }
    }
    return expected != 0;
}

__attribute__((always_inline)) static inline void apply_record(struct store *store, const uint8_t *at, unsigned level,
                                                               struct store_reply *reply,
                                                               const struct store_apply_hooks *hooks)
{
    const bool is_transaction = record_header_load(at).kind == RECORD_TRANSACTION;
    if ((is_transaction || level < LEVEL_CHECKSUMS) && apply_effects(store, at, level, reply, hooks)) {
        return;
    }
    if (is_transaction) {
        apply_transaction(store, at, level, reply, hooks);
    } else {
        apply_command(store, at, level, reply, hooks);
    }
}

/* Returns the record with its arguments decompressed. The result is valid until the next call or end_expansion. */
static inline const uint8_t *expanded(struct store *store, const struct entry_header *entry, const uint8_t *at)
{
    if ((entry->flags & ENTRY_IS_COMPRESSED) == 0) {
        return at;
    }
    free(store->running.expansion);
    if (!expansion_new(at, &store->running.expansion)) {
        memory_exhausted(record_header_load(at).bytes);
    }
    at = store->running.expansion != NULL ? expansion_record(store->running.expansion) : at;
    store_add_work(store, record_header_load(at).bytes);
    return at;
}

static void end_expansion(struct store *store, struct expansion *outer)
{
    free(store->running.expansion);
    store->running.expansion = outer;
}

void entry_apply_records(struct store *store, const uint8_t *entry)
{
    const struct entry_header header = entry_header_load(entry);
    const uint8_t *at = entry + ENTRY_HEADER_BYTES;
    /* The running command's arguments are in one of these buffers, so the nested records get their own. */
    struct iovec *argv = store->local.argv;
    const unsigned argv_capacity = store->local.argv_capacity;
    const struct store_request_reader requests = store->local.requests;
    struct expansion *expansion = store->running.expansion;
    const uint8_t peak = store->running.peak;

    store->running.peak = header.peak;
    store->running.expansion = NULL;
    store->local.argv = NULL;
    store->local.argv_capacity = 0;
    store->local.requests = (struct store_request_reader){0};
    for (uint32_t i = 0; i < header.count; i++) {
        apply_record(store, expanded(store, &header, at), header.level, NULL, NULL);
        mutation_notify_done(store);
        database_select(store, 0);
        at += record_header_load(at).bytes;
        (void)pause_after(store, KEYSPACE_WORK_KEY);
    }
    free(store->local.argv);
    store_request_reader_fini(&store->local.requests);
    store->local.argv = argv;
    store->local.argv_capacity = argv_capacity;
    store->local.requests = requests;
    end_expansion(store, expansion);
    store->running.peak = peak;
}

/* True if this group owns all keys of the record. Only called in a group with prefixes. */
__attribute__((noinline)) static bool group_owns_record(struct store *store, const uint8_t *at,
                                                        struct store_prefix *row)
{
    struct iovec key;
    const bool here = store_is_here(store, read_request(store, at), row, &key);
    store_request_reader_trim(&store->local.requests);
    return here;
}

/* True if the slots of all the record's keys accept it. Only called in a group with slots. */
__attribute__((noinline)) static bool record_is_open(struct store *store, const uint8_t *at)
{
    const bool is_open = slots_allow(store, read_request(store, at));
    store_request_reader_trim(&store->local.requests);
    return is_open;
}

/* Expire the overdue parts of the record's keys. Logged effects are skipped: they include their own expiry ops. */
__attribute__((noinline)) static void expire_overdue_parts(struct store *store, const uint8_t *at, unsigned level)
{
    if (level >= LEVEL_OVERDUE && record_checksum(at, level) == 0) {
        overdue_expire(store, read_request(store, at));
        store_request_reader_trim(&store->local.requests);
        mutation_notify_done(store);
    }
}

static void apply_with_hooks(struct store *store, const uint8_t *at, unsigned level, unsigned i,
                             const struct store_apply_hooks *hooks)
{
    struct store_prefix row;
    if (store->prefixes.n > 0 && !group_owns_record(store, at, &row)) {
        if (hooks != NULL) {
            hooks->not_here(hooks->ctx, i, &row);
        }
        return;
    }
    if (store->slots != NULL && !record_is_open(store, at)) {
        if (hooks != NULL) {
            hooks->not_here(hooks->ctx, i, NULL);
        }
        return;
    }
    if (overdue_is_possible(store)) {
        expire_overdue_parts(store, at, level);
    }
    struct store_reply *reply = hooks != NULL && hooks->begin != NULL ? hooks->begin(hooks->ctx, i) : NULL;
    apply_record(store, at, level, reply, hooks);
    if (store->merge != NULL) {
        merge_record_end(store);
    }
    mutation_notify_done(store);
    database_select(store, 0);
    keyspace_tidy(store);
    if (hooks != NULL && hooks->end != NULL) {
        hooks->end(hooks->ctx, i);
    }
}

/* Advance time, which expires keys, prefix freezes and fills. No revision above `last` is created. */
static void advance(struct store *store, const struct entry_header *entry, uint64_t last)
{
    keyspace_advance_until(store, entry->time_ms, entry_expires(entry->count), last);
    if (store->prefixes.thaw_ms <= store->time_ms) {
        prefixes_thaw(&store->prefixes, store->time_ms);
    }
    if (store->slots != NULL && store->revision < last) {
        slots_thaw(store);
    }
    if (store->tokens.forget_ms != 0 && store->tokens.forget_ms <= store->time_ms) {
        fills_end_all(&store->tokens);
    }
    mutation_notify_done(store);
}

/* Every replica starts to track removals, and to digest long strings in chunks, at the same entry: the first one with
 * the feature level for it. */
static void note_level(struct store *store, const struct entry_header *entry)
{
    store->running.level = entry->level;
    store->running.peak = entry->peak;
    store->format_level = entry->level > store->format_level ? entry->level : store->format_level;
    store->running.has_mismatch = false;
    store->running.origin_ms = 0;
    if (entry->level >= LEVEL_WATCHED_REMOVALS && store->removals.buckets == NULL) {
        removals_begin(&store->removals, store->revision);
    }
}

static void apply_whole(struct store *store, const void *data, size_t len, const struct store_apply_hooks *hooks,
                        volatile uint32_t *applied)
{
    struct entry_header entry = entry_header_load(data);
    assert(entry.version == ENTRY_VERSION);
    assert(!store->running.applying);
    store->running.before = pause_totals(store);
    store->running.applying = true;
    store->running.expected_bytes = 0;
    store->running.held_bytes = memory_bytes(store->memory);
    (void)pause_after(store, KEYSPACE_WORK_KEY + len);
    note_level(store, &entry);
    advance(store, &entry, UINT64_MAX);
    request_id_table_note(&store->stamps, data, len, store->time_ms);

    const uint8_t *at = (const uint8_t *)data + ENTRY_HEADER_BYTES;
    struct prefetch ahead;
    prefetch_begin(&ahead, at, entry_records_end(data, len) - ENTRY_HEADER_BYTES);
    for (uint32_t i = 0; i < entry.count; i++) {
        if (prefetch_is_due(&ahead) && entry.count > 1 && (entry.flags & ENTRY_IS_COMPRESSED) == 0) {
            prefetch_next(&ahead, store, store->local.changes_large);
            store->local.changes_large = false;
        }
        if (ahead.n_values > 0) {
            prefetch_value(&ahead);
        }
        apply_with_hooks(store, expanded(store, &entry, at), entry.level, i, hooks);
        *applied = i + 1;
        at += record_header_load(at).bytes;
    }
    end_expansion(store, NULL);
    store->running.origin_ms = 0;
    if (store->merge != NULL) {
        merge_entry_end(store);
    }
    if (store->local.argv_capacity > STORE_ARGUMENTS_KEPT) {
        free(store->local.argv);
        store->local.argv = NULL;
        store->local.argv_capacity = 0;
    }
    compaction_end_entry(store);
    assert(!store->running.given_up);
    store->running.applying = false;
}

static bool apply_whole_until(struct store *store, const void *data, uint64_t revision, uint64_t *before)
{
    assert(revision >= store->revision || store->merge != NULL);
    *before = store->revision;
    struct entry_header entry = entry_header_load(data);
    const uint8_t *at = (const uint8_t *)data + ENTRY_HEADER_BYTES;
    note_level(store, &entry);
    advance(store, &entry, revision);
    for (uint32_t i = 0; i < entry.count && store->revision < revision; i++) {
        *before = store->revision;
        apply_with_hooks(store, expanded(store, &entry, at), entry.level, i, NULL);
        at += record_header_load(at).bytes;
    }
    end_expansion(store, NULL);
    const bool is_below = store->revision <= revision;
    if (store->merge != NULL) { /* CRDT cells need the version vector, even if it passes `revision` */
        merge_entry_end(store);
    }
    return is_below;
}

/* Returns the entry to apply: this one, or the joined entry if this is its last part. While parts are still missing,
 * `iov_base` is NULL. */
static struct iovec whole_of(struct store *store, const void *data, size_t len)
{
    assert(len >= ENTRY_HEADER_BYTES);
    if (store_entry_is_part(data)) {
        return store_join(store, data, len);
    }
    parts_fini(&store->parts);
    return (struct iovec){.iov_base = (void *)(uintptr_t)data, .iov_len = len};
}

void store_apply(struct store *store, const void *data, size_t len, const struct store_apply_hooks *hooks)
{
    store_apply_counted(store, data, len, hooks, &(uint32_t){0});
}

void store_apply_counted(struct store *store, const void *data, size_t len, const struct store_apply_hooks *hooks,
                         volatile uint32_t *applied)
{
    const struct iovec whole = whole_of(store, data, len);

    if (whole.iov_base != NULL) {
        apply_whole(store, whole.iov_base, whole.iov_len, hooks, applied);
    }
    free(whole.iov_base != data ? whole.iov_base : NULL);
}

bool store_apply_until(struct store *store, const void *data, size_t len, uint64_t revision, uint64_t *before)
{
    const struct iovec whole = whole_of(store, data, len);
    const bool is_below = whole.iov_base == NULL || apply_whole_until(store, whole.iov_base, revision, before);

    free(whole.iov_base != data ? whole.iov_base : NULL);
    return is_below;
}
