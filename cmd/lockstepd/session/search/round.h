/* Sends one internal command of search (store/search_shared.h) to several groups and shards, and keeps their replies.
 * The catalog is in the first group of the first shard. Merge groups have no indexes. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_ROUND_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_ROUND_H

#include "cmd/lockstepd/router/operation.h"

struct wait;

enum search_scope { SEARCH_CATALOG = 1, SEARCH_COPIES = 2, SEARCH_ALL = SEARCH_CATALOG | SEARCH_COPIES };

struct search_reply {
    unsigned group;             /* the group's number (node_number_of) */
    struct reply_record record; /* private */
    struct reply_reader value;  /* valid once the round has ended without an error */
};

/* Starts as zeros. */
struct search_round {
    /* public, read only, until the next round */
    struct search_reply *replies; /* group by group, the catalog's first */
    unsigned n_replies;
    char error[512];           /* the first -OOM, or else the first error, or "" */
    enum exec_outcome outcome; /* the outcome of the request with that error */
    /* private */
    struct wait *wait;
    struct router_operation operation;
    size_t recorded_bytes;
    unsigned n_taken;
};

/* Begins a round, and calls the wait's `run` at its end. `argv` may point into the replies of the last round. */
void search_round_begin(struct search_round *round, struct wait *wait, enum search_scope scope,
                        const struct iovec *argv, unsigned argc);
/* Takes the SLOTS from each reply. Returns NULL if each group that has keys of the index has covered every slot exactly
 * once. Otherwise it returns an error, and `*may_retry` is true if the cause is a moving slot. */
const char *search_round_find_gap(struct search_round *round, bool *may_retry);
void search_round_fini(struct search_round *round);

#endif
