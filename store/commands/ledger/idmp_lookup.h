/* Inside store/: idempotency lookups for transfers that can't be logged because memory or a disk is full. If such a
 * transfer is a retry of one that succeeded, its client must not be told that nothing was transferred. */
#ifndef LOCKSTEP_STORE_COMMANDS_LEDGER_IDMP_LOOKUP_H
#define LOCKSTEP_STORE_COMMANDS_LEDGER_IDMP_LOOKUP_H

#include "store/idmp.h"

struct store_call;

/* The command that is logged instead of a refused request. Arguments: the error, and what ledger_idmp_lookup_append
 * adds. */
#define TRANSFERRED_COMMAND "lockstep.transferred"

/* As store_idmp_lookup_init, for a request without IDMP. Returns false if there is no transfer in it. */
bool ledger_idmp_lookup_init(struct store_idmp_lookup *recall, const struct store_request *refused,
                             const char *refusal);
/* Adds the refused request's transfers to the arguments. Returns false, and adds nothing, if there are none. */
bool ledger_idmp_lookup_append(struct store_idmp_lookup *recall, const struct store_request *refused);
#define LEDGER_IDMP_LOOKUP_PART_ARGS 7u
/* Builds a TRANSFERRED_COMMAND for the i-th transfer of a lookup that store_idmp_lookup_init has made, and borrows the
 * lookup's arguments. Returns false if the lookup has fewer transfers. */
bool ledger_idmp_lookup_part(const struct store_request *recall, unsigned i,
                             struct iovec argv[LEDGER_IDMP_LOOKUP_PART_ARGS]);
/* Reply what is known of the transfers in these arguments, or else the refusal. */
void ledger_idmp_lookup_reply(struct store_call *call, struct iovec refusal, const struct iovec *argv, unsigned argc);

/* True if the command is a transfer whose id the ledger already knows. Such a retry adds no data. */
bool ledger_repeats(const struct store *store, unsigned database, const struct store_command *command,
                    const struct iovec *argv, unsigned argc);

#endif
