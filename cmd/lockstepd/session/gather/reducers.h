/* What each command of gather.h makes of the replies of its destinations. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_GATHER_REDUCERS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_GATHER_REDUCERS_H

#include "cmd/lockstepd/session/session.h"

/* One pass over all destinations. */
struct reduction {
    /* set by gather.c */
    const struct wait *wait; /* has the command's words */
    bool spans_shards;
    unsigned n_groups;
    unsigned position; /* of the group that is asked: destination_position_of */
    unsigned n_taken;  /* replies so far, without errors */
    unsigned n_slots;  /* of the shard that replies */
    /* set by the reducer */
    bool is_complete;                                               /* no further group is to be asked */
    enum { LISTS_NO_KEYS, LISTS_MERGE_KEYS, LISTS_ANY_KEYS } lists; /* see gifts.h */
    uint8_t gifts;                                                  /* SCAN: the low byte of the next cursor */
    uint64_t n;
    uint64_t from, cursor;                      /* SCAN: positions in the group ... */
    char cursor_text[sizeof "281474976710655"]; /* ... and what replaces the first argument; "": nothing */
    struct resp_buffer bytes;
    struct resp_buffer excuse; /* the reply if all destinations are excused */
};

struct reducer {
    const char *name, *subcommand;
    /* Optional: choose the first `position`. */
    void (*begin)(struct reduction *reduction);
    /* A reply that is no error. False: it makes no sense. NULL: the client gets the first reply. */
    bool (*take)(struct reduction *reduction, struct reply_view *reply);
    void (*finish)(const struct reduction *reduction, struct resp_buffer *out);
    /* Optional: are the other destinations asked in spite of this error? */
    bool (*excuses)(struct reduction *reduction, struct iovec error);
};

/* `subcommand` may be empty. NULL: the command has no reducer. */
const struct reducer *reducer_find(const struct store_command *command, struct iovec subcommand);

#endif
