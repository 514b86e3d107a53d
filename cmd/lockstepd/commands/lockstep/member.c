/* LOCKSTEP MEMBER, UPGRADE and JOIN: changes who belongs to the cluster, and tells new nodes what they need to know.
 * Only the leader makes changes; other nodes name it. docs/guides/replace.md. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/join/offers.h"
#include "cmd/lockstepd/commands/lockstep/admit.h"
#include "cmd/lockstepd/commands/lockstep/change.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/groups/membership.h"
#include "cmd/lockstepd/node/inherited/lines.h"
#include "cmd/lockstepd/node/join/join.h"
#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/members/replacement.h"
#include "store/merge.h"

static bool id_argument(struct call *call, unsigned at, uint64_t *id)
{
    int64_t number;

    if (!arg_integer(call->argv[at], &number) || number <= 0) {
        call_error(call, "ERR a node id is a whole number above 0");
        return false;
    }
    *id = (uint64_t)number;
    return true;
}

/* True if the member at `address` is already replacing node `id`, so that this REPLACE is a retry. */
static bool is_successor(struct call *call, uint64_t id, const char *address)
{
    struct replacement_status status;

    replacement_status(group_replica(call->group), &status);
    return arg_is(call->argv[2], "replace") && status.last.stage == REPLACEMENT_RUNNING && status.last.old_id == id &&
           strcmp(status.last.address, address) == 0;
}

/* True if no other member has this address; otherwise replies with an error. Two members at one address would take each
 * other's links. Only the leader checks this, since it alone knows all members. */
static bool is_free(struct call *call, const struct config_member *wanted)
{
    struct replica_info info;
    struct member members[REPLICA_SERVERS_MAX];
    const unsigned n = members_get_in(call->session->owner->node, call->group, &info, members);

    if (wanted->port == wanted->peer_port) {
        call_error(call, "ERR the port for clients and the one for nodes must differ");
        return false;
    }
    for (unsigned i = 0; i < n && info.role == REPLICA_LEADER; i++) {
        struct config_member other = {.port = members[i].port, .peer_port = members[i].peer_port};
        (void)snprintf(other.host, sizeof other.host, "%.*s", (int)sizeof other.host - 1, members[i].host);
        if (members[i].id != wanted->id && !is_successor(call, wanted->id, info.servers[i].address) &&
            config_members_clash(&other, wanted)) {
            call_error(call, "ERR the address is in use by node %" PRIu64 ": %s:%u:%u", members[i].id, other.host,
                       other.port, other.peer_port);
            return false;
        }
    }
    return true;
}

/* Sets the region of node `id` to the argument after its address, or else its current region. */
static bool region_argument(struct call *call, uint64_t id, struct config_member *member)
{
    const bool has_regions = group_name(call->session->owner->first_group)[0] != '\0';
    struct replica_info info;

    if (call->argc == 6 && (!has_regions || !arg_text(call->argv[5], member->region, sizeof member->region) ||
                            !config_is_region(member->region))) {
        call_error(call, has_regions ? "ERR the name of a region is 1 to 16 lower-case letters, digits and '-'"
                                     : "ERR this cluster has no regions: first run `lockstep region name`");
        return false;
    }
    replica_info(group_replica(call->session->owner->first_group), &info);
    for (unsigned i = 0; i < info.n_servers && call->argc == 5; i++) {
        if (info.servers[i].id == id) {
            (void)snprintf(member->region, sizeof member->region, "%s", region_of(info.servers[i].address));
        }
    }
    if (has_regions && member->region[0] == '\0') {
        call_error(call, "ERR name the node's region after its address: LOCKSTEP STATUS shows the regions");
        return false;
    }
    return true;
}

/* A spare can't be asked for its peer port, but has named it in its offer. */
static void take_port_of_spare(struct call *call, struct config_member *member)
{
    struct replacement_status status;
    struct refused_spare refused[REPLACEMENT_SPARES_MAX];
    struct config_member spare = {0};

    for (unsigned i = offers_refused(call->session->owner->services->gate, refused); i-- > 0;) {
        if (refused[i].node.port == member->port && strcmp(refused[i].node.host, member->host) == 0) {
            member->peer_port = refused[i].node.peer_port;
        }
    }
    replacement_status(group_replica(call->session->owner->first_group), &status);
    for (unsigned i = 0; i <= status.n_spares; i++) {
        const char *chosen = status.last.stage == REPLACEMENT_RUNNING ? status.last.address : "";
        if (address_parse(i < status.n_spares ? status.spares[i] : chosen, &spare) && spare.port == member->port &&
            strcmp(spare.host, member->host) == 0) {
            member->peer_port = spare.peer_port;
        }
    }
}

/* Parses the "HOST:PORT[:PEERPORT]" and region of node `id` into the form that the configuration stores. */
static bool address_argument(struct call *call, unsigned at, uint64_t id, char address[REPLICA_ADDRESS_MAX + 1])
{
    char text[200], line[220], error[CONFIG_ERROR_MAX];
    struct config_member m;

    if (!arg_text(call->argv[at], text, sizeof text)) {
        call_error(call, "ERR the address is too long");
        return false;
    }
    (void)snprintf(line, sizeof line, "1 %s", text);
    if (strchr(text, ' ') != NULL || !config_parse_member(line, &m, error)) {
        call_error(call, "ERR '%.100s' is not HOST:PORT[:PEERPORT]", text);
        return false;
    }
    if (!region_argument(call, id, &m)) {
        return false;
    }
    if (strtoul(strrchr(text, ':') + 1, NULL, 10) == m.port) { /* no PEERPORT follows */
        take_port_of_spare(call, &m);
    }
    address_format(&m, address);
    m.id = id;
    return is_free(call, &m);
}

static void list(struct call *call)
{
    struct replica_info info;
    struct member members[REPLICA_SERVERS_MAX];
    const unsigned n = members_get_in(call->session->owner->node, call->group, &info, members);

    resp_write_array(call->out, n);
    for (unsigned i = 0; i < n; i++) {
        const struct member *m = &members[i];
        char line[400];
        (void)snprintf(line, sizeof line, "%" PRIu64 " %s:%u:%u %s%s%s%s", m->id, m->host, m->port, m->peer_port,
                       m->voter ? "voter" : "learner", m->leader ? " leader" : "",
                       info.configuration_committed ? "" : " pending",
                       confirm_has_failed(call, call->group) ? " unconfirmed" : "");
        call_bulk_text(call, line);
    }
}

/* Returns a group that would be lost with its only voter `id`, or NULL if there is none or there are no regions. */
static struct group *group_of_only_voter(struct node *node, const struct replica_info *first, uint64_t id)
{
    for (unsigned i = 0; i < node_groups(node) && group_name(node_first_group(node))[0] != '\0'; i++) {
        struct replica_info info;
        replica_info(group_replica(node_group(node, i)), &info);
        if (membership_needs(first, &info, id)) {
            return node_group(node, i);
        }
    }
    return NULL;
}

/* Refuses what the replica would refuse too, but with details that only this layer knows. Returns true if it has
 * replied. */
static bool refused_early(struct call *call, enum replica_change_kind kind, uint64_t id)
{
    struct node *node = call->session->owner->node;
    struct replica_info info;
    struct member m;

    replica_info(group_replica(call->group), &info);
    if (info.role != REPLICA_LEADER) {
        return false;
    }
    const struct group *lost =
        kind == REPLICA_REMOVE && call->group == node_first_group(node) ? group_of_only_voter(node, &info, id) : NULL;
    if (lost != NULL && store_is_merge_group(group_name(lost))) {
        call_error(call,
                   "ERR it is the only voter of the merge group %s: first add another node in its region, or remove "
                   "the whole region with `lockstep region remove`",
                   group_name(lost));
        return true;
    }
    if (lost != NULL) {
        call_error(call,
                   "ERR it is the only voter of the group %s: first give this group another home, with "
                   "`lockstep region move %s REGION`",
                   group_name(lost), group_name(lost));
        return true;
    }
    if ((kind == REPLICA_PROMOTE || kind == REPLICA_DEMOTE) && info.placement.home[0] != '\0') {
        call_error(call,
                   "ERR the votes of the group %s follow its home: `lockstep region move`, or `lockstep group set`",
                   group_name(call->group));
        return true;
    }
    const bool is_member = member_find_in(node, call->group, id, &m);
    if (kind == REPLICA_ADD_LEARNER && !is_member && id < info.next_id) {
        call_error(call, "ERR the id, or a larger one, is or was in use, and an id is never used again: give %" PRIu64,
                   info.next_id);
        return true;
    }
    if (kind == REPLICA_PROMOTE && is_member && !m.voter && !m.connected) {
        call_error(
            call,
            "ERR it is not connected: the leader can't reach its port for nodes, %s:%u. Does it run, and is that "
            "the address? If not: MEMBER ADDRESS",
            m.host, m.peer_port);
        return true;
    }
    return false;
}

/* REPLACE id [address]. The leader takes all further steps by itself; LOCKSTEP STATUS shows them. */
static void replace(struct call *call)
{
    char address[REPLICA_ADDRESS_MAX + 1] = "";
    struct member old;
    uint64_t id;

    if (call->group != call->session->owner->first_group) {
        call_error(call, "ERR a node is replaced in all groups: leave out GROUP");
        return;
    }
    if (!id_argument(call, 3, &id)) {
        return;
    }
    const bool has_address = call->argc == 5 && member_find(call->session->owner->node, id, &old);
    if (!has_address || address_argument(call, 4, id, address)) {
        admit_member_change(call, MEMBER_REPLACE, id, address);
    }
}

/* Changes the members of the first group, which alone admits and removes nodes. The other groups follow it. */
static void change(struct call *call, enum replica_change_kind kind, uint64_t id, const char *address)
{
    const char *why = "";

    if (call->group == call->session->owner->first_group && (kind == REPLICA_ADD_LEARNER || kind == REPLICA_REMOVE)) {
        admit_member_change(call, kind == REPLICA_REMOVE ? MEMBER_REMOVE : MEMBER_ADD, id, address);
        return;
    }
    const enum replica_status status = replica_change(group_replica(call->group), kind, id, address, &why);
    reply_change(call, call->group, status, why);
}

/* Runs the actions that change no member. Returns false if the call is not one of them. */
static bool run_other(struct call *call)
{
    uint64_t id;

    if (arg_is(call->argv[2], "list") && call->argc == 3) {
        list(call);
    } else if (arg_is(call->argv[2], "token") && call->argc == 5) {
        admit_token(call);
    } else if (arg_is(call->argv[2], "revoke-tokens") && call->argc == 3) {
        admit_revoke_tokens(call);
    } else if (!arg_is(call->argv[2], "allow") || call->argc != 4) {
        return false;
    } else if (id_argument(call, 3, &id)) {
        admit_allow(call, id);
    }
    return true;
}

void run_lockstep_member(struct call *call)
{
    static const struct {
        const char *word;
        enum replica_change_kind kind;
        unsigned argc;
    } changes[] = {
        {"add", REPLICA_ADD_LEARNER, 5}, {"promote", REPLICA_PROMOTE, 4},   {"demote", REPLICA_DEMOTE, 4},
        {"remove", REPLICA_REMOVE, 4},   {"address", REPLICA_READDRESS, 5},
    };
    char address[REPLICA_ADDRESS_MAX + 1] = "";
    uint64_t id;

    if (run_other(call)) {
        return;
    }
    if (arg_is(call->argv[2], "replace") && (call->argc == 4 || call->argc == 5)) {
        replace(call);
        return;
    }
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        const unsigned argc = changes[i].argc;
        if (!arg_is(call->argv[2], changes[i].word) ||
            (call->argc != argc && (argc != 5 || call->argc != 6))) { /* a region may follow an address */
            continue;
        }
        if (!id_argument(call, 3, &id) || (argc == 5 && !address_argument(call, 4, id, address))) {
            return;
        }
        if (!refused_early(call, changes[i].kind, id)) {
            change(call, changes[i].kind, id, address);
        }
        return;
    }
    call_error(
        call, "ERR LOCKSTEP MEMBER ADD id host:port[:peerport] [region] | PROMOTE id | DEMOTE id | REMOVE id | ADDRESS "
              "id host:port[:peerport] [region] | REPLACE id [host:port[:peerport]] | LIST | ALLOW id | "
              "TOKEN public-key seconds | REVOKE-TOKENS");
}

/* LOCKSTEP UPGRADE [level]: raises the feature level. It is in force when no change is pending any more. */
void run_lockstep_upgrade(struct call *call)
{
    struct replica *replica = group_replica(call->group);
    char why[REPLICA_WHY_MAX] = "";
    int64_t level = 0;

    if (call->argc > 3) {
        reply_wrong_arity(call->out, "lockstep|upgrade");
        return;
    }
    if (call->argc == 3 && (!arg_integer(call->argv[2], &level) || level <= 0 || level > UINT32_MAX)) {
        call_error(call, "ERR a feature level is a whole number above 0");
        return;
    }
    const enum replica_status status = replica_upgrade(replica, (uint32_t)level, why);
    reply_change(call, call->group, status, why);
}

/* Replies with the settings for a joining node. Anybody may ask, so a password is replaced by a hash that nothing
 * matches, and a user's name is left out. The new node finds both in its log. */
static void reply_settings(struct call *call, bool has_ports)
{
    char text[LINES_BYTES] = "", value[LINES_VALUE_BYTES];
    bool gives_port = false;

    for (const struct config_option *option = NULL; (option = lines_next_option(option)) != NULL;) {
        lines_stored_value(group_store(call->session->owner->first_group), option, value);
        if (value[0] == '\0' || (!has_ports && option->change == CONFIG_INHERITED_PORT) ||
            option->offset == offsetof(struct config, memcached_user)) {
            continue;
        }
        if (option->type == CONFIG_PASSWORD) {
            memset(value + 1, '0', strlen(value + 1));
        }
        lines_add(text, LINES_INHERITED, option->name, value);
        gives_port = gives_port || option->change == CONFIG_INHERITED_PORT;
    }
    if (gives_port) {
        struct replica_info info;
        replica_info(group_replica(call->session->owner->first_group), &info);
        lines_add_members(text, &info, 0);
    }
    resp_write_bulk(call->out, text, strlen(text));
}

static void reply_groups(struct call *call)
{
    struct sessions *owner = call->session->owner;
    struct config_group groups[CONFIG_GROUPS_MAX];
    const unsigned n = node_groups(owner->node);
    char text[JOIN_TEXT_MAX];

    for (unsigned i = 0; i < n; i++) {
        struct group *group = node_group(owner->node, i);
        (void)snprintf(groups[i].name, sizeof groups[i].name, "%s", group_name(group));
        memcpy(groups[i].uuid, group_uuid(group), sizeof groups[i].uuid);
    }
    size_t len = join_format(owner->config, groups, n, text);

    len += (size_t)snprintf(text + len, sizeof text - len, "peer-port %u\n", owner->config->peer_port);
    resp_write_bulk(call->out, text, len);
}

void run_lockstep_join(struct call *call)
{
    if (call->argc == 2) {
        reply_groups(call);
    } else if (call->argc == 3 && (arg_is(call->argv[2], "node") || arg_is(call->argv[2], "shard"))) {
        reply_settings(call, arg_is(call->argv[2], "node"));
    } else {
        call_syntax_error(call);
    }
}
