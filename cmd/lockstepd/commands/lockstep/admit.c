#include "cmd/lockstepd/commands/lockstep/admit.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/join/gate.h"
#include "cmd/lockstepd/join/named_address.h"
#include "cmd/lockstepd/join/tokens.h"
#include "cmd/lockstepd/commands/lockstep/change.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/join/removed_certs.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/cluster_options.h"
#include "cmd/lockstepd/node/place.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"

/* The timeout for storing a command's record. */
#define RECORD_MS 1500u

/* --- Changes of members ------------------------------------------------------------------------------------------- */

struct member_change {
    enum member_action action;
    uint64_t id;
    char address[REPLICA_ADDRESS_MAX + 1];
    enum { CHANGE_PROBES, CHANGE_RECORDS_KEY } stage;
    struct gate_request new_node;
    struct gate_request old_node; /* used if the old node has not recorded its key yet */
    char key[TLS_KEY_ID_BYTES];   /* the old node's key; empty if there is none to remove */
};

struct member_wait {
    struct wait wait; /* must be first */
    struct member_change change;
};

static void reply_replacement(struct call *call, uint64_t id, const char *address)
{
    const struct sessions *owner = call->session->owner;
    struct replica *replica = group_replica(owner->first_group);
    const struct replacement before = *replacement_newest(replica);
    struct refused_spare refused[REPLACEMENT_SPARES_MAX];
    char text[sizeof *refused + 80];
    const char *why = "";
    const enum replica_status status = replacement_begin(replica, id, address[0] != '\0' ? address : NULL, &why);
    const bool is_new = before.stage != REPLACEMENT_RUNNING || before.old_id != id;

    if (status == REPLICA_OK && address[0] != '\0') {
        named_address_record(owner->first_group);
    } else if (status == REPLICA_OK && is_new && owner->services->gate != NULL) {
        offers_report_choice(owner->services->gate, call->session, replacement_newest(replica)->address);
    }
    if (why == replacement_no_spare && offers_refused(owner->services->gate, refused) > 0) {
        (void)snprintf(text, sizeof text, "no spare waits but the one at %s:%u, which is not admitted: %s",
                       refused->node.host, refused->node.port, refused->why);
        why = text;
    }
    reply_change(call, owner->first_group, status, why);
}

static void make_change(struct call *call, enum member_action action, uint64_t id, const char *address)
{
    struct group *first = call->session->owner->first_group;
    const char *why = "";

    if (action == MEMBER_REPLACE) {
        reply_replacement(call, id, address);
        return;
    }
    const enum replica_status status = replica_change(
        group_replica(first), action == MEMBER_ADD ? REPLICA_ADD_LEARNER : REPLICA_REMOVE, id, address, &why);
    reply_change(call, first, status, why);
}

static void remove_key(const struct sessions *owner, struct member_change *c)
{
    const struct shard *shard =
        shards_own(owner->shards) != 0 ? shards_get(owner->shards, shards_own(owner->shards)) : NULL;
    const struct join_probe_result *asked =
        c->old_node.n > 0 ? probes_result(&owner->services->gate->probes, c->old_node.nodes, c->old_node.since_ms)
                          : NULL;
    char name[RECORD_BYTES];

    if (asked != NULL && asked->outcome == JOIN_PROBE_ANSWERED && asked->profile.id == c->id) {
        memcpy(c->key, asked->key, sizeof c->key);
    }
    if (c->key[0] == '\0' || removed_certs_is_in_use(owner->first_group, owner->config, c->key, c->id)) {
        c->key[0] = '\0';
        return;
    }
    (void)snprintf(name, sizeof name, "%" PRIu64 "%s%s", c->id, shard != NULL ? "." : "",
                   shard != NULL ? shard->name : "");
    removed_certs_set(owner->first_group, c->key, c->id, name);
}

static void begin_cb(struct wait *wait)
{
    struct member_change *c = &((struct member_wait *)wait)->change;
    const struct sessions *owner = wait->session->owner;

    wait->deadline_ms = uv_now(owner->loop) + GATE_WAIT_MS;
    gate_begin(owner->services->gate, &c->new_node);
    gate_begin(owner->services->gate, &c->old_node);
}

/* The key is recorded before the node is removed, so that a crash in between can't leave it valid. But a cluster that
 * can't store it in time, as with a full disk, must still be able to remove the node. */
static bool answer_cb(struct wait *wait, bool late)
{
    struct member_change *c = &((struct member_wait *)wait)->change;
    const struct sessions *owner = wait->session->owner;
    struct call call = wait_call(wait);
    char name[RECORD_BYTES];

    if (c->stage == CHANGE_PROBES) {
        if (!late && !(gate_is_ready(owner->services->gate, &c->new_node) &&
                       gate_is_ready(owner->services->gate, &c->old_node))) {
            return false;
        }
        if (!gate_admit(owner->services->gate, &call, &c->new_node)) {
            return true;
        }
        remove_key(owner, c);
        c->stage = CHANGE_RECORDS_KEY;
    }
    if (!late && c->key[0] != '\0' && !removed_certs_find(owner->first_group, c->key, name)) {
        return false;
    }
    if (wait_is_permitted(wait)) {
        make_change(&call, c->action, c->id, c->address);
    } else {
        call_error(&call, ERROR_RULES_CHANGED);
    }
    return true;
}

static void ask_for(struct gate_request *request, uint64_t id, const char *address)
{
    request->kind = APPLICANT_MEMBER;
    request->n = address_parse(address, request->nodes);
    request->nodes->id = id;
}

/* Chooses the nodes to probe: none for a repeated command, or for one that the replica will refuse. */
static void plan(const struct sessions *owner, struct member_change *c)
{
    struct replica *replica = group_replica(owner->first_group);
    const struct replacement *last = replacement_newest(replica);
    const struct replica_server *member = NULL;
    struct replica_info info;

    replica_info(replica, &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        member = info.servers[i].id == c->id ? &info.servers[i] : member;
    }
    if (owner->services->gate == NULL || info.role != REPLICA_LEADER || (member == NULL) != (c->action == MEMBER_ADD) ||
        (c->action == MEMBER_REPLACE && last->stage == REPLACEMENT_RUNNING && last->old_id == c->id)) {
        return;
    }
    ask_for(&c->new_node, c->action == MEMBER_ADD ? c->id : info.next_id, c->address);
    /* The nodes of a pool's host share its certificate. */
    if (member != NULL && certificates_for_nodes(owner->config->certificates) != NULL &&
        place_of(owner->first_group, member).pool_nodes == 0 &&
        !removed_certs_of_node(owner->first_group, c->id, c->key)) {
        ask_for(&c->old_node, c->id, member->address);
    }
}

void admit_member_change(struct call *call, enum member_action action, uint64_t id, const char *address)
{
    struct member_change planned = {.action = action, .id = id};

    (void)snprintf(planned.address, sizeof planned.address, "%s", address);
    plan(call->session->owner, &planned);
    if (planned.new_node.n == 0 && planned.old_node.n == 0 && planned.key[0] == '\0') {
        make_change(call, action, id, address);
        return;
    }
    struct member_wait *w = wait_new_for(call, sizeof *w);
    if (w != NULL) {
        w->change = planned;
        w->wait.begin = begin_cb;
        w->wait.answer = answer_cb;
        session_wait(call->session, &w->wait);
    }
}

/* --- Changes of records ------------------------------------------------------------------------------------------- */

struct record_change {
    struct wait wait; /* must be first */
    bool (*is_stored)(struct group *first, const char *key);
    char key[PROOF_TEXT_BYTES];
};

static bool stored_cb(struct wait *wait, bool late)
{
    const struct record_change *c = (struct record_change *)wait;
    const bool is_stored = c->is_stored(wait->session->owner->first_group, c->key);
    struct call call = wait_call(wait);

    if (is_stored) {
        call_ok(&call);
    } else if (late) {
        call_error(&call, ERROR_CHANGE_LATER, "the change is not stored yet");
    }
    return is_stored || late;
}

static void await_record(struct call *call, bool (*is_stored)(struct group *first, const char *key), const char *key)
{
    struct record_change *c = wait_new_for(call, sizeof *c);

    if (c != NULL) {
        c->is_stored = is_stored;
        (void)snprintf(c->key, sizeof c->key, "%s", key);
        c->wait.answer = stored_cb;
        c->wait.deadline_ms = uv_now(call->session->owner->loop) + RECORD_MS;
        session_wait(call->session, &c->wait);
    }
}

/* True if this node leads and the feature level allows the record. Otherwise replies with an error. */
static bool may_record(struct call *call)
{
    struct group *first = call->session->owner->first_group;

    if (!replica_is_leader(group_replica(first))) {
        reply_change(call, first, REPLICA_NOT_LEADER, "");
        return false;
    }
    if (!cluster_options_are_shared(first)) {
        call_error(call, "ERR the cluster can't store this at its feature level: run `lockstep upgrade`");
        return false;
    }
    return true;
}

static bool is_allowed(struct group *first, const char *key)
{
    char name[RECORD_BYTES];

    return !removed_certs_find(first, key, name);
}

void admit_allow(struct call *call, uint64_t id)
{
    struct group *first = call->session->owner->first_group;
    char key[TLS_KEY_ID_BYTES];

    if (!may_record(call)) {
        return;
    }
    if (!removed_certs_of_node(first, id, key)) {
        call_error(call, "ERR this shard knows no certificate of node %" PRIu64 ": the spare's log names the node", id);
        return;
    }
    if (!is_allowed(first, key)) {
        removed_certs_set(first, key, id, REMOVED_CERTS_ALLOWED);
    }
    await_record(call, is_allowed, key);
}

void admit_token(struct call *call)
{
    struct group *first = call->session->owner->first_group;
    char key[PROOF_TEXT_BYTES];
    uint64_t seconds;

    if (!arg_text(call->argv[3], key, sizeof key) || strspn(key, "0123456789abcdef") != sizeof key - 1 ||
        !arg_digits(call->argv[4], &seconds) || seconds == 0 || seconds > TOKEN_SECONDS_MAX) {
        call_error(call, "ERR a token has a public key of 64 hexadecimal digits, and lasts 1 to %u seconds",
                   TOKEN_SECONDS_MAX);
    } else if (!may_record(call)) {
        return;
    } else if (tokens_has(first, key) || tokens_add(first, key, seconds)) {
        await_record(call, tokens_has, key);
    } else {
        call_error(call, "ERR a shard has at most %u tokens: run `lockstep member revoke-tokens`", TOKENS_MAX);
    }
}

static bool are_revoked(struct group *first, const char *unused)
{
    (void)unused;
    return tokens_are_revoked(first);
}

void admit_revoke_tokens(struct call *call)
{
    if (may_record(call)) {
        tokens_revoke(call->session->owner->first_group);
        await_record(call, are_revoked, "");
    }
}
