/* Applications load their functions each time they start. A region that is cut off can't change the functions of the
 * cluster, but it can answer a FUNCTION LOAD that would change nothing. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_GROUPS_RELOAD_H
#define LOCKSTEP_LOCKSTEPD_SESSION_GROUPS_RELOAD_H

#include "cmd/lockstepd/session/dispatch.h"

/* For a request that is valid, allowed and about to be executed. True: it is such a command, and the reply is written.
 */
bool reload_answers(struct session *session, const struct client_request *request, struct resp_buffer *out);

#endif
