/* Options of redis.conf that lockstepd does not have, and what to do about each. In a file they are refused, and
 * lockstepd --from-redis converts the file. Flags come from Compose files and scripts, which nothing converts, so the
 * harmless ones are ignored with a warning. */
#include <fnmatch.h>

#include "cmd/lockstepd/config/internal.h"

#define PATTERNS_MAX 40u

#define REPLICATION "nodes replicate with Raft, and elect their leader"
#define SHARDS "Lockstep has shards of its own"
#define NAME_NODES "name the nodes with member"
#define ADD_SHARDS NAME_NODES ". A further shard also needs shard-of: see the guide to shards"
#define FOREGROUND "lockstepd runs in the foreground, and leaves this to systemd or the container"
#define FIXED_FORMATS "the formats and bounds of logs and statistics are fixed"

/* The first row that matches counts. */
static const struct {
    const char *patterns[PATTERNS_MAX];
    struct config_advice advice;
} rows[] = {
    {{"append*", "aof-*", "auto-aof-*", "no-appendfsync-on-rewrite"},
     {.reason = "every write is in the log on disk before it is acknowledged", .harmless = true}},
    {{"save", "dbfilename", "rdb*", "stop-writes-on-bgsave-error", "sanitize-dump-payload"},
     {.reason = "snapshots follow snapshot-log-size and snapshot-age, and lockstep import reads RDB files",
      .harmless = true}},
    {{"shutdown-*"}, {.reason = "a node that stops hands leadership over, and has nothing to save", .harmless = true}},
    {{"replicaof", "slaveof", "sentinel", "min-replicas-*", "min-slaves-*", "import-mode"},
     {.reason = REPLICATION, .instead = NAME_NODES}},
    {{"repl*", "slave*", "master*", "primary*", "tls-replication", "dual-channel-*", "propagation-error-behavior"},
     {.reason = REPLICATION, .instead = NAME_NODES, .harmless = true}},
    {{"cluster-enabled"}, {.reason = SHARDS, .instead = ADD_SHARDS}},
    {{"cluster-*", "tls-cluster", "slot-migration-*"}, {.reason = SHARDS, .instead = ADD_SHARDS, .harmless = true}},
    {{"daemonize", "syslog-enabled"}, {.reason = FOREGROUND}},
    {{"supervised", "syslog-*", "*proc-title*", "always-show-logo", "oom-score-adj*", "crash-*"},
     {.reason = FOREGROUND, .harmless = true}},
    {{"hide-user-data-from-log"}, {.reason = FIXED_FORMATS}},
    {{"commandlog-execution-slower-than", "commandlog-slow-execution-max-len"},
     {.reason = "the slow log has its options under the names of Redis",
      .instead = "use slowlog-log-slower-than and slowlog-max-len"}},
    {{"log-*format", "acllog-*", "slowlog-entry-*", "latency-tracking*", "key-memory-histograms"},
     {.reason = FIXED_FORMATS, .harmless = true}},
    {{"user", "aclfile", "acl-*", "rename-command", "tls-auth-clients-user"},
     {.reason = "users and their permissions are stored in the cluster",
      .instead = "use ACL SETUSER",
      .matters = true}},
    {{"client-output-buffer-limit"},
     {.reason = "one limit holds for all clients", .instead = "use client-output-limit"}},
    {{"unixsocketgroup"},
     {.reason = "the socket gets the group of the process",
      .instead = "run the node with that group",
      .matters = true}},
    {{"lua-time-limit"}, {.reason = "it has a newer name", .instead = "use busy-reply-threshold"}},
    {{"loadmodule"},
     {.reason = "Lockstep loads no modules; JSON, Bloom filters and search are built in", .matters = true}},
    {{"enable-module-command", "vset-*", "array-*"},
     {.reason = "it belongs to features that Lockstep does not have", .harmless = true}},
    {{"stream-idmp-*"}, {.reason = "XCFGSET sets it for each stream"}},
    {{"tls-*key-file-pass"},
     {.reason = "private keys are read without a password", .instead = "decrypt the key", .matters = true}},
    {{"tls-client-*"},
     {.reason = "a node has one certificate for both directions", .instead = "use tls-cert-file", .matters = true}},
    {{"tls-ca-cert-dir"},
     {.reason = "CA certificates are read from one file", .instead = "use tls-ca-cert-file", .matters = true}},
    {{"tls-cipher*", "tls-dh-params-file", "tls-prefer-server-ciphers"},
     {.reason = "only the versions of TLS can be chosen", .instead = "use tls-protocols", .matters = true}},
    {{"tls-auto-reload-interval"},
     {.reason = "a node reads its certificate again when the file changes", .harmless = true}},
    {{"bind-source-addr", "socket-mark-id", "mptcp", "rdma-*"},
     {.reason = "connections are plain TCP, routed as the system decides"}},
    {{"lazyfree-*",
      "hz",
      "dynamic-hz",
      "active*",
      "jemalloc-*",
      "disable-thp",
      "io-threads-*",
      "tcp-backlog",
      "lfu-*",
      "maxmemory-samples",
      "maxmemory-eviction-tenacity",
      "*cpulist",

      "locale-collate",
      "enable-protected-configs",
      "ignore-warnings",
      "hash-seed",
      "lookahead",
      "prefetch-*",
      "max-new-*",
      "tls-session-cach*",
      "extended-redis-compatibility",
      "events-per-io-thread",
      "list-max-ziplist-entries",
      "list-max-ziplist-value"},
     {.reason = "it tunes internals that Lockstep does not have", .harmless = true}},
};

const struct config_advice *config_advice_of_redis(const char *name)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        for (unsigned k = 0; k < PATTERNS_MAX && rows[i].patterns[k] != NULL; k++) {
            if (fnmatch(rows[i].patterns[k], name, 0) == 0) {
                return &rows[i].advice;
            }
        }
    }
    return NULL;
}
