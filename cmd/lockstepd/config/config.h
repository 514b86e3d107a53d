/* The server's configuration. Values come from the defaults, then the configuration file, then the flags. Later ones
 * replace earlier ones. One table (options.c) describes all options. Owns its strings. Knows nothing of the node that
 * uses it. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_CONFIG_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_CONFIG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cmd/lockstepd/config/password.h"
#include "cmd/lockstepd/executor/reads/prefix_modes.h"
#include "cmd/lockstepd/executor/reads/read_mode.h"
#include "consensus/replica.h"
#include "store/database_rules.h"

struct account;
struct replica_windows;
struct audit_file;
struct log;
struct certificates;

/* Characters that a host must not contain, because they delimit hosts in lists. */
#define CONFIG_NOT_IN_HOSTS ",[]"

/* Names of regions, and of the groups that are named after them: 1 to 16 bytes of a-z, 0-9 and '-', a letter first. */
#define CONFIG_REGION_MAX 16u
/* With a longer host, the region would not fit after it in the replicated configuration (node/address.h). */
#define CONFIG_REGION_HOST_MAX 110u

struct config_member {
    uint64_t id;
    char host[120];                     /* short enough to fit twice into a member's address: node/address.h */
    unsigned port;                      /* the port for clients */
    unsigned peer_port;                 /* the port for other nodes */
    char region[CONFIG_REGION_MAX + 1]; /* "": there are no regions */
};

/* A node has at most this many groups, since each costs memory and connections. */
#define CONFIG_GROUPS_MAX 16u
/* The clients of sentinel-port may always keep this part of the memory. */
#define CONFIG_SENTINEL_PART 16u

struct config_group {
    char name[CONFIG_REGION_MAX + 1]; /* "": the cluster has no regions, and one group */
    unsigned char uuid[16];
};

/* Kinds of keyspace events, as Redis names them, and then the channels on which they are published. */
#define CONFIG_EVENT_LETTERS "g$lshzxetdnmKE"
#define CONFIG_EVENT_ALL 10u

#define CONFIG_OPTIONS_MAX 128u
/* Room for the longest value of `database-limits`, and its NUL. */
#define CONFIG_DATABASES_TEXT_BYTES 328u
/* Room for the longest value of `per-user-limits`, which has the longest values of all cluster-wide options. */
#define CONFIG_USER_LIMITS_BYTES 2048u

/* A member of this shard whose value of a setting is not the cluster's. */
struct config_difference {
    const struct config_option *option; /* the option that differs; NULL: there is none */
    uint64_t node;
    unsigned n_more;            /* how many further differences there are */
    bool is_named;              /* the node's file or flags name its value */
    char value[48], wanted[48]; /* the node's value and the cluster's, possibly truncated */
};

struct config {
    uint64_t id;          /* this node's id, from 1 */
    char *dir;            /* data directory */
    char *bind;           /* addresses and names to listen on, as they were given */
    char addresses[2048]; /* `bind` as numeric addresses between blanks; set by config_resolve (machine.h) */
    char host[120];       /* the address by which a node without a member line names itself */
    char *unixsocket;     /* the socket's path; NULL: none */
    char *unixsocketperm; /* the socket's permissions, in octal */
    char *include;        /* the last `include` path; NULL: none */
    unsigned port;        /* for clients without TLS; 0: none */
    unsigned tls_port;    /* for clients with TLS; 0: none */
    char *tls_cert_file, *tls_key_file, *tls_ca_file; /* NULL: none */
    char *tls_crl_file;                               /* NULL: none */
    char *tls_protocols;                              /* NULL: all */
    int tls_auth_clients, peer_auth;                  /* enum tls_auth */
    bool health_tls;
    unsigned peer_port;      /* for other nodes */
    unsigned health_port;    /* for load balancers; 0: none */
    unsigned sentinel_port;  /* 0: none */
    unsigned memcached_port; /* 0: none */
    unsigned memcached_database;
    char *memcached_user; /* NULL: none */
    uint64_t memcached_item_bytes_max;
    unsigned redirect_port;   /* 0: the default, see config_redirect_port */
    char *shard_of;           /* HOST:PORT of a node of the cluster that this shard is for; NULL: none */
    unsigned pipeline_order;  /* enum config_pipeline_order */
    unsigned shard_balance;   /* enum config_shard_balance */
    uint64_t shard_move_rate; /* bytes per second; 0: no limit */
    char *sentinel_name;
    char sentinel_password[PASSWORD_HASH_BYTES]; /* "": none */
    bool sentinel_tls, sentinel_steps_aside;
    uint32_t sentinel_clients_max; /* set by descriptors_prepare */
    char *peer_via;                /* other addresses for single nodes: config_find_via; NULL: none */
    char *cluster_name;
    struct config_member members[REPLICA_SERVERS_MAX];  /* the first members of a new cluster */
    unsigned n_members;                                 /* 0: the node is a cluster of its own, or joins one */
    char *join;                                         /* HOST:PORT of a member of the cluster to join; NULL: none */
    struct config_group joined[CONFIG_GROUPS_MAX];      /* set by join/join.c: the groups of that cluster */
    unsigned n_joined;                                  /* 0: the node did not join */
    uint64_t shard_salt;                                /* set by spare/pool_node.c: identity_config.salt */
    unsigned char shard_cluster[CONFIG_GROUPS_MAX][16]; /* set by join/join.c: the uuid of each group at shard_of */
    bool bootstraps_shard;                              /* the folder is new, and begins a shard of that cluster */
    char *spare;                        /* the address at which this node can replace a member; NULL: it is no spare */
    struct config_member spare_address; /* the same, parsed by config_finish */
    uint32_t spare_after_s, spare_after_min_s;
    char join_token[PASSWORD_HASH_BYTES]; /* hashed as for CONFIG_PASSWORD; "": none */
    bool wait_for_init;
    char *host_name, *zone;          /* if NULL, the host name is that of the node's address, and there is no zone */
    char *pool, *pool_seeds;         /* see config/pool.h; if NULL, the node is not in the pool, or has no seeds */
    unsigned pool_nodes, pool_index; /* both count from 1 */
    uint32_t election_timeout_ms;
    uint32_t heartbeat_ms;             /* config_finish replaces 0 by a tenth of the election timeout */
    uint32_t clock_rate_error_ppm;     /* parts per million */
    bool leases;                       /* answer linearizable reads from memory */
    bool hand_over_when_slow;          /* a leader that is much slower than another voter lets that one lead */
    bool rebuild;                      /* a node in quarantine replaces its data with the leader's */
    int read_grants;                   /* enum config_read_grants */
    char *read_mode;                   /* READMODE of new connections */
    struct read_mode read_mode_parsed; /* the same, parsed by config_finish */
    char *prefix_read_modes;           /* other modes for some keys; NULL: none */
    struct prefix_modes prefix_modes;  /* the same, parsed by config_finish */
    unsigned databases;                /* how many databases clients can use; at least 1 */
    uint64_t memory_bytes;             /* the memory that this process may use; set by node_start, 0 before */
    uint64_t maxmemory;                /* the limit of store_memory in each group; 0: maxmemory_default */
    bool maxmemory_overcommit;
    int maxmemory_policy;               /* enum store_policy */
    char password[PASSWORD_HASH_BYTES]; /* the clients' password, as for CONFIG_PASSWORD; "": they need none */
    uint32_t keyspace_events;           /* a bit for each letter of CONFIG_EVENT_LETTERS */
    struct store_database_rules database_rules;
    char *tier_dir; /* NULL: no tiering */
    uint64_t tier_bytes;
    bool tier_spills_all;
    struct scratch *scratch;              /* the file in tier_dir, set by main; NULL: none */
    const struct store_tier_config *tier; /* set by node_start if there is such a file */
    /* Set by main; may be NULL. Executes the program anew, as after a crash. Returns if that would be too often. */
    void (*start_again)(struct log *log);
    /* The next four are set by node/limits/memory.c, and 0 before node_start. */
    uint64_t maxmemory_safe;    /* the data per group that fits on all members if all groups are full */
    uint64_t maxmemory_default; /* the total for all groups; per group below feature level 8 */
    uint64_t maxmemory_cold;    /* what tiering is expected to add to that total when the data has grown */
    uint64_t maxmemory_of_group[CONFIG_GROUPS_MAX];  /* the limits in force */
    uint64_t maxmemory_clients;                      /* limit for all client connections; 0: maxmemory_clients_safe */
    uint64_t maxmemory_clients_safe;                 /* set by node_start, 0 before */
    uint64_t maxmemory_clients_most;                 /* clients above this would end the node; 0: unknown */
    uint64_t socket_memory_bytes, socket_used_bytes; /* for server_limit_sockets; set by the node */
    uint64_t socket_lacking_bytes; /* what the node lacks for idle connections, their input and a margin */
    uint64_t sentinel_sockets, sentinel_promised_bytes; /* the port's server_stats; set by it */
    uint64_t maxmemory_clients_exempt; /* above this, CLIENT NO-EVICT spares nobody; 0: it always does */
    uint64_t wal_segment_bytes, space_reserve_bytes, inflight_bytes, log_tail_bytes;
    uint64_t snapshot_log_bytes, snapshot_rate, snapshot_transfer_rate, log_keep_bytes; /* rates: bytes per second */
    bool feed;          /* record changes for XREAD of __feed__ */
    bool repeat_writes; /* requests wait longer for a leader */
    bool compress_strings;
    uint32_t cross_script_ms_max;
    uint64_t feed_bytes; /* size limit of this node's feed files; 0: no feed */
    uint64_t scrub_rate;
    uint32_t snapshot_age_s;
    uint32_t batch_bytes_max; /* target size of one log entry */
    uint32_t entry_bytes_max; /* largest command or transaction */
    bool own_default_user;    /* keep the user `default` local, whatever the cluster has stored for it */
    bool protected_mode;      /* without a password, only clients of this machine are served */
    bool redirect;            /* answer -MOVED instead of forwarding */
    bool standalone;          /* look like one Redis primary */
    uint32_t maxclients;
    uint32_t maxclients_wanted;                 /* `maxclients` before descriptors_prepare lowered it; 0: not lowered */
    char user_limits[CONFIG_USER_LIMITS_BYTES]; /* config/user_limits.h */
    uint64_t client_output_bytes, client_query_bytes, proto_max_bulk_len;
    uint64_t tracking_keys_max; /* 0: no limit but that of the clients' memory */
    int64_t slowlog_us;         /* SLOWLOG keeps commands that take so long; negative: none */
    uint64_t slowlog_entries_max;
    int64_t large_request_bytes, large_reply_bytes; /* COMMANDLOG keeps those of this size; negative: none */
    uint64_t large_requests_max, large_replies_max;
    uint64_t latency_threshold_ms; /* LATENCY keeps events that take so long; 0: none */
    uint32_t timeout_s;            /* the timeout for idle clients; 0: none */
    uint32_t tcp_keepalive_s;
    uint32_t io_threads; /* the threads, including the one that executes commands; 0 until main has chosen */
    bool io_threads_always;
    bool search_ends_at_eof;
    uint64_t search_budget_us, search_dialect; /* the store reads these settings itself */
    /* Redis's limits of small collections, which only OBJECT ENCODING knows here (store/commands/keys/encoding.c). */
    uint64_t hash_entries, hash_value, zset_entries, zset_value, intset_entries, set_entries, set_value;
    /* These options tune how Redis stores values. They are accepted, and have no effect here. */
    int64_t list_node_size;
    uint64_t list_compress_depth, stream_node_bytes, stream_node_entries, hll_sparse_bytes, busy_reply_ms;
    bool enable_debug_command;
    int loglevel;                      /* enum log_level */
    char *logfile;                     /* NULL: standard error */
    char *pidfile;                     /* NULL: none */
    char *audit_log;                   /* NULL: none */
    char *audit_users;                 /* a list of users; NULL: none */
    struct log *log;                   /* borrowed, set by main; NULL: standard error */
    struct audit_file *audit;          /* borrowed, set by main; NULL: there is no audit log */
    struct certificates *certificates; /* borrowed, set by main; NULL: this node has none */
    struct account *account;           /* borrowed, set by node_start; NULL before */
    struct replica_windows *windows;   /* likewise */
    char *file;                        /* absolute path of the configuration file; NULL: none */
    unsigned n_rewrites;               /* counts CONFIG REWRITE */
    char *more_errors;                 /* a line for each error after the first; NULL: none */
    /* By option number: CONFIG SET changed this cluster-wide option only here, since the feature level was too low. */
    bool unshared[CONFIG_OPTIONS_MAX];
    /* By option number: true if config_inherit has set the option. That value holds until the option is given. */
    bool inherited[CONFIG_OPTIONS_MAX];
    struct config_difference difference; /* set by node/inherited/inherited.c */
    bool rewritten[CONFIG_OPTIONS_MAX];  /* by option number: it was given at the last CONFIG REWRITE */
    bool included[CONFIG_OPTIONS_MAX];   /* private: by option number: an included file has the option */
    bool flagged[CONFIG_OPTIONS_MAX];    /* private: by option number: a flag gave the option */
    bool given[CONFIG_OPTIONS_MAX];      /* private: by option number: the file or a flag gave the option */
    /* By option number, the description of a probably unintended character in a password, or NULL. */
    const char *flaws[CONFIG_OPTIONS_MAX];
    char ignored_flags[512]; /* flags of Redis that have no effect here, each after a space */
};

/* Who answers linearizable reads from memory. */
enum config_read_grants { READ_GRANTS_ALL, READ_GRANTS_LEADER };
/* With several shards: which requests of a pipeline take effect in order. */
enum config_pipeline_order { PIPELINE_ORDER_CONNECTION, PIPELINE_ORDER_SLOT, PIPELINE_ORDER_BATCH };
enum config_shard_balance { SHARD_BALANCE_MANUAL, SHARD_BALANCE_AUTO, SHARD_BALANCE_ELASTIC };

/* Returns the memory limit in force, or 0 if there is none. */
static inline uint64_t config_maxmemory(const struct config *config)
{
    return config->maxmemory != 0 ? config->maxmemory : config->maxmemory_default + config->maxmemory_cold;
}

static inline uint64_t config_maxmemory_clients(const struct config *config)
{
    const uint64_t given = config->maxmemory_clients, safe = config->maxmemory_clients_safe;
    const uint64_t most = config->maxmemory_overcommit ? config->maxmemory_clients_most : safe;

    return given == 0 ? safe : most != 0 && most < given ? most : given;
}

/* Returns the client port that this node advertises. */
static inline unsigned config_client_port(const struct config *config)
{
    return config->port != 0 ? config->port : config->tls_port;
}

/* Returns the port at which cluster clients get -MOVED, or 0 if the default would be above the highest port. Unless the
 * option is given, the port is open only while the cluster has several shards. */
static inline unsigned config_redirect_port(const struct config *config)
{
    const unsigned usual = config_client_port(config) + 2000;

    return config->redirect_port != 0 ? config->redirect_port : usual <= UINT16_MAX ? usual : 0;
}

#define CONFIG_ERROR_MAX 1024u /* bytes of an error text, with the NUL */

enum config_type {
    CONFIG_NUMBER32, /* uint32_t or unsigned */
    CONFIG_NUMBER64,
    CONFIG_SIGNED, /* int64_t: any number of 32 bits, also a negative one */
    CONFIG_SIZE32, /* bytes, with an optional unit: kb, mb, gb (powers of 1024) or k, m, g (powers of 1000) */
    CONFIG_SIZE64,
    CONFIG_BOOL,      /* yes or no */
    CONFIG_TEXT,      /* char *; the empty text is NULL */
    CONFIG_LEVEL,     /* a word: error, warning, info, debug */
    CONFIG_GRANTS,    /* a word: all, leader */
    CONFIG_EVENTS,    /* letters: CONFIG_EVENT_LETTERS, and A for the first CONFIG_EVENT_ALL of them */
    CONFIG_PASSWORD,  /* any text, which is not kept: only # and its SHA-256 in hexadecimal, which can also be given */
    CONFIG_POLICY,    /* a word: STORE_POLICY_NAMES */
    CONFIG_AUTH,      /* a word: no, optional, yes */
    CONFIG_ORDER,     /* a word: connection, slot, batch */
    CONFIG_BALANCE,   /* a word: manual, auto, elastic */
    CONFIG_DATABASES, /* all, or numbers of databases: 0,3 */
    CONFIG_DATABASE_LIMITS, /* 1=4gb,2=512mb */
    CONFIG_USER_LIMITS,     /* batch:connections=100,requests=5000 web:requests=20000 */
    CONFIG_MEMBER           /* may be given several times */
};

/* Whose option it is, and what changes it. */
enum config_change {
    /* Facts of a host: */
    CONFIG_FIXED, /* only a restart changes it */
    CONFIG_NODE,  /* CONFIG SET changes it on this node */
    /* Settings of the cluster: */
    CONFIG_CLUSTER, /* CONFIG SET changes it on all nodes at once: the value is part of the replicated dataset
                     * (node/cluster_options.h). What file and flags say is the first value of a new cluster */
    /* Settings that a node inherits unless its file or flags name them (node/inherited/inherited.h): */
    CONFIG_INHERITED,          /* inherited at once; CONFIG SET changes it on this node */
    CONFIG_INHERITED_FIXED,    /* inherited at once; CONFIG SET can't change it */
    CONFIG_INHERITED_AT_START, /* inherited when the node starts */
    CONFIG_INHERITED_PORT      /* inherited when the node starts, and only from its own shard */
};

struct config_option {
    const char *name;
    enum config_type type;
    size_t offset;        /* the offset of the field in struct config */
    uint64_t min, max;    /* the bounds of a number or size, or of a text's length in bytes */
    const char *fallback; /* the default, as text; "" for none */
    enum config_change change;
    const char *help; /* whole sentences, for --help and the reference */
};

static inline bool config_is_inheritable(const struct config_option *option)
{
    return option->change >= CONFIG_INHERITED;
}

/* True if CONFIG SET changes the option on one node. */
static inline bool config_is_set_per_node(const struct config_option *option)
{
    return option->change == CONFIG_NODE || option->change == CONFIG_INHERITED;
}

/* True if CONFIG SET changes the option. */
static inline bool config_is_settable(const struct config_option *option)
{
    return config_is_set_per_node(option) || option->change == CONFIG_CLUSTER;
}

/* Returns maxmemory if it is each group's own limit, or 0 if the groups share the default. `safe` is what fits for
 * each. */
static inline uint64_t config_group_maxmemory(const struct config *c, uint64_t safe)
{
    return c->maxmemory_overcommit || c->maxmemory <= safe ? c->maxmemory : 0;
}

/* True for the options that nodes below LEVEL_DATABASE_RULES would ignore. */
static inline bool config_needs_level_11(const struct config_option *option)
{
    return option->type == CONFIG_DATABASES || option->type == CONFIG_DATABASE_LIMITS ||
           option->type == CONFIG_USER_LIMITS || option->offset == offsetof(struct config, search_dialect);
}

/* Returns option `i` of the table, or NULL after the last. */
const struct config_option *config_option_at(unsigned i);
/* Returns the option's index in the table. */
unsigned config_option_number(const struct config_option *option);
/* Returns the option with exactly this lower-case name, or NULL if there is none. */
const struct config_option *config_option_find(const char *name);
/* Like config_option_find for an argument of a command, in any letter case. */
const struct config_option *config_option_named(struct iovec name);

/* Sets all defaults. Returns false if memory runs out. Free with config_fini. */
bool config_init(struct config *config);
void config_fini(struct config *config);
/* Returns the field of an option of type CONFIG_TEXT. */
char **config_text(struct config *config, const struct config_option *option);
/* Parses and stores a value. On failure, nothing changes, and `error` (CONFIG_ERROR_MAX bytes) says what is allowed. */
bool config_set(struct config *config, const struct config_option *option, const char *value, char *error);
/* Writes the value as it would stand in a file. Returns its length, at most capacity - 1. */
size_t config_get(const struct config *config, const struct config_option *option, char *text, size_t capacity);
/* Like config_get, in the form that a person would write: sizes have a unit. */
void config_show(const struct config *config, const struct config_option *option, char *text, size_t capacity);
/* Writes a size in the largest unit that divides it: "64mb". */
void config_show_size(uint64_t bytes, char *text, size_t capacity);
/* Returns the choices that an option of this type allows, such as "all, leader", or "" if it is no enumeration. */
const char *config_choices(enum config_type type);
/* True if the file or a flag gave this option. */
bool config_is_given(const struct config *config, const struct config_option *option);
/* True if a flag gave the option, which then overrules the file. */
bool config_is_flag(const struct config *config, const struct config_option *option);

/* Reads a file of lines `name value`, and the files that it includes. An error names the file and the line. `error`
 * gets the first one, and config->more_errors the others. */
bool config_read_file(struct config *config, const char *path, char *error);
/* Like config_read_file from memory, without includes. Errors use `name` as the file's name. */
bool config_read_text(struct config *config, const char *name, const char *text, size_t len, char *error);
/* Reads flags `--name value` or `--name=value`, beginning with argv[first]. */
bool config_read_flags(struct config *config, int argc, char **argv, int first, char *error);
/* Checks that the options fit together, and fills in those that follow from others. Call it once, after all values have
 * been read. Errors are reported as by config_read_file. */
bool config_finish(struct config *config, char *error);

/* Gives an option the cluster's value, or with NULL its default, unless it is given. Call it after config_finish. If
 * the value does not fit the other options, changes nothing, sets `error` and returns false. */
bool config_inherit(struct config *config, const struct config_option *option, const char *value, char *error);

/* Checks the options about certificates, as config_finish does. Call it also when these options change. */
bool config_check_tls(const struct config *config, char *error);

bool config_is_region(const char *name);
/* Lists the members' regions (borrowed), each once, and returns their number. They are in the order of the members'
 * ids, so that all nodes have the same first region, however their member lines are ordered. */
unsigned config_regions(const struct config *config, const char *regions[REPLICA_SERVERS_MAX]);
/* Parses "ID HOST:PORT[:PEERPORT] [REGION]". An IPv6 host stands in brackets. PEERPORT defaults to PORT + 10000. */
bool config_parse_member(const char *text, struct config_member *member, char *error);
/* Where this node reaches the peer port of another one, instead of at that node's own address. */
struct config_via {
    uint64_t id;
    char host[120];
    unsigned port;
};
/* Finds the address that `peer-via` gives for node `id`. Returns false if the node is reached at its own address. */
bool config_find_via(const struct config *config, uint64_t id, struct config_via *via);
/* True if the two use the same port on the same host, for clients or for nodes. */
bool config_members_clash(const struct config_member *a, const struct config_member *b);
#define CONFIG_TOKEN_BYTES 256u
/* Copies the next token of a blank-separated list, and moves `*text` past it. Returns false if there is none. */
bool config_next_token(const char **text, char word[CONFIG_TOKEN_BYTES]);
/* Parses digits with an optional unit, as Redis does. */
bool config_parse_size(const char *text, uint64_t *size);

#endif
