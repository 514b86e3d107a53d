/* MONITOR: clients that are shown the commands of all clients of this node. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_MONITOR_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_MONITOR_H

#include <sys/uio.h>

struct command_entry;
struct session;
struct sessions;
struct store_script_call;

/* Shows a valid request to the MONITOR clients. Call only if owner->monitors is not empty. */
void monitor_show(struct session *session, const struct command_entry *entry, const struct iovec *argv, unsigned argc);
/* As monitor_show, for a command that a script has executed on this node. */
void monitor_show_scripted(struct sessions *owner, const struct store_script_call *call);

#endif
