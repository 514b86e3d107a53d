/* The messages of the pool: a node reports its state in a notice, and is told what to do in an order. Each is one frame
 * in place of a hello on a peer port, and is answered by the other kind. Format: docs/internals/FORMATS.md, section
 * Pool. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_POOL_MESSAGE_H
#define LOCKSTEP_TOPOLOGY_POOL_MESSAGE_H

#include <stddef.h>

#include "cmd/topology/place.h"

#define POOL_NOTICE_MAGIC "LSPOOLN1"
#define POOL_ORDER_MAGIC "LSPOOLO1"
#define POOL_MEMBERS_BYTES 824u
#define POOL_TEXT_BYTES 168u

enum pool_state {
    POOL_WAITS,
    POOL_FOUNDS,  /* the node is an initial member, and has no data yet */
    POOL_BELONGS, /* the node waits, and knows of an existing cluster */
    POOL_SERVES
};

struct pool_address {
    char host[120];
    char region[20];
    uint16_t port, peer_port;
};

struct pool_notice {
    [[gnu::nonstring]] char magic[8];
    uint64_t process;
    uint64_t state; /* enum pool_state */
    struct pool_address address;
    struct place place;
    char problem[POOL_TEXT_BYTES]; /* why a shard has recently refused the node, or "" if none has */
    /* A member that has no leader sets the following fields. Other nodes send zeros. */
    uint64_t id, history;
    uint8_t uuid[16];
};

enum pool_order_kind {
    POOL_REFER, /* `members` are those of the first shard, if the sender knows them */
    POOL_WAIT,  /* like POOL_REFER, from that shard's leader; `text` says why the node is not used, or is "" */
    POOL_JOIN,  /* the node is to be a spare of the shard with these members */
    POOL_FOUND, /* the node is to be member `id` of a new shard; `text` is its shard-of, or "" for a new cluster */
    POOL_LEAVE  /* the node is to leave, since its shard's leader no longer has a member with its id */
};

struct pool_order {
    [[gnu::nonstring]] char magic[8];
    uint64_t process; /* the receiver's process; a node ignores a POOL_FOUND that names another process */
    uint32_t kind, id;
    uint64_t salt; /* the salt for the uuid of the new shard */
    char text[POOL_TEXT_BYTES];
    char members[POOL_MEMBERS_BYTES]; /* lines HOST:PORT:PEERPORT [REGION]: by id, or the leader first */
};

/* Both return false if the bytes are not a message of that kind. */
bool pool_notice_decode(const void *bytes, size_t len, struct pool_notice *notice);
bool pool_order_decode(const void *bytes, size_t len, struct pool_order *order);
/* Appends a line for `address`. Returns false, and changes nothing, if the line does not fit. */
bool pool_members_add(char members[POOL_MEMBERS_BYTES], const struct pool_address *address);

#endif
