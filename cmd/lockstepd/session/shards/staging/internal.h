/* Shared by the files of this folder. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_STAGING_INTERNAL_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_STAGING_INTERNAL_H

#include "cmd/lockstepd/session/shards/forward/forward.h"

/* The most subrequests that one run may have, not counting those that validate it. */
#define RUN_PARTS_MAX (ROUTER_SUBREQUESTS_MAX - STORE_SHARDS_MAX)

/* The kinds of run in which a request may still take part. Each failure narrows the choice. */
enum staged_eligibility { STAGED_ANY_RUN, STAGED_OWN_RUN, STAGED_NO_RUN };

struct staged {
    struct list link;
    struct exec_request *request;
    struct router_input input;          /* `in` points into `reader` */
    struct store_request_reader reader; /* the decoded request, which borrows `copy` */
    void *copy;                         /* the arguments, or the record of a transaction */
    size_t bytes;
    struct router_hold hold;
    enum staged_eligibility eligibility;
    unsigned n_failures; /* failed runs in which it was alone */
};

static inline struct staged *staged_after(const struct list *link)
{
    return LIST_OWNER(link->next, struct staged, link);
}

static inline struct router *staging_router(const struct staging *st)
{
    return st->session->owner->forwarding->router;
}

/* Ends the oldest request, which is part of the run. The run ends with its last request. */
void staging_answer(struct staging *st, enum exec_outcome outcome, struct iovec reply);
/* Abandons the run. Its remaining requests have had no effect. */
void staging_fall_back(struct staging *st);

/* Returns the most subrequests that the request needs, by current slot owners, or 0 if it can't be validated. */
unsigned validated_parts(const struct staging *st, const struct router_input *input);
void validated_start(struct staging *st);
void validated_free(struct staging *st);

/* Returns how many subrequests the request adds to a batch: 1, or 0 if it can't be batched. */
unsigned batched_parts(const struct staging *st, const struct router_input *input);
void batched_start(struct staging *st);

#endif
