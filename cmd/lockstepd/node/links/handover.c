#include "cmd/lockstepd/node/links/handover.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/util/channels.h"

#define VERSION 1u

static_assert(sizeof(struct handover_frame) == 16, "wire format");

struct handover_frame handover_request(uint64_t term)
{
    return (struct handover_frame){.channel = HANDOVER_CHANNEL, .version = VERSION, .term = term};
}

bool handover_receive(struct replica *replica, const void *frame, size_t len)
{
    struct handover_frame request;

    if (len != sizeof request) {
        return false;
    }
    memcpy(&request, frame, sizeof request);
    if (request.version == VERSION && request.term == replica_term(replica)) {
        const enum replica_status status = replica_transfer_by_operator(replica, 0);
        (void)status; /* a transfer is under way already, or this node has just lost its leadership */
    }
    return request.version == VERSION;
}
