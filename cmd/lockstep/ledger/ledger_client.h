/* A client for one ledger in a running cluster. Commands are retried across failovers and slot moves (target.h). Here
 * and in all modules that take a `struct ledger_client`, false means that client->error says why. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_LEDGER_CLIENT_H
#define LOCKSTEP_LOCKSTEP_LEDGER_LEDGER_CLIENT_H

#include "cmd/lockstep/ledger/record.h"
#include "cmd/lockstep/redis/target/target.h"
#include "consensus/members/history_id.h"

#define LEDGER_CLIENT_ERROR_MAX 2000u
#define LEDGER_CLIENT_CURSOR_MAX 320u
/* The arguments of a command, which are C strings. */
#define LEDGER_ARGS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* A placeholder for the ledger's key in LEDGER_ARGS. */
extern const char ledger_key_arg[];

struct ledger_client {
    struct target *target; /* borrowed, as is the key; NULL: only the archive is read */
    struct iovec key;
    unsigned database;
    bool exports_units; /* an export has the unit in each entry */
    char error[LEDGER_CLIENT_ERROR_MAX];
    bool has_terms;    /* the cluster is known to be at the feature level of terms, reversals and suspension */
    bool is_transient; /* the cluster or the storage was unavailable: another attempt may succeed */
};

/* Sets the error, which may be among the arguments. Returns false. */
__attribute__((format(printf, 2, 3))) bool ledger_client_fail(struct ledger_client *client, const char *format, ...);
/* These call ledger_client_fail for a reply of the wrong shape, for an error reply, and for a failure of
 * client->target. */
bool ledger_client_malformed(struct ledger_client *client);
bool ledger_client_refused(struct ledger_client *client, const struct reply_item *reply);
bool ledger_client_unreachable(struct ledger_client *client);
/* True if the last failure was an error reply with this code. */
bool ledger_client_error_is(const struct ledger_client *client, const char *code);
/* True if the last command failed because the cluster is too old for it. */
bool ledger_client_is_unknown_command(const struct ledger_client *client);

/* Runs a command. `array` (may be NULL) borrows the reply's elements until the next command: see record_inside. */
bool ledger_client_call(struct ledger_client *client, const char *const *words, struct iovec *array);
/* Like ledger_client_call, for binary arguments. ledger_client_reply gives the reply. */
bool ledger_client_request(struct ledger_client *client, const struct iovec *argv, unsigned argc);
/* Runs the commands in one transaction. */
bool ledger_client_transact(struct ledger_client *client, const char *const *const *commands, unsigned n,
                            struct iovec *replies);
bool ledger_client_call_both(struct ledger_client *client, const char *const *first, const char *const *second,
                             struct iovec replies[2]);
/* Returns the elements of the last reply. */
struct iovec ledger_client_reply(const struct ledger_client *client);
/* Splits the reply of a command like SCAN. */
bool ledger_client_page(struct ledger_client *client, struct iovec reply, char cursor[LEDGER_CLIENT_CURSOR_MAX],
                        struct reply_cursor *items);
/* Runs LEDGER.INFO. `info` borrows the reply until the next command. */
bool ledger_client_info(struct ledger_client *client, struct record *info);
/* Sets `has_terms` from a reply to LEDGER.INFO inside a transaction. Outside one, a read sees no feature level. */
void ledger_client_note_level(struct ledger_client *client, const struct record *info);
bool ledger_client_ask_level(struct ledger_client *client);
/* For commands on several ledgers: fails if the nodes serve only one shard. Commands keep their order. */
bool ledger_client_reach_all_shards(struct ledger_client *client);
/* Returns the history id that identifies the cluster: that of the first shard's first group, since slots and prefixes
 * move. The id is 0 if no node reveals it to this user. */
struct history_id ledger_client_history_id(const struct ledger_client *client);

#endif
