/* The applications (apps/apps.h) of random runs with shards. Each seed draws its own. They are plain clients, which
 * wait for their replies however long that takes.
 *
 *   writers        an error that says "not executed" is true, and no write overtakes a later one of its connection
 *   readers        a blocked XREAD skips no entry
 *   hoarders       replies that clients leave unread stay within maxmemory-clients
 *   transactions   requests over keys of all shards are strictly serializable (transactions/clients.c)
 *   searchers      every query returns what a scan finds; this one also runs without shards
 *   backlogs       replies about things in an expiry backlog are true (apps/backlogs.c); also without shards
 *
 * Owns the applications. Borrows the cluster. */
#ifndef LOCKSTEP_TESTS_SIM_SHARDS_MIX_H
#define LOCKSTEP_TESTS_SIM_SHARDS_MIX_H

#include "tests/sim/apps/client.h"

struct sharded;

extern const struct app app_writers, app_readers, app_hoarders, app_transactions, app_sharded_searchers, app_backlogs;

/* Of the requests of app_transactions. */
struct mix_counts {
    uint64_t answered, refused, unknown, checked;
    uint64_t crossed;  /* answered ones with keys in several shards */
    uint64_t too_hard; /* histories */
};

void mix_start(struct sharded *s);
/* For a scenario: only the searchers. Returns their state. */
const void *mix_start_searchers(struct sharded *s);
/* Have they compared keys that had expired, had been evicted, had moved, and were older than their index? */
bool searchers_have_met_all(const void *state);
/* The cluster is healed: wait for the last replies, and check. */
void mix_finish(struct sharded *s);
void mix_fini(struct sharded *s);
/* A shard has committed a write. */
void mix_executed(struct sharded *s, const struct iovec *argv, unsigned argc);

/* For applications: start a client at some shard. */
void mix_client_start(struct app_client *client, struct apps *apps, void *app, const struct app_client_ops *ops);
/* If the reply says that the client's shard is outside the cluster, the client goes to another one. */
void mix_leave_if_outside(struct app_client *client, const struct sim_reply *reply);
/* The hash tag of some slot that moves. */
const char *mix_draw_tag(struct apps *apps);
/* For mix.c. */
void transactions_executed(void *state, const struct iovec *argv, unsigned argc);
void writers_executed(void *state, const struct iovec *argv, unsigned argc);

#endif
