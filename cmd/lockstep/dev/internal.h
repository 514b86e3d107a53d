/* Inside `lockstep dev`: the local cluster, and its nodes. The parent process owns all of it. */
#ifndef LOCKSTEP_LOCKSTEP_DEV_INTERNAL_H
#define LOCKSTEP_LOCKSTEP_DEV_INTERNAL_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define DEV_MEMBERS_MAX 15u /* as many as a cluster without shards may have */
#define DEV_NODES_MAX 48u
#define DEV_SHARDS_MAX 16u
#define DEV_REGIONS_MAX 5u
#define DEV_PEER_PORT_OFFSET 10000u /* the peer port is this far above the client port */
#define DEV_CONSOLE_PORT_OFFSET 1000u
#define DEV_SENTINEL_PORT_OFFSET 2000u
#define DEV_REDIRECT_PORT_OFFSET 2000u /* lockstepd's default; with shards there is no Sentinel port there */
#define DEV_DELAY_PORT_OFFSET 5000u /* the offset of the proxy port through which other regions reach the peer port */
#define DEV_PATH_BYTES_MAX 4096
#define DEV_LINE_BYTES_MAX 4096

struct dev_node {
    unsigned number; /* counts from 1 */
    unsigned region; /* counts from 0; 0 without regions */
    unsigned shard;  /* counts from 0; 0 without shards */
    bool is_outside; /* its shard was removed */
    unsigned port, peer_port;
    unsigned console_port, sentinel_port, memcached_port; /* 0: none */
    char dir[DEV_PATH_BYTES_MAX], log[DEV_PATH_BYTES_MAX + 8];
    pid_t pid;  /* 0: not running */
    bool died;  /* the node ended without being asked */
    bool asked; /* the node was killed on request, together with its region */
    int log_fd;
    off_t log_start; /* end of the log file before this start */
    int output_fd;   /* with --logs: the read end of the pipe from the node; -1: none */
    char line[DEV_LINE_BYTES_MAX];
    size_t line_len;
};

struct dev {
    uint32_t nodes_wanted;              /* the number of nodes in each region of each shard */
    uint32_t n_regions;                 /* 0: the cluster has no regions */
    uint32_t n_shards;                  /* at least 1 */
    uint32_t n_hosts;                   /* the pool's hosts, each with nodes_wanted nodes; 0: there is no pool */
    bool is_divided;                    /* the shards were admitted, and given their slots */
    char obstacle[256];                 /* the last error while setting up the shards */
    uint32_t rtt_ms;                    /* the round-trip time between regions */
    uint32_t n_nodes;                   /* the number of nodes in all shards and regions */
    uint32_t port, election_timeout_ms; /* 0: not given */
    uint32_t sentinel;                  /* port of the first node's Sentinel; 0: none; UINT32_MAX: not given */
    uint32_t memcached;                 /* the first node's Memcached port; 0: none */
    uint32_t console;                   /* port of the first node's console; 0: none; UINT32_MAX: not given */
    char *dir;
    char lockstepd[DEV_PATH_BYTES_MAX];
    bool logs;
    char **flags; /* further flags for lockstepd */
    int n_flags;
    struct dev_node nodes[DEV_NODES_MAX];
    pid_t delay_pid;                      /* the process that delays what regions send each other; 0: none */
    atomic_bool (*cuts)[DEV_REGIONS_MAX]; /* true for each partitioned pair of regions; shared with delay_pid */
    int signal_fd;
    bool has_input; /* standard input has not ended */
    bool stopping;
};

static inline unsigned dev_shard_nodes(const struct dev *dev)
{
    return dev->nodes_wanted * (dev->n_regions > 0 ? dev->n_regions : 1);
}

/* True if there are links between regions, which have latency and can be partitioned. */
static inline bool dev_has_delay(const struct dev *dev)
{
    return dev->n_regions > 1;
}

/* --- process.c: the processes of nodes ---------------------------------------------------------------------------- */

/* Makes a child process end with its parent, and shields it from Ctrl-C. Call it first in each child. */
void dev_child_begins(pid_t parent);
bool dev_node_start(struct dev *dev, struct dev_node *node);
/* With --logs, copies what the node has printed to its log and to standard error. */
void dev_node_output(struct dev_node *node);
/* Shows the last lines that the node has logged since its start: they probably say why it ended. */
void dev_node_show_log(const struct dev_node *node);

/* --- regions.c: the regions of the cluster ------------------------------------------------------------------------ */

const char *dev_region_name(unsigned region);
/* Finds the number of the named region. Returns false if there is no such region. */
bool dev_region_find(const struct dev *dev, const char *name, unsigned *region);
/* Formats the value of lockstepd's option --peer-via: how `node` reaches the nodes of other regions. */
void dev_region_via(const struct dev *dev, const struct dev_node *node, char *text, size_t size);
/* Starts the process that delays what regions send each other, if there is anything to delay. */
bool dev_delay_start(struct dev *dev);
/* Executes a line such as `cut eu` or `heal`. Returns false if it begins with neither word. */
bool dev_links_command(struct dev *dev, const char *line);
/* Prints which port belongs to which region, and what to try. */
void dev_regions_explain(const struct dev *dev);
/* Kills all running nodes of a region. If none runs, starts them all. */
void dev_region_switch(struct dev *dev, unsigned region);

/* --- shards.c: the shards of the cluster -------------------------------------------------------------------------- */

/* Checks the number of shards in an existing data directory. If it differs, prints a message and returns false. */
bool dev_shards_prepare(struct dev *dev);
/* Takes the next step towards a cluster with all its shards up. Returns true once they are. */
bool dev_shards_step(struct dev *dev);
/* Prints which ports and slots belong to which shard, and what to try. */
void dev_shards_explain(struct dev *dev);

#endif
