/* A client for one ledger in a running cluster. Commands are retried across failovers and slot moves (target.h). Here
 * and in all modules that take a `struct books`, false means that client->error says why. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_BOOKS_H
#define LOCKSTEP_LOCKSTEP_LEDGER_BOOKS_H

#include "cmd/lockstep/ledger/record.h"
#include "cmd/lockstep/redis/target/target.h"
#include "consensus/members/history.h"

#define BOOKS_ERROR_MAX 2000u
#define BOOKS_CURSOR_MAX 320u
/* The arguments of a command, which are C strings. */
#define BOOKS_WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* A placeholder for the ledger's key in BOOKS_WORDS. */
extern const char books_key[];

struct books {
    struct target *target; /* borrowed, as is the key; NULL: only the archive is read */
    struct iovec key;
    unsigned database;
    char error[BOOKS_ERROR_MAX];
    bool is_transient; /* the cluster or the storage was unavailable: another attempt may succeed */
};

/* Sets the error, which may be among the arguments. Returns false. */
__attribute__((format(printf, 2, 3))) bool books_fail(struct books *books, const char *format, ...);
/* Like books_fail, for a reply of the wrong shape, for an error reply, and for a failure of client->target. */
bool books_malformed(struct books *books);
bool books_refused(struct books *books, const struct reply_item *reply);
bool books_unreachable(struct books *books);
/* True if the last failure was an error reply with this code. */
bool books_got(const struct books *books, const char *code);
/* True if the last command failed because the cluster is too old for it. */
bool books_is_unknown_command(const struct books *books);

/* Runs a command. `array` (may be NULL) borrows the reply's elements until the next command: see record_inside. */
bool books_call(struct books *books, const char *const *words, struct iovec *array);
/* Like books_call, for binary arguments. books_inside gives the reply. */
bool books_request(struct books *books, const struct iovec *argv, unsigned argc);
/* Runs the commands in one transaction. */
bool books_transact(struct books *books, const char *const *const *commands, unsigned n, struct iovec *replies);
bool books_call_both(struct books *books, const char *const *first, const char *const *second, struct iovec replies[2]);
/* Returns the elements of the last reply. */
struct iovec books_inside(const struct books *books);
/* Splits the reply of a command like SCAN. */
bool books_page(struct books *books, struct iovec reply, char cursor[BOOKS_CURSOR_MAX], struct reply_cursor *items);
/* LEDGER.INFO, borrowed until the next command. */
bool books_info(struct books *books, struct record *info);
/* For commands on several ledgers: fails if the nodes serve only one shard. Commands keep their order. */
bool books_reach_all_shards(struct books *books);
/* Returns the history id that identifies the cluster: that of the first shard's first group, since slots and prefixes
 * move. The id is 0 if no node reveals it to this user. */
struct group_history books_history(const struct books *books);

#endif
