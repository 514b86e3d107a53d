/* What to tell a client that sends a command of Redis which Lockstep lacks (redis_commands.def). Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_CALLS_MISSING_H
#define LOCKSTEP_LOCKSTEPD_CALLS_MISSING_H

#include <stddef.h>
#include <sys/uio.h>

/* Appends the remark on the unknown command `name`, if it has one, to the error in `text`, as far as `size` permits.
 * `container` is the command of which `name` is a subcommand, or NULL. Returns the new length of `text`. */
size_t missing_explain(char *text, size_t size, const char *container, struct iovec name);

#endif
