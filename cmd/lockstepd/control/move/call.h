/* Inside the mover: the commands of a move, for this shard's log or the target's. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_CALL_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_CALL_H

#include "cmd/lockstepd/node/shards/calls.h"

#define MOVE_ARGS_MAX 9u

/* A command under construction. Its text arguments are borrowed. */
struct move_args {
    struct iovec argv[MOVE_ARGS_MAX];
    unsigned argc;
    char numbers[MOVE_ARGS_MAX][24];
};

/* `verb` may be NULL. */
void move_args_init(struct move_args *args, const char *command, const char *verb);
void move_args_add(struct move_args *args, struct iovec text);
void move_args_add_number(struct move_args *args, uint64_t number);

/* The error of a call whose reply was lost. */
#define MOVE_CALL_LOST "the target has no leader that answers"

struct move_call;
/* `reply` is the first element, borrowed until return. A reply that was lost is an error, too. */
typedef void move_call_cb(const struct move_call *call, const struct reply_element *reply);

/* The context that the reply's callback gets. The move may have ended long before the callback runs. */
struct move_call {
    move_call_cb *done;
    void *ctx;
    uint64_t epoch;   /* the epoch of the call's move */
    uint64_t number;  /* a value that is passed on to `done` */
    uint64_t sent_us; /* when the call was sent, for `done`; 0 if it is not timed */
};

/* Send a command to this shard (executed only while this node leads) or to another one. Both copy `call`. Its `done` is
 * called exactly once, and before they return only if memory is exhausted or the node is stopping. */
void move_call_own(struct shards *shards, const struct iovec *argv, unsigned argc, const struct move_call *call);
void move_call_shard(struct shards *shards, unsigned shard, const struct move_args *args, const struct move_call *call);

#endif
