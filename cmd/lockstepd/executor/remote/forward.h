/* Inside the executor: requests of this node's sessions that another node, the leader, executes.
 *
 * The requests of one loop iteration travel in one frame. Until the link has taken the frame, they are certainly not
 * executed. From then on the leader reports their outcomes. If it can't, because it or the link is lost, reads are
 * routed again, and this node's log shows what became of the writes (recovery.h). Below the feature level of node
 * sessions, such writes end with -UNKNOWN. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_FORWARD_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_FORWARD_H

#include "cmd/lockstepd/executor/remote/ring.h"
#include "cmd/lockstepd/executor/remote/wire.h"

struct forward {
    /* Forwarded requests that are not numbered in the node session (recovery.h). Their numbers start at random. */
    struct ring plain;
    uint64_t next;
    /* The frame that is sent at the end of this loop iteration. */
    struct resp_buffer frame;
    struct wire_route route;
    uint32_t frame_count;
    uint64_t frame_peer;
    uint64_t frame_plain, frame_numbered; /* the lowest numbers of the frame's requests */
    uint64_t frame_deadline_us;           /* the deadline of the frame's requests */
    uint64_t replied_us;                  /* when the last frame of replies came */
    uint64_t busy_peer, busy_us;          /* the last node that reported being busy with long work, and when */
    uint64_t check_us;                    /* when deadlines are checked next */
    uint64_t barrier_session;             /* the pseudo session id under which barriers are sent (recovery.h) */
};

void forward_init(struct executor *ex);
void forward_fini(struct executor *ex);

/* Forward a request to the node that the session's route names. */
void forward_submit(struct executor *ex, struct exec_request *request, const struct store_request *input);
/* Notify the leader, if it has writes of this session, that their client has hung up. */
void forward_hang_up(struct executor *ex, struct exec_session *s);
/* Extend the deadlines of requests at `peer`, which is busy with long work or with a large frame. */
void forward_peer_works(struct executor *ex, uint64_t peer);
/* Handles a frame of replies. Returns false if it is malformed. */
bool forward_receive_replies(struct executor *ex, uint64_t from, struct wire_reader *reader);
/* Returns the request that was forwarded to `peer`, or NULL if its outcome is known already or it was abandoned. */
struct exec_request *forward_find(struct executor *ex, uint64_t peer, uint64_t number);
/* Call when replies from `peer` may have been lost. */
void forward_replies_lost(struct executor *ex, uint64_t peer);
void forward_leader_changed(struct executor *ex);
/* Time out overdue requests, and send those that were submitted in this loop iteration. */
void forward_iteration_end(struct executor *ex);
/* Give up all requests. */
void forward_stop(struct executor *ex);

/* For recovery.c: forget the request, so that any later reply to it is ignored. */
void forward_remove(struct executor *ex, const struct exec_request *request);
/* Route again the reads that were sent to a former leader. */
void forward_take_back_reads(struct executor *ex);
void forward_barrier(struct executor *ex, uint64_t leader);

#endif
