/* Pub/sub: which clients of this node listen to which channels. A message is a command in the log (store/commands/
 * publish.c): each node delivers it when it applies the entry, so all clients see messages in one order, and after the
 * writes before them. Messages of other shards come through a relay (shards/relay/relay.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_SUBSCRIBE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_SUBSCRIBE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "net/resp.h"

struct subscriber_counts;
struct command_entry;
struct session;
struct sessions;
struct topic;

enum subscription_kind { SUBSCRIBE_CHANNEL, SUBSCRIBE_PATTERN, SUBSCRIBE_SHARD, SUBSCRIPTION_KINDS };

/* All subscriptions of a node. */
struct subscriptions;

/* Returns NULL if out of memory. */
struct subscriptions *subscriptions_new(struct sessions *sessions);
/* Call after the last subscription has ended. */
void subscriptions_free(struct subscriptions *subscriptions);
/* Returns the number of distinct channels or patterns to which clients of this node subscribe. */
unsigned subscriptions_count(const struct subscriptions *subscriptions, enum subscription_kind kind);

/* These pass events to the cluster-wide subscriber counts (node/subscriber_counts.h): a frame, a link of the first
 * group that came up or went down, and a tick each second. The first returns false for a malformed frame. */
bool subscriptions_receive(struct subscriptions *subscriptions, uint64_t peer, const void *frame, size_t len);
void subscriptions_linked(struct subscriptions *subscriptions, uint64_t peer, bool connected);
void subscriptions_tick(struct subscriptions *subscriptions);

/* Returns the reply to the PUBLISH or SPUBLISH in `argv`: how many subscribers in the cluster will get the message. */
unsigned subscriptions_receivers(const struct subscriptions *subscriptions, const struct iovec *argv);
/* Deliver a message to this node's clients. */
void subscriptions_publish(struct subscriptions *subscriptions, struct iovec channel, struct iovec message);

/* --- For the relay ------------------------------------------------------------------------------------------------ */

/* Marks the ids of other shards' nodes in the subscriber counts. No node id has this bit. */
#define SUBSCRIPTIONS_FAR_PEER ((uint64_t)1 << 63)

/* These values are in the relay's format. Clients of redirect-port get only the first kind from other shards. */
enum message_kind { MESSAGE_PUBLISHED, MESSAGE_NOTIFICATION, MESSAGE_OF_SHARD_CHANNEL, MESSAGE_KINDS };

struct subscriptions_relay {
    /* Sends a frame of subscriber counts to a node of another shard. */
    bool (*send)(void *ctx, uint64_t peer, struct iovec frame);
    /* Asks the other shards to relay the messages of all subscribed topics. Returns the number of this request. */
    uint64_t (*ask)(void *ctx);
    /* True if there is no point in waiting any longer for answers to that request. */
    bool (*is_answered)(void *ctx, uint64_t question);
    /* Reports that a subscription from before that request is now being acknowledged to its client. */
    void (*rely)(void *ctx, uint64_t question);
    void *ctx;
};
/* Sets the relay, which is borrowed. NULL removes it. */
void subscriptions_set_relay(struct subscriptions *subscriptions, const struct subscriptions_relay *relay);
/* Sends all pending updates of the subscriber counts, and returns the counts. */
struct subscriber_counts *subscriptions_subscriber_counts(struct subscriptions *subscriptions);
/* Visits the topics in the subscriber counts that match a message of this kind and channel. */
void subscriptions_match(const struct subscriptions *subscriptions, enum message_kind kind, struct iovec channel,
                         void (*visit)(void *ctx, const struct topic *topic), void *ctx);
/* True if a client expects messages of other shards, or with `or_soon`, is waiting to subscribe to some. */
bool subscriptions_need_relay(const struct subscriptions *subscriptions, bool or_soon);
/* Deliver a message of another shard. */
void subscriptions_relayed(struct subscriptions *subscriptions, enum message_kind kind, struct iovec channel,
                           struct iovec message);
/* Messages of another shard may be lost: disconnect the clients that expect some. `why` is a literal. */
void subscriptions_close_relayed(struct subscriptions *subscriptions, const char *why);
/* Unsubscribe the clients of redirect-port from shard channels whose slots this shard does not have. */
void subscriptions_follow_slots(struct subscriptions *subscriptions);

/* --- One client --------------------------------------------------------------------------------------------------- */

/* Ends all subscriptions of the client, without sending it any message. */
void subscribe_reset(struct session *session);
/* True if the client's user may access all channels and patterns to which the client subscribes. */
bool subscribe_is_allowed(const struct session *session);

#endif
