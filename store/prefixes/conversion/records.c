#include "store/prefixes/conversion/records.h"

#include "store/guards/idmp_record.h"
#include "store/keyspace/state.h"
#include "store/migration/arrive.h"
#include "store/migration/send.h"

/* Batches are large, since each takes a round trip between regions. */
#define BATCH_BYTES_MAX ((size_t)512 * 1024)
#define LATE_BATCHES_MAX 1024u

bool pass_has_name(const struct store_pass_config *config, struct iovec name)
{
    struct store_prefix row;

    return prefix_begins(config->prefix, name) &&
           (!store_prefix_of_key(config->giver, name, &row) || row.prefix.iov_len <= config->prefix.iov_len);
}

bool pass_has_key(const struct store_pass_config *config, struct iovec name)
{
    const struct store *store = config->store;

    return pass_has_name(config, name) &&
           (!store_is_sharded(store) || store_slot_state(store, store_key_slot(store, name)) != STORE_SLOT_AWAY);
}

static bool wants_cb(const void *ctx, unsigned database, const struct key *key)
{
    const struct store_pass_config *config = ctx;

    if (database == DATABASE_IDMP) {
        return store_is_sharded(config->store) && pass_has_name(config, idmp_record_subject(key));
    }
    return config->rules == 0 && pass_has_key(config, key_name(key));
}

bool records_init(struct records *records, const struct store_pass_config *config)
{
    const size_t eighth = config->entry_bytes_max / 8;

    *records = (struct records){.batch_bytes = eighth < BATCH_BYTES_MAX ? eighth : BATCH_BYTES_MAX};
    if (config->rules != 0 && !store_is_sharded(config->store)) {
        return true;
    }
    const struct migration_choice choice = {.wants = wants_cb,
                                            .ctx = config,
                                            .first_database = config->rules != 0 ? DATABASE_IDMP : 0,
                                            .collection_chunk_bytes =
                                                config->entry_bytes_max - 2 * records->batch_bytes};
    records->migration = migration_begin_for(config->store, &choice);
    return records->migration != NULL;
}

void records_fini(struct records *records)
{
    if (records->migration != NULL) {
        store_migration_end(records->migration);
    }
}

void records_next(struct records *records, struct buffer *to)
{
    struct store_migration_progress progress;

    store_migration_step(records->migration, records->batch_bytes);
    store_migration_progress(records->migration, &progress);
    const struct iovec batch = store_migration_batch(records->migration);
    const bool has_all = progress.has_walked && progress.backlog_bytes == 0;
    if (has_all || batch.iov_len >= records->batch_bytes) {
        buffer_add(to, batch);
        store_migration_clear(records->migration);
        records->late_batches = has_all ? LATE_BATCHES_MAX : records->late_batches + progress.has_walked;
    }
}

/* The key by which a record is routed. For an idempotency record with only a truncated key, it is empty, which means
 * all shards. */
static struct iovec key_of(const struct batch_record *record)
{
    if (record->database != DATABASE_IDMP) {
        return record->name;
    }
    const struct iovec subject = idmp_record_subject_of(record->body);
    return subject.iov_len < IDMP_RECORD_SUBJECT_MAX ? subject : (struct iovec){0};
}

void records_select(struct iovec batch, bool (*wants)(void *ctx, struct iovec key), void *ctx, struct buffer *to)
{
    struct batch_record record;

    for (struct iovec rest = arrive_records(batch), before = rest; batch_record_decode(&rest, &record); before = rest) {
        if (wants(ctx, key_of(&record))) {
            buffer_add(to, (struct iovec){batch.iov_base, to->len == 0 ? BATCH_HEADER_BYTES : 0});
            buffer_add(to, (struct iovec){before.iov_base, before.iov_len - rest.iov_len});
        }
    }
}

void records_seal(struct records *records)
{
    if (records->migration != NULL) {
        migration_seal(records->migration);
    }
}

struct store_pass_status records_status(const struct records *records)
{
    struct store_migration_progress progress;

    if (records->migration == NULL) {
        return (struct store_pass_status){.has_caught_up = true, .is_drained = true};
    }
    store_migration_progress(records->migration, &progress);
    return (struct store_pass_status){
        .error = progress.is_broken ? "TRYAGAIN slots were moved meanwhile, or too many keys have changed" : NULL,
        .has_caught_up = records->late_batches >= LATE_BATCHES_MAX,
        .is_drained = progress.has_walked && progress.backlog_bytes == 0 &&
                      store_migration_batch(records->migration).iov_len == 0,
        .keys = progress.keys};
}
