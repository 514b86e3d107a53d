/* Sends the messages of this shard's log to the nodes of other shards that ask for them (relay.h). Also declares the
 * frames of SHARD_CHANNEL_RELAY: docs/internals/FORMATS.md, section Relay. Loop thread only.
 *
 * A stream whose receiver listens to another replica is a *standby*: it holds its frames, and drops those that the
 * receiver confirms. It never drops another frame. It sends them, in their order, when they are too old or too many,
 * when a mark follows them, when the directory changes, or when it is no standby any more. So for the receiver, a
 * standby is only a slow link. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_RELAY_SOURCE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_RELAY_SOURCE_H

#include <assert.h>

#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/session/messages/listen.h"
#include "cmd/lockstepd/session/shards/relay/merge.h"

struct subscriber_counts;
struct sessions;

#define RELAY_VERSION 1u
/* Flag of a RELAY_MARK: the shard is being removed, and its log has no later message. */
#define RELAY_SEALED 1u
/* Flag of a RELAY_ASK or RELAY_CONFIRM: the sender listens to another replica. */
#define RELAY_STANDBY 1u
/* A standby holds at most so many bytes for one receiver. */
#define RELAY_HELD_BYTES_MAX ((size_t)4 * 1024 * 1024)

enum relay_type {
    RELAY_SUBSCRIBER_COUNTS = 1, /* a frame of subscriber counts follows */
    RELAY_ASK,                   /* asks for messages from now on, and for a RELAY_MARK at once */
    RELAY_STOP,
    RELAY_MARK,    /* a span without a message */
    RELAY_MESSAGE, /* the channel and the text follow */
    RELAY_CONFIRM  /* the sender needs no message up to `last`; a RELAY_ASK says that, too */
};

struct relay_head {
    uint8_t channel, version, type;
    uint8_t kind;           /* an enum message_kind in a RELAY_MESSAGE; otherwise the frame's flag, or 0 */
    uint32_t channel_bytes; /* the length of the channel's name in a RELAY_MESSAGE */
    /* The number of a RELAY_ASK, which rises with each new topic. Other frames have that of the ask they answer. */
    uint64_t question;
    uint64_t counts_frame; /* in a RELAY_ASK, the sender's subscriber_counts_reported */
    struct relay_position after, last;
};
static_assert(sizeof(struct relay_head) == 56, "wire format");

static inline struct relay_head relay_head_of(enum relay_type type)
{
    return (struct relay_head){.channel = SHARD_CHANNEL_RELAY, .version = RELAY_VERSION, .type = (uint8_t)type};
}

/* Reads a frame's head, which the body follows. Returns false if the frame is malformed. */
bool relay_head_read(const uint8_t *frame, size_t len, struct relay_head *head);

/* The stream of messages to one node of another shard. Embedded by the owner. */
struct relay_stream {
    /* public */
    struct shard_peer to;
    uint64_t counts_id;
    /* private */
    struct list link; /* in relay_source.streams while it is open */
    uint64_t question;
    struct relay_position after; /* where the next span begins */
    bool has_topics;             /* the subscriber counts had all topics of the node */
    uint64_t losses;             /* subscriber_counts_losses when `has_topics` was set */
    bool is_matched;             /* the node subscribes to the message that is being sent */
    unsigned idle_ticks;
    struct relay_position marked; /* the end of the last mark */
    unsigned unmarked_ticks;
    bool is_standby;
    struct relay_position confirmed; /* the receiver needs no message up to here */
    struct list held;                /* frames, the oldest first */
    size_t held_bytes;
};

void relay_stream_init(struct relay_stream *stream, uint64_t counts_id);

static inline bool relay_stream_is_open(const struct relay_stream *stream)
{
    return !list_empty(&stream->link);
}

/* Embedded by its owner. */
struct relay_source {
    /* public: set after relay_source_init. `find` returns NULL unless the id is that of another shard's node */
    struct relay_stream *(*find)(void *ctx, uint64_t counts_id);
    void *ctx;
    /* private */
    struct sessions *sessions;
    struct shards *shards; /* the object of the group whose messages it sends */
    struct subscriber_counts *census;
    struct listening listening;
    bool listens;
    bool is_sealed;               /* RELAY_SEALED held at the last tick */
    bool has_skipped;             /* a snapshot has replaced entries since `newest` */
    uint64_t index, n_changes;    /* the last entry that changed something, and its changes so far */
    struct relay_position newest; /* a position after the last message */
    unsigned joining_ticks;       /* remaining ticks in which a new shard's node listens unasked */
    uint64_t ticks;
    struct list streams;
};

void relay_source_init(struct relay_source *source, struct sessions *sessions, struct shards *shards);
/* Handles a RELAY_ASK: opens the stream, unless this node can't serve it yet. */
void relay_source_ask(struct relay_source *source, struct relay_stream *stream, const struct relay_head *ask);
/* Handles a RELAY_CONFIRM. */
void relay_source_confirm(struct relay_source *source, struct relay_stream *stream, const struct relay_head *confirm);
/* Sends the held frames of all streams. */
void relay_source_flush(struct relay_source *source);
/* Closes the stream and frees its held frames. Does nothing if the stream is not open. */
void relay_stream_close(struct relay_stream *stream);
/* Call it every 100 ms or so. */
void relay_source_tick(struct relay_source *source);
void relay_source_stop(struct relay_source *source);

#endif
