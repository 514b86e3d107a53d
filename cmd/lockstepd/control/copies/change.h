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

/* Borrowed until the change is freed. */
struct copies_outcome {
    bool is_made;      /* the first shard has committed the change; there may still be an error */
    const char *error; /* NULL: all shards have the change */
    const char *name;  /* of the library that FUNCTION LOAD has loaded; NULL: the reply was OK */
};

/* `argv` is STORE_USERS_COMMAND with this shard's revisions, STORE_SETTINGS_COMMAND or FUNCTION; it is copied. The
 * session's earlier requests have ended. NULL: out of memory. */
struct copies_change *copies_change_new(struct session *session, const struct iovec *argv, unsigned argc);
/* Advances the change; call it from wait.answer. Returns NULL until the change has ended, which it always does. */
const struct copies_outcome *copies_change_poll(struct copies_change *change);
/* May be called at any time; a change that was already sent may still take effect. Accepts NULL. */
void copies_change_free(struct copies_change *change);

/* Appends a NUL-terminated error. `format` has one %s, for the names of the shards in the mask `bits`. */
void copies_name_shards(struct resp_buffer *to, const char *format, const struct shards *shards, uint64_t bits);

#endif
