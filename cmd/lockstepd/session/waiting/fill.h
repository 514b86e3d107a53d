/* GETFILL: one client fills a missing key, and the others wait for the value (store/fill.h).
 *
 *   the value is there                      the client gets it: an ordinary read
 *   nobody fills the key                    the first client of this node asks for the lease, as any write
 *   it gets the lease                       the client gets the token, and fills the key
 *   somebody else has the lease             the client waits, if it wants to
 *   the key changes in this replica         all waiting clients read it again
 *   the lease ends                          the client that has waited here for longest asks for the next one
 *
 * So however many clients miss a key, each node writes at most one request into the log. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_FILL_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_FILL_H

struct call;
struct sessions;

void run_getfill(struct call *call);

/* All clients of a node that wait for keys to be filled. */
struct fillers;

/* Returns NULL if out of memory. */
struct fillers *fillers_new(struct sessions *sessions);
/* Makes all waiting clients read again, for when fills may have ended without a change of their keys. */
void fillers_wake_all(struct fillers *fillers);
/* Call after the last waiting client has left. */
void fillers_free(struct fillers *fillers);

#endif
