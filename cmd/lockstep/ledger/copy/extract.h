/* Reads a ledger's records from a snapshot that is loaded in this process. Unlike a running node, a snapshot does not
 * change, and has LEDGER.EXPORT whatever version wrote it. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_COPY_EXTRACT_H
#define LOCKSTEP_LOCKSTEP_LEDGER_COPY_EXTRACT_H

#include "cmd/lockstep/files/sources/group_data.h"
#include "cmd/lockstep/ledger/ledger_client.h"

/* Asks the cluster which group has the key. The name is "" without regions. */
bool extract_group(struct ledger_client *client, const struct group_data *dataset, char group[NODE_GROUP_NAME_MAX]);
bool extract_has_key(const struct ledger_client *client, struct store *store);
/* Calls `each` for all records of the ledger. `each` borrows the record, and sets client->error if it returns false. */
bool extract_records(struct ledger_client *client, struct store *store,
                     bool (*each)(void *ctx, const struct record *record), void *ctx);

#endif
