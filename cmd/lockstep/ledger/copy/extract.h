/* Reads a ledger's records from a snapshot that is loaded in this process. Unlike a running node, that one stands
 * still, and has LEDGER.EXPORT whatever version wrote it. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_COPY_EXTRACT_H
#define LOCKSTEP_LOCKSTEP_LEDGER_COPY_EXTRACT_H

#include "cmd/lockstep/files/group_data.h"
#include "cmd/lockstep/ledger/ledger_client.h"

/* Asks the cluster which group has the key: "" without regions. */
bool extract_group(struct ledger_client *client, const struct group_data *dataset, char group[NODE_GROUP_NAME_MAX]);
bool extract_has_key(const struct ledger_client *client, struct store *store);
/* `each` borrows the record, and sets client->error if it returns false. */
bool extract_records(struct ledger_client *client, struct store *store,
                     bool (*each)(void *ctx, const struct record *record), void *ctx);

#endif
