/* One simulated node of one group: the env, disk and clock on which a process (groups/process.h) runs the server's
 * group, and what the checks know of that group. The disk and the clock outlive a crash. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_NODE_H
#define LOCKSTEP_TESTS_SIM_SIM_NODE_H

#include "consensus/integrity/apply_mark.h"
#include "consensus/replica.h"
#include "store/store.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_env.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_witness.h"

enum sim_node_state {
    SIM_NODE_DOWN,
    SIM_NODE_UP,
    SIM_NODE_STOPPED /* fail-stop, or refused to start: `reason` */
};

struct sim_node_config {
    struct replica_config replica; /* what the node's options are made of; `cluster` is the uuid in its files */
    uint64_t disk_bytes;
    uint32_t batch_bytes;
    uint32_t queue_bytes;    /* the option max-inflight, but for the executor only */
    uint32_t slow_apply_ppm; /* so many entries take up to slow_apply_us to apply */
    uint64_t slow_apply_us;
    uint64_t slow_replay_us;       /* after a restart, the old entries take up to this long in all */
    unsigned turn_entries;         /* a node that does not lead applies so many in a loop turn; 0: no limit */
    bool audits, has_prefix_modes; /* options of the sessions: audit-log and prefix-read-modes */
    bool waits_for_init;           /* the option */
    bool lacks_backlog_memory;     /* only the least amount of entries may wait for the disk */
    uint64_t hash_seed;
    uint32_t digest_formula; /* not 0: the node runs a version whose digests follow another formula */
    unsigned group;          /* number of the node's group, if the process has several */
    unsigned shard;
};

/* A committed entry, as replica_fsm.apply gets it. */
struct sim_entry {
    uint64_t index, term;
    const void *data;
    size_t len;
    struct proposal *proposal;
};

struct sim_tapped;

/* An entry that takes long to apply (sim_fsm.h). */
struct sim_applying {
    bool busy;
    bool hurries;           /* the process ends */
    struct env_timer timer; /* when the entry is applied */
    struct sim_entry entry;
    uint64_t replay_index, replay_us; /* the last entry from before this start, and the delay that is left for them */
};

struct process_group;
struct sim_inbox_item;
struct sim_clocks;

struct sim_node {
    /* public, read only */
    unsigned position;
    uint64_t id;
    unsigned label; /* in the log: the id, plus ten times the number of the shard */
    enum sim_node_state state;
    struct replica *replica; /* NULL unless up */
    struct store *store;
    unsigned lives;
    char reason[256];
    uint64_t started_us;
    uint64_t refused_space;
    uint64_t local_reads;
    uint64_t installs; /* of snapshots, at starts too */
    struct sim_node_tally {
        uint64_t taken, fetched, resumed; /* snapshots taken; installed from another node; fetched on after a break */
        uint64_t put_off, overdue;        /* snapshots that waited for another member's; begun without a permit */
    } tally;                              /* of all runs that have ended */
    /* public: may be changed */
    struct sim_disk disk;
    struct sim_clock clock;
    struct sim_env env;
    struct sim_clocks *clocks;                 /* says whether a stale read is excused; NULL: none is */
    bool may_stop;                             /* the disk has errors, so the node may stop itself */
    bool may_refuse;                           /* ... or is full, so the node may refuse to start */
    uint64_t digest_error;                     /* its digests are wrong by this much ... */
    bool corrupted;                            /* ... and its content was changed as well (scenarios/corrupt.h) */
    bool damaged;                              /* durable data was damaged: from now on the node may do both */
    unsigned damages;                          /* of its files, by random faults */
    bool was_stopped;                          /* it is down after a clean stop */
    bool has_damaged_slot, has_old_checkpoint; /* sim_damage.c */
    uint64_t turn_us_max;                      /* a loop turn ends up to this long after the first event in it */
    uint64_t refused_by;                       /* a member that knows an earlier disk of this node; 0: none */
    uint64_t fatal_index; /* the first entry with commands from here on ends the process; 0: none does */
    bool dies;            /* it has reached that entry, so the scenario must crash it */
    struct apply_mark mark, durable_mark;
    bool has_lost_mark; /* in a power cut: the next start finds `durable_mark` */
    /* Entries of so many bytes are declined (consensus/entries/declined.h); 0: none. Set one before a start. */
    uint64_t declines_to_store, declines_to_apply;
    /* From its next start on, the data of this many entries fills the node's memory; 0: it never does. */
    uint64_t full_at_index;
    struct replica_windows windows;
    /* set by the cluster and the process */
    struct sim_witness *witness;
    struct process_group *group;
    uint32_t copies_met[SIM_NODES_MAX]; /* the number of each peer's copy, by position; 0: not met */
    /* private */
    struct sim_world *world;
    struct sim_net *net;
    struct sim_check *check;
    struct sim_node_config config;
    struct sim_random random;
    struct sim_env_owner owner;       /* the group: only `ctx`, `send` and `log` are set */
    struct replica_config as_written; /* what the group has given to replica_open */
    struct replica_fsm fsm;
    struct replica_fsm_snapshots fsm_snapshots;
    struct sim_task resume;
    uint64_t paused_until_us;
    struct sim_inbox_item *inbox, *inbox_tail;
    unsigned n_calls; /* proposals and reads that the replica has (sim_taps.h) */
    bool checks_read;
    uint64_t applied_index;
    bool saw_time;         /* it has seen or made a new entry with a time since its start */
    uint64_t echo_us;      /* from its last echo that a leader answered with the time, until that answer */
    uint64_t stamped_term; /* of its last proposal */
    struct sim_progress progress;
    unsigned info_countdown;
    bool in_event;
    bool is_halted;
    bool is_maxmemory_pinned, is_maxmemory_lifted; /* groups/knob_taps.h */
    struct sim_applying slow;
    unsigned turn_applied; /* entries */
};

void sim_node_init(struct sim_node *node, unsigned position, const struct sim_node_config *config,
                   struct sim_world *world, struct sim_net *net, struct sim_check *check);
void sim_node_fini(struct sim_node *node);

/* For the process. A group opens its env. */
void sim_node_open(struct sim_node *node, const struct sim_env_owner *owner);
/* The replica has refused to open. */
void sim_node_refused(struct sim_node *node, const char *status, const char *error);
/* All groups are open: let the node meet the others. */
void sim_node_connect(struct sim_node *node);
/* Its role, its term or the leader changed. */
void sim_node_changed(struct sim_node *node);
/* From now on nothing reaches its disk or the network. */
void sim_node_halt(struct sim_node *node);
/* The group has closed its replica, and closes its env. */
void sim_node_close(struct sim_node *node);

/* Start the process on whatever its disk holds. */
void sim_node_start(struct sim_node *node);
/* The process crashes, at once. */
void sim_node_crash(struct sim_node *node);
/* An orderly stop. */
void sim_node_stop(struct sim_node *node);
/* The process does nothing for so long, while time goes on. */
void sim_node_pause(struct sim_node *node, uint64_t duration_us);
bool sim_node_is_paused(const struct sim_node *node);
/* Requests of clients have arrived at the process. */
void sim_node_clients(struct sim_node *node);
/* A frame arrives; takes it. */
void sim_node_frame(struct sim_node *node, struct sim_frame *frame);
void sim_node_peer_state(struct sim_node *node, unsigned peer, bool connected);
/* Part of a large frame has come from this peer. */
void sim_node_frame_arriving(struct sim_node *node, unsigned peer);
/* Ask it to hand leadership to node `id`; 0: to any. */
void sim_node_transfer(struct sim_node *node, uint64_t id);
/* Ask it to change the configuration. */
enum replica_status sim_node_change(struct sim_node *node, enum replica_change_kind kind, uint64_t id,
                                    const char *address);
/* Ask it to move the home of its group. */
enum replica_status sim_node_set_home(struct sim_node *node, const char *home, bool survives_region,
                                      bool reads_everywhere);
/* Ask it to change the election timeout of its group. */
enum replica_status sim_node_set_timeout(struct sim_node *node, uint32_t timeout_ms);
/* Ask it to raise the feature level. */
enum replica_status sim_node_upgrade(struct sim_node *node, uint32_t level);
/* It is up, and no longer uses its copy of the group. */
bool sim_node_is_retired(const struct sim_node *node);
bool sim_node_leads(const struct sim_node *node);
/* Of all runs so far. */
struct sim_node_tally sim_node_tally(const struct sim_node *node);

#endif
