#include "cmd/lockstepd/node/groups/membership.h"

#include <string.h>

/* Find the lowest id of `first` that `other` still has to add. A group accepts ids only in ascending order. */
static const struct replica_server *missing(const struct replica_info *first, const struct replica_info *other)
{
    const struct replica_server *lowest = NULL;

    for (unsigned i = 0; i < first->n_servers; i++) {
        const struct replica_server *server = &first->servers[i];
        if (server->id >= other->next_id && (lowest == NULL || server->id < lowest->id)) {
            lowest = server;
        }
    }
    return lowest;
}

bool membership_next(const struct replica_info *first, const struct replica_info *other,
                     struct membership_change *change)
{
    for (unsigned i = 0; i < other->n_servers; i++) {
        const struct replica_server *server = &other->servers[i], *wanted = replica_info_find(first, server->id);
        if (wanted == NULL && server->id < first->next_id) {
            *change = (struct membership_change){.kind = REPLICA_REMOVE, .id = server->id};
            return true;
        }
        if (wanted != NULL && strcmp(wanted->address, server->address) != 0) {
            *change = (struct membership_change){REPLICA_READDRESS, server->id, wanted->address};
            return true;
        }
    }
    const struct replica_server *added = missing(first, other);
    if (added != NULL) {
        *change = (struct membership_change){REPLICA_ADD_LEARNER, added->id, added->address};
    }
    return added != NULL;
}

enum replica_status membership_follow(struct replica *first, bool is_current, struct replica *other)
{
    struct replica_info info, wanted;
    struct membership_change change;
    const char *why = "";

    if (!replica_is_leader(other) || replica_change_pending(other)) {
        return REPLICA_OK;
    }
    if (replica_is_removed(first)) {
        return replica_transfer(other, 0); /* the next leader removes this node */
    }
    if (!is_current) {
        return REPLICA_OK; /* a stale copy may list old addresses, and make voters unreachable for good */
    }
    replica_info(first, &wanted);
    replica_info(other, &info);
    if (!wanted.configuration_committed || wanted.n_servers == 0 || !membership_next(&wanted, &info, &change)) {
        return REPLICA_OK;
    }
    if (change.kind == REPLICA_REMOVE && change.id == info.id) {
        return replica_transfer(other, 0);
    }
    return replica_change(other, change.kind, change.id, change.address, &why);
}
