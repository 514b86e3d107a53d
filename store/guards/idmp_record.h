/* Inside store/: idempotency records, which remember that an IDMP request was executed, and its reply. Each is a key of
 * DATABASE_IDMP, so that expiry, memory, digest and snapshots include it. Its name holds producer and id. Its value
 * (docs/internals/FORMATS.md, section Idempotency records) holds a hash of the command, the *subject* (the beginning of
 * the command's first key), and the reply.
 *
 * While the cluster has tenants (store/tenants.h), a new record has the scope of its command's database, and otherwise
 * IDMP_SCOPE_ALL (store/keyspace/databases/database.h). A retry looks in both scopes, so it finds its record whenever
 * that was written. */
#ifndef LOCKSTEP_STORE_GUARDS_IDMP_RECORD_H
#define LOCKSTEP_STORE_GUARDS_IDMP_RECORD_H

#include "store/guards/guard.h"
#include "store/reply_record.h"

struct key;

/* A longer reply is not kept. */
#define IDMP_RECORD_REPLY_MAX ((size_t)64 * 1024)
#define IDMP_RECORD_READ_TOO_LONG "ERR IDMP keeps replies of reads up to 64 KiB; read without IDMP"
/* How many bytes of the command's first key are stored; no prefix is longer. */
#define IDMP_RECORD_SUBJECT_MAX 128u
/* The most that an idempotency record adds to store_memory, not counting the reply. */
#define IDMP_RECORD_BYTES_MAX 512u

/* Writes the idempotency record of a script, whose reply is known before it is logged. Arguments: producer, id,
 * milliseconds, hash, subject, and the reply unless it was too large. It runs in the record's database. */
#define IDMP_RECORD_COMMAND "lockstep.receipt"

/* The fields of an idempotency record, without the reply. */
struct idmp_record {
    struct iovec producer, id;
    uint64_t keep_ms;
    uint64_t hash;
    unsigned database; /* that of the subject, or else of the first command; hashed, so a retry has the same */
    struct iovec subject;
    struct iovec first_key; /* the key of which `subject` is the beginning; not stored */
    /* For a transaction: the number of commands after its guards, and of guards that reply OK. A retry may have other
     * guards than the first attempt. */
    bool is_transaction;
    unsigned n_behind, n_ok;
};

/* The lookup that is logged instead of a refused request: see store/idmp.h. Arguments: producer, id, hash, the refusal,
 * and for a transaction n_behind and n_ok. It runs in the record's database. */
#define IDMP_LOOKUP_COMMAND "lockstep.recall"

/* Build the record for a wrapped command, or for a transaction whose first `n_guards` commands are guards, of which
 * `n_silent` have no reply. Producer and id are those of the guard. */
struct idmp_record idmp_record_of_command(const struct guard *guard, const struct store_command *command,
                                          const struct store_queued *words);
struct idmp_record idmp_record_of_transaction(const struct guard *guard, const struct store_request *transaction,
                                              unsigned n_guards, unsigned n_silent);

/* Returns the scope that a new record gets if its command is in this database. */
unsigned idmp_record_new_scope(const struct store *store, unsigned database);
/* Returns the key of the idempotency record with this producer and id in a scope, or NULL if there is none. */
const struct key *idmp_record_find(const struct store *store, const struct idmp_record *receipt, unsigned scope);
/* True if the command was executed before. Then replies the stored reply, or an error if that is not possible. */
bool idmp_record_answers(const struct store *store, const struct idmp_record *receipt, struct store_reply *reply);
/* Store the record of an executed command. `reply` is its recorded reply, or NULL if that was too large. */
void idmp_record_put(struct store *store, const struct idmp_record *receipt, const struct iovec *reply);

/* Records a reply on its way to the client. Lives on the stack of the function that executes the command. */
struct idmp_writer {
    struct reply_tee tee; /* the sink for the command's reply */
    struct store *store;
    uint64_t random;
};
void idmp_writer_begin(struct idmp_writer *writer, struct store *store, struct store_reply *to);
/* Store the idempotency record with the recorded reply. If `receipt` is NULL, store nothing. */
void idmp_writer_end(struct idmp_writer *writer, const struct idmp_record *receipt);

/* Imports idempotency records that migrate with a prefix (store/prefixes.h). Arguments: name, value, deadline of
 * each. */
#define IDMP_RECORDS_COMMAND "lockstep.receipts"

/* True if name and value form a valid idempotency record. They may come from a damaged snapshot. */
bool idmp_record_is_valid(struct iovec name, struct iovec value);
/* As idmp_record_is_valid, for a record from another group. That group may have a higher feature level. */
bool idmp_record_may_arrive(const struct store *store, struct iovec name, struct iovec value);
/* Returns the beginning of the first key that the command named. The record belongs to the group of that key. */
struct iovec idmp_record_subject(const struct key *key);
/* As idmp_record_subject, from a record's valid value. */
struct iovec idmp_record_subject_of(struct iovec value);

#endif
