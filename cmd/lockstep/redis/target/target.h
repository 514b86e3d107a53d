/* Pipelines commands to a cluster, and handles the replies in order. If a connection breaks, or the leader changes, the
 * unanswered commands are sent again, possibly to another node. So they must be idempotent. One thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_TARGET_TARGET_H
#define LOCKSTEP_LOCKSTEP_REDIS_TARGET_TARGET_H

#include "cmd/lockstep/client/connection.h"
#include "cmd/lockstep/client/request.h"

#define TARGET_ERROR_MAX 600u
#define TARGET_NEEDS_PORT "redirect-port serves only one shard: give --addr the `port` of the nodes"

struct target_batch {
    struct requests requests;
    struct target_command *commands;
    unsigned n, answered;
};

struct target_request;

struct target {
    /* public */
    struct seeds seeds;
    unsigned timeout_ms;       /* the timeout for connecting */
    unsigned retry_timeout_ms; /* how long to retry while no command is answered */
    /* Gets each reply, with the tag of its command. The reply is borrowed. */
    void (*answered)(void *ctx, uint64_t tag, const struct reply_item *reply);
    void *ctx;
    /* Called a few times a second while replies are awaited. May be NULL. */
    void (*waits)(void *owner);
    /* If this is set, it executes each command at once, in place of a cluster, and `answered` is not called. */
    bool (*executes)(void *owner, const struct target_request *request);
    bool is_sharded;            /* commands keep their order only within a slot. Set it when nothing is under way */
    bool is_linearizable;       /* makes reads linearizable, whatever the nodes' read-mode is */
    void *owner;                /* the argument of `waits` and `executes` */
    struct reply_cursor inside; /* while `answered` runs: the items inside a reply that is an array */
    char error[TARGET_ERROR_MAX];
    /* private */
    struct connection *connection;
    unsigned seed; /* index of the seed that `connection` goes to */
    bool any_answer;
    bool refused;      /* the cluster has refused a database, the read mode, or the keys of a shard */
    bool orders_slots; /* `is_sharded` is in effect on this connection */
    struct target_batch batches[2], *filling, *flying;
};

/* Initializes the target. The caller must have set the public fields, except `error`. */
void target_init(struct target *target);
void target_fini(struct target *target);

struct target_request {
    unsigned database;
    const struct iovec *argv;
    unsigned argc;
    uint64_t tag;
    bool joined; /* if this command is sent again, so is the one before it */
};
/* Queues a command. On failure, target->error says why, and unanswered commands may have been executed. */
bool target_add(struct target *target, const struct target_request *request);
/* Waits until all commands are answered. */
bool target_finish(struct target *target);
/* Calls target_finish, then sends one command and waits for its reply, which is borrowed until the next call, as is
 * `inside`. `answered` does not get it. */
bool target_call(struct target *target, const struct target_request *request, struct reply_item *reply);
/* Call it after target_call has failed. Returns true if the cluster has refused to select the command's database. Then
 * the command is dropped, and the target can be used again. */
bool target_drop_unselected(struct target *target);
/* Sets is_sharded. If these nodes can't serve all keys, returns false and sets target->error. */
bool target_find_shards(struct target *target);

#endif
