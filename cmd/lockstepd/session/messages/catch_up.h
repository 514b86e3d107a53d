/* In Redis, a client gets a push message before the reply to any request that it sends after the change was
 * acknowledged. A follower applies an entry a moment after that. So a request of a client that subscribes or tracks
 * keys waits until the follower has applied what may have been acknowledged: the entries that it has received under its
 * read grant, and all that the client has seen. So does INFO, which is to show the client's own writes. Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_CATCH_UP_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_CATCH_UP_H

#include <stdbool.h>
#include <stdint.h>

struct client_request;
struct group;
struct session;
struct wait;
struct reply_view;

/* The state of one session's wait for its follower to catch up. */
struct catch_up {
    struct group *group; /* the group that the session waits for or has timed out on, or NULL */
    uint64_t index, revision;
    bool is_covered; /* the next request had arrived with the last one, and needs no wait of its own */
};

/* Returns true if it defers the request until the follower has caught up. The request is then dispatched again. */
bool catch_up_defers(struct session *session, struct client_request *request);
/* As wait_pass_on, for a command that has blocked: notifications up to the change that woke it are sent first. */
void catch_up_pass_on(struct wait *wait, struct reply_view *reply);

#endif
