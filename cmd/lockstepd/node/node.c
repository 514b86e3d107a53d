/* Starts and stops the parts of a node in order. It starts the groups first, then the links to other nodes, then the
 * port for clients. It stops them in the reverse order. Each step begins when the one before has ended:
 *
 *   node_stop: stop listening, end outstanding requests -> close clients -> close links -> close the groups
 *
 * One prepare handle marks the end of a loop iteration, in which the groups propose and write their logs. libuv runs
 * the prepare handle that was started last first. This one is started after those of net/, so it runs before them, and
 * what it queues on sockets is sent in the same iteration. */
#include "cmd/lockstepd/node/node.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/number.h"
#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/client_port.h"
#include "cmd/lockstepd/node/clock_lag.h"
#include "cmd/lockstepd/node/cluster_options.h"
#include "cmd/lockstepd/node/inherited/inherited.h"
#include "cmd/lockstepd/node/groups/groups.h"
#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/node/merge/merging.h"
#include "cmd/lockstepd/node/limits/cores.h"
#include "cmd/lockstepd/node/limits/host.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/limits/growth_notices.h"
#include "cmd/lockstepd/node/limits/restart_peaks.h"
#include "cmd/lockstepd/node/limits/start_order.h"
#include "cmd/lockstepd/node/limits/swap.h"
#include "cmd/lockstepd/node/groups/routing.h"
#include "cmd/lockstepd/node/links/shard_links.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/util/wall_clock.h"

/* A node that has run for so long, and whose first group has no leader, goes on with the settings that it has. */
#define LEADERLESS_MS 5000u
/* The shortest loop iteration that is reported to LATENCY, which counts in milliseconds. */
#define LOOP_NOTED_US 1000u
#define CLIENT_DELAY_MS 1000u

struct node {
    uv_loop_t *loop;
    struct config *config;
    struct node_sessions sessions;
    struct log *log;
    struct groups *groups;
    struct merging *merging; /* NULL if there are no merge groups */
    struct shards *shards;
    struct shard_links *shard_links;
    bool groups_are_closed;
    struct server *server;
    uv_prepare_t iteration_end;
    uv_timer_t cron;  /* wakes the loop every 100 ms: clocks, disk space */
    unsigned handles; /* how many of iteration_end and cron are open */
    bool stopping;
    uint64_t last_leaders[CONFIG_GROUPS_MAX];
    uint64_t leaderless_ms; /* since when no leader is known; 0 if one is known, or none has been yet */
    bool members_changed;   /* a member, its address or its role may have changed */
    bool told_loopback;     /* the warning about --bind has been logged */
    struct member told;     /* the address that the log has last warned about */
    char region[CONFIG_REGION_MAX + 1];
    struct node_memory memory;
    struct growth_notices notices;
    struct restart_peaks peaks;
    struct start_order start_order;
    uint64_t start_ms;
    uint64_t delay_until_ms; /* 0: the loop has not run yet */
    bool accepts_clients;
    struct cluster_options cluster_options;
    struct inherited inherited;
    struct loop_watch watch;
    struct loop_metrics snapshot_turns;
};

void node_log(struct node *node, int level, const char *format, ...)
{
    char text[LOG_LINE_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    log_write(node->log, level,
              node->groups != NULL && groups_n(node->groups) > 0 ? group_term(groups_at(node->groups, 0)) : 0, text);
}

static void follow_memory(struct node *node)
{
    node_memory_follow(&node->memory);
    node_config_changed(node);
}

/* --- What the groups ask for -------------------------------------------------------------------------------------- */

static void changed_cb(void *ctx)
{
    ((struct node *)ctx)->members_changed = true;
}

/* After a start, the node applies the first group's log only when it hears from that group's leader. A region that is
 * partitioned serves its merge keys meanwhile, by the merge group's copy of the settings. */
static void settings_changed_cb(void *ctx)
{
    struct node *node = ctx;
    struct group *first = node_first_group(node), *own = merge_group_own(node);

    cluster_options_follow(&node->cluster_options,
                           own != NULL && replica_fresh_us(group_replica(first)) == 0 ? own : first);
    follow_memory(node);
}

static const char *check_user_cb(void *ctx, uint64_t user, const struct store_queued *call)
{
    const struct node *node = ctx;

    return node->sessions.check_user(node->sessions.ctx, user, call);
}

static enum executor_rules compare_user_cb(void *ctx, uint64_t user, uint16_t mark, uint64_t since_us)
{
    const struct node *node = ctx;

    return node->sessions.compare_user(node->sessions.ctx, user, mark, since_us);
}

static bool frame_cb(void *ctx, struct group *group, uint64_t peer, struct iovec frame)
{
    const struct node *node = ctx;

    return node->sessions.frame(node->sessions.ctx, group, peer, frame);
}

static void linked_cb(void *ctx, struct group *group, uint64_t peer, bool connected)
{
    const struct node *node = ctx;

    node->sessions.linked(node->sessions.ctx, group, peer, connected);
}

static size_t query_cb(void *ctx, const void *frame, size_t len, const struct tls *tls, void *answer)
{
    const struct node *node = ctx;

    return node->sessions.query != NULL ? node->sessions.query(node->sessions.ctx, frame, len, tls, answer) : 0;
}

static enum executor_key_location find_key_cb(void *ctx, const struct group *group, struct iovec key)
{
    return routing_locate(ctx, group, key);
}

/* --- The loop ----------------------------------------------------------------------------------------------------- */

/* Warn if this node does not listen at the address in the replicated configuration. Other nodes connect to that
 * address, and so do clients that follow CLUSTER replies and -MOVED. */
static void check_address(struct node *node)
{
    const struct config *c = node->config;
    struct member m;

    node->members_changed = false;
    if (!member_find(node, c->id, &m)) {
        return;
    }
    if (address_is_loopback(c->host) && !address_is_loopback(m.host) && !node->told_loopback) {
        node->told_loopback = true;
        node_log(node, 1,
                 "the others are told that this node is at %s, but it listens on %s only: unless something on this "
                 "machine passes connections on, start it with --bind",
                 m.host, c->addresses);
    }
    if (((m.port == c->port || m.port == c->tls_port) && m.peer_port == c->peer_port) ||
        (m.port == node->told.port && m.peer_port == node->told.peer_port)) {
        return;
    }
    node->told = m;
    node_log(node, 1,
             "the others are told that this node is at %s, ports %u and %u, but it listens on ports %u and %u: unless "
             "something in between translates them, start it with --port %u --peer-port %u, or tell the cluster where "
             "it is: lockstep member address %llu HOST:%u:%u",
             m.host, m.port, m.peer_port, config_client_port(c), c->peer_port, m.port, m.peer_port,
             (unsigned long long)c->id, config_client_port(c), c->peer_port);
}

static void note_latency(struct node *node, enum latency_event event, uint64_t us)
{
    latency_add(&node->sessions.observer->latency, event, (uint64_t)time(NULL), us);
}

/* Reports to LATENCY how long this node has been without a leader, after it had known one. */
static void note_leader(struct node *node, uint64_t leader)
{
    const uint64_t now_ms = uv_now(node->loop);

    if (leader == 0 && node->last_leaders[0] != 0 && node->leaderless_ms == 0) {
        node->leaderless_ms = now_ms;
    } else if (leader != 0 && node->leaderless_ms != 0) {
        note_latency(node, LATENCY_LEADERLESS, (now_ms - node->leaderless_ms) * 1000);
        node->leaderless_ms = 0;
    }
}

/* Clients follow the feed of their own region's merge group only. */
static void drop_foreign_feeds(struct node *node)
{
    for (unsigned i = 1; i < node_groups(node) && node->region[0] != '\0'; i++) {
        if (merge_group_is_foreign(node, node_group(node, i))) {
            feed_resize(group_feed(node_group(node, i)), 0);
        }
    }
}

static void note_region(struct node *node)
{
    struct member self;

    if (member_find(node, node->config->id, &self)) {
        memcpy(node->region, self.region, sizeof node->region);
        drop_foreign_feeds(node);
    }
}

/* A small snapshot loads in milliseconds, so new clients wait for it instead of getting -LOADING. The limit is for a
 * slow disk. The first call comes after all ports have opened, and before the loop polls them. */
static void delay_clients(struct node *node)
{
    bool is_suspended = false;

    if (node->delay_until_ms == 0) {
        node->delay_until_ms = uv_now(node->loop) + CLIENT_DELAY_MS;
    }
    for (unsigned i = 0; i < node_groups(node) && uv_now(node->loop) < node->delay_until_ms; i++) {
        is_suspended = is_suspended || replica_loads_small_snapshot(group_replica(node_group(node, i)));
    }
    server_suspend_ports(node->server, is_suspended);
    node->accepts_clients = !is_suspended;
}

static void iteration_end_cb(uv_prepare_t *handle)
{
    struct node *node = handle->data;
    const bool takes_snapshot = groups_take_snapshot(node->groups);

    loop_watch_iteration(&node->watch, takes_snapshot ? &node->snapshot_turns : NULL);
    if (node->watch.figures.last >= LOOP_NOTED_US) {
        note_latency(node, takes_snapshot ? LATENCY_SNAPSHOT : LATENCY_TURN, node->watch.figures.last);
    }
    node_memory_iteration_end(&node->memory);
    growth_notices_advance(&node->notices, node, &node->memory);
    restart_peaks_advance(&node->peaks, node, &node->memory);
    start_order_advance(&node->start_order, node, &node->memory);
    if (node_memory_inherit(&node->memory)) {
        node_config_changed(node);
    }
    node->sessions.iteration_end(node->sessions.ctx);
    merging_iteration_end(node->merging);
    shards_iteration_end(node->shards);
    groups_iteration_end(node->groups, node->watch.figures.last_cpu);
    shard_links_flush(node->shard_links);
    shards_check(node->shards);
    merging_check(node->merging);
    if (node->members_changed) {
        note_leader(node, replica_leader(group_replica(node_first_group(node))));
        for (unsigned i = 0; i < node_groups(node); i++) {
            const uint64_t leader = replica_leader(group_replica(node_group(node, i)));
            node->last_leaders[i] = leader != 0 ? leader : node->last_leaders[i];
        }
        note_region(node);
        check_address(node);
        follow_memory(node); /* the members may have changed */
        node->sessions.leaders_changed(node->sessions.ctx);
    }
    if (!node->accepts_clients) {
        delay_clients(node);
    }
}

static void cron_cb(uv_timer_t *handle)
{
    struct node *node = handle->data;

    groups_tidy(node->groups);
    merging_tick(node->merging);
    shards_tick(node->shards);
    if (merge_group_own(node) != NULL) {
        settings_changed_cb(node);
    }
    cluster_options_tick(&node->cluster_options, node_first_group(node));
    for (unsigned i = 1; i < node_groups(node); i++) {
        cluster_options_copy(node_first_group(node), node_group(node, i));
    }
    (void)node_inherit(node);
    node_memory_resize(&node->memory, uv_now(node->loop));
    node_memory_tick(&node->memory, uv_now(node->loop));
    loop_watch_tick(&node->watch);
    certificates_tick(node->config->certificates, uv_now(node->loop));
    for (unsigned i = 0; i < node_groups(node); i++) {
        clock_lag_tick(node_group(node, i));
        note_latency(node, LATENCY_FSYNC, replica_take_longest_write_us(group_replica(node_group(node, i))));
    }
    if (node->log != NULL) {
        log_tick(node->log);
    }
}

/* --- Starting ----------------------------------------------------------------------------------------------------- */

static struct group_settings settings_of(const struct config *c, const struct memory_budget *budget)
{
    return (struct group_settings){
        .election_timeout_ms = c->election_timeout_ms,
        .heartbeat_ms = c->heartbeat_ms,
        .clock_rate_error_ppm = c->clock_rate_error_ppm,
        .leases = c->leases,
        .read_grants = c->read_grants == READ_GRANTS_ALL,
        .rebuild = c->rebuild,
        .hand_over_when_slow = c->hand_over_when_slow,
        .executor.waits_long = c->repeat_writes,
        .executor.databases = c->database_rules,
        .executor.compresses = c->compress_strings,
        .executor.cross_script_ms_max = c->cross_script_ms_max,
        .account = c->account,
        .windows = c->windows,
        .tier = c->tier,
        .memory_bytes = c->memory_bytes,
        .batch_bytes_max = c->batch_bytes_max,
        .entry_bytes_max = c->entry_bytes_max,
        .inflight_bytes_max = c->inflight_bytes,
        .replies_bytes_max = c->client_output_bytes,
        .log_tail_bytes = config_is_given(c, config_option_find("log-tail"))
                              ? c->log_tail_bytes
                              : min_u64(c->log_tail_bytes, memory_budget_log_tail(budget)),
        .wal_segment_bytes = c->wal_segment_bytes,
        .feed_bytes = c->feed_bytes,
        .space_reserve_bytes = c->space_reserve_bytes,
        .snapshots = {.log_bytes = c->snapshot_log_bytes,
                      .age_s = c->snapshot_age_s,
                      .age_grows = !config_is_given(c, config_option_find("snapshot-age")),
                      .rate = c->snapshot_rate,
                      .ship_rate = c->snapshot_transfer_rate,
                      .keep_bytes = c->log_keep_bytes,
                      .scrub_rate = c->scrub_rate},
    };
}

static enum start_error open_groups(struct node *node, const struct node_dir *dir)
{
    const struct groups_config gc = {.loop = node->loop,
                                     .config = node->config,
                                     .log = node->log,
                                     .dir = dir,
                                     .settings = settings_of(node->config, &node->memory.budget),
                                     .ctx = node,
                                     .changed = changed_cb,
                                     .settings_changed = settings_changed_cb,
                                     .check_user = check_user_cb,
                                     .compare_user = compare_user_cb,
                                     .frame = frame_cb,
                                     .linked = linked_cb,
                                     .query = query_cb,
                                     .find_key = find_key_cb,
                                     .script_node = node->sessions.script_node,
                                     .meter = &node->sessions.observer->meter};

    const enum start_error error = groups_open(&gc, &node->groups);

    if (error != START_OK) {
        return error;
    }
    note_region(node);
    for (unsigned i = 1; i < node_groups(node); i++) {
        if (!shards_add_group(node->shards, node_group(node, i))) {
            return START_IO;
        }
    }
    const struct merging_limits limits = merging_limits_of(node->config);
    if (!merging_new(node, &limits, &node->merging)) {
        return START_IO;
    }
    node->shard_links = shard_links_new(node, node->loop, groups_links(node->groups, 0));
    return node->shard_links != NULL ? START_OK : START_IO;
}

/* Opens a port for clients. Does nothing if `port` is 0. */
static enum start_error listen_for_clients(struct node *node, unsigned port)
{
    const char *error = NULL;
    const int status = port != 0 ? client_port_open(node->server, node->config, port, &error) : 0;

    if (status != 0) {
        node_log(node, 0, "port %u: %s", port, error);
        return status == UV_EACCES ? START_DENIED : START_PORT;
    }
    return START_OK;
}

static enum start_error listen_on_unixsocket(struct node *node)
{
    const char *path = node->config->unixsocket, *error = NULL;
    const unsigned mode = (unsigned)strtoul(node->config->unixsocketperm, NULL, 8);
    const int status = path != NULL ? server_listen_unix(node->server, path, mode, &error) : 0;

    if (status != 0) {
        node_log(node, 0, "unixsocket %s: %s", path, error);
        return status == UV_EACCES ? START_DENIED : START_PORT;
    }
    return START_OK;
}

/* Ids of clients are unique in the cluster, so that commands that name a client of another node don't hit the wrong
 * client. They begin with the time in milliseconds. So they are also unique after a restart, unless there were more
 * than 1000 clients in each second, or the clock was set back. Many programs keep numbers as doubles, so ids stay below
 * 2^53. */
#define ID_BITS_NODE 11u
#define ID_BITS_TIME 42u

static uint64_t first_client_id(uint64_t node_id)
{
    const uint64_t ms = wall_clock_us() / 1000;
    return (node_id % (1u << ID_BITS_NODE)) << ID_BITS_TIME | ms % (1ull << ID_BITS_TIME);
}

static void flushed_cb(void *ctx)
{
    struct node *node = ctx;

    for (unsigned i = 0; node->groups != NULL && i < node_groups(node); i++) {
        executor_check_buffers(group_executor(node_group(node, i)));
    }
}

static bool reserve_cb(void *ctx, uint64_t bytes)
{
    struct node *node = ctx;

    return account_grants(&node->memory.account, 0, bytes);
}

static enum start_error open_server(struct node *node)
{
    const struct config *c = node->config;
    const struct server_config sc = {.loop = node->loop,
                                     .limits = {.args_max = 1024 * 1024,
                                                .bulk_bytes_max = c->proto_max_bulk_len,
                                                .inline_bytes_max = 64 * 1024,
                                                .query_bytes_max = c->client_query_bytes},
                                     .clients_max = c->maxclients,
                                     .has_reserve = true,
                                     .requests_per_iteration = 64,
                                     .output_bytes_max = c->client_output_bytes,
                                     .output_bytes_pause = 1024 * 1024,
                                     .tcp_keepalive_s = c->tcp_keepalive_s,
                                     .backlog = 511,
                                     .first_id = first_client_id(c->id),
                                     .threads = c->io_threads > 1 ? c->io_threads - 1 : 0,
                                     .cores = (unsigned)cores_available(),
                                     .threads_always = c->io_threads_always,
                                     .ctx = node->sessions.ctx,
                                     .preview = node->sessions.preview,
                                     .accepted = node->sessions.accepted,
                                     .request = node->sessions.request,
                                     .closed = node->sessions.closed,
                                     .eof = node->sessions.eof,
                                     .outlives_socket = node->sessions.outlives_socket,
                                     .malformed = node->sessions.malformed,
                                     .paused = node->sessions.paused,
                                     .tls_failed = node->sessions.tls_failed,
                                     .memory_bytes_max = config_maxmemory_clients(c),
                                     .memory = node->sessions.memory,
                                     .crowded = node->sessions.crowded,
                                     .checkpoint = node->sessions.checkpoint,
                                     .is_over_budget = node->sessions.is_over_budget,
                                     .flushed = flushed_cb,
                                     .reserve = reserve_cb,
                                     .flushed_ctx = node};

    node->server = server_new(&sc);
    if (node->server == NULL) {
        node_log(node, 0, "out of memory, or the I/O threads can't be started: raise the limits, or lower io-threads");
        return START_IO;
    }
    const enum start_error status = listen_for_clients(node, c->port);
    return status != START_OK ? status : listen_for_clients(node, c->tls_port);
}

static void open_handles(struct node *node)
{
    (void)uv_prepare_init(node->loop, &node->iteration_end);
    node->iteration_end.data = node;
    (void)uv_prepare_start(&node->iteration_end, iteration_end_cb);
    uv_unref((uv_handle_t *)&node->iteration_end);
    (void)uv_timer_init(node->loop, &node->cron);
    node->cron.data = node;
    (void)uv_timer_start(&node->cron, cron_cb, 100, 100);
    node->handles = 2;
}

/* True if clients of other machines are refused unless they have a certificate or a password. */
static bool checks_clients(const struct config *c)
{
    return c->password[0] != '\0' || c->protected_mode || certificates_are_compulsory(c);
}

static void warn_if_public(struct node *node)
{
    const struct config *c = node->config;
    const bool checks_nodes = certificates_for_nodes(c->certificates) != NULL && c->peer_auth == TLS_AUTH_YES;
    const char *rest = c->addresses;
    char address[CONFIG_TOKEN_BYTES];

    do {
        if (!config_next_token(&rest, address)) {
            return;
        }
    } while (!address_is_public(address));
    if (checks_nodes) {
        if (!checks_clients(c)) {
            node_log(node, 1,
                     "this node listens on %s, and port %u asks for neither a password nor a certificate: whoever can "
                     "connect to it can read and change all data. Set requirepass, or give --bind a private address",
                     address, config_client_port(c));
        }
    } else if (checks_clients(c)) {
        node_log(node, 1,
                 "this node listens on %s, and port %u asks for no certificate: whoever can connect to it can act as a "
                 "node. Let only the other nodes reach it, or give --bind a private address",
                 address, c->peer_port);
    } else {
        node_log(
            node, 1,
            "this node listens on %s, and asks for no password: whoever can connect to port %u or port %u can read "
            "and change all data. Let only your own machines reach both ports, or give --bind a private address. "
            "For clients there are the options requirepass and protected-mode",
            address, config_client_port(c), c->peer_port);
    }
}

/* Only warn, and don't correct the secret: clients and the other nodes may have it with the same flaw. */
static void warn_of_flawed_secrets(struct node *node)
{
    const struct config_option *option;

    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        if (node->config->flaws[i] != NULL) {
            node_log(node, 1, "%s has %s, unless you mean it. It counts as a part of the secret", option->name,
                     node->config->flaws[i]);
        }
    }
}

/* Logs how to add this node or its shard to the cluster, since it serves no clients until then. */
static void say_if_alone(struct node *node)
{
    struct replica *replica = group_replica(node_first_group(node));
    struct replica_info info;

    replica_info(replica, &info);
    if (node->config->n_joined > 0 && node->config->spare == NULL && info.n_servers == 0 &&
        !replica_is_loading(replica)) {
        node_log(
            node, 2,
            "not a member yet: add it with `lockstep member --addr ANY-MEMBER add %llu HOST:%u:%u`, HOST being how "
            "the others reach it",
            (unsigned long long)node->config->id, config_client_port(node->config), node->config->peer_port);
    }
    if (node->config->bootstraps_shard) {
        node_log(node, 2,
                 "a new shard, which serves no clients yet: add it with `lockstep shard --addr ANY-NODE add NAME "
                 "HOST:%u`, HOST being how the others reach this node",
                 config_client_port(node->config));
    } else if (node->config->shard_of != NULL && !shard_uuid_is_further(group_uuid(node_first_group(node)))) {
        node_log(node, 1,
                 "shard-of is ignored: the data directory belongs to a cluster of its own. A new shard begins "
                 "with empty directories");
    }
}

enum start_error node_start(uv_loop_t *loop, struct config *config, const struct node_dir *dir,
                            const struct node_sessions *sessions, struct node **out)
{
    struct node *node = calloc(1, sizeof *node);
    enum start_error error;

    *out = node;
    if (node == NULL) {
        return START_IO;
    }
    node->loop = loop;
    node->config = config;
    node->sessions = *sessions;
    node->log = config->log;
    node->start_ms = uv_now(loop);
    cluster_options_init(&node->cluster_options, config);
    inherited_init(&node->inherited, config, node_dir_group(dir, 0));
    loop_watch_init(&node->watch, loop);
    node_memory_init(&node->memory, node, node_dir_groups(dir));
    node_memory_log_limit(&node->memory);
    if (!host_start_thread_pool(config)) {
        return START_IO;
    }
    if (config->scratch != NULL && !scratch_attach(config->scratch, loop)) {
        node_log(node, 0,
                 "the threads for tier-dir can't be started: raise the limits on memory, threads and open files");
        return START_IO;
    }
    node_memory_start(&node->memory);
    node->shards = shards_new(node);
    error = node->shards != NULL ? open_groups(node, dir) : START_IO;
    if (error == START_OK) {
        node_memory_enforce(&node->memory);
        error = open_server(node);
    }
    if (error == START_OK) {
        error = listen_on_unixsocket(node);
    }
    if (error == START_OK) {
        open_handles(node);
        node_log(node, 2, "serving clients on %s:%u%s, data in %s", config->host, config_client_port(config),
                 config->port == 0 ? " with TLS" : "", config->dir);
        warn_if_public(node);
        warn_of_flawed_secrets(node);
        say_if_alone(node);
    }
    return error;
}

/* --- Stopping ----------------------------------------------------------------------------------------------------- */

static void groups_closed_cb(void *ctx)
{
    struct node *node = ctx;

    node->groups_are_closed = true;
    if (node->config->scratch != NULL) {
        scratch_detach(node->config->scratch);
    }
}

static void server_closed_cb(void *ctx)
{
    struct node *node = ctx;

    node->server = NULL;
    if (node->groups != NULL) {
        groups_close(node->groups, groups_closed_cb, node);
    } else {
        groups_closed_cb(node);
    }
}

static void handle_closed_cb(uv_handle_t *handle)
{
    struct node *node = handle->data;

    node->handles--;
}

void node_stop(struct node *node)
{
    if (node->stopping) {
        return;
    }
    node->stopping = true;
    if (node->shards != NULL) {
        shards_stop(node->shards);
    }
    if (node->shard_links != NULL) {
        shard_links_close(node->shard_links);
    }
    if (node->handles > 0) {
        uv_close((uv_handle_t *)&node->iteration_end, handle_closed_cb);
        uv_close((uv_handle_t *)&node->cron, handle_closed_cb);
    }
    if (node->server != NULL) {
        server_stop_listening(node->server);
    }
    if (node->groups != NULL) {
        groups_stop(node->groups);
    }
    merging_stop(node->merging);
    if (node->handles > 0) {
        server_close(node->server, server_closed_cb, node);
        return;
    }
    /* The start has failed, so don't wait for clients. Close the links at once: the sessions have no node to serve. */
    if (node->server != NULL) {
        server_close(node->server, NULL, NULL);
    }
    server_closed_cb(node);
}

void node_free(struct node *node)
{
    assert(node->groups == NULL || node->groups_are_closed);
    assert(node->handles == 0);
    merging_free(node->merging);
    shards_free(node->shards);
    shard_links_free(node->shard_links);
    if (node->groups != NULL) {
        groups_free(node->groups);
    }
    loop_watch_fini(&node->watch);
    swap_stop();
    free(node);
}

/* --- Access ------------------------------------------------------------------------------------------------------- */

unsigned node_groups(const struct node *node)
{
    return groups_n(node->groups);
}

struct group *node_group(struct node *node, unsigned i)
{
    return groups_at(node->groups, i);
}

struct group *node_group_of_key(struct node *node, struct iovec key)
{
    return node_group(node, routing_find(node, key));
}

const char *node_region(const struct node *node)
{
    return node->region;
}

struct group *node_first_group(struct node *node)
{
    return groups_at(node->groups, 0);
}

uint64_t node_last_leader(struct node *node, const struct group *group)
{
    return node->last_leaders[node_number_of(node, group)];
}

unsigned node_sentinel_port(struct node *node, uint64_t id)
{
    return id == node->config->id ? node->config->sentinel_port
                                  : node_links_sentinel_port(groups_links(node->groups, 0), id);
}

void node_broadcast(struct node *node, const void *frame, size_t len)
{
    node_links_broadcast(groups_links(node->groups, 0), frame, len);
}

bool node_send_optional(struct node *node, const struct group *group, uint64_t peer, struct iovec frame)
{
    return node_links_send_optional(groups_links(node->groups, node_number_of(node, group)), peer, frame);
}

struct member_groups_max node_groups_max(struct node *node)
{
    return member_memory_groups_max(&node->memory.members, node_first_group(node));
}

struct merging *node_merging(struct node *node)
{
    return node->merging;
}

struct shards *node_shards(struct node *node)
{
    return node->shards;
}

struct shard_links *node_shard_links(struct node *node)
{
    return node->shard_links;
}

const struct memory_budget *node_budget(const struct node *node)
{
    return &node->memory.budget;
}

const struct node_buffers *node_buffers(const struct node *node)
{
    return &node->memory.buffers;
}

const struct tiering *node_tiering(const struct node *node)
{
    return &node->memory.tiering;
}

struct server *node_server(struct node *node)
{
    return node->server;
}

struct config *node_config(struct node *node)
{
    return node->config;
}

bool node_inherit(struct node *node)
{
    struct group *first = node_first_group(node);
    const uint64_t now_ms = uv_now(node->loop);

    if (inherited_tick(&node->inherited, first, now_ms)) {
        node_config_changed(node);
    }
    return inherited_keeps_up(&node->inherited, first, now_ms) ||
           (!replica_is_loading(group_replica(first)) && !executor_has_leader(group_executor(first)) &&
            now_ms - node->start_ms > LEADERLESS_MS);
}

void node_config_changed(struct node *node)
{
    const struct group_settings settings = settings_of(node->config, &node->memory.budget);

    groups_configure(node->groups, &settings);
    drop_foreign_feeds(node);
    node_memory_enforce(&node->memory);
    if (node->server != NULL) {
        server_set_threads_always(node->server, node->config->io_threads_always);
    }
    node_memory_log_limit(&node->memory);
    node->sessions.config_changed(node->sessions.ctx);
}

void node_announce_restart(struct node *node)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        node_links_announce_restart(groups_links(node->groups, i));
    }
}

bool node_has_duplicate(struct node *node, uint64_t member)
{
    return node_links_has_duplicate(groups_links(node->groups, 0), member);
}

enum lost_data node_lost_data(struct node *node, uint64_t member)
{
    return node_links_lost_data(groups_links(node->groups, 0), member);
}

struct bootstrap_state *node_bootstrap(struct node *node)
{
    return groups_bootstrap(node->groups);
}

enum bootstrap_stage node_bootstrap_stage(struct node *node, char text[BOOTSTRAP_TEXT_BYTES])
{
    return groups_bootstrap_stage(node->groups, text);
}

bool node_is_twin(const struct node *node)
{
    return groups_are_twin(node->groups);
}

void node_stats(struct node *node, struct node_stats *stats)
{
    const char *why;

    *stats = (struct node_stats){
        .start_ms = node->start_ms, .loop = node->watch.figures, .snapshot_turns = node->snapshot_turns};
    groups_share(node->groups, &stats->followed_us, &stats->followed_us_max);
    stats->refused_by = node_links_refusals(groups_links(node->groups, 0), &why);
    (void)snprintf(stats->refused_why, sizeof stats->refused_why, "%s", why);
    stats->link_bytes = groups_link_bytes(node->groups);
    stats->restarts = *groups_restarts(node->groups);
}

void node_stats_reset(struct node *node)
{
    groups_stats_reset(node->groups);
    loop_watch_reset(&node->watch);
    node->snapshot_turns = (struct loop_metrics){0};
}
