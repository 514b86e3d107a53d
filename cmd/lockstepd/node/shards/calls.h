/* Calls to the leader of a shard, this node's own included: a command of the store, or a service that a module offers.
 * Nothing is retried, so a call is executed at most once. Calls to one leader are begun in the order in which they were
 * made. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_CALLS_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_CALLS_H

#include "cmd/lockstepd/node/shards/shards.h"
#include "store/reply_record.h"

/* `reply` is at the start of one whole reply, and is borrowed until return. It is NULL if the leader is unknown, has
 * changed or was silent for 10 election timeouts, or if this node stops. The call may have been executed then. */
typedef void shard_call_cb(void *ctx, struct reply_reader *reply);

/* Calls a shard's leader. argv[0] names a service, or else a command of the store, which may be internal; reads are
 * linearizable. The arguments are copied. `done`, unless it is NULL, is called exactly once: after this call returns,
 * and before the modules' `free`. Returns false, and never calls `done`, if memory is exhausted or the node stops. */
bool shard_call(struct shards *shards, unsigned shard, const struct iovec *argv, unsigned argc, shard_call_cb *done,
                void *ctx);

/* From LEVEL_TENANTS on, a leader executes a command of the store as a user's if these two arguments stand before
 * it: this word, and the user's id in 8 bytes. */
#define SHARD_CALL_AS "shard.as"

/* A call that a service has to answer. */
struct shard_answer;

/* Embedded by its owner. */
struct shard_service {
    /* public */
    const char *name; /* such as "shard.move" */
    void *ctx;
    bool is_linearizable; /* its calls wait for a read barrier, so calls of other services may overtake them */
    /* Only called while this node leads. The arguments come from another node, and are borrowed until return. The
     * service ends the answer, now or later, and at the latest in its module's `stop`. */
    void (*serve)(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc);
    /* private */
    struct shard_service *next;
};
void shard_serve(struct shards *shards, struct shard_service *service);
/* Returns the object to which the service writes its reply. */
struct store_reply *shard_answer_reply(struct shard_answer *answer);
/* Send the reply, and free the answer. If no reply was given, the caller gets NULL. */
void shard_answer_end(struct shard_answer *answer);

#endif
