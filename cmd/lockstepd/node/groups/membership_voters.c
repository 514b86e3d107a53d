/* Checks whether a server's removal from the first group would leave another group without a voter. */
#include "cmd/lockstepd/node/groups/membership.h"

static bool is_member(const struct replica_info *info, uint64_t id)
{
    for (unsigned i = 0; i < info->n_servers; i++) {
        if (info->servers[i].id == id) {
            return true;
        }
    }
    return false;
}

bool membership_needs(const struct replica_info *first, const struct replica_info *other, uint64_t id)
{
    for (unsigned i = 0; i < other->n_servers; i++) {
        const struct replica_server *server = &other->servers[i];
        if (server->voter && server->id != id && is_member(first, server->id)) {
            return false;
        }
    }
    return other->n_servers > 0;
}
