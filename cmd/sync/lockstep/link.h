/* A link owns a connection to some node of the cluster. One thread for each link. */
#ifndef LOCKSTEP_SYNC_LOCKSTEP_LINK_H
#define LOCKSTEP_SYNC_LOCKSTEP_LINK_H

#include "cmd/lockstep/client/connection.h"
#include "cmd/sync/sync.h"

#define LINK_CURSOR_BYTES 24u

struct link {
    /* public, read only */
    struct sync *sync;         /* borrowed; gets the messages */
    const struct seeds *seeds; /* borrowed */
    struct connection *connection;
    struct address address;
    struct reply_cursor inside; /* the items inside the last reply */
};

/* Tries each node of --addr once. It begins after the node that failed last in this process. */
enum sync_status link_open(struct link *link, struct sync *sync);
/* Opens a link whose reads are linearizable, whatever read mode the nodes give to new connections. link_close must
 * follow, also after a failure. */
enum sync_status link_open_linearizable(struct link *link, struct sync *sync, const struct seeds *seeds);
/* The link may be all zero, or closed already. */
void link_close(struct link *link);

/* Sends one command and reads its reply, which is borrowed until the next call. If `lens` is NULL, the arguments are C
 * strings. An error reply is in `reply` too, and gives the status of link_refused. */
enum sync_status link_call(struct link *link, int argc, const char *const *argv, const size_t *lens,
                           struct reply_item *reply);
/* The second half of link_call, for commands that were sent with connection_write. */
enum sync_status link_read(struct link *link, struct reply_item *reply);
/* Runs one step of SCAN over about `count` keys: adds those with the prefix to `keys`, and advances the cursor, which
 * is "0" at the beginning and at the end. */
enum sync_status link_scan(struct link *link, struct iovec prefix, const char *count, char cursor[LINK_CURSOR_BYTES],
                           struct batch *keys);
/* Gives (free) the pattern of all keys with the prefix, for SCAN and ACL SETUSER. */
char *link_pattern(struct iovec prefix);
/* Sets the message for an error reply. Returns SYNC_AGAIN if it is transient, like -TRYAGAIN, -UNKNOWN or -FENCED. */
enum sync_status link_refused(struct link *link, const struct reply_item *error);
/* Sets the message for a connection that has failed. Always returns SYNC_AGAIN. */
enum sync_status link_broken(struct link *link);

#endif
