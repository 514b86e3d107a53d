/* The hello of links between shards. Pure. Format: docs/internals/FORMATS.md, section Shards. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_SHARD_HELLO_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_SHARD_HELLO_H

#include "cmd/lockstepd/node/shards/transport.h"

#define SHARD_HELLO_BYTES 104u

struct shard_hello {
    struct shard_node from, to;
    char shard_name[SHARD_NAME_MAX + 1]; /* the sender's shard, or "" if the sender doesn't know the name */
};

/* True if the bytes are a hello between shards, and not that of a group (hello.h). */
bool shard_hello_is(const void *bytes, size_t len);
void shard_hello_encode(const struct shard_hello *hello, uint8_t bytes[SHARD_HELLO_BYTES]);
/* Returns NULL on success, or why the bytes are refused. Later versions may append bytes. */
const char *shard_hello_decode(const void *bytes, size_t len, struct shard_hello *hello);

#endif
