/* Inside the executor: replies on their way to one other node. The owner renders replies into the frame that is being
 * filled. Complete frames wait until the link has sent most of the bytes that it was given. So messages of the
 * consensus never wait behind many replies. If the queue exceeds executor_config.replies_bytes_max, further replies are
 * dropped. Then a RESET notifies the peer, after all complete frames. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_REPLY_QUEUE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_REPLY_QUEUE_H

#include "cmd/lockstepd/executor/executor.h"
#include "net/resp.h"

struct reply_queue {
    /* public */
    uint64_t peer;
    struct resp_buffer frame; /* the frame that is being filled */
    uint32_t frame_count;     /* number of replies in `frame` */
    struct resp_buffer calls; /* reports of calls that are being collected (calls.h) */
    uint32_t calls_count;
    unsigned sessions;            /* for the owner: number of proxies that will write here */
    uint64_t node_session, floor; /* for the owner: the values that the peer sent last (recovery.h) */
    /* private */
    struct list waiting;    /* frames that are complete, and not given to the link */
    uint64_t waiting_bytes; /* size of the frames in `waiting` */
    bool lost;              /* replies were dropped, and the peer has not been notified */
};

void reply_queue_init(struct reply_queue *queue);
void reply_queue_fini(struct reply_queue *queue);
/* Give the reports to the link, or drop them if it takes nothing now. */
void reply_queue_send_calls(struct reply_queue *queue, const struct executor_config *config);
/* Send the reports, complete the current frame, and pass as many frames to the link as it takes now. */
void reply_queue_flush(struct reply_queue *queue, const struct executor_config *config);
/* Drops the complete frames, when the link has broken or is new. The peer need not be notified. */
void reply_queue_drop(struct reply_queue *queue);
/* True if complete frames wait for the link. */
bool reply_queue_waits(const struct reply_queue *queue);
/* True if the link would take a waiting frame now. */
bool reply_queue_can_send(const struct reply_queue *queue, const struct executor_config *config);
uint64_t reply_queue_bytes(const struct reply_queue *queue);
/* True if the queue is so long that replies should be deferred where possible. */
bool reply_queue_is_full(const struct reply_queue *queue);

#endif
