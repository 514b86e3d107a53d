/* Sends frames to peers (message.h), and turns libraft's messages into frames. While term and vote are being saved
 * (election/votes.h), frames are held, and then sent in order. */
#ifndef LOCKSTEP_CONSENSUS_MESSAGES_SEND_H
#define LOCKSTEP_CONSENSUS_MESSAGES_SEND_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct raft_message;

/* At most this many bytes of frames are held. Further frames are dropped, as by a link whose queue is full. */
#define REPLICA_HELD_BYTES (64u * 1024)

struct replica_send {
    /* public */
    uint64_t sent, dropped;                            /* numbers of frames */
    struct message_entry entries[MESSAGE_ENTRIES_MAX]; /* scratch for the callers of replica_send_entries */
    /* private */
    uint8_t table[MESSAGE_ENTRIES_MAX * MESSAGE_ENTRY_HEAD];
    struct iovec pieces[2 + 2 * MESSAGE_ENTRIES_MAX];
    size_t held_bytes;
    uint8_t held[REPLICA_HELD_BYTES]; /* for each frame a struct held_frame, and its bytes */
};

/* Send to the server `to`. Returns false if the message was dropped, since the link is down or its queue is full. */
bool replica_send(struct replica *r, uint64_t to, const struct message *message);
/* Like replica_send, and append the message's data, with padding. */
bool replica_send_data(struct replica *r, uint64_t to, const struct message *message, const void *data, uint32_t len);
/* Like replica_send, and append the entries of an APPEND or ENTRIES. */
bool replica_send_entries(struct replica *r, uint64_t to, const struct message *message,
                          const struct message_entry *entries);
/* Send the frames that were held. Call when term and vote are durable. */
void replica_send_release(struct replica *r);
/* Send a message of libraft's. Entries go through replicate.h, snapshots through snapshot/ship.h. */
void replica_send_core(struct replica *r, const struct raft_message *message);

#endif
