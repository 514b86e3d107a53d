/* Reducers combine the replies of all destinations to a scatter-gather command (scatter_gather.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SCATTER_GATHER_REDUCERS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SCATTER_GATHER_REDUCERS_H

#include "cmd/lockstepd/session/session.h"

/* One pass over all destinations. */
struct reduction {
    /* set by scatter_gather.c */
    const struct wait *wait; /* has the command's arguments */
    bool spans_shards;
    unsigned n_groups;
    unsigned position; /* the destination_position_of the group that is being asked */
    unsigned n_taken;  /* replies so far, without errors */
    unsigned n_slots;  /* the number of slots of the shard that replies */
    /* set by the reducer */
    bool is_complete;                                               /* no further group is to be asked */
    enum { LISTS_NO_KEYS, LISTS_MERGE_KEYS, LISTS_ANY_KEYS } lists; /* which keys the reply lists (prefix_moves.h) */
    uint8_t prefix_moves;                                           /* SCAN: the low byte of the next cursor */
    uint64_t n;
    uint64_t from, cursor;                      /* SCAN: positions within the group */
    char cursor_text[sizeof "281474976710655"]; /* SCAN: replaces the first argument, unless empty */
    struct resp_buffer bytes;
    struct resp_buffer tolerated_error; /* the reply if all destinations gave tolerated errors */
};

struct reducer {
    const char *name, *subcommand;
    /* Optional: choose the first `position`. */
    void (*begin)(struct reduction *reduction);
    /* Takes a non-error reply; returns false if it is malformed. Without `take`, the client gets the first reply. */
    bool (*take)(struct reduction *reduction, struct reply_view *reply);
    void (*finish)(const struct reduction *reduction, struct resp_buffer *out);
    /* Optional. True if this error is tolerated, so that the other destinations are still asked. */
    bool (*tolerates)(struct reduction *reduction, struct iovec error);
};

/* Returns the command's reducer, or NULL if it has none. `subcommand` may be empty. */
const struct reducer *reducer_find(const struct store_command *command, struct iovec subcommand);

#endif
