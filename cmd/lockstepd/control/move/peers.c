#include "cmd/lockstepd/control/move/peers.h"

#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "store/merge_slots.h"

struct move_peers move_peers_check(struct shards *shards)
{
    struct node *node = shards_node(shards);
    struct group *own = shards_group(shards);
    struct move_peers peers = {.may_freeze = true};

    for (unsigned i = 0; i < node_groups(node) && group_merges(own); i++) {
        struct group *peer = node_group(node, i);
        if (peer == own || !group_merges(peer) || group_is_retired(peer)) {
            continue;
        }
        const enum store_peer_move stage = replica_is_loading(group_replica(peer))
                                               ? STORE_PEER_UNAWARE
                                               : store_peer_move(group_store(peer), store_move(group_store(own)));
        if (stage == STORE_PEER_GONE) {
            return (struct move_peers){.may_freeze = true}; /* `own` merges nothing from `peer` until it has followed */
        }
        peers.missed = stage == STORE_PEER_UNAWARE || !group_is_current(peer) ? peer : peers.missed;
        peers.may_freeze = peers.may_freeze && stage == STORE_PEER_WALKED && peers.missed == NULL;
    }
    return peers;
}
