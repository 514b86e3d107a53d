/* The modules of Redis whose commands are built in. Clients check for them by name and version before they use those
 * commands. Constant data. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_CALLS_MODULES_H
#define LOCKSTEP_LOCKSTEPD_CALLS_MODULES_H

#include <stdint.h>
#include <sys/uio.h>

#include "net/resp.h"

/* Writes the reply of MODULE LIST, which is also part of HELLO's. */
void modules_write_list(struct resp_buffer *out, int proto);
/* Writes the modules' lines of INFO. */
void modules_write_info(struct resp_buffer *out);
/* Returns the store_category of a module's commands, or 0 if there is no such module. */
uint32_t modules_category(struct iovec name);

#endif
