/* The members that restart by themselves, to add, replace or drop a group. A member announces that on its links before
 * it stops, and counts as restarting until it connects again, however long that takes. So `lockstep region recover` can
 * tell it from a lost node. The links of all groups share one object, because the member may return without a group.
 * Format: docs/internals/FORMATS.md, section Restart. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_RESTARTS_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_RESTARTS_H

#include "cmd/lockstepd/node/links/linked.h"

/* The set of restarting members. It is empty if it is all zero. */
struct restarts {
    uint64_t ids[LINKED_MAX]; /* the oldest announcement first; it is dropped if the list is full */
    unsigned n;
};

/* Returns the frame that announces a restart. Its memory is static. */
struct iovec restarts_announcement(void);
/* Records a member's announcement. Returns false if the frame is malformed. */
bool restarts_receive(struct restarts *restarts, uint64_t member, const void *frame, size_t len);
/* Call it when the member has connected again. */
void restarts_end(struct restarts *restarts, uint64_t member);
bool restarts_has(const struct restarts *restarts, uint64_t member);

#endif
