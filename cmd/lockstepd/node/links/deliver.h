/* Passes what happens on a link to the part of the node that it concerns. Knows nothing of connections, or of who may
 * use them. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_DELIVER_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_DELIVER_H

#include "cmd/lockstepd/node/links/links.h"

/* Dispatches a frame, which must not be empty, by the channel in its first byte. Returns false if it is malformed. */
bool deliver_frame(const struct node_links_config *to, uint64_t peer, uint64_t connection, struct iovec frame);
/* Call when a part of a large frame has arrived. */
void deliver_arriving(const struct node_links_config *to, uint64_t peer);
void deliver_state(const struct node_links_config *to, uint64_t peer, bool connected);

#endif
