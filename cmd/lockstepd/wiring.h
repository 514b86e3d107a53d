/* Creates the sessions and the services above them (control/services.h), and connects the two. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_WIRING_H
#define LOCKSTEP_LOCKSTEPD_WIRING_H

#include "cmd/lockstepd/session/sessions.h"

/* `stop` is called by SHUTDOWN, and must not stop the node before it returns. Returns NULL if out of memory. */
struct sessions *wiring_new(void (*stop)(void *ctx), void *ctx);
/* Call after the loop has ended. */
void wiring_free(struct sessions *sessions);

#endif
