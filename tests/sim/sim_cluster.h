/* A whole simulated cluster: world, network, nodes, clients and checks. Owns them all. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_CLUSTER_H
#define LOCKSTEP_TESTS_SIM_SIM_CLUSTER_H

#include "tests/sim/sim_clocks.h"
#include "tests/sim/sim_liveness.h"
#include "tests/sim/sim_mixer.h"
#include "tests/sim/sim_workload.h"

struct process;

struct sim_options {
    uint64_t seed;
    unsigned n_nodes;     /* 0: drawn from the seed */
    unsigned n_members;   /* of them in the first configuration, the others wait to be added; 0: all, or drawn */
    uint64_t duration_us; /* of the time with faults */
    const char *app;      /* the only application of a run with random faults (apps/apps.h); NULL: some are drawn */
    bool verbose;
    bool wild_clocks; /* the rate of one clock leaves the bound (sim_clocks.h) */
    bool plain;       /* default settings instead of drawn ones: for scenarios */
    bool regions;     /* each run has regions, not only some */
    bool merge;       /* three regions write the keys of merge prefixes (merge/merged.h) */
    bool tiering;     /* each run has nodes with tiering, not only some */
    /* A cluster with several groups (groups/groups.h) has a sim_cluster for each. Set for all but a single one: */
    struct sim_world *world; /* shared; NULL: the cluster has its own */
    unsigned group;          /* number of the group, from 0 */
    const char *layout;      /* the region of each node, as in sim_regions.of */
    /* So has a cluster with shards (shards/sharded.h), which shares the world, too. */
    unsigned n_shards; /* 0: it has none */
    unsigned shard;
    bool losses;       /* each run loses and recovers shards, not only some */
    bool transactions; /* transactions/run.h */
};

struct sim_regions {
    char of[SIM_NODES_MAX + 1]; /* a letter for each node; "": there are no regions (sim_regions.h) */
    bool survives_region, reads_everywhere;
};

struct sim_cluster {
    struct sim_options options;
    struct sim_world *world, own_world;
    struct sim_net net;
    struct sim_check check;
    struct sim_liveness liveness;
    struct sim_witness witness;
    struct sim_history history;
    struct sim_workload workload;
    struct sim_mixer mixer;   /* of half of the random runs, and some scenarios */
    struct sim_clocks clocks; /* of random runs */
    struct sim_node nodes[SIM_NODES_MAX];
    struct process *processes;                /* of the nodes; NULL: groups.h has them */
    struct sim_driver drivers[SIM_NODES_MAX]; /* a connection to each node, for scenarios */
    struct sim_task restarts[SIM_NODES_MAX];
    unsigned n_nodes;
    unsigned n_members; /* at first */
    struct sim_regions regions;
    struct sim_random random;
    struct replica_server servers[SIM_NODES_MAX];
    uint64_t election_timeout_us;
    uint64_t clock_spread_ms; /* the error of wall clocks is at most this, but for a broken one */
    uint64_t recovery_us;     /* from healing to the first acknowledged write */
    uint64_t convergence_us;  /* from the end of the load to equal nodes */
    bool stays_down;          /* data is lost, and the nodes are right to elect no leader (sim_damage.h) */
    unsigned n_filled;        /* keys written by install_fill (scenarios/install_steps.h) */
};

/* All nodes are down, the workload is stopped. The cluster stays where it is in memory. */
void sim_cluster_init(struct sim_cluster *cluster, const struct sim_options *options);
void sim_cluster_fini(struct sim_cluster *cluster);
void sim_cluster_start_all(struct sim_cluster *cluster);

/* Let time pass. False: an invariant is violated. */
bool sim_cluster_run(struct sim_cluster *cluster, uint64_t duration_us);
/* Let time pass until `holds` is true, for at most `timeout_us`. Gives whether it is. */
bool sim_cluster_run_until(struct sim_cluster *cluster, bool (*holds)(struct sim_cluster *cluster, void *arg),
                           void *arg, uint64_t timeout_us);
/* The same; if `holds` does not become true, that is a violation of `invariant`. */
bool sim_cluster_expect(struct sim_cluster *cluster, bool (*holds)(struct sim_cluster *cluster, void *arg), void *arg,
                        uint64_t timeout_us, const char *invariant, const char *what);

/* Position of the node that leads the highest term and is ready; -1: none. */
int sim_cluster_leader(const struct sim_cluster *cluster);
bool sim_cluster_has_leader(struct sim_cluster *cluster, void *unused);
/* All nodes that are up are at the same index with the same content, and most are up. */
bool sim_cluster_is_converged(struct sim_cluster *cluster, void *unused);

/* Is it in the newest configuration of the leader? Without a leader: was it at first? */
bool sim_cluster_is_member(const struct sim_cluster *cluster, unsigned node);

/* Cut `node` off: in, out, or both ways. */
void sim_cluster_isolate(struct sim_cluster *cluster, unsigned node, bool in, bool out);
void sim_cluster_restart_later(struct sim_cluster *cluster, unsigned node, uint64_t delay_us);
/* End all faults, but leave nodes down that are. */
void sim_cluster_end_faults(struct sim_cluster *cluster);
/* After that, once the nodes are up: raise a drawn transfer rate that is too low for the snapshots that exist now. */
void sim_cluster_fit_ship_rate(struct sim_cluster *cluster);
/* The same, and start what is down. Nodes with damaged disks may refuse. */
void sim_cluster_heal(struct sim_cluster *cluster);
/* Wait until no snapshot is under way, and look at how much log each node keeps. */
void sim_cluster_check_logs(struct sim_cluster *cluster);
/* Heal the cluster. Then writes must succeed again, and all nodes must get the same content. At last read every key,
 * and check the history. */
void sim_cluster_finish(struct sim_cluster *cluster);

#endif
