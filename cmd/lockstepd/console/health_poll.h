/* Follows the health of the other shards: which of their nodes and leaders this node reaches, and their reports
 * (health_report.h). Also answers the polls of other shards. Loop thread only.
 *
 * Each second a node polls at most HEALTH_POLL_SHARDS_PER_S shards in turn. It asks the leader. While there is none, or
 * the leader does not answer, it asks a second node, too. Versions before 0.4.0 ignore polls.
 *
 * The leader of a secondary shard relays each report to its followers. They poll only when one is overdue, or while
 * their console is used, so that their links can close (node/shards/idle_links.h). */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_HEALTH_POLL_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_HEALTH_POLL_H

#include "cmd/lockstepd/console/health_report.h"

#define HEALTH_POLL_SHARDS_PER_S 2u
#define HEALTH_POLL_VIEWS_PER_S 16u /* the polling rate while somebody uses the console */

struct health_poll;

/* Appends the report of this node's shard. */
typedef void health_poll_report_cb(void *ctx, struct resp_buffer *out, bool with_view);

/* Attaches the poller to the first group's `shards`, which frees it. `loop` gives the time. Returns NULL if memory runs
 * out. */
struct health_poll *health_poll_attach(struct shards *shards, const uv_loop_t *loop, health_poll_report_cb *report,
                                       void *ctx);
/* Sends the polls that are due. Call it every second. */
void health_poll_tick(struct health_poll *poll);
/* Call when the console is used: the polls of the next half minute also ask for the shards' views. */
void health_poll_want_views(struct health_poll *poll);
/* Returns how long it takes to poll all other shards. */
uint64_t health_poll_round_s(const struct health_poll *poll);
/* Fills in `shard`, which borrows until the next loop event. Returns false if no other shard has this number. */
bool health_poll_get(const struct health_poll *poll, unsigned number, struct state_shard *shard);

#endif
