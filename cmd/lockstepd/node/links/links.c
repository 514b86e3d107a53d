#include "cmd/lockstepd/node/links/links.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "base/text.h"
#include "cmd/lockstepd/node/backups/repositories.h"
#include "cmd/lockstepd/node/subscriber_counts.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/links/deliver.h"
#include "cmd/lockstepd/node/replica_readers.h"
#include "cmd/lockstepd/node/links/handshake.h"
#include "cmd/lockstepd/node/links/handover.h"
#include "cmd/lockstepd/node/links/linked.h"
#include "cmd/lockstepd/node/links/waiter_message.h"
#include "cmd/lockstepd/util/channels.h"
#include "consensus/entries/declined.h"
#include "consensus/members/founding.h"
#include "consensus/messages/message.h"
#include "consensus/repair/damage.h"
#include "net/scan/frame.h"

/* The link to a removed node stays up for this long. The node passes its clients' commands on for a shorter time, so
 * all of them are answered. */
#define DEPART_MS (2u * REPLICA_REMOVED_GRACE_MS)
/* A frame holds one APPEND with an entry, or one forwarded command. The limit is the largest entry of any node,
 * whatever max-entry-size is here, plus space for the rest of the frame. */
#define FRAME_BYTES_MAX (REPLICA_ENTRY_BYTES_MAX + 16u * 1024 * 1024)

/* A stranger is dropped if its link does not come up within this time, or stays down for so long. */
#define STRANGER_MS 10000u
#define SWEEP_MS 1000u
/* How long a node that has not proved its identity must keep saying that the group was lost, to be believed. */
#define LOST_MS 3000u

struct node_links {
    struct node_links_config config;
    struct link_handshake handshake;
    struct peers *peers; /* NULL while the links close */
    /* The only member of a cluster keeps its peer port closed. But after a start it listens and refuses all
     * connections, to detect a cluster that has grown from an earlier disk. NULL if it is not listening. */
    struct peers *lookout;
    bool has_opened_lookout;
    uint64_t lookout_until_ms; /* a value of the bootstrap's listened_ms; 0 until the group has a history */
    struct linked_nodes nodes;
    bool has_new;      /* some strangers are still to be dialled at the end of the loop iteration */
    uint64_t history;  /* the group's history id when the nodes' `counts` flags were set */
    uint64_t sweep_ms; /* when strangers are next checked for expiry */
    bool listening;
    bool announces_restart;
    bool departing; /* this node or one of `nodes` was removed */
    /* Since when this node can't tell whether the group was lost. It is 0 if it can, or if nobody reports a loss. */
    uint64_t unclear_ms;
    uint64_t unclear_last_ms;                                               /* when a loss was last reported */
    struct peers *(*other_owner)(void *ctx, const void *hello, size_t len); /* may be NULL */
    void *other_ctx;
};

static uint64_t random_cb(void *ctx)
{
    const struct node_links *l = ctx;
    struct env *env = group_env(l->config.group);

    return env->ops->random(env);
}

static size_t hello_cb(void *ctx, uint64_t peer_id, void *buf, size_t capacity)
{
    const struct hello hello = handshake_own_hello(&((struct node_links *)ctx)->handshake, peer_id);

    assert(capacity >= HELLO_BYTES);
    hello_encode(&hello, buf);
    return HELLO_BYTES;
}

static uint64_t now_ms(const struct node_links *l)
{
    return uv_now(l->config.loop);
}

static void drop_link(struct node_links *l, struct linked *linked)
{
    const uint64_t id = linked->id;

    linked_remove(&l->nodes, linked);
    peers_remove(l->peers, id);
    replica_peer_state(group_replica(l->config.group), id, false);
    executor_peer_state(group_executor(l->config.group), id, false);
}

/* --- Strangers ---------------------------------------------------------------------------------------------------- */

/* Free an entry by dropping a stranger whose link is not up. For a member, any stranger may be dropped. */
static void evict_stranger(struct node_links *l, bool for_member)
{
    struct linked *goes = NULL;

    if (l->nodes.n < LINKED_MAX) {
        return;
    }
    for (unsigned i = 0; i < l->nodes.n; i++) {
        struct linked *linked = &l->nodes.list[i];
        if (linked->is_stranger && !peers_connected(l->peers, linked->id)) {
            goes = linked;
            break;
        }
        goes = linked->is_stranger && for_member ? linked : goes;
    }
    if (goes != NULL) {
        drop_link(l, goes);
    }
}

/* Add a node that this node's log does not know. It is dialled with the next update. Returns NULL if the table is
 * full. */
static struct linked *track_stranger(struct node_links *l, const struct config_member *address)
{
    evict_stranger(l, false);
    struct linked *linked = linked_add(&l->nodes, address->id);

    if (linked != NULL) {
        linked->is_stranger = true;
        linked->until_ms = now_ms(l) + STRANGER_MS;
        linked->address = *address;
        l->has_new = true;
    }
    return linked;
}

/* A node that this node's log does not know has connected. To answer it, this node has to dial it. */
static struct linked *add_stranger(struct node_links *l, const struct hello *hello, const char **why)
{
    const size_t len = strlen(hello->host);
    struct config_member address = {.id = hello->id, .peer_port = hello->port};

    if (len == 0 || len >= sizeof address.host || hello->port == 0) {
        *why = "it does not say where it can be reached";
        return NULL;
    }
    memcpy(address.host, hello->host, len);
    struct linked *linked = track_stranger(l, &address);
    if (linked == NULL) {
        *why = "too many nodes are connected here that are not members: try again later";
    }
    return linked;
}

/* Dial the servers that a repair needs. If all logs are damaged before the entries that added the members, no node
 * would otherwise dial another. */
static void add_repair_servers(struct node_links *l)
{
    const struct replica_server *servers;
    const unsigned n = replica_repair_servers(group_replica(l->config.group), &servers);

    for (unsigned i = 0; i < n; i++) {
        struct config_member address = {0};
        if (servers[i].id != l->config.config->id && linked_find(&l->nodes, servers[i].id) == NULL &&
            handshake_address(&l->handshake, &servers[i], &address)) {
            (void)track_stranger(l, &address);
        }
    }
}

static void dial_strangers(struct node_links *l)
{
    l->has_new = false;
    for (unsigned i = 0; i < l->nodes.n; i++) {
        struct linked *linked = &l->nodes.list[i];
        if (linked->is_stranger && !linked->is_dialled) {
            linked->is_dialled = true;
            peers_add(l->peers, linked->id, linked->address.host, linked->address.peer_port);
        }
    }
}

static void sweep_strangers(struct node_links *l)
{
    l->sweep_ms = now_ms(l) + SWEEP_MS;
    for (unsigned i = l->nodes.n; i-- > 0;) {
        struct linked *linked = &l->nodes.list[i];
        if (!linked->is_stranger) {
            continue;
        }
        if (peers_connected(l->peers, linked->id)) {
            linked->until_ms = now_ms(l) + STRANGER_MS;
        } else if (now_ms(l) >= linked->until_ms) {
            drop_link(l, linked); /* the last entry, which was checked already, moves here */
        }
    }
}

/* --- Members ------------------------------------------------------------------------------------------------------ */

/* A process has answered at a node's address. If the node is a member, record its disk and its capabilities. */
static void note_answer(struct node_links *l, const struct linked *linked)
{
    const bool may_be_member = replica_is_repairing(group_replica(l->config.group));

    if (linked->answer.copy != 0 && (handshake_is_member(&l->handshake, linked->id) || may_be_member)) {
        if (!l->handshake.waits_for_init) {
            (void)handshake_verify_caller(&l->handshake, &linked->answer, &linked->answer);
        }
        replica_peer_supports(group_replica(l->config.group), linked->id, linked->feature_level);
    }
}

static void link_to(struct node_links *l, uint64_t id, const char *host, unsigned port)
{
    if (linked_find(&l->nodes, id) == NULL) {
        evict_stranger(l, true);
        if (linked_add(&l->nodes, id) == NULL) {
            return; /* the table is full; the next membership change tries again */
        }
    }
    struct config_via via;
    if (config_find_via(l->config.config, id, &via)) {
        peers_add(l->peers, id, via.host, via.port);
    } else {
        peers_add(l->peers, id, host, port);
    }
}

/* Dial all members of the replicated configuration but this node. */
static void link_members(struct node_links *l, const struct replica_info *info)
{
    for (unsigned i = 0; i < info->n_servers; i++) {
        struct config_member member = {0};
        if (info->servers[i].id != l->config.config->id &&
            handshake_address(&l->handshake, &info->servers[i], &member)) {
            link_to(l, member.id, member.host, member.peer_port);
        }
    }
}

/* --- Lost data ---------------------------------------------------------------------------------------------------- */

struct bootstrap_links node_links_bootstrap(const struct node_links *l)
{
    struct bootstrap_links seen = {0};

    for (unsigned i = 0; i < l->nodes.n && l->peers != NULL; i++) {
        const struct linked *linked = &l->nodes.list[i];
        if (handshake_is_member(&l->handshake, linked->id)) {
            seen.objects = linked->objects ? linked->id : seen.objects;
            seen.is_silent = !linked->was_heard ? linked->id : seen.is_silent;
            seen.is_unlinked = !peers_connected(l->peers, linked->id) ? linked->id : seen.is_unlinked;
        }
    }
    return seen;
}

enum lost_data node_links_lost_data(const struct node_links *l, uint64_t member)
{
    for (unsigned i = 0; i < l->nodes.n; i++) {
        if (l->nodes.list[i].id == member) {
            return l->nodes.list[i].lost_data;
        }
    }
    return LOST_DATA_NONE;
}

/* True if this refusal shows that the cluster exists, and had a node here. An empty node starts with the original
 * member lines, whose ids may have been replaced since. If it is a spare (spare/spare.h), the group may have been
 * replaced, too. */
static bool shows_cluster(const struct node_links *l, const char *why)
{
    return text_starts_with(why, HANDSHAKE_LOST_DATA) ||
           (replica_is_empty(group_replica(l->config.group)) &&
            (text_starts_with(why, HANDSHAKE_REMOVED) || text_starts_with(why, HELLO_OTHER_NODE) ||
             (l->config.config->spare != NULL && text_starts_with(why, HELLO_OTHER_CLUSTER))));
}

static void heed_witness(struct node_links *l, struct twin_witness witness)
{
    if (twin_is_detected(group_history_id(l->config.group), &witness)) {
        l->config.twin(l->config.groups_ctx, &witness);
    }
}

/* Check a caller's hello, even a refused one, for evidence that this address belonged to an existing cluster. */
static void heed_caller(struct node_links *l, const struct hello *hello)
{
    struct config_member caller = {.id = hello->id, .peer_port = hello->port};

    (void)snprintf(caller.host, sizeof caller.host, "%.119s", hello->host);
    bootstrap_record_claim(l->config.founding, handshake_claim(&l->handshake, hello), &caller);
    heed_witness(l, handshake_witness(&l->handshake, hello));
}

/* Record a refusal. For a spare with member lines, any refusal blocks the bootstrap, since waiting is harmless. */
static void heed_refusal(struct node_links *l, struct linked *linked, const char *why)
{
    struct config_member claimant = linked->address;

    claimant.id = linked->id;
    linked->lost_data = text_starts_with(why, HANDSHAKE_LOST_DATA) ? LOST_DATA_HERE : LOST_DATA_NONE;
    linked->was_heard = true;
    linked->objects = shows_cluster(l, why) || (l->config.config->spare != NULL && l->config.config->n_members > 0);
    if (shows_cluster(l, why)) {
        bootstrap_record_claim(l->config.founding, CLAIM_CERTAIN, &claimant);
    }
}

/* Checks the linked nodes again when the wait for `lockstep init` ends, or the history becomes known. */
static void follow_founding(struct node_links *l)
{
    const bool waits = bootstrap_needs_init(l->config.founding);
    const uint64_t history = group_history_id(l->config.group)->id;

    if (waits == l->handshake.waits_for_init && history == l->history) {
        return;
    }
    l->handshake.waits_for_init = waits;
    l->history = history;
    for (unsigned i = 0; i < l->nodes.n; i++) {
        l->nodes.list[i].counts = false;
        note_answer(l, &l->nodes.list[i]);
    }
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

bool node_links_has_duplicate(struct node_links *l, uint64_t member)
{
    const struct linked *linked = linked_find(&l->nodes, member);

    return linked != NULL && linked_has_duplicate(linked, uv_now(l->config.loop));
}

static uint64_t check_hello_cb(void *ctx, uint64_t expected_id, const void *bytes, size_t len, const char **why)
{
    struct node_links *l = ctx;
    struct hello hello = {0};

    if (l->config.find_witness != NULL && hello_decode(bytes, len, &hello) == NULL) {
        struct group *witness = l->config.find_witness(l->config.groups_ctx, hello.group);
        if (witness != NULL) {
            *why = handshake_refuse_lost(&l->handshake, witness);
            return 0;
        }
    }
    if (l->config.is_placeholder) {
        *why = "this node can't use its copy of the group";
        return 0;
    }
    if (expected_id == 0 && hello_decode(bytes, len, &hello) == NULL) {
        heed_caller(l, &hello);
    }
    *why = handshake_check_hello(&l->handshake, expected_id, bytes, len, &hello);
    struct linked *linked = linked_find(&l->nodes, hello.id);
    if (*why != NULL) {
        if (linked != NULL && expected_id != 0 && text_starts_with(*why, HANDSHAKE_LOST_DATA)) {
            linked->lost_data = LOST_DATA_THERE;
        }
        return 0;
    }
    if (linked != NULL && expected_id == 0 && linked_note_duplicate(linked, &hello, uv_now(l->config.loop))) {
        *why = "another process with a copy of its data directory answers at its address: stop this one";
        return 0;
    }
    if (linked == NULL) {
        linked = add_stranger(l, &hello, why);
        if (linked == NULL) {
            return 0;
        }
    }
    if (expected_id != 0) {
        linked->answer = linked_identity(&hello);
        linked->process = hello.process;
        linked->feature_level = hello.feature_level;
        linked->takes = hello.takes;
        linked->sentinel_port = hello.sentinel_port;
        linked->redirect_port = hello.redirect_port;
        note_answer(l, linked);
    } else {
        linked->caller = linked_identity(&hello);
        linked->history = hello.history;
        linked->counts = false;
        restarts_end(l->config.restarts, hello.id);
    }
    return hello.id;
}

static uint64_t lookout_cb(void *ctx, uint64_t expected_id, const void *bytes, size_t len, const char **why)
{
    struct hello hello;

    (void)expected_id;
    if (hello_decode(bytes, len, &hello) == NULL) {
        heed_caller(ctx, &hello);
    }
    *why = "this node is the only member of another cluster";
    return 0;
}

static const char *certified_cb(void *ctx, const void *hello, size_t len, const struct tls *tls)
{
    return handshake_check_certificate(&((struct node_links *)ctx)->handshake, hello, len, tls);
}

static size_t query_cb(void *ctx, const void *frame, size_t len, const struct tls *tls, void *answer)
{
    const struct node_links *l = ctx;

    return l->config.query(l->config.ctx, frame, len, tls, answer);
}

/* True if frames from this node are accepted. Others are dropped, as the network may drop any frame. */
static bool counts(struct node_links *l, uint64_t id)
{
    struct linked *linked = linked_find(&l->nodes, id);

    if (linked != NULL && !linked->counts) {
        linked->counts = !history_ids_differ(linked->history, l->history) &&
                         handshake_verify_caller(&l->handshake, &linked->caller, &linked->answer);
    }
    return linked != NULL && linked->counts;
}

static bool frame_cb(void *ctx, uint64_t peer_id, uint64_t connection, const void *frame, size_t len)
{
    struct node_links *l = ctx;

    if (len == 0) {
        return false;
    }
    if (l->handshake.waits_for_init && *(const uint8_t *)frame != MESSAGE_CHANNEL) {
        return true; /* drop the frame: accepting it would record the sender's disk */
    }
    if (*(const uint8_t *)frame == RESTART_CHANNEL) { /* concerns the node, so accept it even in a retired group */
        return !counts(l, peer_id) || restarts_receive(l->config.restarts, peer_id, frame, len);
    }
    /* Jobs concern the node, too. */
    return (group_is_retired(l->config.group) && *(const uint8_t *)frame != JOBS_CHANNEL) || !counts(l, peer_id) ||
           deliver_frame(&l->config, peer_id, connection, (struct iovec){(void *)(uintptr_t)frame, len});
}

/* Only entries may be lost on a link that stays up: the leader sends them again. */
static bool skipped_cb(void *ctx, uint64_t peer_id, const void *head, size_t len)
{
    struct node_links *l = ctx;

    return !group_is_retired(l->config.group) && counts(l, peer_id) &&
           replica_frame_skipped(group_replica(l->config.group), peer_id,
                                 (struct iovec){(void *)(uintptr_t)head, FRAME_SKIPPED_BYTES}, len);
}

static void arriving_cb(void *ctx, uint64_t peer_id)
{
    struct node_links *l = ctx;

    if (!group_is_retired(l->config.group) && counts(l, peer_id)) {
        deliver_arriving(&l->config, peer_id);
    }
}

static bool busy_cb(void *ctx)
{
    return group_is_busy(((struct node_links *)ctx)->config.group);
}

static void announce_restart(struct node_links *l, const struct linked *linked)
{
    const struct iovec frame = restarts_announcement();

    if (l->announces_restart && l->peers != NULL && (linked->takes & HELLO_RESTART) != 0) {
        (void)peers_send(l->peers, linked->id, &frame, 1);
    }
}

static void state_cb(void *ctx, uint64_t peer_id, bool connected)
{
    struct node_links *l = ctx;
    struct linked *linked = linked_find(&l->nodes, peer_id);
    char text[64];

    if (linked != NULL && !connected) {
        linked->process = 0;
    }
    if (linked != NULL && connected) {
        linked->says_lost = false;
        linked->refusal[0] = '\0';
        linked->lost_data = LOST_DATA_NONE;
        linked->was_heard = true;
        linked->objects = false;
        announce_restart(l, linked);
    }
    (void)snprintf(text, sizeof text, "link to node %llu %s", (unsigned long long)peer_id, connected ? "up" : "down");
    l->config.log(l->config.ctx, 2, text);
    deliver_state(&l->config, peer_id, connected);
}

/* True if a majority of the members say that the group was lost. */
static bool is_lost_to_most(const struct node_links *l)
{
    struct replica_info info;
    unsigned n = 0;

    replica_info(group_replica(l->config.group), &info);
    for (unsigned i = 0; i < l->nodes.n; i++) {
        n += l->nodes.list[i].says_lost && handshake_is_member(&l->handshake, l->nodes.list[i].id);
    }
    return info.n_servers > 0 && 2 * n > info.n_servers;
}

/* A process at a member's address says that the group was lost, and can't prove its identity. It may be a member that
 * this node has not met, so it is believed unless this node learns otherwise. Waiting costs nothing: without a leader
 * the replica serves nobody. */
static bool is_believed(struct node_links *l)
{
    const bool has_time = replica_leader(group_replica(l->config.group)) == 0 ||
                          l->config.would_know(l->config.groups_ctx, l->config.group);

    if (has_time) {
        l->unclear_ms = 0;
    } else if (l->unclear_ms == 0 || now_ms(l) > l->unclear_last_ms + LOST_MS) {
        /* The wait begins with the first report, and begins again if the reports have paused. */
        l->unclear_ms = now_ms(l);
    }
    l->unclear_last_ms = now_ms(l);
    return !has_time && now_ms(l) >= l->unclear_ms + LOST_MS;
}

/* One node may be wrong, or lie. So after a restart this copy is used again, unless most members say the same, or
 * another group has recorded it (successors.h). */
static void handle_lost_report(struct node_links *l, uint64_t peer_id, const struct known_node *by)
{
    const bool is_sure = is_lost_to_most(l);

    if (!is_sure && !(by->id == peer_id && l->config.has_met(l->config.groups_ctx, by)) && !is_believed(l)) {
        return;
    }
    if (!group_is_retired(l->config.group)) {
        l->config.log(l->config.ctx, LOG_LEVEL_WARNING,
                      "this group was lost while this node was away, and a new one has replaced it");
        group_retire(l->config.group);
    }
    if (is_sure) {
        group_retire_for_good(l->config.group);
    }
}

static void refused_cb(void *ctx, uint64_t peer_id, const char *why)
{
    struct node_links *l = ctx;
    struct linked *linked = linked_find(&l->nodes, peer_id);
    struct known_node by;
    const char *words;

    if (handshake_says_removed(&l->handshake, peer_id, why, &words)) {
        replica_report_removal(group_replica(l->config.group), peer_id);
    }
    const bool says_lost = handshake_says_lost(why, &by, &words);
    heed_witness(l, handshake_witness_of_refusal(&l->handshake, peer_id, why, &words));
    if (linked != NULL) {
        linked->says_lost = says_lost;
        (void)snprintf(linked->refusal, sizeof linked->refusal, "%s", words);
        heed_refusal(l, linked, why);
    }
    if (says_lost) {
        handle_lost_report(l, peer_id, &by);
    }
}

static void log_cb(void *ctx, int level, const char *text)
{
    struct node_links *l = ctx;

    l->config.log(l->config.ctx, level, text);
}

/* Returns the peers of the group that a hello is for. NULL keeps the connection here, where a malformed hello is
 * refused. */
static struct peers *owner_cb(void *ctx, const void *bytes, size_t len)
{
    const struct node_links *l = ctx;
    struct hello hello;

    if (hello_decode(bytes, len, &hello) != NULL) {
        return l->other_owner != NULL ? l->other_owner(l->other_ctx, bytes, len) : NULL;
    }
    const struct node_links *owner =
        l->config.links_of != NULL ? l->config.links_of(l->config.groups_ctx, hello.group) : NULL;
    return owner != NULL ? owner->peers : NULL;
}

static struct peers *open_peers(struct node_links *l, bool is_lookout)
{
    const struct peers_config pc = {.loop = l->config.loop,
                                    .frame_bytes_max = FRAME_BYTES_MAX,
                                    .queue_bytes_max = 64 * 1024 * 1024,
                                    .backoff_min_ms = 20,
                                    .backoff_max_ms = 1000,
                                    .idle_ms = 10000,
                                    .ctx = l,
                                    .random = random_cb,
                                    .hello = hello_cb,
                                    .judge = is_lookout ? lookout_cb : check_hello_cb,
                                    .owner = is_lookout ? NULL : owner_cb,
                                    .query = l->config.query != NULL && !is_lookout ? query_cb : NULL,
                                    .frame = frame_cb,
                                    .arriving = arriving_cb,
                                    .skipped = skipped_cb,
                                    .busy = l->config.links_of != NULL ? busy_cb : NULL,
                                    .state = state_cb,
                                    .refused = refused_cb,
                                    .log = log_cb,
                                    .keys = certificates_for_nodes(l->config.config->certificates),
                                    .plain_too = l->config.config->peer_auth == TLS_AUTH_OPTIONAL,
                                    .certified = certified_cb};

    return peers_new(&pc);
}

static void close_lookout(struct node_links *l)
{
    if (l->lookout != NULL) {
        peers_close(l->lookout, NULL, NULL);
        l->lookout = NULL;
    }
}

static void open_lookout(struct node_links *l)
{
    const char *error;

    if (l->has_opened_lookout || l->listening || l->config.config->n_members != 1) {
        return;
    }
    l->has_opened_lookout = true;
    l->lookout = open_peers(l, true);
    if (l->lookout != NULL &&
        peers_listen(l->lookout, l->config.config->addresses, l->config.config->peer_port, &error) != 0) {
        close_lookout(l);
    }
}

/* Closes the lookout after BOOTSTRAP_CLAIM_MS, counted from when the group has a history. Before that, a caller can't
 * show the group to be a twin, and a claim that blocks the bootstrap would expire while the port is closed. */
static void expire_lookout(struct node_links *l)
{
    if (l->lookout == NULL || group_history_id(l->config.group)->id == 0) {
        return;
    }
    const uint64_t listened_ms = l->config.founding->listened_ms;
    if (l->lookout_until_ms == 0) {
        l->lookout_until_ms = listened_ms + BOOTSTRAP_CLAIM_MS;
    } else if (listened_ms >= l->lookout_until_ms) {
        close_lookout(l);
    }
}

struct node_links *node_links_new(const struct node_links_config *config, const char **error)
{
    const struct config *c = config->config;
    struct node_links *l = calloc(1, sizeof *l);
    struct replica_info info;

    *error = "out of memory";
    if (l == NULL) {
        return NULL;
    }
    l->config = *config;
    l->handshake = (struct link_handshake){.config = c,
                                           .process = (uint32_t)random_cb(l),
                                           .group = config->group,
                                           .first = config->first,
                                           .is_in_further_shard = config->is_in_further_shard};
    l->peers = open_peers(l, false);
    if (l->peers == NULL) {
        free(l);
        return NULL;
    }
    replica_info(group_replica(config->group), &info);
    /* While a group loads its snapshot, its members are not known yet. Other groups need the port nevertheless. */
    l->listening = info.n_servers > 1 || c->n_members > 1 || c->n_joined > 0 || config->links_of != NULL ||
                   config->is_in_further_shard || group_name(config->group)[0] != '\0';
    if (l->listening && !config->shares_port && peers_listen(l->peers, c->addresses, c->peer_port, error) != 0) {
        return l; /* the caller sees *error and closes */
    }
    *error = NULL;
    for (unsigned i = 0; i < c->n_members; i++) {
        if (c->members[i].id != c->id) {
            link_to(l, c->members[i].id, c->members[i].host, c->members[i].peer_port);
        }
    }
    link_members(l, &info);
    follow_founding(l);
    /* Listen even when alone: the cluster may have grown since, and an empty or damaged log would not show that. */
    if (c->wait_for_init || c->spare != NULL || replica_is_repairing(group_replica(config->group))) {
        node_links_listen(l);
    } else if (!config->founding->has_data) {
        open_lookout(l);
    }
    return l;
}

/* Call it when the members have changed. Removed nodes lose their links only after a delay, so that the commands of
 * their clients are still answered. */
static void note_roles(struct node_links *l, const struct replica_info *info)
{
    for (unsigned i = 0; i < l->nodes.n; i++) {
        struct linked *linked = &l->nodes.list[i];
        const bool is_member = handshake_is_member(&l->handshake, linked->id);
        const bool was_stranger = linked->is_stranger;

        linked->counts = false; /* a member's disk has to be known */
        linked->is_stranger = !is_member && linked->id >= info->next_id;
        if (is_member) {
            linked->until_ms = 0; /* its removal may have been taken back */
            note_answer(l, linked);
        } else if (linked->is_stranger) {
            linked->until_ms = was_stranger ? linked->until_ms : now_ms(l) + STRANGER_MS;
        } else if (linked->until_ms == 0 || was_stranger) {
            linked->until_ms = now_ms(l) + DEPART_MS;
            l->departing = true;
        }
    }
}

/* A removed node is not dialled again when its link breaks, and does not dial others again. */
static void drop_departed(struct node_links *l)
{
    const bool removed = replica_is_removed(group_replica(l->config.group));

    l->departing = removed;
    for (unsigned i = l->nodes.n; i-- > 0;) {
        struct linked *linked = &l->nodes.list[i];
        const bool departs = linked->until_ms != 0 && !linked->is_stranger;
        if (!departs && !removed) {
            continue;
        }
        if (!peers_connected(l->peers, linked->id) || (departs && now_ms(l) >= linked->until_ms)) {
            drop_link(l, linked);
        } else {
            l->departing = true;
        }
    }
}

void node_links_listen(struct node_links *l)
{
    const char *error = NULL;

    if (l->listening || l->peers == NULL) {
        return;
    }
    close_lookout(l);
    l->listening = true;
    if (!l->config.shares_port &&
        peers_listen(l->peers, l->config.config->addresses, l->config.config->peer_port, &error) != 0) {
        l->config.log(l->config.ctx, 0,
                      "this node can't listen on its peer port: start it again when the port is free");
    }
}

void node_links_share_port(struct node_links *l, struct peers *(*owner)(void *ctx, const void *hello, size_t len),
                           void *ctx)
{
    l->other_owner = owner;
    l->other_ctx = ctx;
}

/* A twin's earlier process may have ended before any node reached it. */
static bool may_be_twin(const struct node_links *l, const struct replica_info *info)
{
    const struct replica *replica = group_replica(l->config.group);

    return info->n_servers == 1 && replica_feature_level(replica) >= LEVEL_HISTORY &&
           replica_was_always_alone(replica, info->servers[0].address);
}

void node_links_update(struct node_links *l, bool changed)
{
    struct replica_info info;

    if (l->peers == NULL) {
        return;
    }
    const bool removed = replica_is_removed(group_replica(l->config.group));
    if (l->has_new && !removed) {
        dial_strangers(l);
    }
    if (now_ms(l) >= l->sweep_ms) {
        sweep_strangers(l);
        add_repair_servers(l);
    }
    expire_lookout(l);
    follow_founding(l);
    if (l->departing || removed) {
        drop_departed(l);
    }
    if (!changed) {
        return;
    }
    replica_info(group_replica(l->config.group), &info);
    /* With regions, listen even when alone: the nodes of a new region connect as spares. */
    if (info.n_servers > 1 || group_name(l->config.group)[0] != '\0' ||
        replica_is_repairing(group_replica(l->config.group))) {
        node_links_listen(l);
    } else if (may_be_twin(l, &info)) {
        open_lookout(l);
    }
    link_members(l, &info);
    note_roles(l, &info);
}

bool node_links_send(struct node_links *l, uint64_t peer, const struct iovec *pieces, unsigned n)
{
    return l->peers != NULL /* NULL while the links close; the log may still be writing */
           && !group_is_retired(l->config.group) && peers_send(l->peers, peer, pieces, n);
}

void node_links_broadcast(struct node_links *l, const void *frame, size_t len)
{
    const struct iovec piece = {(void *)(uintptr_t)frame, len};
    const uint32_t needs = hello_bit_of(*(const uint8_t *)frame);

    for (unsigned i = 0; i < l->nodes.n && l->peers != NULL; i++) {
        if ((l->nodes.list[i].takes & needs) != 0 && handshake_is_member(&l->handshake, l->nodes.list[i].id)) {
            (void)peers_send(l->peers, l->nodes.list[i].id, &piece, 1);
        }
    }
}

bool node_links_send_optional(struct node_links *l, uint64_t peer, struct iovec frame)
{
    const struct linked *linked = linked_find(&l->nodes, peer);
    const uint32_t needs = hello_bit_of(*(const uint8_t *)frame.iov_base);

    return linked != NULL && (linked->takes & needs) != 0 && node_links_send(l, peer, &frame, 1);
}

void node_links_announce_restart(struct node_links *l)
{
    l->announces_restart = true;
    for (unsigned i = 0; i < l->nodes.n; i++) {
        announce_restart(l, &l->nodes.list[i]);
    }
    node_links_flush(l);
}

unsigned node_links_sentinel_port(struct node_links *l, uint64_t peer)
{
    const struct linked *linked = linked_find(&l->nodes, peer);

    return linked != NULL ? linked->sentinel_port : 0;
}

unsigned node_links_redirect_port(struct node_links *l, uint64_t peer)
{
    const struct linked *linked = linked_find(&l->nodes, peer);

    return linked != NULL ? linked->redirect_port : 0;
}

uint64_t node_links_bytes(const struct node_links *l, uint64_t peer)
{
    return l->peers != NULL ? peers_queue_bytes(l->peers, peer) : 0;
}

unsigned node_links_refusals(const struct node_links *l, const char **why)
{
    unsigned n = 0;

    *why = "";
    for (unsigned i = 0; i < l->nodes.n; i++) {
        const struct linked *linked = &l->nodes.list[i];
        if (linked->refusal[0] != '\0' && !linked->is_stranger) {
            *why = linked->refusal;
            n++;
        }
    }
    return n;
}

void node_links_flush(struct node_links *l)
{
    if (l->peers != NULL) {
        peers_flush(l->peers);
    }
}

void node_links_close(struct node_links *l, void (*closed)(void *ctx), void *ctx)
{
    struct peers *peers = l->peers;

    close_lookout(l);
    l->peers = NULL;
    peers_close(peers, closed, ctx);
}

void node_links_free(struct node_links *l)
{
    free(l);
}
