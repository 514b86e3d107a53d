/* Holds a non-cluster client's requests back from the router for one loop iteration, so that adjacent ones can be
 * executed together. In the router each change of shard would cost a round trip. Loop thread only.
 *
 *   staging    which requests are held, and how they are split into *runs*
 *   validated  a run of reads: two round trips, without the coordinator
 *   batched    a run with writes, under `pipeline-order batch`: one transaction
 *
 * One run is executed at a time, and all later requests wait here. If a run fails, its requests go on one by one. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_STAGING_STAGING_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_STAGING_STAGING_H

#include "cmd/lockstepd/router/operation.h"

struct session;

/* Embedded by session_routing. */
struct staging {
    /* public, read only */
    unsigned n_requests;
    size_t request_bytes;
    struct resp_buffer replies; /* the replies that await their validation */
    size_t part_bytes;          /* those of a split read that await the other shards' */
    /* private */
    struct session *session;
    struct list requests; /* struct staged, oldest first */
    struct staged *reserved;
    unsigned last_shard; /* the shard of the last request that was not held */
    struct deferred_call step;
    bool has_grown;     /* a request was added since the last step */
    unsigned n_running; /* the run is this many of the oldest requests; 0: there is none */
    struct router_operation operation;
    struct validated *validated;
};

void staging_init(struct staging *staging, struct session *session);
/* Call after the router's queue has closed. Requests end without replies. */
void staging_fini(struct staging *staging);
/* Call after router_input_ended. */
void staging_input_ended(struct staging *staging);
/* As router_reserve. */
bool staging_reserve(struct staging *staging);
/* Like router_submit if the request is to be held back. Otherwise it returns false, and the caller submits it. */
bool staging_takes_over(struct staging *staging, struct exec_request *request, const struct router_input *input);

#endif
