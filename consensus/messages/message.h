/* Messages between nodes, and their bytes. Pure functions: they allocate nothing, and know nothing of libraft.
 * Decoding checks every bound, and refuses a frame that fails any check. Format: docs/internals/FORMATS.md, section
 * Peer messages. */
#ifndef LOCKSTEP_CONSENSUS_MESSAGES_MESSAGE_H
#define LOCKSTEP_CONSENSUS_MESSAGES_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "consensus/health/health.h"
#include "consensus/snapshot/permit.h"
#include "consensus/wal/position.h"

/* The first byte of a frame between nodes is its channel, which says who reads the rest. The server has the others. */
#define MESSAGE_CHANNEL 1u
#define MESSAGE_VERSION 1u

/* Bounds of one APPEND frame. An entry that is larger travels alone. */
#define MESSAGE_ENTRIES_MAX 1024u
#define MESSAGE_APPEND_BYTES 262144u
/* The maximum number of ranges in one INVENTORY. */
#define MESSAGE_RANGES_MAX 256u
/* The maximum number of links in one HEALTH. */
#define MESSAGE_LINKS_MAX 15u
/* Bounds of a snapshot file's chunks: its header, and one of its blocks. */
#define MESSAGE_SNAPSHOT_HEADER_MAX 69632u
#define MESSAGE_SNAPSHOT_CHUNK_MAX 262208u

enum message_type {
    MESSAGE_APPEND = 1,
    MESSAGE_APPEND_RESULT,
    MESSAGE_VOTE,
    MESSAGE_VOTE_RESULT,
    MESSAGE_TIMEOUT_NOW,
    MESSAGE_PING, /* asks for a heartbeat response, carries nothing else */
    MESSAGE_HEARTBEAT_ACK,
    MESSAGE_PULL, /* a reader waits for an index: expose it as soon as possible */
    /* Shipping a snapshot file. The receiver asks for chunks; any node that has the file may answer, whether it leads
     * or not. */
    MESSAGE_SNAPSHOT_OFFER,   /* leader: the entries that you need are not in my log any more: take this file */
    MESSAGE_SNAPSHOT_ASK,     /* receiver: send the chunks of the file, from this position on */
    MESSAGE_SNAPSHOT_CHUNK,   /* the answer: one chunk */
    MESSAGE_SNAPSHOT_DONE,    /* receiver: installed, or not needed any more */
    MESSAGE_SNAPSHOT_REFUSED, /* either side: this file can't be shipped */
    MESSAGE_REMOVED,          /* any member: you were removed from the cluster by this committed configuration */
    MESSAGE_DIGEST_RESULT,    /* leader: your digest differs from the majority's */
    MESSAGE_TIME,             /* leader: the cluster time at which your heartbeat response arrived */
    /* Repairing logs without a leader (repair/exchange.h). */
    MESSAGE_INVENTORY,   /* I can supply these entries */
    MESSAGE_ENTRIES_ASK, /* send the first entries of this range */
    MESSAGE_ENTRIES,     /* the answer. Like an APPEND, of which only prev_index, prev_term and the entries count */
    MESSAGE_HEALTH,      /* any member to any other: my metrics (health/monitor.h) */
    MESSAGE_STALLED,     /* follower: I don't apply this entry (integrity/stall.h) */
    MESSAGE_FLOOR,       /* leader: you have lost entries, so take this vote floor (repair/loss.h) */
    MESSAGE_TERM_START   /* leader or candidate: this committed entry is the first of its term */
};

struct message_entry {
    uint64_t term;
    uint8_t type; /* enum wal_entry_type */
    uint32_t len;
    const void *data;
};

/* A member's recent mean latencies, in microseconds, or 0 if unknown. */
struct message_delays {
    uint32_t write_us; /* the latency of a write to the log */
    uint32_t core_us;  /* the delay until the loop thread gets a CPU core */
};

struct message_append {
    uint64_t prev_index, prev_term, commit;
    uint64_t send_time; /* the leader's send instant, larger than any before; 0 asks for no heartbeat response */
    uint64_t exposed;   /* highest exposed index */
    uint64_t instant;   /* all writes acknowledged before this time on the receiver's clock are exposed; 0 if unknown */
    uint32_t grant_us;  /* the receiver may answer reads for this long from `instant`; 0 means no grant */
    uint64_t needs;     /* the grant is valid once the receiver has this index */
    enum snapshot_permit permit; /* who may write a snapshot, as the receiver should know it */
    bool wants_delays;           /* the heartbeat response may include delays, which older leaders don't understand */
    unsigned n_entries;
};

struct message_append_result {
    uint64_t rejected;   /* the prev_index of an APPEND that does not match the sender's log, or 0 if it was accepted */
    uint64_t last_index; /* the last index that matches the leader's log, or after a rejection where to try next */
    uint16_t features;   /* libraft's feature flags; 1 means that `capacity` is set */
    uint16_t capacity;   /* as libraft reports it; the leader does not use it */
};

struct message_vote {
    uint64_t candidate, last_index, last_term;
    bool disrupt_leader, pre_vote;
};

struct message_vote_result {
    bool granted, pre_vote;
    uint16_t features, capacity;
};

struct message_timeout_now {
    uint64_t last_index, last_term;
};

struct message_ping {
    uint64_t send_time;
};

struct message_heartbeat_ack {
    uint64_t send_time;    /* the send time of the frame being answered */
    bool accepted;         /* libraft has accepted an APPEND: the sender promises to elect nobody for T */
    uint64_t instant;      /* the sender's own send instant */
    uint64_t received;     /* the sender has received the leader's log up to here */
    uint64_t wall_ms;      /* a sample of the sender's wall clock */
    uint64_t applied;      /* 0 while the sender has no dataset */
    uint64_t digest_index; /* the index of the sender's newest digest, or 0 if it has none */
    uint64_t digest;
    uint32_t formula; /* the digest's formula, from 1 */
    /* The first flag says that a snapshot is due and waits for a permit. The second says that one is being written, or
     * was written since the last heartbeat response. */
    bool snapshot_waits, snapshot_writes;
    bool disk_full;  /* less disk space than the reserve is free, or was recently */
    bool is_idle;    /* the sender gets writes but no reads, so it wants no read grant */
    bool has_delays; /* `delays` is set, which it is only if the leader has asked for it */
    struct message_delays delays;
};

struct message_time {
    uint64_t instant; /* message_heartbeat_ack.instant of the response being answered */
    uint64_t ms;
};

struct message_term_start {
    struct term_start start;
    bool leads; /* the sender leads; otherwise it is about to ask for votes */
};

struct message_pull {
    uint64_t index;
};

struct message_removed {
    uint64_t index; /* the index of the configuration that removed the receiver */
};

struct message_digest_result {
    uint64_t index, digest; /* the digest that a majority of voters has at `index` */
    uint32_t formula;       /* the digest's formula, from 1 */
    bool disputed;          /* no digest has a majority: refuse reads for an election timeout */
};

/* A snapshot file. All its copies have the same id. */
struct message_file {
    uint8_t id[16];
    uint64_t index, term; /* the last entry that the snapshot contains */
};

/* The position at which a chunk begins, with the fields of struct snapshot_position. */
struct message_position {
    uint64_t number, offset, payload, check;
};

struct message_snapshot_offer {
    uint64_t log_first; /* the sender's log begins here */
    uint64_t file_bytes;
    uint32_t header_len; /* bytes of the file's header, which says everything else */
    const void *header;
};

/* With an id of zeros, a node in quarantine asks for a snapshot of at least `file.index`. It wants none from a leader
 * whose digest at index `at.payload` is known and differs from `at.check`, by `formula` (integrity/rebuild.c). */
struct message_snapshot_ask {
    struct message_file file;
    struct message_position at;
    uint64_t send_time; /* an instant on the receiver's clock, which the chunks echo */
    /* The sender is to send the chunks that begin less than this many bytes after `at`. With 0, it sends none now, but
     * keeps the file. */
    uint32_t window;
    uint32_t round;   /* counts from 1; a higher round restarts at `at`, and the same one only moves the window */
    uint32_t formula; /* the digest's formula, from 1 */
};

struct message_snapshot_chunk {
    uint8_t file_id[16];
    struct message_position at;
    uint64_t send_time; /* the send time of the newest request for chunks */
    uint32_t round;     /* the round of that request; the receiver ignores chunks of older rounds */
    uint32_t len;
    const void *data;
};

struct message_snapshot_done {
    uint8_t file_id[16];
};

enum message_refusal {
    MESSAGE_REFUSED_GONE = 1, /* sender: it has no such file */
    MESSAGE_REFUSED_DAMAGED,  /* sender: its file is damaged there */
    MESSAGE_REFUSED_FOREIGN,  /* receiver: the file belongs to another cluster */
    MESSAGE_REFUSED_VERSION,  /* receiver: its version can't read the header, or the feature level */
    MESSAGE_REFUSED_SETTINGS, /* receiver: it runs with another bound on clock drift (rho_ppm) than the cluster */
    MESSAGE_REFUSED_NO_SPACE, /* receiver: its disk is too full, or it has too little memory for the dataset */
    MESSAGE_REFUSED_DATASET,  /* receiver: the file is complete, but its dataset can't be loaded */
    MESSAGE_REFUSED_OTHER,    /* receiver: it is fetching another file, up to `index` */
    MESSAGE_REFUSALS
};

struct message_snapshot_refused {
    uint8_t file_id[16];
    uint64_t index; /* with MESSAGE_REFUSED_OTHER, the index from which the log is to be kept */
    enum message_refusal why;
};

struct message_inventory {
    struct log_position last; /* the end of the sender's log */
    struct log_position led;  /* the end of the last term that the sender led (slots_state.led) */
    bool has_floor;
    uint32_t n_ranges;
    const void *ranges; /* an unaligned array of struct log_range */
};

struct message_link {
    uint64_t id;
    struct round_trip rtt;
};

/* Whether other voters have raised their flags (health/stop.h), and so go before a given node, or after it. */
struct stop_flags {
    bool earlier, later;
};

struct message_health {
    uint64_t send_time; /* the time on the sender's clock */
    uint64_t echo;      /* send_time of the receiver's newest HEALTH, plus the time since it arrived; 0 if none has */
    struct health_metrics metrics;
    bool is_chosen;         /* the sender leads, and an operator has chosen the receiver as its successor */
    bool is_stopping;       /* the sender has raised its flag (health/stop.h) */
    bool sees_flag;         /* the receiver's newest HEALTH had the flag */
    struct stop_flags sees; /* the flags that the sender sees on other voters */
    uint32_t n_links;
    const void *links; /* an unaligned array of struct message_link */
};

/* This struct has the layout of the wire. The fields are those of the sender's apply mark (integrity/apply_mark.h). */
struct message_stalled {
    uint64_t index, user;
    uint64_t reached;
    uint32_t reached_records, signal;
};

struct message {
    enum message_type type;
    uint64_t term;
    union {
        struct message_append append;
        struct message_append_result append_result;
        struct message_vote vote;
        struct message_vote_result vote_result;
        struct message_timeout_now timeout_now;
        struct message_ping ping;
        struct message_heartbeat_ack heartbeat_ack;
        struct message_pull pull;
        struct message_removed removed;
        struct message_digest_result digest_result;
        struct message_time time;
        struct message_snapshot_offer snapshot_offer;
        struct message_snapshot_ask snapshot_ask;
        struct message_snapshot_chunk snapshot_chunk;
        struct message_snapshot_done snapshot_done;
        struct message_snapshot_refused snapshot_refused;
        struct message_inventory inventory;
        struct message_health health;
        struct message_stalled stalled;
        struct message_term_start term_start;
        struct log_position position; /* the vote floor of a MESSAGE_FLOOR */
        struct log_range entries_ask; /* the requested range, whose `prev_term` may equal its own term */
    };
};

/* The largest head of a message. After it an APPEND has MESSAGE_ENTRY_HEAD bytes per entry and the padded data; a
 * SNAPSHOT_OFFER and a SNAPSHOT_CHUNK have their padded data, an INVENTORY its ranges, and a HEALTH its links. */
#define MESSAGE_HEAD_MAX 96u
#define MESSAGE_ENTRY_HEAD 16u

/* Encode the head of a message into `head` (MESSAGE_HEAD_MAX bytes): everything but the entries of an APPEND, and the
 * data of a SNAPSHOT_OFFER or SNAPSHOT_CHUNK. Returns its length. */
size_t message_encode(const struct message *message, void *head);
/* Encode the head of one log entry (MESSAGE_ENTRY_HEAD bytes). In the frame the heads of all entries come first, then
 * the data of each, padded to message_padded(len). */
void message_encode_entry(const struct message_entry *entry, void *out);
static inline size_t message_padded(size_t len)
{
    return (len + 7) & ~(size_t)7;
}

/* Decode a frame. The entries of an APPEND are put into `entries`, which has space for MESSAGE_ENTRIES_MAX. Their data,
 * and that of a snapshot, points into the frame. Returns false if the frame is malformed. */
bool message_decode(const void *frame, size_t len, struct message *message, struct message_entry *entries);
/* True if these are the first bytes of a MESSAGE_APPEND. */
bool message_begins_append(const void *bytes, size_t len);

#endif
