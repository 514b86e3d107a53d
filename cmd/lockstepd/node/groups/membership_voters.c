/* Checks whether a server's removal from the first group would leave another group without a voter. */
#include "cmd/lockstepd/node/groups/membership.h"

bool membership_needs(const struct replica_info *first, const struct replica_info *other, uint64_t id)
{
    for (unsigned i = 0; i < other->n_servers; i++) {
        const struct replica_server *server = &other->servers[i];
        if (server->voter && server->id != id && replica_info_find(first, server->id) != NULL) {
            return false;
        }
    }
    return other->n_servers > 0;
}
