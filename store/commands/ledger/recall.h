/* Inside store/: idempotency lookups for transfers that can't be logged because memory or a disk is full. If such a
 * transfer is a retry of one that succeeded, its client must not be told that nothing was transferred. */
#ifndef LOCKSTEP_STORE_COMMANDS_LEDGER_RECALL_H
#define LOCKSTEP_STORE_COMMANDS_LEDGER_RECALL_H

#include "store/once.h"

struct store_call;

/* The command that is logged instead of a refused request. Arguments: the error, and what ledger_recall_append adds. */
#define TRANSFERRED_COMMAND "lockstep.transferred"

/* As store_recall_init, for a request without IDMP. False: there is no transfer in it. */
bool ledger_recall_init(struct store_recall *recall, const struct store_request *refused, const char *refusal);
/* Add the transfers of the refused request to the arguments. False: there are none, and nothing is added. */
bool ledger_recall_append(struct store_recall *recall, const struct store_request *refused);
#define LEDGER_RECALL_PART_WORDS 7u
/* Builds a TRANSFERRED_COMMAND for the i-th transfer of a lookup that store_recall_init has made, and borrows the
 * lookup's arguments. False: the lookup has fewer transfers. */
bool ledger_recall_part(const struct store_request *recall, unsigned i, struct iovec argv[LEDGER_RECALL_PART_WORDS]);
/* Reply what is known of the transfers in these arguments, or else the refusal. */
void ledger_recall_reply(struct store_call *call, struct iovec refusal, const struct iovec *argv, unsigned argc);

/* True if the command is a transfer whose id the ledger already knows. Such a retry adds no data. */
bool ledger_repeats(const struct store *store, unsigned database, const struct store_command *command,
                    const struct iovec *argv, unsigned argc);

#endif
