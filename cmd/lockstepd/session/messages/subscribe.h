/* Pub/sub: which clients of this node listen to which channels. A message is a command in the log (store/commands/
 * publish.c): each node delivers it when it applies the entry, so all clients see messages in one order, and after the
 * writes before them. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_SUBSCRIBE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_SUBSCRIBE_H

#include <stdbool.h>
#include <sys/uio.h>

#include "net/resp.h"

struct command_entry;
struct session;
struct sessions;

enum subscription_kind { SUBSCRIBE_CHANNEL, SUBSCRIBE_PATTERN, SUBSCRIBE_SHARD, SUBSCRIPTION_KINDS };

/* All subscriptions of a node. */
struct subscriptions;

/* NULL: out of memory. */
struct subscriptions *subscriptions_new(struct sessions *sessions);
/* Nobody listens any more. */
void subscriptions_free(struct subscriptions *subscriptions);
/* Different channels or patterns that clients of this node listen to. */
unsigned subscriptions_count(const struct subscriptions *subscriptions, enum subscription_kind kind);

/* For the counts of the whole cluster (node/census.h): a frame, which is malformed if the result is false; a link of
 * the first group; every second. */
bool subscriptions_receive(struct subscriptions *subscriptions, uint64_t peer, const void *frame, size_t len);
void subscriptions_linked(struct subscriptions *subscriptions, uint64_t peer, bool connected);
void subscriptions_tick(struct subscriptions *subscriptions);

/* The reply to the PUBLISH or SPUBLISH in `argv`: how many subscribers of the whole cluster will get the message. */
unsigned subscriptions_receivers(const struct subscriptions *subscriptions, const struct iovec *argv);
/* Deliver a message to this node's clients. */
void subscriptions_publish(struct subscriptions *subscriptions, struct iovec channel, struct iovec message);

/* The client listens to nothing any more. It is told nothing. */
void subscribe_reset(struct session *session);
/* May the client's user use all channels and patterns to which the client listens? */
bool subscribe_is_allowed(const struct session *session);
/* In RESP2 a client that listens can only subscribe, and a few other things: other commands get an error, and PING
 * another reply. True: the reply is written. */
bool subscribe_answers(struct session *session, const struct command_entry *entry, const struct iovec *argv,
                       unsigned argc, struct resp_buffer *out);

#endif
