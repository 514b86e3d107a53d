#include "cmd/lockstepd/node/links/deliver.h"

#include <assert.h>

#include "cmd/lockstepd/node/links/handover.h"
#include "cmd/lockstepd/util/channels.h"
#include "consensus/messages/message.h"

bool deliver_frame(const struct node_links_config *to, uint64_t peer, uint64_t connection, struct iovec frame)
{
    assert(frame.iov_len > 0);
    switch (*(const uint8_t *)frame.iov_base) {
    case MESSAGE_CHANNEL:
    case EXECUTOR_CHANNEL:
        return group_receive(to->group, peer, connection, frame.iov_base, frame.iov_len);
    case HANDOVER_CHANNEL:
        return handover_receive(group_replica(to->group), frame.iov_base, frame.iov_len);
    default:
        return to->frame(to->ctx, peer, frame);
    }
}

void deliver_arriving(const struct node_links_config *to, uint64_t peer)
{
    replica_frame_arriving(group_replica(to->group), peer);
    executor_frame_arriving(group_executor(to->group), peer);
}

void deliver_state(const struct node_links_config *to, uint64_t peer, bool connected)
{
    replica_peer_state(group_replica(to->group), peer, connected);
    executor_peer_state(group_executor(to->group), peer, connected);
    to->linked(to->ctx, peer, connected);
}
