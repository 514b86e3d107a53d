/* XREAD of a virtual stream `__feed__:PREFIX`: clients follow the changes of all keys under a prefix (feed/feed.h).
 *
 *   the node has further changes in memory     the client gets them at once
 *   they are only in files                     another thread reads and searches them
 *   there are none, and the client waits       it is woken by the next change of any key, and searches again
 *   the time is over                           if keys outside of the prefix have changed, the client gets their
 *                                              revision, so that its position in the feed does not grow old
 *
 * Each node answers from its own feed. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_FOLLOW_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_FOLLOW_H

#include <stdbool.h>
#include <sys/uio.h>

struct call;
struct command_entry;

/* True if the command is an XREAD that names a `__feed__:` stream. */
bool follow_is_wanted(const struct command_entry *entry, const struct iovec *argv, unsigned argc);
/* Executes an XREAD that reads a feed, or has BLOCK. */
void run_xread(struct call *call);

#endif
