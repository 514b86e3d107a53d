/* For message_encode.c and message_decode.c: the wire layout of frames. Format: docs/internals/FORMATS.md, section Peer
 * messages. */
#ifndef LOCKSTEP_CONSENSUS_MESSAGES_MESSAGE_WIRE_H
#define LOCKSTEP_CONSENSUS_MESSAGES_MESSAGE_WIRE_H

#include <assert.h>

#include "consensus/messages/message.h"

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "frames are little-endian and copied as they are");

/* Wire structs: naturally aligned, no padding, reserved bytes zero. */
struct wire_head {
    uint8_t channel, version, type, flags;
    /* APPEND, ENTRIES: number of entries. INVENTORY: of ranges. HEALTH: of links. SNAPSHOT_OFFER, SNAPSHOT_CHUNK: bytes
     * of data. HEARTBEAT_ACK, DIGEST_RESULT, SNAPSHOT_ASK: number of the digest's formula, 0 for the first one. Else 0.
     */
    uint32_t count;
    uint64_t term;
};
static_assert(sizeof(struct wire_head) == 16, "wire format");

struct wire_append {
    uint64_t prev_index, prev_term, commit, send_time, exposed, instant, needs;
    uint32_t grant_us, wants_delays; /* 0 or 1 */
};
static_assert(sizeof(struct wire_append) == 64, "wire format");
static_assert(sizeof(struct wire_head) + sizeof(struct wire_append) <= MESSAGE_HEAD_MAX, "head bound");

struct wire_result {
    uint64_t rejected, last_index;
    uint16_t features, capacity;
    uint32_t reserved;
};
static_assert(sizeof(struct wire_result) == 24, "wire format");

struct wire_vote {
    uint64_t candidate, last_index, last_term;
};
static_assert(sizeof(struct wire_vote) == 24, "wire format");

struct wire_vote_result {
    uint16_t features, capacity;
    uint32_t reserved;
};
static_assert(sizeof(struct wire_vote_result) == 8, "wire format");

struct wire_heartbeat_ack {
    uint64_t send_time, instant, received, wall_ms, applied, digest_index, digest;
};
static_assert(sizeof(struct wire_heartbeat_ack) == 56, "wire format");

struct wire_health {
    uint64_t send_time, echo, durable;
    uint32_t stall_ms, age_ms, write_us, loop_us, cpu_wait_us, reserved;
};
static_assert(sizeof(struct wire_health) == 48, "wire format");
static_assert(sizeof(struct message_link) == 16, "wire format");

/* Follows a wire_heartbeat_ack with FLAG_DELAYS. */
struct wire_delays {
    uint32_t write_us, core_us;
};
static_assert(sizeof(struct wire_delays) == 8, "wire format");
static_assert(sizeof(struct wire_head) + sizeof(struct wire_heartbeat_ack) + sizeof(struct wire_delays) <=
                  MESSAGE_HEAD_MAX,
              "head bound");

struct wire_position {
    uint64_t number, offset, payload, check;
};

struct wire_offer {
    uint64_t log_first, file_bytes;
};
static_assert(sizeof(struct wire_offer) == 16, "wire format");

struct wire_ask {
    uint8_t file_id[16];
    uint64_t index, term;
    struct wire_position at;
    uint64_t send_time;
    uint32_t window, round;
};
static_assert(sizeof(struct wire_ask) == 80, "wire format");
static_assert(sizeof(struct wire_head) + sizeof(struct wire_ask) <= MESSAGE_HEAD_MAX, "head bound");

struct wire_chunk {
    uint8_t file_id[16];
    struct wire_position at;
    uint64_t send_time;
    uint32_t round, reserved;
};
static_assert(sizeof(struct wire_chunk) == 64, "wire format");

struct wire_done {
    uint8_t file_id[16];
};
static_assert(sizeof(struct wire_done) == 16, "wire format");

struct wire_refused {
    uint8_t file_id[16];
    uint64_t index;
    uint32_t why, reserved;
};
static_assert(sizeof(struct wire_refused) == 32, "wire format");

struct wire_digest_result {
    uint64_t index, digest;
};
static_assert(sizeof(struct wire_digest_result) == 16, "wire format");

/* These messages are sent as they are. */
static_assert(sizeof(struct message_ping) == 8, "wire format");
static_assert(sizeof(struct message_time) == 16, "wire format");
static_assert(sizeof(struct message_pull) == 8, "wire format");
static_assert(sizeof(struct message_removed) == 8, "wire format");
static_assert(sizeof(struct message_timeout_now) == 16, "wire format");
static_assert(sizeof(struct message_stalled) == 32, "wire format");

/* The head of an INVENTORY is two struct log_position. Its ranges, and that of an ENTRIES_ASK, are struct log_range. */
static_assert(sizeof(struct log_position) == 16, "wire format");
static_assert(sizeof(struct log_range) == 32, "wire format");

struct wire_entry {
    uint64_t term;
    uint32_t len;
    uint8_t type;
    uint8_t reserved[3];
};
static_assert(sizeof(struct wire_entry) == MESSAGE_ENTRY_HEAD, "wire format");

enum {
    FLAG_GRANTED = 1,
    FLAG_IDLE = 1,   /* of a heartbeat response */
    FLAG_FLOOR = 1,  /* of an INVENTORY */
    FLAG_CHOSEN = 1, /* this and the next two: of a HEALTH */
    FLAG_REPAIRING = 2,
    FLAG_BACKLOG = 4,
    FLAG_PRE_VOTE = 2,
    FLAG_DISRUPT = 4,
    FLAG_ACCEPTED = 8,
    FLAG_DISPUTED = 16,
    FLAG_DELAYS = 16, /* of a heartbeat response: a wire_delays follows */
    FLAG_WAITS = 32,
    FLAG_WRITES = 64,
    FLAG_FULL = 128
};
/* APPEND: enum snapshot_permit in these two bits. */
#define PERMIT_SHIFT 5
#define PERMIT_MASK 3
static_assert(SNAPSHOT_PERMIT_OWN <= PERMIT_MASK, "wire format");

#endif
