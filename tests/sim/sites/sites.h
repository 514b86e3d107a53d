/* The merge groups of a few regions, without Raft or a network. A *site* is the leader of one: the group's dataset, its
 * copies of the other groups, and a real merger. Nothing moves by itself: the caller says which copy follows its log
 * how far, when a merger runs, and what becomes of its commands.
 *
 * All sites have these prefixes: `u:` plain, `d:` delete-wins, `b:` bounded, `r:` regional.
 *
 * Checked all the time, and reported to the world: a copy has the digest of its group, and groups with equal vectors
 * and no contexts have equal cells. */
#ifndef LOCKSTEP_TESTS_SIM_SITES_SITES_H
#define LOCKSTEP_TESTS_SIM_SITES_SITES_H

#include "store/merger.h"
#include "tests/sim/sites/dataset.h"
#include "tests/sim/sim_world.h"

#define SITES_MAX 4u
#define SITES_START_MS UINT64_C(1700000000000)
#define SITE_COMMANDS_MAX 256u

struct site_copy {
    struct store *store;
    uint32_t origin;    /* of the group that it follows, which may be lost by now */
    unsigned n_entries; /* applied */
    bool is_cut;        /* it neither follows nor gets a snapshot */
    bool is_absent;     /* until it gets a snapshot. As in a node, the merger can't hold it meanwhile */
};

struct site {
    struct sites *sites;
    unsigned id;
    uint32_t origin;
    int64_t skew_ms;
    uint64_t memory_max; /* as in store_merger_view */
    struct site_dataset dataset;
    struct site_copy copies[SITES_MAX]; /* by id */
    struct store_merger *merger;
    uint64_t term;
    /* The merger's commands that are not in the log yet, and those of a former leader. */
    struct store_record *proposed[SITE_COMMANDS_MAX], *late[SITE_COMMANDS_MAX];
    unsigned n_proposed, n_late;
};

struct sites_config {
    unsigned n;
    size_t command_bytes_max, queue_bytes_max; /* 0: plenty */
    uint32_t beat_ms, silence_ms;              /* as in store_merger_config */
};

struct sites {
    struct sim_world *world;
    struct sites_config config;
    struct site at[SITES_MAX];
    unsigned n_lost;
    unsigned n_first_entries; /* of each log: they make the group */
    uint64_t comparisons;     /* that former mergers have finished */
    struct sites_state *states;
};

void sites_init(struct sites *sites, struct sim_world *world, const struct sites_config *config);
void sites_fini(struct sites *sites);

/* --- Clients ------------------------------------------------------------------------------------------------------ */

/* As dataset_ask. */
const char *site_ask(struct site *site, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same, and any other reply is a violation. A reply that ends with a blank is only a beginning. */
void site_expect(struct site *site, const char *reply, const char *format, ...) __attribute__((format(printf, 3, 4)));
void sites_expect(struct sites *sites, const char *reply, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The site's dataset, at the present time. */
struct site_dataset *site_dataset(struct site *site);
/* Valid until the next call. */
const struct store_merge_info *site_info(const struct site *site);
/* The entry of the vector. */
uint64_t info_stamp(const struct store_merge_info *info, uint32_t origin);

/* --- Single steps ------------------------------------------------------------------------------------------------- */

/* The site's copy of `other` applies up to `n` entries, unless the merger holds it. */
void site_follow(struct site *site, struct site *other, unsigned n);
/* A snapshot replaces that copy, unless the merger holds it. */
void site_install(struct site *site, struct site *other);
/* Calls the merger once. False: it is idle. */
bool site_propose(struct site *site);
/* Up to `n` proposed commands become an entry. */
void site_commit(struct site *site, unsigned n);
/* Another term begins. The proposed commands fail, and are kept as late ones. With `restarts` the leader is another
 * node, which has no steps queued. */
void site_elect(struct site *site, bool restarts);
/* The late commands reach the log after all. */
void site_commit_late(struct site *site);
/* The group is lost. A new origin begins with the first `n_entries` of its log. */
void site_recover(struct site *site, unsigned n_entries);

/* --- Many steps --------------------------------------------------------------------------------------------------- */

/* Proposes and commits until the merger is idle. */
void site_work(struct site *site);
/* Follows and works until the site has merged all that `other` has. */
void site_hear(struct site *site, struct site *other);
/* Time passes, while all copies follow that are not cut, and all mergers work. */
void sites_run(struct sites *sites, uint64_t ms);
/* Cuts all links from and to the site. */
void site_isolate(struct site *site);
/* Heals all links, and runs until all groups have converged. It is a violation if they don't. */
void sites_settle(struct sites *sites);
/* Finished so far, by all. */
uint64_t sites_comparisons(const struct sites *sites);

#endif
