/* Inside store/: the arguments of a command's function, and helpers for its replies. Such a function never touches
 * revisions, digests or memory accounting. It changes keys only through store/keyspace/keyspace.h. */
#ifndef LOCKSTEP_STORE_COMMANDS_CALL_H
#define LOCKSTEP_STORE_COMMANDS_CALL_H

#include "store/arg.h"
#include "store/command.h"
#include "store/store.h"

/* One execution of one command. Everything is borrowed until the function returns. */
struct store_call {
    struct store *store;
    const struct store_command *command;
    const struct iovec *argv; /* argv[0] is the name; the arity is checked already */
    unsigned argc;
    unsigned level;            /* feature level: options of a higher one are unknown, on every replica */
    struct store_reply *reply; /* NULL if no client waits for the reply */
    bool has_failed;           /* set by reply_error, even if `reply` is NULL */
};

/* Replies. Each call gives one element. After the head of an array, map or set, its elements follow in further calls.
 * Texts and bytes are borrowed until return. Errors begin with their code, as in "ERR no such key". */
void reply_status(struct store_call *call, const char *text);
void reply_ok(struct store_call *call);
void reply_error(struct store_call *call, const char *format, ...) __attribute__((format(printf, 2, 3)));
void reply_integer(struct store_call *call, int64_t value);
void reply_boolean(struct store_call *call, bool value); /* RESP2 clients get an integer */
void reply_bulk(struct store_call *call, struct iovec bytes);
void reply_bulk_in_chunks(struct store_call *call, struct iovec bytes); /* call->reply must not be NULL */
void reply_text(struct store_call *call, const char *text);             /* replies a bulk string */
void reply_null(struct store_call *call);
void reply_null_array(struct store_call *call);
void reply_array(struct store_call *call, size_t n);
void reply_map(struct store_call *call, size_t n); /* `n` counts pairs */
void reply_set(struct store_call *call, size_t n);
/* Begins a reply of `n` pairs. Call reply_pair before the two elements of each (STORE_PAIRS in store/reply.h). */
void reply_pairs(struct store_call *call, size_t n);
void reply_pair(struct store_call *call);
void reply_real(struct store_call *call, double value);
/* Open and close an array whose length is known only after its elements have been replied. */
void reply_array_open(struct store_call *call);
void reply_array_close(struct store_call *call, size_t n);
void reply_set_close(struct store_call *call, size_t n); /* as reply_array_close, for a set */
/* As reply_array_close, for a table whose rows begin with reply_row: see STORE_TABLE in store/reply.h. */
void reply_table_close(struct store_call *call, size_t n);
void reply_row(struct store_call *call);
/* Replies two elements: the name of a field, and its value. */
void reply_integer_field(struct store_call *call, const char *name, uint64_t value);
/* Replies the lines of a HELP subcommand. */
void reply_help(struct store_call *call, const char *const *lines, size_t n);
/* Validates the timeout argument, if the command is a blocking one. Returns false after an error reply. */
bool call_time_ok(struct store_call *call);
void reply_wrong_type(struct store_call *call);
void reply_syntax_error(struct store_call *call);
void reply_not_integer(struct store_call *call);

/* Executes the command. Replies an error instead if the command would write to a ledger that holds money, and is not
 * one of the commands that are allowed to. */
void call_execute(struct store_call *call);
/* Replies the error for a command that may not change a ledger, because the ledger holds money. */
void reply_protected(struct store_call *call);

/* Implements a container command such as OBJECT: executes the subcommand argv[1], or replies the error. */
void cmd_container(struct store_call *call);

#endif
