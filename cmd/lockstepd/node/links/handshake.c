#include "cmd/lockstepd/node/links/handshake.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cmd/files/new_group.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/join/joining_node.h"
#include "cmd/lockstepd/node/join/removed_certs.h"
#include "cmd/lockstepd/node/shards/shard_list.h"
#include "consensus/members/founding.h"
#include "consensus/repair/damage.h"

bool handshake_address(const struct link_handshake *g, const struct replica_server *server,
                       struct config_member *member)
{
    for (unsigned i = 0; i < g->config->n_members; i++) {
        if (g->config->members[i].id == server->id) {
            *member = g->config->members[i];
            return true;
        }
    }
    member->id = server->id;
    return address_parse(server->address, member);
}

struct hello handshake_own_hello(const struct link_handshake *g, uint64_t peer)
{
    const struct config *config = g->config;
    struct replica *replica = group_replica(g->group);
    struct config_member self = {.peer_port = config->peer_port};
    struct replica_info info;

    replica_info(replica, &info);
    /* This is the default, which the configuration may override. */
    (void)snprintf(self.host, sizeof self.host, "%s", config->host);
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (info.servers[i].id == config->id) {
            (void)handshake_address(g, &info.servers[i], &self);
        }
    }
    struct hello hello = {.id = config->id,
                          .incarnation = replica_incarnation(replica),
                          .copy = replica_copy(replica),
                          .peer = peer,
                          .peer_copy = known_nodes_copy(group_known_nodes(g->group), peer),
                          .election_timeout_ms = info.election_timeout_next_ms,
                          .heartbeat_ms = info.heartbeat_ms,
                          .rho_ppm = config->clock_rate_error_ppm,
                          .feature_level = info.feature_level_max,
                          .port = self.peer_port,
                          .takes = HELLO_METRICS | HELLO_WAITERS | HELLO_SUBSCRIBERS | HELLO_HANDOVER | HELLO_JOBS |
                                   HELLO_RESTART | HELLO_REPOSITORIES | HELLO_REHEARSALS | HELLO_READERS,
                          .sentinel_port = (uint16_t)config->sentinel_port,
                          .redirect_port = (uint16_t)config_redirect_port(config),
                          .process = g->process,
                          .history = group_history_id(g->group)->id,
                          .founders = group_history_id(g->group)->founders};
    memcpy(hello.group, group_uuid(g->group), sizeof hello.group);
    (void)snprintf(hello.host, sizeof hello.host, "%s", self.host);
    return hello;
}

bool handshake_is_member(const struct link_handshake *g, uint64_t id)
{
    struct replica_info info;

    replica_info(group_replica(g->group), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (info.servers[i].id == id) {
            return true;
        }
    }
    /* At the very first start the initial configuration is still being written. */
    for (unsigned i = 0; info.n_servers == 0 && i < g->config->n_members; i++) {
        if (g->config->members[i].id == id) {
            return true;
        }
    }
    return false;
}

/* A server that is not in this node's configuration may have been added since: this node joins, or was away. */
static bool may_be_member(const struct link_handshake *g, uint64_t id)
{
    struct replica_info info;

    replica_info(group_replica(g->group), &info);
    return id >= info.next_id &&
           (info.n_servers > 0 || group_is_joined(g->group) || replica_is_repairing(group_replica(g->group)));
}

/* --- Removed nodes ------------------------------------------------------------------------------------------------ */

/* Write a refusal that identifies the refusing node. */
static const char *refuse_as(struct link_handshake *g, const char *kind, struct group *group, const char *words)
{
    const struct replica *replica = group_replica(group);

    (void)snprintf(g->why, sizeof g->why, "%s%" PRIu64 ".%" PRIu32 " %016" PRIx64 " %s", kind, g->config->id,
                   replica_copy(replica), replica_incarnation(replica), words);
    return g->why;
}

/* Parse the identity in a refusal whose `kind` prefix has been removed. Returns false if the text has no identity. */
static bool read_sayer(const char *text, struct known_node *by, const char **words)
{
    int used = 0;

    if (sscanf(text, "%" SCNu64 ".%" SCNu32 " %16" SCNx64 " %n", &by->id, &by->copy, &by->incarnation, &used) != 3 ||
        used == 0) {
        return false;
    }
    *words = text + used;
    return true;
}

static const char *refuse_stranger(struct link_handshake *g)
{
    struct replica_info info;

    replica_info(group_replica(g->group), &info);
    if (info.n_servers == 0) { /* this node is still loading its snapshot */
        return "this node does not know the members yet: try again";
    }
    if (!info.configuration_committed) {
        return "it is being removed from this cluster"; /* the change may still be taken back */
    }
    return refuse_as(g, HANDSHAKE_REMOVED, g->group,
                     "it was removed from this cluster, or never belonged to it: its id is not used again, let it join "
                     "under a fresh one with an empty directory");
}

bool handshake_says_removed(const struct link_handshake *g, uint64_t id, const char *why, const char **words)
{
    const size_t len = sizeof HANDSHAKE_REMOVED - 1;
    struct known_node by;

    *words = why;
    return strncmp(why, HANDSHAKE_REMOVED, len) == 0 && read_sayer(why + len, &by, words) && by.id == id &&
           known_nodes_check(group_known_nodes(g->group), &by) == KNOWN_NODES_OK;
}

const char *handshake_refuse_lost(struct link_handshake *g, struct group *witness)
{
    return refuse_as(g, HANDSHAKE_LOST, witness, "its group was lost, and a new one has taken the place of that group");
}

bool handshake_says_lost(const char *why, struct known_node *by, const char **words)
{
    const size_t len = sizeof HANDSHAKE_LOST - 1;

    if (strncmp(why, HANDSHAKE_LOST, len) != 0) {
        return false;
    }
    *words = why + len;
    if (!read_sayer(why + len, by, words)) {
        *by = (struct known_node){0};
    }
    return true;
}

/* --- Disks -------------------------------------------------------------------------------------------------------- */

static bool is_needed_cb(void *ctx, uint64_t id)
{
    return handshake_is_member(ctx, id);
}

/* Record which disk a member has. A new replica that replaces an older one has none of the older one's data. */
static enum known_nodes_status meet(struct link_handshake *g, const struct known_node *node)
{
    struct known_nodes *known = group_known_nodes(g->group);
    const uint32_t before = known_nodes_copy(known, node->id);
    const enum known_nodes_status status = known_nodes_meet(known, node, is_needed_cb, g);

    if (before != 0 && known_nodes_copy(known, node->id) != before) {
        replica_peer_renewed(group_replica(g->group), node->id);
    }
    return status;
}

bool handshake_verify_caller(struct link_handshake *g, const struct known_node *caller, const struct known_node *answer)
{
    struct known_nodes *known = group_known_nodes(g->group);
    const bool is_same = caller->copy == answer->copy && caller->incarnation == answer->incarnation;

    if (!handshake_is_member(g, caller->id)) {
        return true;
    }
    return (is_same ? meet(g, caller) : known_nodes_check(known, caller)) == KNOWN_NODES_OK;
}

/* Returns why the node's disk is refused, or NULL. A node that comes back with another incarnation has lost its data:
 * its votes and its log are not what it promised. `answers` is true if this node has dialled it, and it has
 * accepted. */
static const char *check_disk(struct link_handshake *g, const struct hello *hello, bool answers)
{
    const struct known_node node = {hello->id, hello->copy, hello->incarnation};
    struct known_nodes *known = group_known_nodes(g->group);
    const unsigned long long id = hello->id;
    const uint32_t newest = known_nodes_copy(known, id);
    const bool notes = answers && !g->waits_for_init && handshake_is_member(g, hello->id);

    switch (notes ? meet(g, &node) : known_nodes_check(known, &node)) {
    case KNOWN_NODES_OK:
    case KNOWN_NODES_NEW:
        return NULL;
    case KNOWN_NODES_OTHER:
        return HANDSHAKE_LOST_DATA ": a node that lost its data is removed, and joins "
                                   "under a fresh id with an empty directory";
    case KNOWN_NODES_REPLACED:
        (void)snprintf(g->why, sizeof g->why,
                       "it is copy %u of node %llu, which copy %u has replaced: start node %llu with the data "
                       "directory that has copy %u",
                       hello->copy, id, newest, id, newest);
        return g->why;
    case KNOWN_NODES_NO_MEMORY:
        return "this node has met too many others";
    case KNOWN_NODES_DAMAGED:
    case KNOWN_NODES_IO:
        break;
    }
    (void)snprintf(g->why, sizeof g->why, "it is new here, and that can't be noted in the data directory: %s",
                   strerror(errno));
    return g->why;
}

/* --- Histories ---------------------------------------------------------------------------------------------------- */

static bool has_same_uuid(const struct link_handshake *g, const struct hello *hello)
{
    return memcmp(hello->group, group_uuid(g->group), sizeof hello->group) == 0;
}

/* A uuid's first half is a hash of the cluster's name and its initial members' ids. Secondary shards share it. */
static bool has_same_name(const struct link_handshake *g, const struct hello *hello)
{
    return memcmp(hello->group, group_uuid(g->group), IDENTITY_NAMED_BYTES) == 0 &&
           shard_uuid_is_further(hello->group) == shard_uuid_is_further(group_uuid(g->group));
}

/* True if the sender's group began with the same members. If one node bootstrapped the cluster, the uuid's second half
 * is random, so the sender's history must name that node. A history that began below LEVEL_HISTORY names none: then the
 * sender must expect that node's id here. */
static bool has_same_initial_members(const struct link_handshake *g, const struct hello *hello)
{
    const uint32_t own = group_history_id(g->group)->founders;

    return has_same_uuid(g, hello) ||
           (g->config->n_members <= 1 && has_same_name(g, hello) &&
            (hello->founders == 0 ? hello->peer == g->config->id : own == 0 || own == hello->founders));
}

static bool was_met(const struct link_handshake *g, uint64_t id)
{
    return known_nodes_copy(group_known_nodes(g->group), id) != 0;
}

/* When the sender has met a node at this address, that node had another disk if the sender expects another group or
 * node id. A restored group's uuid has no cluster name to compare, so the id decides. */
enum bootstrap_claim handshake_claim(const struct link_handshake *g, const struct hello *hello)
{
    const bool is_for_this_id = hello->peer == g->config->id;
    const bool is_restored = hello->founders == 0 && new_group_made_ms(hello->group) != 0;

    if (hello->peer_copy == 0 || (has_same_uuid(g, hello) && is_for_this_id)) {
        return CLAIM_NONE;
    }
    if (has_same_initial_members(g, hello)) {
        return CLAIM_CERTAIN;
    }
    return has_same_name(g, hello) || (is_restored && is_for_this_id) ? CLAIM_POSSIBLE : CLAIM_NONE;
}

struct twin_witness handshake_witness(const struct link_handshake *g, const struct hello *hello)
{
    return (struct twin_witness){.id = hello->id,
                                 .history = hello->history,
                                 .has_same_initial_members = has_same_initial_members(g, hello),
                                 .claims_this_node = hello->peer_copy != 0,
                                 .was_met = was_met(g, hello->id)};
}

static const char *refuse_other_history_id(struct link_handshake *g, const struct hello *hello)
{
    const bool is_removed = !handshake_is_member(g, hello->id) && !may_be_member(g, hello->id);

    (void)snprintf(g->why, sizeof g->why,
                   HANDSHAKE_HISTORY "%016" PRIx64 " %d " HANDSHAKE_OTHER_HISTORY
                                     ": two clusters were founded from the same "
                                     "configuration. See `lockstep status`, and stop one of them",
                   group_history_id(g->group)->id, is_removed || was_met(g, hello->id));
    return g->why;
}

struct twin_witness handshake_witness_of_refusal(const struct link_handshake *g, uint64_t id, const char *why,
                                                 const char **words)
{
    const size_t len = sizeof HANDSHAKE_HISTORY - 1;
    char history[HISTORY_TEXT_BYTES], claims;
    int used = 0;

    if (strncmp(why, HANDSHAKE_HISTORY, len) != 0 || sscanf(why + len, "%16s %c %n", history, &claims, &used) != 2 ||
        used == 0) {
        return (struct twin_witness){.id = id};
    }
    *words = why + len + used;
    return (struct twin_witness){.id = id,
                                 .history = history_id_parse(history),
                                 .has_same_initial_members = true,
                                 .claims_this_node = claims == '1',
                                 .was_met = was_met(g, id)};
}

/* --- Certificates ------------------------------------------------------------------------------------------------- */

/* Finds the host of member `id` in the list of members. Returns false if it is not a member. */
static bool find_host(const struct link_handshake *g, const struct replica_info *info, uint64_t id,
                      char host[HELLO_HOST_BYTES])
{
    struct config_member member = {0};
    bool known = false;

    for (unsigned i = 0; i < info->n_servers && !known; i++) {
        known = info->servers[i].id == id && handshake_address(g, &info->servers[i], &member);
    }
    /* At the very first start the initial configuration is still being written. */
    for (unsigned i = 0; i < g->config->n_members && !known; i++) {
        known = g->config->members[i].id == id;
        member = known ? g->config->members[i] : member;
    }
    (void)snprintf(host, HELLO_HOST_BYTES, "%s", member.host);
    return known;
}

/* True if the certificate is for NAME.SHARD. Nodes must link before their shard has a name, so any SHARD counts. */
static bool is_for_node_of_shard(const struct tls *tls, const char *name)
{
    const size_t len = strlen(name);
    char names[1024], *rest = NULL;

    tls_peer_names(tls, names, sizeof names);
    for (const char *n = strtok_r(names, ", ", &rest); n != NULL; n = strtok_r(NULL, ", ", &rest)) {
        if (strncmp(n, name, len) == 0 && n[len] == '.' && shard_name_is_valid(n + len + 1) && tls_peer_is(tls, n)) {
            return true;
        }
    }
    return false;
}

static bool is_for(const struct link_handshake *g, const struct tls *tls, uint64_t id, const char *host)
{
    char name[32];

    (void)snprintf(name, sizeof name, "node-%" PRIu64, id);
    return tls_peer_is(tls, name) || (host[0] != '\0' && tls_peer_is(tls, host)) ||
           (g->is_in_further_shard && is_for_node_of_shard(tls, name));
}

/* True if the certificate names any unused id. A spare's certificate is issued before its id is known, and such a
 * certificate would admit its owner under that unused id anyway. */
static bool is_for_unused_id(const struct link_handshake *g, const struct replica_info *info, const struct tls *tls)
{
    static const char prefix[] = "node-";
    char names[1024], *rest = NULL;

    tls_peer_names(tls, names, sizeof names);
    for (const char *n = strtok_r(names, ", ", &rest); n != NULL; n = strtok_r(NULL, ", ", &rest)) {
        const uint64_t id = text_starts_with(n, prefix) ? strtoull(n + strlen(prefix), NULL, 10) : 0;
        if (id != 0 && id >= info->next_id && is_for(g, tls, id, "")) {
            return true;
        }
    }
    return false;
}

/* Check the certificate of a node that is not a member yet. The host in its hello proves nothing, since clients have
 * certificates, too. A certificate that names a member is accepted, because nodes may share one. Only if this node is
 * empty and has no member lines, and so has nothing to lose, does it trust the host in the hello. */
static bool may_join(const struct link_handshake *g, const struct replica_info *info, const struct hello *hello,
                     const struct tls *tls)
{
    char host[HELLO_HOST_BYTES];
    /* Spares get the next free ids. */
    const bool may_be_spare = hello->id >= info->next_id && hello->id - info->next_id < REPLICA_SERVERS_MAX;
    const bool knows_nobody = g->config->n_members == 0 && replica_is_empty(group_replica(g->group));

    for (unsigned i = 0; i < info->n_servers; i++) {
        const uint64_t id = info->servers[i].id;
        if (find_host(g, info, id, host) && is_for(g, tls, id, host)) {
            return true;
        }
    }
    return is_for(g, tls, hello->id, knows_nobody ? hello->host : "") ||
           (may_be_spare && is_for_unused_id(g, info, tls));
}

const char *handshake_check_certificate(struct link_handshake *g, const void *bytes, size_t len, const struct tls *tls)
{
    char host[HELLO_HOST_BYTES], names[64];
    struct replica_info info;
    struct hello hello;
    const char *malformed = hello_decode(bytes, len, &hello);

    if (malformed != NULL) {
        return malformed;
    }
    replica_info(group_replica(g->group), &info);
    const bool known = find_host(g, &info, hello.id, host);
    if (!known && hello.id >= info.next_id && removed_certs_refuse(g->first, g->config, tls)) {
        return REMOVED_CERTS_REFUSAL;
    }
    if (known ? is_for(g, tls, hello.id, host) : may_join(g, &info, &hello, tls)) {
        return NULL;
    }
    tls_peer_names(tls, names, sizeof names);
    (void)snprintf(g->why, sizeof g->why, "its certificate is for %s, and not for node-%" PRIu64 "%s%.48s",
                   names[0] != '\0' ? names : "no host", hello.id, host[0] != '\0' ? " or " : "", host);
    return g->why;
}

/* --- Hellos ------------------------------------------------------------------------------------------------------- */

const char *handshake_check_hello(struct link_handshake *g, uint64_t expected_id, const void *bytes, size_t len,
                                  struct hello *hello)
{
    const struct hello own = handshake_own_hello(g, 0);
    const uint32_t level = replica_feature_level(group_replica(g->group));
    const char *malformed = hello_decode(bytes, len, hello);

    if (malformed != NULL) {
        return malformed;
    }
    if (!hello_fits(&own, hello, expected_id, g->why)) {
        return g->why;
    }
    if (history_ids_differ(own.history, hello->history)) {
        return refuse_other_history_id(g, hello);
    }
    if (!handshake_is_member(g, hello->id) && !may_be_member(g, hello->id)) {
        return refuse_stranger(g);
    }
    if (hello->feature_level < level) {
        (void)snprintf(g->why, sizeof g->why,
                       "it understands feature level %u, and the cluster runs at %u: run a newer version on it",
                       hello->feature_level, level);
        return g->why;
    }
    return joining_node_refuses(g->first, hello) ? JOINING_NODE_REFUSAL : check_disk(g, hello, expected_id != 0);
}
