/* Applications load their functions each time they start. A partitioned region can't change the functions of the
 * cluster, but it can answer a FUNCTION LOAD that would change nothing. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_GROUPS_RELOAD_H
#define LOCKSTEP_LOCKSTEPD_SESSION_GROUPS_RELOAD_H

#include "cmd/lockstepd/session/dispatch.h"

/* Call just before executing a valid, permitted request. Returns true if it has answered such a FUNCTION LOAD. */
bool reload_answer_if_redundant(struct session *session, const struct client_request *request, struct resp_buffer *out);

#endif
