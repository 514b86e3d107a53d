#include "cmd/lockstepd/node/replica_readers.h"

#include <string.h>
#include <xxhash.h>

#include "cmd/lockstepd/util/channels.h"

/* How long a reader's address is remembered. A client that connects later gets an unexpected role, and asks Sentinel
 * again. */
#define KEPT_S 60u

/* The hash of the address without its port. It is the same on all nodes. */
static uint32_t hash_of(const char *peer_name)
{
    const char *end = strrchr(peer_name, ':');

    return (uint32_t)XXH3_64bits(peer_name, end != NULL ? (size_t)(end - peer_name) : 0);
}

static void note(struct replica_readers *readers, uint32_t hash, uint64_t now_ms)
{
    readers->slots[hash % READERS_SLOTS].hash = hash;
    readers->slots[hash % READERS_SLOTS].until_s = (uint32_t)(now_ms / 1000) + KEPT_S;
}

void readers_add(struct replica_readers *readers, const char *peer_name, uint64_t now_ms,
                 uint8_t frame[READERS_FRAME_BYTES])
{
    const uint32_t hash = hash_of(peer_name);

    frame[0] = READERS_CHANNEL;
    memcpy(frame + 1, &hash, sizeof hash);
    note(readers, hash, now_ms);
}

bool readers_receive(struct replica_readers *readers, const void *frame, size_t len, uint64_t now_ms)
{
    uint32_t hash;

    if (len != READERS_FRAME_BYTES) {
        return false;
    }
    memcpy(&hash, (const uint8_t *)frame + 1, sizeof hash);
    note(readers, hash, now_ms);
    return true;
}

bool readers_have(const struct replica_readers *readers, const char *peer_name, uint64_t now_ms)
{
    const uint32_t hash = hash_of(peer_name), slot = hash % READERS_SLOTS;

    return readers->slots[slot].hash == hash && readers->slots[slot].until_s > now_ms / 1000;
}
