/* One change of users, options or functions in a sharded cluster, at the node of its client. The first shard executes
 * it, then the other shards confirm their copies, then this node applies its own shard's. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_CHANGE_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_CHANGE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "net/resp.h"

struct copies_change;
struct session;
struct shards;

/* Borrowed until the change is freed. */
struct copies_outcome {
    bool is_made;      /* in the first shard; there may be an error nonetheless */
    const char *error; /* NULL: all shards have the change */
    const char *name;  /* of the library that FUNCTION LOAD has loaded; NULL: the reply was OK */
};

/* `argv` is STORE_USERS_COMMAND with this shard's revisions, STORE_SETTINGS_COMMAND or FUNCTION; it is copied. The
 * session's earlier requests have ended. NULL: out of memory. */
struct copies_change *copies_change_new(struct session *session, const struct iovec *argv, unsigned argc);
/* Go on; for wait.answer. NULL: the change has not ended. It always does. */
const struct copies_outcome *copies_change_poll(struct copies_change *change);
/* At any time; a change that was sent may still be made. NULL is fine. */
void copies_change_free(struct copies_change *change);

/* Append an error whose format takes the names of these shards, a bit for each; with a NUL. */
void copies_name_shards(struct resp_buffer *to, const char *format, const struct shards *shards, uint64_t bits);

#endif
