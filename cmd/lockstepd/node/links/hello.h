/* The hello: the first message that two nodes exchange on a connection. It names the group that the connection is for,
 * and the copies of the group at both ends. Pure functions. handshake.c decides which hellos to accept. Format:
 * docs/internals/FORMATS.md, section Hello. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_HELLO_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_HELLO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HELLO_BYTES 208u
#define HELLO_HOST_BYTES 124u
#define HELLO_REASON_BYTES 192u /* the size of a refusal, with its NUL */

/* The prefixes of two refusals that hello_fits writes. */
#define HELLO_OTHER_CLUSTER "it belongs to another cluster"
#define HELLO_OTHER_NODE "it looks for another node at this address"

/* A hello has a bit for each channel that the node knows, apart from those that all versions know. */
enum hello_channels {
    HELLO_METRICS = 1,
    HELLO_WAITERS = 2,
    HELLO_SUBSCRIBERS = 4,
    HELLO_HANDOVER = 8,
    HELLO_RESTART = 16,
    HELLO_REPOSITORIES = 32,
    HELLO_JOBS = 64,
    HELLO_REHEARSALS = 128,
    HELLO_READERS = 256
};
/* Returns the bit of an enum link_channel, which must have one. */
uint32_t hello_bit_of(unsigned channel);

struct hello {
    uint8_t group[16];        /* the group's uuid */
    uint64_t id, incarnation; /* the sender's id and incarnation */
    uint32_t copy;            /* the sender's copy of the group: 1, 2, ... */
    uint64_t peer;            /* the node that the hello is addressed to; 0: any */
    uint32_t peer_copy;       /* the copy that the hello is addressed to; 0: any */
    uint32_t election_timeout_ms, heartbeat_ms, rho_ppm;
    uint32_t feature_level;      /* the highest level that the sender understands */
    char host[HELLO_HOST_BYTES]; /* where the sender can be dialled */
    uint32_t port;
    uint16_t takes;         /* frames that the sender understands: bits of hello_channels */
    uint16_t sentinel_port; /* the sender's Sentinel port, or 0 if it has none */
    uint16_t redirect_port; /* the port that the sender opens once there are shards, or 0 if it does not say */
    uint64_t history;       /* id and founders of the group's history (consensus/members/history_id.h); 0: unknown */
    uint32_t founders;
    uint32_t process; /* a random number that changes with each start, or 0 if the sender does not say */
};

void hello_encode(const struct hello *hello, uint8_t bytes[HELLO_BYTES]);
/* Decodes a hello. Returns NULL, or why it is refused. Versions without copies sent 0, which means copy 1. */
const char *hello_decode(const void *bytes, size_t len, struct hello *hello);
/* Compare a hello with this node's own one. `expected_id` is the node that was dialled, 0 if the other node dialled.
 * Returns true if the two fit together; else `why` says to the other node's operator what to do. */
bool hello_fits(const struct hello *own, const struct hello *other, uint64_t expected_id, char why[HELLO_REASON_BYTES]);

#endif
