/* One change of users, options or functions in a sharded cluster, as the client's node drives it. The first shard
 * executes it, the other shards confirm their copies, and then this node applies its own shard's. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_CHANGE_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_CHANGE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "net/resp.h"

struct copies_change;
struct session;
struct shards;

/* The outcome of a change. It is borrowed until the change is freed. */
struct copies_outcome {
    bool is_made;      /* the first shard has committed the change; there may still be an error */
    const char *error; /* the error, or NULL if all shards have the change */
    const char *name;  /* the library that FUNCTION LOAD has loaded, or NULL if the reply was OK */
};

/* Starts a change, or returns NULL if memory runs out. The session's earlier requests must have ended. `argv` is
 * copied. It is STORE_USERS_COMMAND with this shard's revisions, STORE_SETTINGS_COMMAND or FUNCTION. */
struct copies_change *copies_change_new(struct session *session, const struct iovec *argv, unsigned argc);
/* Advances the change; call it from wait.answer. Returns NULL until the change has ended, which it always does. */
const struct copies_outcome *copies_change_poll(struct copies_change *change);
/* May be called at any time; a change that was already sent may still take effect. Accepts NULL. */
void copies_change_free(struct copies_change *change);

/* Appends a NUL-terminated error. `format` has one %s, for the names of the shards in the mask `bits`. */
void copies_name_shards(struct resp_buffer *to, const char *format, const struct shards *shards, uint64_t bits);

#endif
