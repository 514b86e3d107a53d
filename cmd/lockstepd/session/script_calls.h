/* The node's hooks for commands that scripts call: it answers those that need neither keys nor a connection, counts
 * them, and shows them to monitors. That includes its clients' scripts that run on the leader. Loop thread only, mostly
 * on the scripts' stack. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SCRIPT_CALLS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SCRIPT_CALLS_H

#include "store/script.h"

struct sessions;

/* The result borrows `owner`. */
struct store_script_node script_calls_node(struct sessions *owner);

#endif
