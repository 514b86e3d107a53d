/* The table of options. File, flags, --help, CONFIG GET|SET and docs/reference/options.md are made from it. */
#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/config/internal.h"
#include "store/arg.h"
#include "store/item.h"
#include "store/store.h"

#define KIB UINT64_C(1024)
#define MIB (KIB * KIB)
#define GIB (KIB * MIB)
#define TIB (KIB * GIB)
#define YEAR_S 31536000u

#define FIELD(field) offsetof(struct config, field)

static const struct config_option options[] = {
    {"id", CONFIG_NUMBER64, FIELD(id), 1, INT64_MAX, "1", CONFIG_FIXED,
     "Id of this node. No other node of the cluster may have it, or have had it."},
    {"dir", CONFIG_TEXT, FIELD(dir), 1, 4000, "data", CONFIG_FIXED,
     "Data directory. It is created if it does not exist."},
    {"include", CONFIG_TEXT, FIELD(include), 1, 4000, "", CONFIG_FIXED,
     "Read another file at this point, or all files that match a pattern such as /etc/lockstep.d/*.conf. May be given "
     "several times. Of an option in several files, the last value counts."},
    {"bind", CONFIG_TEXT, FIELD(bind), 1, 2000, "127.0.0.1", CONFIG_FIXED,
     "Addresses or host names to listen on, for clients and for other nodes: up to 16, separated by commas or blanks. "
     "* is all "
     "IPv4 addresses, ::* all IPv6 addresses. With - before it, an address is skipped if this machine does not have "
     "it. Without certificates (tls-cert-file) nothing is "
     "encrypted: only your own machines may reach them."},
    {"port", CONFIG_NUMBER32, FIELD(port), 0, CONFIG_PORT_MAX, "7379", CONFIG_FIXED,
     "Port for clients without TLS. Without this option, the node uses the PORT in its member line, unless that is "
     "tls-port. 0: none."},
    {"unixsocket", CONFIG_TEXT, FIELD(unixsocket), 0, 107, "", CONFIG_FIXED,
     "Absolute path of a Unix socket for clients on this machine, in addition to the ports. They use no TLS."},
    {"unixsocketperm", CONFIG_TEXT, FIELD(unixsocketperm), 1, 4, "0", CONFIG_FIXED,
     "Permissions of that socket, in octal, such as 770. 0: as the umask allows."},
    {"tls-port", CONFIG_NUMBER32, FIELD(tls_port), 0, CONFIG_PORT_MAX, "0", CONFIG_FIXED,
     "Port for clients with TLS. 0: none. With it, port and redirect-port accept TLS as well."},
    {"tls-cert-file", CONFIG_TEXT, FIELD(tls_cert_file), 0, 4000, "", CONFIG_NODE,
     "Certificate of this node, in PEM format. Intermediate certificates follow in the same file. The "
     "node reads the file again when it changes, and after SIGHUP."},
    {"tls-key-file", CONFIG_TEXT, FIELD(tls_key_file), 0, 4000, "", CONFIG_NODE,
     "Private key of that certificate, in PEM format and without a password."},
    {"tls-ca-cert-file", CONFIG_TEXT, FIELD(tls_ca_file), 0, 4000, "", CONFIG_NODE,
     "Certificates of the CAs that this node trusts, in PEM format."},
    {"tls-crl-file", CONFIG_TEXT, FIELD(tls_crl_file), 0, 4000, "", CONFIG_NODE,
     "Certificate revocation lists of those CAs, in PEM format. Nodes and clients with a revoked certificate are "
     "refused, and lose their connections. The node reads the file again when it changes, and after SIGHUP."},
    {"tls-auth-clients", CONFIG_AUTH, FIELD(tls_auth_clients), 0, 0, "yes", CONFIG_NODE,
     "Mutual TLS: must clients of tls-port have a certificate from a trusted CA? optional: it is verified if they send "
     "one."},
    {"tls-protocols", CONFIG_TEXT, FIELD(tls_protocols), 0, 40, "", CONFIG_NODE,
     "Versions of TLS: TLSv1.2, TLSv1.3, or \"TLSv1.2 TLSv1.3\". Without this option, both."},
    {"peer-auth", CONFIG_AUTH, FIELD(peer_auth), 0, 0, "yes", CONFIG_FIXED,
     "With certificates, nodes speak TLS with each other. yes: each must have a certificate for its own host or "
     "node-ID. optional: connections without TLS are allowed, too, while you introduce certificates. no: without TLS."},
    {"peer-port", CONFIG_NUMBER32, FIELD(peer_port), 0, CONFIG_PORT_MAX, "0", CONFIG_FIXED,
     "Port for other nodes. 0: the PEERPORT in this node's member line, or port + 10000."},
    {"peer-via", CONFIG_TEXT, FIELD(peer_via), 0, 2000, "", CONFIG_FIXED,
     "Connect to the peer ports of some nodes at other addresses than their own, for example through a tunnel: "
     "ID=HOST:PORT, separated by commas or blanks."},
    {"health-port", CONFIG_NUMBER32, FIELD(health_port), 0, CONFIG_PORT_MAX, "0", CONFIG_INHERITED_PORT,
     "Port for HTTP: browsers get the console, load balancers ask for /live and /ready, and Prometheus for /metrics. "
     "0: "
     "none."},
    {"health-tls", CONFIG_BOOL, FIELD(health_tls), 0, 0, "yes", CONFIG_INHERITED_AT_START,
     "With certificates, health-port speaks HTTPS. It asks for no certificate of the client. no: HTTP."},
    {"sentinel-port", CONFIG_NUMBER32, FIELD(sentinel_port), 0, CONFIG_PORT_MAX, "0", CONFIG_INHERITED_PORT,
     "Port on which this node answers as a Redis Sentinel, so that clients find the leader. The usual one is 26379. 0: "
     "none."},
    {"sentinel-master-name", CONFIG_TEXT, FIELD(sentinel_name), 1, 128, "mymaster", CONFIG_INHERITED_AT_START,
     "Name under which Sentinel clients ask for this cluster."},
    {"sentinel-requirepass", CONFIG_PASSWORD, FIELD(sentinel_password), 0, 0, "", CONFIG_INHERITED_FIXED,
     "Password of sentinel-port. The users of the cluster can log in there, too. \"\": the port tells anybody the "
     "addresses of the nodes, as a Redis Sentinel without a password does."},
    {"sentinel-steps-aside", CONFIG_BOOL, FIELD(sentinel_steps_aside), 0, 0, "no", CONFIG_INHERITED,
     "yes: while this node is cut off from the leader, sentinel-port closes all connections, so that clients ask "
     "another node. Lettuce and Predis need that. no: it answers that the master is down."},
    {"sentinel-tls", CONFIG_BOOL, FIELD(sentinel_tls), 0, 0, "no", CONFIG_INHERITED_AT_START,
     "yes: sentinel-port speaks TLS, with the settings of tls-port. Without this option it does if port is 0, or if "
     "this node's member line names tls-port."},
    {"memcached-port", CONFIG_NUMBER32, FIELD(memcached_port), 0, CONFIG_PORT_MAX, "0", CONFIG_INHERITED_PORT,
     "Port for Memcached's clients, with its text, meta and binary protocols. The usual one is 11211. With tls-port it "
     "accepts TLS as well, and requires it if port is 0. 0: none."},
    {"memcached-database", CONFIG_NUMBER32, FIELD(memcached_database), 0, STORE_DATABASES - 1, "0",
     CONFIG_INHERITED_FIXED, "Database that holds the items of memcached-port. flush_all empties it."},
    {"memcached-user", CONFIG_TEXT, FIELD(memcached_user), 0, 200, "", CONFIG_INHERITED_FIXED,
     "User as which memcached-port serves clients that don't log in. Whoever reaches the port has that user's "
     "permissions. \"\": they must log in, unless the user default needs no password."},
    {"memcached-max-item-size", CONFIG_SIZE64, FIELD(memcached_item_bytes_max), 1024, ITEM_VALUE_BYTES_MAX, "1mb",
     CONFIG_INHERITED_FIXED,
     "Largest item that memcached-port stores, as Memcached's -I counts it: key, value and about 60 bytes. "
     "max-entry-size limits it, too."},
    {"cluster-name", CONFIG_TEXT, FIELD(cluster_name), 1, 64, "lockstep", CONFIG_FIXED,
     "Name of the cluster. A node refuses nodes of a cluster with another name."},
    {"member", CONFIG_MEMBER, FIELD(members), 0, 0, "", CONFIG_FIXED,
     "A node of a new cluster: ID HOST:PORT[:PEERPORT] [REGION]. Give one line for each node, and the same lines on "
     "all nodes. With regions, each region gets a group of its own, which the other regions follow."},
    {"wait-for-init", CONFIG_BOOL, FIELD(wait_for_init), 0, 0, "no", CONFIG_FIXED,
     "yes: with an empty directory this node founds no cluster, but waits for lockstep init, or for a leader. So nodes "
     "that have lost their disks can't begin a second, empty cluster. Recommended for every node."},
    {"join", CONFIG_TEXT, FIELD(join), 0, 200, "", CONFIG_FIXED,
     "Join a running cluster: HOST:PORT of any of its nodes. Start with an empty directory, then run lockstep member "
     "add."},
    {"spare", CONFIG_TEXT, FIELD(spare), 0, 200, "", CONFIG_FIXED,
     "Make this node a spare, with this address of its own: HOST:PORT[:PEERPORT] [REGION]. With join and an empty "
     "directory, it waits until it can replace a node of that shard and region, and gets its id then. With member "
     "lines, the node rejoins under a new id if it has lost its data."},
    {"spare-after", CONFIG_NUMBER32, FIELD(spare_after_s), 1, YEAR_S, "300", CONFIG_FIXED,
     "This spare replaces a voter that has been down for so many seconds. Allow for a reboot and for loading the "
     "data."},
    {"spare-after-min", CONFIG_NUMBER32, FIELD(spare_after_min_s), 1, YEAR_S, "1", CONFIG_CLUSTER,
     "No spare replaces a voter that has been down for fewer seconds, whatever its own spare-after is."},
    {"join-token", CONFIG_PASSWORD, FIELD(join_token), 0, 0, "", CONFIG_FIXED,
     "Credential of a spare that has neither the cluster's password nor a node certificate. lockstep member token "
     "makes one."},
    {"availability-zone", CONFIG_TEXT, FIELD(zone), 0, 64, "", CONFIG_NODE,
     "Zone of this node: the hosts that may fail together with its own. Replicas are spread over zones, and clients "
     "can read in theirs. Unlike a region, it changes no group and no key."},
    {"host-name", CONFIG_TEXT, FIELD(host_name), 0, 64, "", CONFIG_FIXED,
     "Name of the machine on which this node runs. Without this option, nodes share a host if their addresses do."},
    {"pool", CONFIG_TEXT, FIELD(pool), 0, 200, "", CONFIG_FIXED,
     "Make this node part of the cluster's pool, from which shards take their nodes. The value is the address of this "
     "host's first node: HOST[:PORT[:PEERPORT]] [REGION]."},
    {"pool-nodes", CONFIG_NUMBER32, FIELD(pool_nodes), 1, 256, "1", CONFIG_FIXED,
     "How many nodes of the pool this host runs. They share its memory, its cores and tier-size equally."},
    {"pool-index", CONFIG_NUMBER32, FIELD(pool_index), 1, 256, "1", CONFIG_FIXED,
     "Which of those nodes this is. Node K adds K - 1 to all ports, /K to dir and tier-dir, and .K to other files."},
    {"pool-seeds", CONFIG_TEXT, FIELD(pool_seeds), 0, 4000, "", CONFIG_FIXED,
     "Where a node of the pool asks for the cluster: other hosts' first nodes, or any members, as "
     "HOST[:PORT[:PEERPORT]], separated by commas or blanks."},
    {"shard-of", CONFIG_TEXT, FIELD(shard_of), 0, 200, "", CONFIG_FIXED,
     "Start a further shard of a running cluster: HOST:PORT of any of its nodes. Start with empty directories and the "
     "member lines of the new shard, then run lockstep shard add. Later it is dialled if all addresses have changed."},
    {"redirect-port", CONFIG_NUMBER32, FIELD(redirect_port), 0, CONFIG_PORT_MAX, "0", CONFIG_INHERITED_PORT,
     "Port for clients in cluster mode, which get -MOVED for keys of other shards. 0: port + 2000, which opens when "
     "the cluster gets a second shard."},
    {"pipeline-order", CONFIG_ORDER, FIELD(pipeline_order), 0, 0, "connection", CONFIG_CLUSTER,
     "With several shards, which commands of a pipeline take effect in order. connection: all, so a pipeline waits at "
     "each change of shard. slot: only those of the same hash slot, which is much faster. batch: all, and a pipeline "
     "that often changes shard becomes one transaction across shards."},
    {"cross-shard-script-timeout-ms", CONFIG_NUMBER32, FIELD(cross_script_ms_max), 1, 10000, "10000", CONFIG_CLUSTER,
     "A script that uses keys of several shards stops their writes while it runs. After this many milliseconds it ends "
     "with an error, and changes nothing."},
    {"shard-balance", CONFIG_BALANCE, FIELD(shard_balance), 0, 0, "manual", CONFIG_CLUSTER,
     "manual: slots move between shards only on request. auto: the cluster also moves them when its shards have been "
     "out of balance for some minutes. elastic: it also evens out load, and takes a shard from the pool when the "
     "shards "
     "are nearly full or busy (needs feature level 12)."},
    {"shard-move-rate", CONFIG_SIZE64, FIELD(shard_move_rate), 0, TIB, "16mb", CONFIG_CLUSTER,
     "Most data that a shard sends per second when its slots move. A lower rate slows clients down less and takes "
     "longer. A move exceeds it to catch up with writes. 0: no limit."},
    {"election-timeout-ms", CONFIG_NUMBER32, FIELD(election_timeout_ms), 20, 60000, "300", CONFIG_FIXED,
     "Without a leader for one to two times this many milliseconds, the nodes elect a new one. For new groups: "
     "lockstep group set changes it later."},
    {"heartbeat-ms", CONFIG_NUMBER32, FIELD(heartbeat_ms), 0, 20000, "0", CONFIG_FIXED,
     "Milliseconds between the leader's heartbeats, at most a third of election-timeout-ms. 0: a tenth of it. For new "
     "groups, and when lockstep group set changes the election timeout."},
    {"clock-rate-error-ppm", CONFIG_NUMBER32, FIELD(clock_rate_error_ppm), 1, 100000, "10000", CONFIG_FIXED,
     "Largest clock drift of any node, in parts per million. Must be the same on all "
     "nodes."},
    {"leases", CONFIG_BOOL, FIELD(leases), 0, 0, "yes", CONFIG_CLUSTER,
     "yes: answer linearizable reads from memory. no: ask a majority for each of them. Use no on machines whose clocks "
     "may pause, such as suspended VMs."},
    {"read-grants", CONFIG_GRANTS, FIELD(read_grants), 0, 0, "all", CONFIG_CLUSTER,
     "Which nodes answer linearizable reads from memory: all, or leader."},
    {"read-mode", CONFIG_TEXT, FIELD(read_mode), 1, 64, "linearizable", CONFIG_INHERITED_AT_START,
     "READMODE of new connections: linearizable, session, stale, or \"stale MAX-MS\"."},
    {"prefix-read-modes", CONFIG_TEXT, FIELD(prefix_read_modes), 0, 2000, "", CONFIG_INHERITED_AT_START,
     "Other modes for keys that begin with certain prefixes: PREFIX=MODE, separated by commas or blanks. They hold for "
     "connections that don't use READMODE, so unmodified clients can read the replicas in their own region."},
    {"rebuild", CONFIG_BOOL, FIELD(rebuild), 0, 0, "yes", CONFIG_NODE,
     "What a node does when its data differs from the majority's. yes: it takes the leader's data. no: it waits for an "
     "operator."},
    {"hand-over-when-slow", CONFIG_BOOL, FIELD(hand_over_when_slow), 0, 0, "yes", CONFIG_NODE,
     "yes: a leader hands over to a voter that has fewer broken links, is four times as fast, or is on a host with "
     "fewer leaders, and when writes wait for its snapshot. no: it does so only if its disk hangs or is full, and lets "
     "slow nodes keep their local reads."},
    {"databases", CONFIG_NUMBER32, FIELD(databases), 1, STORE_DATABASES, "16", CONFIG_CLUSTER,
     "How many databases clients can use: SELECT takes 0 to one less. With a lower number, keys in the databases above "
     "stay, and can be reached again when the number is raised."},
    {"maxmemory", CONFIG_SIZE64, FIELD(maxmemory), 0, 1024 * TIB, "0", CONFIG_CLUSTER,
     "Size of keys and values above which writes that add data get -OOM. With regions, the limit of each group. 0: "
     "what is safe with the memory that each of the nodes may use, up to 70 % of it, for all groups together."},
    {"maxmemory-overcommit", CONFIG_BOOL, FIELD(maxmemory_overcommit), 0, 0, "yes", CONFIG_CLUSTER,
     "yes: maxmemory and maxmemory-clients may exceed what is safe, as after groups were added, and hold as far as "
     "the memory reaches. no: they can only lower their defaults."},
    {"requirepass", CONFIG_PASSWORD, FIELD(password), 0, 0, "", CONFIG_NODE,
     "Password of the user default (AUTH). CONFIG SET changes it on all nodes. In the configuration of a node it "
     "counts until the cluster has one. A node keeps only its SHA-256, with a # before it, and takes that, too. \"\": "
     "none."},
    {"own-default-user", CONFIG_BOOL, FIELD(own_default_user), 0, 0, "no", CONFIG_FIXED,
     "yes: at this node, the user default may do everything and has the password of this node's configuration, "
     "whatever the cluster says. For the case that nobody can log in any more."},
    {"protected-mode", CONFIG_BOOL, FIELD(protected_mode), 0, 0, "no", CONFIG_NODE,
     "yes: while the user default needs no password, only clients on the same machine are served."},
    {"notify-keyspace-events", CONFIG_EVENTS, FIELD(keyspace_events), 0, 0, "", CONFIG_CLUSTER,
     "Which changes of keys are published to subscribers, in the letters of Redis: K and E choose the channels, A all "
     "changes."},
    {"maxmemory-policy", CONFIG_POLICY, FIELD(maxmemory_policy), 0, 0, "noeviction", CONFIG_CLUSTER,
     "Eviction policy, for when the data reaches maxmemory. noeviction: writes that add data get -OOM. Otherwise the "
     "leader evicts keys: of all keys, or of those with a time to live (volatile), the least recently used (lru), the "
     "least "
     "often used (lfu), any, or the one that expires first (ttl). The reads of all nodes count."},
    {STORE_EVICT_DATABASES, CONFIG_DATABASES, FIELD(database_rules), 0, 0, "all", CONFIG_CLUSTER,
     "The databases to which maxmemory-policy applies, such as 0,3. No key of another database is evicted."},
    {"database-limits", CONFIG_DATABASE_LIMITS, FIELD(database_rules), 0, 0, "", CONFIG_CLUSTER,
     "Size of keys and values that a database may have in each shard, such as 1=4gb,2=512mb. Above it, the leader "
     "evicts keys of that database; if it can't, writes that add to it get -OOM. Writes in flight can pass the limit."},
    {"maxmemory-clients", CONFIG_SIZE64, FIELD(maxmemory_clients), 0, 1024 * TIB, "0", CONFIG_NODE,
     "Memory for requests and unread replies of all clients together. Above it, the client that uses most is "
     "disconnected. 0: an eighth of the memory that this node may use, or client-output-limit if that is more; down to "
     "a sixteenth if the data leaves no more. A higher value holds up to what the node has left."},
    {"wal-segment-size", CONFIG_SIZE64, FIELD(wal_segment_bytes), MIB, 4 * GIB, "16mb", CONFIG_FIXED,
     "Size of one file of the log. A value above 1gb counts as 1gb. Files are larger if max-entry-size is, or when a "
     "larger entry comes."},
    {"snapshot-log-size", CONFIG_SIZE64, FIELD(snapshot_log_bytes), 0, 1024 * TIB, "256mb", CONFIG_NODE,
     "Take a snapshot when the log since the last one is larger than this, and larger than the last snapshot. Also "
     "when a shorter log takes as long to replay, and when the data has shrunk to a quarter, and by 16 MB. 0: sizes do "
     "not matter."},
    {"snapshot-age", CONFIG_NUMBER32, FIELD(snapshot_age_s), 0, YEAR_S, "3600", CONFIG_NODE,
     "Take a snapshot when the last one is this many seconds old and data has changed. Unless this option is set, the "
     "node also waits 20 times as long as the last snapshot took. 0: its age does not matter."},
    {"snapshot-rate", CONFIG_SIZE64, FIELD(snapshot_rate), 0, TIB, "48mb", CONFIG_NODE,
     "Data written to a snapshot per second. A lower rate slows clients down less and takes longer. 0: no limit."},
    {"snapshot-transfer-rate", CONFIG_SIZE64, FIELD(snapshot_transfer_rate), 0, TIB, "64mb", CONFIG_NODE,
     "Snapshot data sent per second, to all nodes together. A lower rate slows clients down less and takes longer. 0: "
     "no limit."},
    {"scrub-rate", CONFIG_SIZE64, FIELD(scrub_rate), 0, TIB, "8mb", CONFIG_NODE,
     "Bytes per second at which each group reads its log and snapshots back from the disk, to find and repair damage "
     "early. After a pass it pauses ten times as long. 0: it doesn't."},
    {"log-keep", CONFIG_SIZE64, FIELD(log_keep_bytes), 0, 1024 * TIB, "64mb", CONFIG_NODE,
     "How much of the log before the last snapshot stays on disk. A node that was away for a short time catches up "
     "from it."},
    {"feed", CONFIG_BOOL, FIELD(feed), 0, 0, "no", CONFIG_CLUSTER,
     "yes: the nodes keep the last changes of all keys on disk, and clients can follow them: XREAD STREAMS "
     "__feed__:PREFIX REVISION, or lockstep feed."},
    {"feed-size", CONFIG_SIZE64, FIELD(feed_bytes), 0, 16 * GIB, "256mb", CONFIG_NODE,
     "Disk space for the change feed, for each group. It limits how far a consumer can lag. 0: this node keeps "
     "none, whatever feed says."},
    {"tier-dir", CONFIG_TEXT, FIELD(tier_dir), 0, 4000, "", CONFIG_FIXED,
     "Directory on a local SSD for a scratch file, to which this node moves the values that don't fit into its memory. "
     "Needs tier-size. Nothing in it has to outlive the process."},
    {"tier-size", CONFIG_SIZE64, FIELD(tier_bytes), 0, 8 * TIB, "0", CONFIG_FIXED,
     "Disk space for the scratch file in tier-dir, at least 64mb. Values can take half of it."},
    {"tier-spill-all", CONFIG_BOOL, FIELD(tier_spills_all), 0, 0, "no", CONFIG_FIXED,
     "yes: values of any size go to the scratch file at once, also if memory is free. That is slow. For tests."},
    {"compress-strings", CONFIG_BOOL, FIELD(compress_strings), 0, 0, "no", CONFIG_CLUSTER,
     "yes: the leader compresses the values of SET and its relatives with LZ4, if they have 256 bytes to 1 MiB. They "
     "take less memory, disk and network, and each read expands them. Existing keys stay as they are."},
    {"repeat-writes", CONFIG_BOOL, FIELD(repeat_writes), 0, 0, "no", CONFIG_CLUSTER,
     "yes: requests wait for a leader for 30 election timeouts instead of 10, for programs that can't handle errors. "
     "With either value, a node retries the writes that were lost with a leader, and each is executed exactly once."},
    {"disk-reserve", CONFIG_SIZE64, FIELD(space_reserve_bytes), 0, 1024 * TIB, "64mb", CONFIG_FIXED,
     "With less free disk space than this, a node gives up leadership. If no other node has disk space, writes that "
     "add data "
     "get -NOSPACE."},
    {"inflight-limit", CONFIG_SIZE64, FIELD(inflight_bytes), MIB, 64 * GIB, "16mb", CONFIG_FIXED,
     "Size of the writes that may be in flight to other nodes, shared by the users. Further writes wait "
     "(backpressure)."},
    {"log-tail", CONFIG_SIZE64, FIELD(log_tail_bytes), 0, 64 * GIB, "4mb", CONFIG_FIXED,
     "Size of the newest part of the log that is kept in memory, to be sent to followers. Unless it is given, a small "
     "node keeps less: 1/32 of its memory for all groups."},
    {"batch-size", CONFIG_SIZE32, FIELD(batch_bytes_max), KIB, 64 * MIB, "256kb", CONFIG_CLUSTER,
     "Target size of a log entry, which holds the commands of many clients."},
    {"max-entry-size", CONFIG_SIZE32, FIELD(entry_bytes_max), 64 * KIB, 64 * MIB, "16mb", CONFIG_INHERITED_AT_START,
     "Largest command or transaction of this node's clients. The leader's own value applies to them, too. Above 16mb, "
     "raise election-timeout-ms too: large entries keep a node busy."},
    {"redirect", CONFIG_BOOL, FIELD(redirect), 0, 0, "no", CONFIG_INHERITED,
     "yes: a follower answers -MOVED and names the leader, as Redis Cluster does. no: it forwards the command. yes is "
     "not possible with several regions."},
    {"standalone", CONFIG_BOOL, FIELD(standalone), 0, 0, "no", CONFIG_INHERITED,
     "yes: to clients this node looks like one standalone Redis primary, whichever node leads: its role is master, it "
     "has no replicas, and it refuses CLUSTER. Not for clients in cluster mode."},
    {"maxclients", CONFIG_NUMBER32, FIELD(maxclients), 1, 1000000, "10000", CONFIG_INHERITED_AT_START,
     "Most client connections at a time. Fewer, if the process may not open enough files (ulimit -n). A few more are "
     "reserved for administrators."},
    {"per-user-limits", CONFIG_USER_LIMITS, FIELD(user_limits), 0, 0, "", CONFIG_CLUSTER,
     "Connections and requests per second that a user may have at each node, such as "
     "\"batch:connections=100,requests=5000 web:requests=20000\". A further connection gets an error when it logs in. "
     "Further requests wait."},
    {"io-threads", CONFIG_NUMBER32, FIELD(io_threads), 0, 128, "0", CONFIG_FIXED,
     "Threads for clients. One executes commands; under load, the others read, decrypt, parse, encrypt and write. 0: "
     "one less than the cores that the process may use, at most 8, and 1 below four cores."},
    {"io-threads-always-active", CONFIG_BOOL, FIELD(io_threads_always), 0, 0, "no", CONFIG_NODE,
     "yes: all I/O threads serve clients, also if the load needs fewer. That costs latency and CPU time. For tests."},
    {"client-output-limit", CONFIG_SIZE64, FIELD(client_output_bytes), 64 * KIB, 64 * GIB, "256mb",
     CONFIG_INHERITED_AT_START, "A client is disconnected when more unread replies than this wait for it."},
    {"client-query-buffer-limit", CONFIG_SIZE64, FIELD(client_query_bytes), MIB, 64 * GIB, "1gb",
     CONFIG_INHERITED_AT_START, "Largest request of a client."},
    {"proto-max-bulk-len", CONFIG_SIZE64, FIELD(proto_max_bulk_len), MIB, 512 * MIB, "512mb", CONFIG_INHERITED_AT_START,
     "Largest argument of a command."},
    {"tracking-table-max-keys", CONFIG_NUMBER64, FIELD(tracking_keys_max), 0, INT64_MAX, "1000000", CONFIG_INHERITED,
     "Most keys that a node tracks for client-side caching (CLIENT TRACKING). Above it, the oldest are invalidated. 0: "
     "no limit."},
    {"slowlog-log-slower-than", CONFIG_SIGNED, FIELD(slowlog_us), 0, 0, "10000", CONFIG_INHERITED,
     "SLOWLOG keeps commands on which the node has worked for so many microseconds. 0: all commands, -1: none. Below "
     "1000, each command costs a little more."},
    {"slowlog-max-len", CONFIG_NUMBER64, FIELD(slowlog_entries_max), 0, 1000000, "128", CONFIG_INHERITED,
     "How many commands SLOWLOG keeps."},
    {"commandlog-request-larger-than", CONFIG_SIGNED, FIELD(large_request_bytes), 0, 0, "1048576", CONFIG_INHERITED,
     "COMMANDLOG keeps commands whose arguments have so many bytes. 0: all commands, -1: none."},
    {"commandlog-large-request-max-len", CONFIG_NUMBER64, FIELD(large_requests_max), 0, 1000000, "128",
     CONFIG_INHERITED, "How many large requests COMMANDLOG keeps."},
    {"commandlog-reply-larger-than", CONFIG_SIGNED, FIELD(large_reply_bytes), 0, 0, "1048576", CONFIG_INHERITED,
     "COMMANDLOG keeps commands whose replies have so many bytes. 0: all commands, -1: none."},
    {"commandlog-large-reply-max-len", CONFIG_NUMBER64, FIELD(large_replies_max), 0, 1000000, "128", CONFIG_INHERITED,
     "How many large replies COMMANDLOG keeps."},
    {"latency-monitor-threshold", CONFIG_NUMBER64, FIELD(latency_threshold_ms), 0, YEAR_S, "0", CONFIG_INHERITED,
     "LATENCY keeps events that have taken so many milliseconds. 0: none."},
    {"timeout", CONFIG_NUMBER32, FIELD(timeout_s), 0, YEAR_S, "0", CONFIG_INHERITED,
     "Idle timeout: disconnect a client that has sent nothing for this many seconds. 0: never."},
    {"tcp-keepalive", CONFIG_NUMBER32, FIELD(tcp_keepalive_s), 0, 86400, "300", CONFIG_INHERITED_AT_START,
     "Seconds between TCP keep-alive probes to clients. 0: none."},
    {"search-budget", CONFIG_NUMBER64, FIELD(search_budget_us), 100, 60000000, "20000", CONFIG_CLUSTER,
     "The work that one FT.SEARCH may do in each group while it holds up writes, in estimated microseconds of CPU "
     "time. Outside a transaction, writes go on, and it may do 100 times as much. A query that needs more fails."},
    {"search-cancel-at-eof", CONFIG_BOOL, FIELD(search_ends_at_eof), 0, 0, "no", CONFIG_INHERITED,
     "yes: a long query ends when its client's input ends, also if the client has only shut down its sending side, as "
     "`nc -N` does. no: a query may run on after its client has gone, until it has used up search-budget."},
    {"search-default-dialect", CONFIG_NUMBER64, FIELD(search_dialect), 1, 3, "1", CONFIG_CLUSTER,
     "The dialect of FT.SEARCH and FT.AGGREGATE without DIALECT. FT.CONFIG calls it DEFAULT_DIALECT."},
    {"hash-max-listpack-entries", CONFIG_NUMBER64, FIELD(hash_entries), 0, INT64_MAX, "512", CONFIG_CLUSTER,
     "OBJECT ENCODING calls a hash with more fields a hashtable. It is stored as before."},
    {"hash-max-listpack-value", CONFIG_SIZE64, FIELD(hash_value), 0, INT64_MAX, "64", CONFIG_CLUSTER,
     "The same for hashes with a longer name or value."},
    {"zset-max-listpack-entries", CONFIG_NUMBER64, FIELD(zset_entries), 0, INT64_MAX, "128", CONFIG_CLUSTER,
     "OBJECT ENCODING calls a sorted set with more members a skiplist. It is stored as before."},
    {"zset-max-listpack-value", CONFIG_SIZE64, FIELD(zset_value), 0, INT64_MAX, "64", CONFIG_CLUSTER,
     "The same for sorted sets with a longer member."},
    {"set-max-intset-entries", CONFIG_NUMBER64, FIELD(intset_entries), 0, INT64_MAX, "512", CONFIG_CLUSTER,
     "OBJECT ENCODING calls a set of more integers a hashtable. It is stored as before."},
    {"set-max-listpack-entries", CONFIG_NUMBER64, FIELD(set_entries), 0, INT64_MAX, "0", CONFIG_CLUSTER,
     "OBJECT ENCODING calls a set with at most so many members, not all of them integers, a listpack, as Redis 7.2 "
     "does (there the default is 128). 0: a hashtable, as in Redis 7.0."},
    {"set-max-listpack-value", CONFIG_SIZE64, FIELD(set_value), 0, INT64_MAX, "64", CONFIG_CLUSTER,
     "A set with a longer member is a hashtable."},
    {"list-max-listpack-size", CONFIG_SIGNED, FIELD(list_node_size), 0, 0, "-2", CONFIG_INHERITED,
     "Has no effect: OBJECT ENCODING calls every list a quicklist, as in Redis 7.0. It is accepted because "
     "applications of Redis set it."},
    {"list-compress-depth", CONFIG_NUMBER64, FIELD(list_compress_depth), 0, INT32_MAX, "0", CONFIG_INHERITED,
     "Has no effect. It is accepted because applications of Redis set it."},
    {"stream-node-max-bytes", CONFIG_SIZE64, FIELD(stream_node_bytes), 0, INT64_MAX, "4kb", CONFIG_INHERITED,
     "Has no effect. It is accepted because applications of Redis set it."},
    {"stream-node-max-entries", CONFIG_NUMBER64, FIELD(stream_node_entries), 0, INT64_MAX, "100", CONFIG_INHERITED,
     "Has no effect. It is accepted because applications of Redis set it."},
    {"hll-sparse-max-bytes", CONFIG_SIZE64, FIELD(hll_sparse_bytes), 0, INT64_MAX, "3000", CONFIG_INHERITED,
     "Has no effect. It is accepted because applications of Redis set it."},
    {"busy-reply-threshold", CONFIG_NUMBER64, FIELD(busy_reply_ms), 0, INT64_MAX, "5000", CONFIG_INHERITED,
     "Milliseconds that a script may run before writes and PING of this node's other clients get -BUSY. With 0 and "
     "with "
     "the default, writes wait for the script instead."},
    {"enable-debug-command", CONFIG_BOOL, FIELD(enable_debug_command), 0, 0, "no", CONFIG_FIXED,
     "Allow DEBUG SLEEP, which stops the node for a while, and DEBUG POISON, which ends all nodes. Only for tests."},
    {"loglevel", CONFIG_LEVEL, FIELD(loglevel), 0, 0, "info", CONFIG_NODE,
     "Least important messages to log. Redis's levels notice and verbose stand for info, and nothing for error."},
    {"logfile", CONFIG_TEXT, FIELD(logfile), 0, 4000, "", CONFIG_FIXED,
     "File for log messages. After a rotation, send SIGHUP to open it again. Without it they go to standard error."},
    {"audit-log", CONFIG_TEXT, FIELD(audit_log), 0, 4000, "", CONFIG_FIXED,
     "File for the audit log: logins, refused commands, and changes of users, options and members, one JSON object a "
     "line. After a rotation, send SIGHUP to open it again."},
    {"audit-users", CONFIG_TEXT, FIELD(audit_users), 0, 4000, "", CONFIG_NODE,
     "Users whose commands are all written to the audit log of this node, with their keys: names, separated by "
     "commas or blanks."},
    {"pidfile", CONFIG_TEXT, FIELD(pidfile), 0, 4000, "", CONFIG_FIXED, "File for the process id."},
};
#define OPTIONS (sizeof options / sizeof options[0])

static_assert(OPTIONS <= CONFIG_OPTIONS_MAX, "config.given has one place per option");

const struct config_option *config_option_at(unsigned i)
{
    return i < OPTIONS ? &options[i] : NULL;
}

const struct config_option *config_option_named(struct iovec name)
{
    for (size_t i = 0; i < OPTIONS; i++) {
        if (arg_is(name, options[i].name)) {
            return &options[i];
        }
    }
    return NULL;
}

const struct config_option *config_option_find(const char *name)
{
    for (size_t i = 0; i < OPTIONS; i++) {
        if (strcmp(options[i].name, name) == 0) {
            return &options[i];
        }
    }
    return NULL;
}

unsigned config_option_number(const struct config_option *option)
{
    assert(option >= options);
    assert(option < options + OPTIONS);
    return (unsigned)(option - options);
}
