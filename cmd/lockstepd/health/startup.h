/* Answers on the health port while a node starts: /live with 200, all other pages with 503. Reading a large log blocks
 * the main thread for seconds, so this has a thread and a loop of its own. Call it from the main thread. */
#ifndef LOCKSTEP_LOCKSTEPD_HEALTH_STARTUP_H
#define LOCKSTEP_LOCKSTEPD_HEALTH_STARTUP_H

#include "cmd/lockstepd/config/config.h"

struct health_startup;

/* Opens the health port. Returns NULL if there is none or it can't be opened; the node still starts, and health_open
 * says why. */
struct health_startup *health_startup_open(const struct config *config);
/* Call before health_open. Frees the port and the memory, and sets `*startup` to NULL; it may be NULL already. */
void health_startup_close(struct health_startup **startup);

#endif
