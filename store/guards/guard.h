/* Inside store/: *guards* are clauses before a command, or at the beginning of a transaction:
 *
 *   IDMP producer id [EX seconds]   it is executed once for each producer and id; a retry gets the first reply
 *   CHECK condition ...             it is executed only if all conditions hold
 *
 * Both may stand before the same command. The conditions of EXEC are in the log as a command of their own, which has no
 * reply. An entry holds a guarded command as the client has sent it, and a guarded transaction begins with its guards.
 * So every replica decides by itself, when it applies the entry. See also idmp_record.h. */
#ifndef LOCKSTEP_STORE_GUARDS_GUARD_H
#define LOCKSTEP_STORE_GUARDS_GUARD_H

#include "store/store.h"

#define GUARD_CONDITIONS_MAX 64u
#define GUARD_NAME_MAX 128u /* the most bytes of a producer, and of an id */
#define GUARD_KEEP_S 600u
#define GUARD_KEEP_S_MAX (30u * 24 * 3600)

/* The command that holds the conditions of EXEC. */
#define GUARD_EXEC_COMMAND "lockstep.conditions"
/* CHECK before a read. It changes nothing, and does not go through the log. */
#define GUARD_READ_COMMAND "lockstep.check"

enum guard_kind {
    GUARD_IFEQ, /* the key is a string with this value */
    GUARD_IFNE,
    GUARD_NX, /* there is no such key */
    GUARD_XX,
    GUARD_IFREV, /* the key has not changed since this revision; 0: there is no such key */
    GUARD_FENCE  /* as GUARD_IFEQ, but a mismatch is an error */
};

struct guard_condition {
    enum guard_kind kind;
    unsigned database;
    struct iovec key, wanted;
};

/* All guards of a command or transaction. Borrows the client's arguments. */
struct guard {
    bool has_idmp; /* there is an IDMP, and the next three fields are set */
    struct iovec producer, id;
    uint64_t keep_ms;
    unsigned n_conditions;
    struct guard_condition conditions[GUARD_CONDITIONS_MAX];
};

/* Parse the guards of a single command. `*at` gets the index of the wrapped command, or `argc` if there is none.
 * Returns NULL, or the text of an error. */
const char *guard_read(struct guard *guard, const struct iovec *argv, unsigned argc, unsigned database, unsigned *at);

/* guard_condition_args builds a GUARD_EXEC_COMMAND with one condition, and returns its argc, which is at most this. */
#define GUARD_CONDITION_ARGS 4u
unsigned guard_condition_args(const struct guard_condition *condition, struct iovec argv[GUARD_CONDITION_ARGS]);

/* Calls `each` for the keys of the conditions. */
void guard_keys(const struct iovec *argv, unsigned argc, void (*each)(void *ctx, struct iovec key, unsigned use),
                void *ctx);
/* As guard_keys, for the arguments of EXEC. Conditions that EXEC refuses have no keys. */
void conditions_keys(const struct iovec *argv, unsigned argc, void (*each)(void *ctx, struct iovec key, unsigned use),
                     void *ctx);

/* Returns the row of a command in a transaction. */
static inline const struct store_command *queued_command(const struct store_queued *queued)
{
    return store_command_find(queued->argv[0].iov_base, queued->argv[0].iov_len);
}

/* True if the transaction begins with a guard. */
bool guard_is_in_front(const struct store_request *transaction);
/* Parse a transaction's guards: its first `*n` commands, of which the first `*n_silent` have no reply. */
const char *guard_read_transaction(struct guard *guard, const struct store_request *transaction, unsigned *n,
                                   unsigned *n_silent);

/* True if these guards may wrap the command. Otherwise replies with the error. */
bool guard_accepts(const struct guard *guard, const struct store_command *command, const struct iovec *argv,
                   unsigned argc, unsigned level, struct store_reply *reply);
/* True for a read, and for a command that writes only with STORE and lacks that option. */
bool guard_changes_nothing(const struct store_command *command, const struct iovec *argv, unsigned argc);
/* Parses the guards of a call, and advances `call` to the wrapped command. Returns false after an error reply. */
struct store_call;
bool guard_unwrap(struct guard *guard, struct store_call *call);
/* True if a condition names a revision that the log has not assigned yet. A speculation (store/script.h) then can't
 * know whether the condition will hold. */
bool guard_names_future_revision(const struct store *speculation, const struct guard *guard);
/* True if all conditions hold. Otherwise replies with the refusal. */
bool guard_conditions_met(const struct store *store, const struct guard *guard, bool in_transaction,
                          struct store_reply *reply);

#endif
