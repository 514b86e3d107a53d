/* Inside store/: the receipts of IDMP: which commands were executed, and what they replied. A receipt is content: a key
 * of DATABASE_RECEIPTS, so that deadlines, memory, digest and snapshots include it. Its name holds producer and id. Its
 * value (docs/internals/FORMATS.md, section Receipts) holds a hash of the command, the first key that the command
 * named, and the reply. */
#ifndef LOCKSTEP_STORE_GUARDS_RECEIPT_H
#define LOCKSTEP_STORE_GUARDS_RECEIPT_H

#include "store/guards/guard.h"
#include "store/reply_record.h"

struct key;

/* A longer reply is not kept. */
#define RECEIPT_REPLY_MAX ((size_t)64 * 1024)
#define RECEIPT_READ_TOO_LONG "ERR IDMP keeps replies of reads up to 64 KiB; read without IDMP"
/* Of the first key; prefixes are not longer. */
#define RECEIPT_SUBJECT_MAX 128u
/* What a receipt adds to store_memory, without the reply, at most. */
#define RECEIPT_BYTES_MAX 512u

/* The command that scripts leave in the log: their replies are known before. Arguments: producer, id, milliseconds,
 * hash, subject, and the reply unless it was too large. */
#define RECEIPT_COMMAND "lockstep.receipt"

/* What a receipt says, beside the reply. */
struct receipt {
    struct iovec producer, id;
    uint64_t keep_ms;
    uint64_t hash;
    struct iovec subject;
    struct iovec first_key; /* the whole of the subject; not stored */
    /* Of a transaction: the commands behind its guards, and the guards that reply OK. A retry may have other guards
     * than the first run. */
    bool is_transaction;
    unsigned n_behind, n_ok;
};

/* The command that takes the place of a refused one: see store/once.h. Arguments: producer, id, hash, the refusal, and
 * for a transaction n_behind and n_ok. */
#define RECALL_COMMAND "lockstep.recall"

/* Of a single command behind its guards, and of a transaction behind its `n_guards` first commands, of which `n_silent`
 * reply nothing. Producer and id are those of the guard. */
struct receipt receipt_of_command(const struct guard *guard, const struct store_command *command,
                                  const struct store_queued *words);
struct receipt receipt_of_transaction(const struct guard *guard, const struct store_request *transaction,
                                      unsigned n_guards, unsigned n_silent);

/* The key of the receipt, by producer and id; NULL: there is none. */
const struct key *receipt_find(const struct store *store, const struct receipt *receipt);
/* Was the command executed before? Then its reply is given, or an error says why it can't be. */
bool receipt_answers(const struct store *store, const struct receipt *receipt, struct store_reply *reply);
/* The command has been executed. `reply` holds a recorded reply; NULL: it was too large. */
void receipt_put(struct store *store, const struct receipt *receipt, const struct iovec *reply);

/* Records a reply on its way to the client. Lives on the stack of who executes the command. */
struct receipt_writer {
    struct reply_tee tee; /* the sink for the command's reply */
    struct store *store;
    uint64_t random;
};
void receipt_writer_begin(struct receipt_writer *writer, struct store *store, struct store_reply *to);
/* Writes the receipt. NULL: the reply is forgotten. */
void receipt_writer_end(struct receipt_writer *writer, const struct receipt *receipt);

/* Takes receipts that go with a prefix (store/prefixes.h). Arguments: name, value and deadline of each. */
#define RECEIPTS_COMMAND "lockstep.receipts"

/* May a key of DATABASE_RECEIPTS have this name and value? They may come from a damaged snapshot. */
bool receipt_is_valid(struct iovec name, struct iovec value);
/* The beginning of the first key that the command named: the receipt belongs to the group of that key. */
struct iovec receipt_subject(const struct key *key);
/* The same of a valid value. */
struct iovec receipt_subject_of(struct iovec value);

#endif
