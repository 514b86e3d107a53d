/* The adapter for the tunnel protocol of Lockstep 0.3.0, for rolling upgrades. There a message names its group by
 * position, replies are bare RESP, and declined requests get none. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_LEGACY_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_LEGACY_H

#include "cmd/lockstepd/router/wire.h"
#include "net/scan/resp_scan.h"

struct group;
struct node;

void legacy_name_group(struct node *node, struct group *group, struct forward_head *head);
/* Returns the group that a message names by position, or NULL if the sender has other groups than this node. */
struct group *legacy_group_of(struct node *node, const struct forward_head *head);

/* As forward_reply_read. After FORWARD_PARTIAL, the next input begins with the same bytes. */
enum forward_parsed legacy_reply_read(struct resp_scan *reader, struct iovec input, struct forward_reply *reply,
                                      size_t *len);
/* As forward_reply_write. Declined replies stay in `held`, unless a later request turns out to be executed. */
void legacy_reply_write(struct resp_buffer *out, struct resp_buffer *held, const struct forward_reply *reply);

/* Frames between a leader and its followers keep the format of 0.3.0, in which a fenced write is EXEC_REFUSED. Returns
 * the exact outcome of such a refusal. */
enum exec_outcome legacy_refusal_outcome(struct iovec resp);
/* Derives the exact outcome from any error that is not a script's. Frames from the leader, and queue_refuse, report
 * most refusals as EXEC_REFUSED, or below feature level 8 as EXEC_EXECUTED. A result of EXEC_REFUSED is final. */
enum exec_outcome legacy_error_outcome(enum exec_outcome outcome, struct iovec error);

#endif
