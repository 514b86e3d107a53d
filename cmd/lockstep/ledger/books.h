/* One ledger in a running cluster. Commands are retried across failovers and slot moves (target.h). Here and in all
 * modules that take a `struct books`, false means that books->error says why. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_BOOKS_H
#define LOCKSTEP_LOCKSTEP_LEDGER_BOOKS_H

#include "cmd/lockstep/ledger/record.h"
#include "cmd/lockstep/redis/target/target.h"
#include "consensus/members/history.h"

#define BOOKS_ERROR_MAX 2000u
#define BOOKS_CURSOR_MAX 320u
/* The arguments of a command, which are C strings. */
#define BOOKS_WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Stands for the ledger's key among such arguments. */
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
/* The same for a reply of the wrong shape, for an error reply, and for a failure of books->target. */
bool books_malformed(struct books *books);
bool books_refused(struct books *books, const struct reply_item *reply);
bool books_unreachable(struct books *books);
/* Was the error a reply with this code? */
bool books_got(const struct books *books, const char *code);
/* Was it that the cluster is too old for the command? */
bool books_is_unknown_command(const struct books *books);

/* `array` (may be NULL) borrows what is inside the reply until the next command: see record_inside. */
bool books_call(struct books *books, const char *const *words, struct iovec *array);
/* The same for arguments that may have any bytes. books_inside gives the reply. */
bool books_request(struct books *books, const struct iovec *argv, unsigned argc);
/* Commands in one transaction. */
bool books_transact(struct books *books, const char *const *const *commands, unsigned n, struct iovec *replies);
bool books_call_both(struct books *books, const char *const *first, const char *const *second, struct iovec replies[2]);
/* What is inside the reply that the target has just got. */
struct iovec books_inside(const struct books *books);
/* Splits the reply of a command like SCAN. */
bool books_page(struct books *books, struct iovec reply, char cursor[BOOKS_CURSOR_MAX], struct reply_cursor *items);
/* LEDGER.INFO, borrowed until the next command. */
bool books_info(struct books *books, struct record *info);
/* For commands on several ledgers: fails if the nodes serve only one shard. Commands keep their order. */
bool books_reach_all_shards(struct books *books);
/* Slots and prefixes move, so the history of the first shard's first group stands for the cluster. Its id is 0 if no
 * node names it to this user. */
struct group_history books_history(const struct books *books);

#endif
