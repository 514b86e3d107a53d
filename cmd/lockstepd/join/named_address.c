#include "cmd/lockstepd/join/named_address.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/join/records.h"
#include "consensus/members/replacement.h"

static const char record_name[] = "named-replacement";

/* Writes the record text for a running replacement. The text includes the id that the new node has or will get, so it
 * matches no later replacement. */
static void describe(const struct replica_info *info, const struct replacement *running, char text[RECORD_BYTES])
{
    uint64_t new_id = info->next_id;

    for (const struct replica_server *s = info->servers; s < info->servers + info->n_servers; s++) {
        new_id = s->id != running->old_id && strcmp(s->address, running->address) == 0 ? s->id : new_id;
    }
    (void)snprintf(text, RECORD_BYTES, "%" PRIu64 " %" PRIu64 " %.80s", running->old_id, new_id, running->address);
}

void named_address_record(struct group *first)
{
    struct replica_info info;
    char text[RECORD_BYTES];

    replica_info(group_replica(first), &info);
    describe(&info, replacement_newest(group_replica(first)), text);
    records_write(first, record_name, text);
}

/* True if an operator has named this address. A learner that has no part in a replacement counts as named, since only
 * `member add` makes one. */
bool named_address_matches(struct group *first, const char *address)
{
    const struct replacement *last = replacement_newest(group_replica(first));
    const bool runs = last->stage == REPLACEMENT_RUNNING;
    struct replica_info info;
    char text[RECORD_BYTES];

    replica_info(group_replica(first), &info);
    if (runs && strcmp(last->address, address) == 0) {
        describe(&info, last, text);
        return records_is(first, record_name, text);
    }
    for (const struct replica_server *s = info.servers; s < info.servers + info.n_servers; s++) {
        if (strcmp(s->address, address) == 0) {
            return !runs || s->id != last->old_id;
        }
    }
    return false;
}
