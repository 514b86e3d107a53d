/* Makes administrative replies linearizable. A request with a CONFIRMED row in commands.def waits for a read barrier
 * (node/groups/read_barrier.h) before it runs. docs/reference/reads.md. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_CONFIRM_H
#define LOCKSTEP_LOCKSTEPD_SESSION_CONFIRM_H

#include <stdbool.h>
#include <stdint.h>

struct call;
struct client_request;
struct group;
struct session;

/* Of a session's latest request with such a row. */
struct confirmation {
    uint32_t unconfirmed; /* a bit for each group whose barrier was not passed, in the order of node_group */
    bool has_waited;      /* the request is being routed again */
};

/* The last reason for a request to wait. True: it is routed again later. False: it may have got a refusal. */
bool confirm_takes(struct session *session, struct client_request *request);
/* For a command that may run unconfirmed: may this node's copy of the group be stale? NULL: that of any group. */
bool confirm_has_failed(const struct call *call, const struct group *group);

#endif
