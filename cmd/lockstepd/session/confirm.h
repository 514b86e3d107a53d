/* Makes administrative replies linearizable. A request with a CONFIRMED row in commands.def waits for a read barrier
 * (node/groups/read_barrier.h) before it runs. See docs/reference/reads.md. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_CONFIRM_H
#define LOCKSTEP_LOCKSTEPD_SESSION_CONFIRM_H

#include <stdbool.h>
#include <stdint.h>

struct call;
struct client_request;
struct group;
struct session;

/* The barrier state of a session's latest request with a CONFIRMED row. */
struct confirmation {
    uint32_t unconfirmed; /* a bit for each group whose barrier was not passed, in the order of node_group */
    bool has_waited;      /* the request is being routed again */
};

/* Call after all other reasons to defer a request. Returns true if the request waits for a read barrier, and is routed
 * again later. Otherwise it goes on now, possibly with request->refusal set. */
bool confirm_defers(struct session *session, struct client_request *request);
/* True if a command runs unconfirmed, so that this node's replica of `group` (of any, for NULL) may be stale. */
bool confirm_has_failed(const struct call *call, const struct group *group);

#endif
