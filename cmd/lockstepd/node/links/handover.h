/* A member asks the leader of a group to transfer leadership, for SENTINEL FAILOVER. There is no answer: the member
 * sees who leads. Format: docs/internals/FORMATS.md, section Handover. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_HANDOVER_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_HANDOVER_H

#include "consensus/replica.h"

struct handover_frame {
    uint8_t channel, version, reserved[6];
    uint64_t term; /* a request that arrives in a later term is void */
};

struct handover_frame handover_request(uint64_t term);
/* Handles a member's request. Returns false if the frame is malformed. */
bool handover_receive(struct replica *replica, const void *frame, size_t len);

#endif
