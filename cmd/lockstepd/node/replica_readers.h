/* The hosts to which a Sentinel has lately named the replicas. Their clients may check with ROLE that such a node is a
 * replica, while other clients rely on `standalone yes` to make every node a master. So a standalone node answers ROLE
 * as Sentinel does only to these hosts. A node that is asked for the replicas notifies the other members. Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_REPLICA_READERS_H
#define LOCKSTEP_LOCKSTEPD_NODE_REPLICA_READERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A frame is the byte READERS_CHANNEL and a host's hash, u32. */
#define READERS_FRAME_BYTES 5u
#define READERS_SLOTS 4096u

/* Begins as zeros. A host replaces another with the same slot, whose client then asks Sentinel again. */
struct replica_readers {
    /* private */
    struct {
        uint32_t hash;
        uint32_t until_s;
    } slots[READERS_SLOTS];
};

/* Adds the host of `peer_name`, a connection's "HOST:PORT". The caller sends `frame` to the other members. */
void readers_add(struct replica_readers *readers, const char *peer_name, uint64_t now_ms,
                 uint8_t frame[READERS_FRAME_BYTES]);
/* Adds the host in another member's frame. Returns false if the frame is malformed. */
bool readers_receive(struct replica_readers *readers, const void *frame, size_t len, uint64_t now_ms);
bool readers_have(const struct replica_readers *readers, const char *peer_name, uint64_t now_ms);

#endif
