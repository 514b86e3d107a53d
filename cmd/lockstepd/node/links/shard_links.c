#include "cmd/lockstepd/node/links/shard_links.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "cmd/lockstepd/node/join/removed_certs.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/limits/descriptors.h"
#include "cmd/lockstepd/node/links/shard_hello.h"
#include "cmd/files/shard_uuid.h"

#define FRAME_BYTES_MAX (REPLICA_ENTRY_BYTES_MAX + 16u * 1024 * 1024)
#define QUEUE_BYTES_MAX (UINT64_C(64) * 1024 * 1024)
/* The most nodes tracked that have connected although shard_transport_want did not name them. */
#define STRANGERS_MAX 128u

/* A node of another shard or of this one. Its id in net/peer.h is its index in the table, plus 1. */
struct remote {
    struct shard_node node; /* its id is 0 if the entry is free */
    bool is_wanted;
    bool was_wanted; /* used only inside shard_transport_want */
    enum shard_link_wish wish;
    unsigned failures;
    uint64_t met_ms; /* when it last connected */
    char shard_name[SHARD_NAME_MAX + 1];
    char host[128]; /* host and port are set only for a wanted node */
    unsigned peer_port;
};

struct shard_links {
    struct node *node;
    uv_loop_t *loop;
    struct node_links *port; /* NULL once the links are closed */
    struct peers *peers;     /* NULL before opening and after closing */
    struct remote *remotes;
    unsigned n, capacity;
    char own_name[SHARD_NAME_MAX + 1];
    bool lacks_descriptors; /* the lack of file descriptors has been logged */
    char why[HELLO_REASON_BYTES];
};

/* --- The table ---------------------------------------------------------------------------------------------------- */

static bool is_same_node(const struct shard_node *a, const struct shard_node *b)
{
    return a->id == b->id && memcmp(a->uuid, b->uuid, sizeof a->uuid) == 0;
}

static struct remote *find(const struct shard_links *l, const struct shard_node *node)
{
    for (unsigned i = 0; i < l->n; i++) {
        if (is_same_node(&l->remotes[i].node, node)) {
            return &l->remotes[i];
        }
    }
    return NULL;
}

static uint64_t id_of(const struct shard_links *l, const struct remote *remote)
{
    return (uint64_t)(remote - l->remotes) + 1;
}

static void forget(struct shard_links *l, struct remote *remote)
{
    peers_remove(l->peers, id_of(l, remote));
    *remote = (struct remote){0};
}

/* Adds an entry for the node to the table. Returns NULL if memory runs out. */
static struct remote *add(struct shard_links *l, const struct shard_node *node)
{
    struct remote *remote = find(l, &(struct shard_node){.id = 0});

    if (remote == NULL) {
        struct remote *remotes = array_reserve(l->remotes, l->n, &l->capacity, sizeof *remotes);
        if (remotes == NULL) {
            return NULL;
        }
        l->remotes = remotes;
        remote = &remotes[l->n++];
    }
    *remote = (struct remote){.node = *node};
    return remote;
}

static struct remote *add_stranger(struct shard_links *l, const struct shard_node *node)
{
    struct remote *oldest = NULL;
    unsigned n = 0;

    for (unsigned i = 0; i < l->n; i++) {
        struct remote *r = &l->remotes[i];
        if (r->node.id != 0 && !r->is_wanted) {
            oldest = oldest == NULL || r->met_ms < oldest->met_ms ? r : oldest;
            n++;
        }
    }
    if (n >= STRANGERS_MAX) {
        forget(l, oldest);
    }
    return add(l, node);
}

/* --- Hellos ------------------------------------------------------------------------------------------------------- */

static struct shard_node own_node(const struct shard_links *l)
{
    struct shard_node own = {.id = node_config(l->node)->id};

    memcpy(own.uuid, shards_uuid(node_shards(l->node)), sizeof own.uuid);
    return own;
}

static size_t hello_cb(void *ctx, uint64_t peer_id, void *buf, size_t capacity)
{
    const struct shard_links *l = ctx;
    struct shard_hello hello = {.from = own_node(l), .to = l->remotes[peer_id - 1].node};

    assert(capacity >= SHARD_HELLO_BYTES);
    memcpy(hello.shard_name, l->own_name, sizeof hello.shard_name);
    shard_hello_encode(&hello, buf);
    return SHARD_HELLO_BYTES;
}

/* A caller that knows its shard's name is in the list of shards, and so is the node that it dials. If this node is
 * empty, it has lost its data, so record a claim. Without `wait-for-init` it may have bootstrapped its shard before the
 * first call, and finds out later (rollback.h). */
static void heed_caller(const struct shard_links *l, const struct shard_hello *hello)
{
    if (hello->shard_name[0] != '\0' && hello->to.id != 0 && node_config(l->node)->wait_for_init) {
        bootstrap_record_claim(node_bootstrap(l->node), CLAIM_POSSIBLE, &(struct config_member){.id = hello->from.id});
    }
}

static uint64_t check_hello_cb(void *ctx, uint64_t expected_id, const void *bytes, size_t len, const char **why)
{
    struct shard_links *l = ctx;
    const struct shard_node own = own_node(l);
    struct shard_hello hello;

    *why = shard_hello_decode(bytes, len, &hello);
    if (*why != NULL) {
        return 0;
    }
    if (!shard_uuid_same_cluster(hello.from.uuid, own.uuid)) {
        *why = "it belongs to another cluster: check the addresses of the shards";
        return 0;
    }
    heed_caller(l, &hello);
    if (!is_same_node(&hello.to, &own) || is_same_node(&hello.from, &own)) {
        *why = "it looks for another node, or another shard, at this address: check the addresses of the shards";
        return 0;
    }
    struct remote *remote = find(l, &hello.from);
    if (remote == NULL && expected_id == 0) {
        remote = add_stranger(l, &hello.from);
    }
    if (remote == NULL) {
        *why = expected_id != 0 ? "another node answers at this address" : "this node is out of memory";
        return 0;
    }
    remote->met_ms = uv_now(l->loop);
    return id_of(l, remote);
}

/* True if the certificate is for any host that this node knows. That is enough, since nodes may share one. */
static bool is_for_known_host(const struct shard_links *l, const struct tls *tls)
{
    const char *shard_of = node_config(l->node)->shard_of;
    struct member members[REPLICA_SERVERS_MAX];
    struct replica_info info;
    char host[128];
    bool is = shard_of != NULL &&
              (sscanf(shard_of, "[%127[^]]]:", host) == 1 || sscanf(shard_of, "%127[^:]:", host) == 1) &&
              tls_peer_is(tls, host);

    for (unsigned i = members_get(l->node, &info, members); !is && i-- > 0;) {
        is = members[i].host[0] != '\0' && tls_peer_is(tls, members[i].host);
    }
    for (unsigned i = 0; !is && i < l->n; i++) {
        is = l->remotes[i].is_wanted && tls_peer_is(tls, l->remotes[i].host);
    }
    return is;
}

/* Returns NULL if the caller's certificate is acceptable, or else why it is not. As on the links of groups
 * (handshake.h), the host that a node claims for itself proves nothing. */
static const char *certified_cb(void *ctx, const void *bytes, size_t len, const struct tls *tls)
{
    struct shard_links *l = ctx;
    struct shard_hello hello;
    char name[64], names[64];
    const char *malformed = shard_hello_decode(bytes, len, &hello);

    if (malformed != NULL) {
        return malformed;
    }
    const struct remote *remote = find(l, &hello.from);
    const bool is_known = remote != NULL && remote->is_wanted, is_further = shard_uuid_is_further(hello.from.uuid);
    if (!is_known && removed_certs_refuse(node_first_group(l->node), node_config(l->node), tls)) {
        return REMOVED_CERTS_REFUSAL;
    }
    const char *shard_name = is_known ? remote->shard_name : hello.shard_name;
    (void)snprintf(name, sizeof name, "node-%" PRIu64 "%s%s", hello.from.id, is_further ? "." : "",
                   is_further ? shard_name : "");
    if (tls_peer_is(tls, name) || (is_known ? tls_peer_is(tls, remote->host) : is_for_known_host(l, tls))) {
        return NULL;
    }
    tls_peer_names(tls, names, sizeof names);
    (void)snprintf(l->why, sizeof l->why, "its certificate is for %s, and not for %s%s%.24s",
                   names[0] != '\0' ? names : "no host", name, is_known ? " or " : "", is_known ? remote->host : "");
    return l->why;
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

static uint64_t random_cb(void *ctx)
{
    struct env *env = group_env(node_first_group(((struct shard_links *)ctx)->node));

    return env->ops->random(env);
}

static bool frame_cb(void *ctx, uint64_t peer_id, uint64_t connection, const void *frame, size_t len)
{
    const struct shard_links *l = ctx;
    const struct shard_node from = l->remotes[peer_id - 1].node; /* the table may move meanwhile */

    (void)connection;
    return shards_receive(node_shards(l->node), &from, frame, len);
}

static void state_cb(void *ctx, uint64_t peer_id, bool connected)
{
    const struct shard_links *l = ctx;
    const struct remote remote = l->remotes[peer_id - 1];

    node_log(l->node, shards_link_is_on_demand(node_shards(l->node), &remote.node) ? LOG_LEVEL_DEBUG : LOG_LEVEL_INFO,
             "link to node %" PRIu64 " of shard %s %s", remote.node.id, remote.shard_name, connected ? "up" : "down");
    shards_link_state(node_shards(l->node), &remote.node, connected);
}

static void failed_cb(void *ctx, uint64_t peer_id, const char *why, bool has_answered)
{
    const struct shard_links *l = ctx;

    (void)why, (void)has_answered;
    l->remotes[peer_id - 1].failures++;
}

/* Logs a line of net/peer.h, whose node ids mean nothing to operators. Lines less severe than warnings have no address
 * either, so they are logged at debug level. */
static void log_cb(void *ctx, int level, const char *text)
{
    const struct shard_links *l = ctx;

    if (l->port != NULL) {
        node_log(l->node, level > LOG_LEVEL_WARNING ? LOG_LEVEL_DEBUG : level, "between shards: %s", text);
    }
}

/* Opens `peers` if necessary. Returns false if memory runs out, or the links are closed. */
static bool open_peers(struct shard_links *l)
{
    const struct config *config = node_config(l->node);
    const struct peers_config pc = {.loop = l->loop,
                                    .frame_bytes_max = FRAME_BYTES_MAX,
                                    .queue_bytes_max = QUEUE_BYTES_MAX,
                                    .links_max = SHARD_LINKS_MAX,
                                    .ctx = l,
                                    .random = random_cb,
                                    .hello = hello_cb,
                                    .judge = check_hello_cb,
                                    .frame = frame_cb,
                                    .state = state_cb,
                                    .failed = failed_cb,
                                    .log = log_cb,
                                    .keys = certificates_for_nodes(config->certificates),
                                    .plain_too = config->peer_auth == TLS_AUTH_OPTIONAL,
                                    .certified = certified_cb};

    if (l->peers == NULL && l->port != NULL) {
        l->peers = peers_new(&pc);
    }
    return l->peers != NULL;
}

static struct peers *owner_cb(void *ctx, const void *hello, size_t len)
{
    struct shard_links *l = ctx;

    return shard_hello_is(hello, len) && open_peers(l) ? l->peers : NULL;
}

/* --- transport.h -------------------------------------------------------------------------------------------------- */

static void check_descriptors(struct shard_links *l, unsigned n_links)
{
    const uint64_t lacking = descriptors_lacking(node_config(l->node), 2 * n_links);

    if (lacking > 0 && !l->lacks_descriptors) {
        node_log(l->node, LOG_LEVEL_WARNING,
                 "with maxclients clients and links to %u nodes of all shards, this process needs %" PRIu64
                 " more files than it may open: raise the limit (ulimit -n, or LimitNOFILE= in the systemd unit), or "
                 "lower maxclients",
                 n_links, lacking);
    }
    l->lacks_descriptors = lacking > 0;
}

static void set_wish(struct shard_links *l, struct remote *remote, enum shard_link_wish wish)
{
    if (wish == remote->wish) {
        return;
    }
    if (wish == SHARD_LINK_CLOSE_BOTH) {
        peers_remove(l->peers, id_of(l, remote));
    } else if (wish == SHARD_LINK_CLOSE_OWN) {
        peers_remove_outgoing(l->peers, id_of(l, remote));
    }
    remote->wish = wish;
    remote->failures = 0;
}

bool shard_transport_want(struct node *node, const char *own_name, const struct shard_address *peers, unsigned n)
{
    struct shard_links *l = node_shard_links(node);
    bool has_all = true;

    if (!open_peers(l)) {
        return false;
    }
    node_links_listen(l->port);
    (void)snprintf(l->own_name, sizeof l->own_name, "%s", own_name);
    for (unsigned i = 0; i < l->n; i++) {
        l->remotes[i].was_wanted = l->remotes[i].is_wanted;
        l->remotes[i].is_wanted = false;
    }
    for (unsigned i = 0; i < n; i++) {
        struct remote *remote = find(l, &peers[i].node);
        remote = remote != NULL ? remote : add(l, &peers[i].node);
        has_all = has_all && remote != NULL;
        if (remote != NULL) {
            remote->is_wanted = true;
            (void)snprintf(remote->shard_name, sizeof remote->shard_name, "%s", peers[i].shard_name);
            (void)snprintf(remote->host, sizeof remote->host, "%s", peers[i].host);
            remote->peer_port = peers[i].peer_port;
            set_wish(l, remote, peers[i].wish);
        }
    }
    for (unsigned i = 0; i < l->n; i++) {
        if (l->remotes[i].was_wanted && !l->remotes[i].is_wanted) {
            forget(l, &l->remotes[i]);
        }
    }
    for (unsigned i = 0; i < l->n; i++) {
        if (l->remotes[i].is_wanted && l->remotes[i].wish == SHARD_LINK_OPEN) {
            peers_add(l->peers, i + 1, l->remotes[i].host, l->remotes[i].peer_port);
        }
    }
    check_descriptors(l, n);
    return has_all;
}

bool shard_transport_send(struct node *node, const struct shard_node *to, const struct iovec *pieces, unsigned n)
{
    const struct shard_links *l = node_shard_links(node);
    const struct remote *remote = l->peers != NULL ? find(l, to) : NULL;

    return remote != NULL && peers_send(l->peers, id_of(l, remote), pieces, n);
}

uint64_t shard_transport_bytes(struct node *node, const struct shard_node *to)
{
    const struct shard_links *l = node_shard_links(node);
    const struct remote *remote = l->peers != NULL ? find(l, to) : NULL;

    return remote != NULL ? peers_queue_bytes(l->peers, id_of(l, remote)) : 0;
}

unsigned shard_transport_failures(struct node *node, const struct shard_node *to)
{
    const struct remote *remote = find(node_shard_links(node), to);

    return remote != NULL ? remote->failures : 0;
}

/* --- For the node ------------------------------------------------------------------------------------------------- */

struct shard_links *shard_links_new(struct node *node, uv_loop_t *loop, struct node_links *port)
{
    struct shard_links *l = calloc(1, sizeof *l);

    if (l != NULL) {
        *l = (struct shard_links){.node = node, .loop = loop, .port = port};
        node_links_share_port(port, owner_cb, l);
    }
    return l;
}

unsigned shard_links_redirect_port(const struct shard_links *l, uint64_t member)
{
    return l->port != NULL ? node_links_redirect_port(l->port, member) : 0;
}

void shard_links_flush(struct shard_links *l)
{
    if (l->peers != NULL) {
        peers_flush(l->peers);
    }
}

void shard_links_close(struct shard_links *l)
{
    shard_links_flush(l);
    l->port = NULL;
    if (l->peers != NULL) {
        peers_close(l->peers, NULL, NULL);
        l->peers = NULL;
    }
}

void shard_links_free(struct shard_links *l)
{
    if (l != NULL) {
        free(l->remotes);
        free(l);
    }
}
