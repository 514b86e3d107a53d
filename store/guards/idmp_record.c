#include "store/guards/idmp_record.h"

#include <assert.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/levels.h"
#include "store/commands/call.h"
#include "store/commands/growth.h"
#include "store/keyspace/put.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/keyspace/state.h"
#include "store/idmp.h"
#include "store/plant.h"
#include "store/settings.h"
#include "store/tenants.h"

/* A record's value begins with the hash, the flags and the length of the subject. */
#define HEAD_BYTES 10u
#define FLAG_TOO_LARGE 1u
/* A transaction's hash input begins with this value, which is no command's number. */
#define TRANSACTION UINT64_MAX
#define NAME_BYTES_MAX (2u + 2 * GUARD_NAME_MAX)
static_assert(GUARD_NAME_MAX < IDMP_SCOPE_MARK, "the mark of a scope is no length of a producer");
static_assert(IDMP_SCOPE_MARK + STORE_DATABASES == UINT8_MAX + 1, "each mark names a database");
static_assert(HEAD_BYTES + IDMP_RECORD_SUBJECT_MAX + NAME_BYTES_MAX + KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES <=
                  IDMP_RECORD_BYTES_MAX,
              "the bound is one");

/* --- Identifying the request -------------------------------------------------------------------------------------- */

/* Equal commands get the same hash, whatever the case of their name. */
static void hash_command(XXH3_state_t *state, const struct store_command *command, const struct store_queued *words)
{
    const uint64_t head[3] = {command->number, words->argc, words->database};
    (void)XXH3_64bits_update(state, head, sizeof head);
    for (unsigned i = 1; i < words->argc; i++) {
        const uint64_t len = words->argv[i].iov_len;
        (void)XXH3_64bits_update(state, &len, sizeof len);
        (void)XXH3_64bits_update(state, words->argv[i].iov_base, len);
    }
}

static void first_key(void *ctx, struct iovec key, unsigned use)
{
    struct iovec *subject = ctx;
    (void)use;
    if (subject->iov_base == NULL) {
        *subject = key;
    }
}

static struct idmp_record idmp_record_for(const struct guard *guard)
{
    return (struct idmp_record){.producer = guard->producer, .id = guard->id, .keep_ms = guard->keep_ms};
}

/* For a command without keys, the key of its first condition decides which group owns the record. */
static void finish(struct idmp_record *receipt, const struct guard *guard)
{
    if (receipt->subject.iov_base == NULL && guard->n_conditions > 0) {
        receipt->subject = guard->conditions[0].key;
    }
    receipt->first_key = receipt->subject;
    if (receipt->subject.iov_len > IDMP_RECORD_SUBJECT_MAX) {
        receipt->subject.iov_len = IDMP_RECORD_SUBJECT_MAX;
    }
}

struct idmp_record idmp_record_of_command(const struct guard *guard, const struct store_command *command,
                                          const struct store_queued *words)
{
    struct idmp_record receipt = idmp_record_for(guard);
    XXH3_state_t state;
    (void)XXH3_64bits_reset(&state);
    hash_command(&state, command, words);
    receipt.hash = XXH3_64bits_digest(&state);
    receipt.database = words->database;
    (void)store_command_keys(command, words->argv, words->argc, first_key, &receipt.subject);
    finish(&receipt, guard);
    return receipt;
}

struct idmp_record idmp_record_of_transaction(const struct guard *guard, const struct store_request *transaction,
                                              unsigned n_guards, unsigned n_silent)
{
    struct idmp_record receipt = idmp_record_for(guard);
    XXH3_state_t state;
    receipt.is_transaction = true;
    receipt.n_behind = transaction->n_commands - n_guards;
    receipt.n_ok = n_guards - n_silent;
    const uint64_t head[2] = {TRANSACTION, receipt.n_behind};
    (void)XXH3_64bits_reset(&state);
    (void)XXH3_64bits_update(&state, head, sizeof head);
    receipt.database = transaction->commands[receipt.n_behind > 0 ? n_guards : 0].database;
    for (unsigned i = n_guards; i < transaction->n_commands; i++) {
        const struct store_queued *words = &transaction->commands[i];
        const struct store_command *command = queued_command(words);
        hash_command(&state, command, words);
        if (receipt.subject.iov_base == NULL) {
            (void)store_command_keys(command, words->argv, words->argc, first_key, &receipt.subject);
            receipt.database = receipt.subject.iov_base != NULL ? words->database : receipt.database;
        }
    }
    receipt.hash = XXH3_64bits_digest(&state);
    finish(&receipt, guard);
    return receipt;
}

/* --- The key of an idempotency record ----------------------------------------------------------------------------- */

unsigned idmp_record_new_scope(const struct store *store, unsigned database)
{
    assert(database < STORE_DATABASES);
    return store_setting_find(store, STORE_TENANTS_SETTING, &(struct store_setting){0}) ? database : IDMP_SCOPE_ALL;
}

/* Build the record's key name: the mark of its scope, if any; the length of the producer, the producer, the id. */
static struct iovec name_of(const struct idmp_record *receipt, unsigned scope, uint8_t bytes[NAME_BYTES_MAX])
{
    uint8_t *to = bytes;
    if (scope != IDMP_SCOPE_ALL) {
        *to++ = (uint8_t)(IDMP_SCOPE_MARK + scope);
    }
    *to++ = (uint8_t)receipt->producer.iov_len;
    memcpy(to, receipt->producer.iov_base, receipt->producer.iov_len);
    memcpy(to + receipt->producer.iov_len, receipt->id.iov_base, receipt->id.iov_len);
    return (struct iovec){bytes, (size_t)(to - bytes) + receipt->producer.iov_len + receipt->id.iov_len};
}

struct iovec idmp_record_subject(const struct key *key)
{
    return idmp_record_subject_of(key_value(key));
}

struct iovec idmp_record_subject_of(struct iovec value)
{
    const uint8_t *bytes = value.iov_base;
    return (struct iovec){.iov_base = (void *)(uintptr_t)(bytes + HEAD_BYTES), .iov_len = bytes[HEAD_BYTES - 1]};
}

static bool name_is_valid(struct iovec name)
{
    const uint8_t *bytes = name.iov_base;
    const size_t head = database_idmp_scope(name) != IDMP_SCOPE_ALL ? 2 : 1;
    const size_t producer = name.iov_len >= head ? bytes[head - 1] : 0;
    return producer > 0 && producer <= GUARD_NAME_MAX && name.iov_len > head + producer &&
           name.iov_len <= head + producer + GUARD_NAME_MAX;
}

bool idmp_record_is_valid(struct iovec name, struct iovec value)
{
    if (!name_is_valid(name) || value.iov_len < HEAD_BYTES) {
        return false;
    }
    const uint8_t *head = value.iov_base;
    const size_t before = HEAD_BYTES + (size_t)head[HEAD_BYTES - 1], flags = head[sizeof(uint64_t)];
    if (head[HEAD_BYTES - 1] > IDMP_RECORD_SUBJECT_MAX || value.iov_len < before) {
        return false;
    }
    const size_t len = value.iov_len - before;
    return flags == FLAG_TOO_LARGE ? len == 0
                                   : flags == 0 && len <= IDMP_RECORD_REPLY_MAX && reply_check(head + before, len);
}

bool idmp_record_may_arrive(const struct store *store, struct iovec name, struct iovec value)
{
    return idmp_record_is_valid(name, value) &&
           (database_idmp_scope(name) == IDMP_SCOPE_ALL || store->running.level >= LEVEL_TENANTS);
}

static void reply_error_text(struct store_reply *reply, const char *text)
{
    reply->ops->error(reply, text, strlen(text));
}

/* Replay a transaction's stored reply: an OK for each guard of this retry, then the first attempt's replies. */
static void play_transaction(struct reply_reader *reader, const struct idmp_record *receipt, struct store_reply *reply)
{
    struct reply_reader elements = *reader;
    struct reply_element head;
    reply_next(&elements, &head);
    if (head.kind != REPLY_ARRAY || head.n < receipt->n_behind) {
        reply_play(reader, reply);
        return;
    }
    reply->ops->aggregate(reply, STORE_ARRAY, receipt->n_ok + receipt->n_behind);
    for (unsigned i = 0; i < receipt->n_ok; i++) {
        reply->ops->status(reply, "OK");
    }
    for (size_t i = receipt->n_behind; i < head.n; i++) {
        reply_skip(&elements);
    }
    for (unsigned i = 0; i < receipt->n_behind; i++) {
        reply_play(&elements, reply);
    }
}

static void play(const struct key *key, const struct idmp_record *receipt, struct store_reply *reply)
{
    const struct iovec value = key_value(key), subject = idmp_record_subject(key);
    const uint8_t *end = (const uint8_t *)value.iov_base + value.iov_len;
    const uint8_t *recorded = (const uint8_t *)subject.iov_base + subject.iov_len;
    struct reply_reader reader;
    reply_reader_init(&reader, recorded, (size_t)(end - recorded));
    if (receipt->is_transaction) {
        play_transaction(&reader, receipt, reply);
    } else {
        reply_play(&reader, reply);
    }
}

const struct key *idmp_record_find(const struct store *store, const struct idmp_record *receipt, unsigned scope)
{
    uint8_t bytes[NAME_BYTES_MAX];
    return store->idmp_bytes[scope] > 0 ? keyspace_find_in(store, DATABASE_IDMP, name_of(receipt, scope, bytes)) : NULL;
}

bool idmp_record_answers(const struct store *store, const struct idmp_record *receipt, struct store_reply *reply)
{
    const struct key *key = idmp_record_find(store, receipt, receipt->database);
    key = key != NULL ? key : idmp_record_find(store, receipt, IDMP_SCOPE_ALL);
    if (key == NULL || reply == NULL) {
        return key != NULL;
    }
    const uint8_t *head = key_value(key).iov_base;
    uint64_t hash;
    memcpy(&hash, head, sizeof hash);
    if (hash != receipt->hash) {
        reply_error_text(reply, STORE_IDREUSED);
    } else if ((head[sizeof hash] & FLAG_TOO_LARGE) != 0) {
        reply_error_text(reply, STORE_IDMPDONE);
    } else {
        play(key, receipt, reply);
    }
    return true;
}

void idmp_record_put(struct store *store, const struct idmp_record *receipt, const struct iovec *reply)
{
    const unsigned selected = store->selected;
    uint8_t name[NAME_BYTES_MAX], head[HEAD_BYTES + IDMP_RECORD_SUBJECT_MAX];
    memcpy(head, &receipt->hash, sizeof receipt->hash);
    head[sizeof receipt->hash] = reply == NULL ? FLAG_TOO_LARGE : 0;
    head[HEAD_BYTES - 1] = (uint8_t)receipt->subject.iov_len;
    if (receipt->subject.iov_len > 0) {
        memcpy(head + HEAD_BYTES, receipt->subject.iov_base, receipt->subject.iov_len);
    }
    const struct iovec pieces[2] = {{.iov_base = head, .iov_len = HEAD_BYTES + receipt->subject.iov_len},
                                    reply != NULL ? *reply : (struct iovec){0}};
    const uint64_t keep_ms = STORE_PLANT(STORE_PLANT_IDMP_EXPIRES_EARLY) ? receipt->keep_ms / 1000 : receipt->keep_ms;
    const struct put_value value = {
        .type = KEYSPACE_STRING, .deadline_ms = store->time_ms + keep_ms, .pieces = pieces, .n = 2};
    database_select(store, DATABASE_IDMP);
    put_new(store, name_of(receipt, idmp_record_new_scope(store, receipt->database), name), &value, STORE_EVENT_SET);
    database_select(store, selected);
}

/* After a checksum mismatch, store an error: a retry must neither run the request again nor get the speculative
 * reply. */
static void put_mismatch(struct store *store, const struct idmp_record *receipt)
{
    struct reply_record error;
    reply_record_init(&error);
    reply_error_text(&error.reply, STORE_MISMATCH);
    if (error.failed) {
        memory_exhausted(sizeof STORE_MISMATCH);
    }
    idmp_record_put(store, receipt, &(struct iovec){error.data, error.len});
    reply_record_fini(&error);
}

/* Store the idempotency record of a script that the leader has executed speculatively. */
void cmd_idmp_record(struct store_call *call)
{
    int64_t keep_ms = 0, hash = 0;
    (void)arg_integer(call->argv[3], &keep_ms);
    (void)arg_integer(call->argv[4], &hash);
    const struct idmp_record receipt = {.producer = call->argv[1],
                                        .id = call->argv[2],
                                        .keep_ms = (uint64_t)keep_ms,
                                        .hash = (uint64_t)hash,
                                        .database = keyspace_selected(call->store),
                                        .subject = call->argv[5]};
    const bool valid = receipt.producer.iov_len <= GUARD_NAME_MAX && receipt.id.iov_len <= GUARD_NAME_MAX &&
                       receipt.subject.iov_len <= IDMP_RECORD_SUBJECT_MAX && keep_ms > 0 &&
                       keep_ms <= (int64_t)GUARD_KEEP_S_MAX * 1000 &&
                       (call->argc == 6 || reply_check(call->argv[6].iov_base, call->argv[6].iov_len));
    if (valid && call->store->running.has_mismatch) {
        put_mismatch(call->store, &receipt);
        reply_ok(call);
    } else if (valid) {
        idmp_record_put(call->store, &receipt, call->argc > 6 ? &call->argv[6] : NULL);
        reply_ok(call);
    } else {
        reply_syntax_error(call);
    }
}

uint64_t growth_idmp_record(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)g;
    return IDMP_RECORD_BYTES_MAX + (argc > 6 ? argv[6].iov_len : 0);
}
