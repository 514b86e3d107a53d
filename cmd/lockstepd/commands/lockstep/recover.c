/* LOCKSTEP RECOVER: the steps of `lockstep region recover` (node/groups/lost/successors.h), `lockstep group add`,
 * `lockstep group repair` and `lockstep restart`. A job (cmd/topology/) sends them in order, and each one again until
 * all nodes show its effect in LOCKSTEP STATUS. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/files/merge_uuid.h"
#include "cmd/lockstepd/commands/lockstep/change.h"
#include "cmd/lockstepd/commands/lockstep/groups.h"
#include "cmd/lockstepd/control/jobs/program.h"
#include "cmd/lockstepd/control/jobs/runner.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/control/regions/renewal.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/control/regions/endings.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/outside.h"
#include "cmd/lockstepd/util/uuid.h"
#include "cmd/files/shard_uuid.h"
#include "store/merge_slots.h"
#include "store/slots.h"

#define EXEC_POLL_MS 10u
#define OTHER_RESTART "OK nothing to do yet: another restart is under way"

static bool is_merge_uuid(struct node *node, const uint8_t uuid[16])
{
    bool is = false;

    for (unsigned i = 0; i < node_groups(node) && !is; i++) {
        struct group *group = node_group(node, i);
        is = group_merges(group) && memcmp(group_uuid(group), uuid, MERGE_UUID_SHARED) == 0;
    }
    return is;
}

/* True if `new` may succeed `old`. Only a merge group may end, with its own tombstone; its successor must keep the hash
 * seed. */
static bool may_follow(struct node *node, const uint8_t old[16], const uint8_t new[16])
{
    if (merge_uuid_is_tombstone(new)) {
        return is_merge_uuid(node, old) && store_merge_origin_of(old) == store_merge_origin_of(new);
    }
    return !is_merge_uuid(node, old) || memcmp(old, new, MERGE_UUID_SHARED) == 0;
}

/* The same as ending_origin_fits, for the successor of any group. */
static bool successor_origin_fits(struct node *node, const uint8_t old[16], const uint8_t new[16])
{
    const char *name = "";

    for (unsigned i = 0; i < node_groups(node); i++) {
        name = memcmp(group_uuid(node_group(node, i)), old, 16) == 0 ? group_name(node_group(node, i)) : name;
    }
    return !is_merge_uuid(node, new) || ending_origin_fits(node, name, new);
}

/* Refuses to close the group with this uuid if it has a leader. Returns true if it has replied. A merge group whose
 * region has no nodes left may be closed: no client can write to it. */
static bool is_alive(struct call *call, const uint8_t uuid[16])
{
    struct node *node = call->session->owner->node;

    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        const uint64_t leader = replica_leader(group_replica(group));
        if (memcmp(group_uuid(group), uuid, 16) == 0 && leader != 0 && !group_is_retired(group) &&
            (!group_merges(group) || merge_group_has_region(node, group))) {
            call_error(call, "ERR the group %s is not lost: node %" PRIu64 " leads it", group_name(group), leader);
            return true;
        }
    }
    return false;
}

static void record(struct call *call, enum successor_stage step, const char *uuid, const char *value)
{
    if (!replica_is_leader(group_replica(call->group))) {
        reply_change(call, call->group, REPLICA_NOT_LEADER, "");
    } else if (!successor_record(call->session->owner->node, call->group, step, uuid, value)) {
        call_error(call, ERROR_NO_MEMORY);
    } else {
        call_ok(call);
    }
}

/* CLOSE old-uuid new-uuid home. REPLACE is the same for a merge group that may have a leader: it needs the origin
 * of its successor in another shard. */
static void run_close(struct call *call, const char *uuid)
{
    char successor[UUID_TEXT_BYTES], home[CONFIG_REGION_MAX + 1], value[UUID_TEXT_BYTES + CONFIG_REGION_MAX + 1];
    const bool is_sharded = call->session->owner->is_sharded || store_is_sharded(group_store(call->group));
    uint8_t old[16], new[16];

    if (!uuid_parse(uuid, old) || !arg_text(call->argv[4], successor, sizeof successor) ||
        !uuid_parse(successor, new) || !arg_text(call->argv[5], home, sizeof home) || !config_is_region(home)) {
        call_error(call, "ERR LOCKSTEP RECOVER CLOSE old-uuid new-uuid home");
        return;
    }
    (void)snprintf(value, sizeof value, "%s %s", successor, home);
    /* A cycle of successors would make nodes replace their replicas forever. */
    if (successor_comes_after(call->session->owner->node, new, old)) {
        call_error(call, ERROR_NOT_NEWER, successor);
    } else if (is_sharded && !merge_uuid_is_tombstone(new) &&
               memcmp(old, new, SHARD_CLUSTER_BYTES + sizeof(uint32_t)) != 0) {
        call_error(call, "ERR with several shards the new uuid must begin with the same 12 bytes as the old one: use "
                         "the command line of this version");
    } else if (!may_follow(call->session->owner->node, old, new)) {
        call_error(call, "ERR the new uuid of a merge group must begin with the same 12 bytes as the old one, and only "
                         "a merge group can end: use the command line of this version");
    } else if (!successor_origin_fits(call->session->owner->node, old, new)) {
        call_error(call, ERROR_MERGE_ORIGINS);
    } else if (arg_is(call->argv[2], "replace") &&
               (!is_merge_uuid(call->session->owner->node, old) || merge_uuid_is_tombstone(new))) {
        call_error(call, "ERR only a merge group can be replaced while it runs, and only by another one");
    } else if (arg_is(call->argv[2], "replace") || !is_alive(call, old)) {
        record(call, SUCCESSOR_CLOSE, uuid, value);
    }
}

/* SOURCE new-uuid node: chooses the node from whose copy the new group begins. */
static void run_source(struct call *call, const char *uuid)
{
    char value[24];
    int64_t id;

    if (!arg_integer(call->argv[4], &id) || id <= 0) {
        call_error(call, "ERR a node id is a whole number above 0");
        return;
    }
    (void)snprintf(value, sizeof value, "%" PRId64, id);
    record(call, SUCCESSOR_SOURCE, uuid, value);
}

static void record_addition(struct call *call, const struct addition *a)
{
    const char *refusal = shards_allow_group(call->session->owner->shards, a->name);
    uint64_t id = 0;

    if (refusal != NULL) {
        call_error(call, "%s", refusal);
        return;
    }
    switch (addition_record(call->session->owner->node, a, &id)) {
    case ADDITION_OK:
        call_ok(call);
        break;
    case ADDITION_FAILED:
        call_error(call, ERROR_NO_MEMORY);
        break;
    case ADDITION_UNCLEAR:
        call_error(call, ERROR_CHANGE_LATER, "this node does not know yet whether the group has keys");
        break;
    case ADDITION_KEPT:
        call_error(call,
                   "ERR %s may have keys, and only on node %" PRIu64 ", which does not answer: start it. If it is lost "
                   "for good, so are these keys. Then add --without %" PRIu64,
                   a->name, id, id);
        break;
    case ADDITION_MAY_RUN:
        call_error(call,
                   "ERR %s may still run on node %" PRIu64 ", which does not answer: start it. If it is lost for good, "
                   "first run `lockstep member remove %" PRIu64 "`",
                   a->name, id, id);
        break;
    }
}

/* Adapts a new group's uuid to a sharded cluster. Groups of one name have the same hash seed in all shards, which is
 * the first half of their uuids. So a new group takes the cluster's seed, unless it is a merge group. Returns NULL, or
 * an error. */
static const char *fit_to_shards(const struct sessions *owner, struct addition *a)
{
    const uint8_t *shard = shards_uuid(owner->shards);

    if (owner->is_outside) {
        return outside_error(owner);
    }
    if (shards_get(owner->shards, 0) == NULL) {
        return NULL;
    }
    if (replica_feature_level(group_replica(owner->first_group)) < LEVEL_SHARDED_GROUPS) {
        return "ERR with several shards, new groups need feature level 9: upgrade all nodes, then run lockstep upgrade";
    }
    if (!store_is_merge_group(a->name)) {
        memcpy(a->uuid, shard, SHARD_CLUSTER_BYTES + (shard_uuid_is_further(shard) ? sizeof(uint32_t) : 0));
    }
    return NULL;
}

/* ADD name new-uuid home node [lost-node]: adds a group, which begins on `node`. If the group had begun on `lost-node`,
 * which is lost for good, keys may have been lost with that node. */
static void run_add(struct call *call)
{
    struct node *node = call->session->owner->node;
    struct addition a = {.source = 0};
    char uuid[UUID_TEXT_BYTES];
    int64_t id, lost = 0;

    if (!arg_text(call->argv[3], a.name, sizeof a.name) || !region_group_name_is_valid(a.name) ||
        !arg_text(call->argv[4], uuid, sizeof uuid) || !uuid_parse(uuid, a.uuid) ||
        !arg_text(call->argv[5], a.home, sizeof a.home) || !config_is_region(a.home) ||
        !arg_integer(call->argv[6], &id) || id <= 0 || (call->argc > 7 && !arg_integer(call->argv[7], &lost))) {
        call_error(call, "ERR the name of a group is 1 to 16 lower-case letters, digits and '-'");
        return;
    }
    a.source = (uint64_t)id;
    a.given_up = (uint64_t)lost;
    const bool merges = store_is_merge_group(a.name);
    if (merges) {
        addition_share_seed(node, shards_get(call->session->owner->shards, 0) != NULL, a.uuid);
        addition_avoid_used_origin(node, &a);
    }
    const char *refusal = fit_to_shards(call->session->owner, &a);
    const struct member_groups_max most = node_groups_max(node);
    if (refusal != NULL) {
        call_error(call, "%s", refusal);
    } else if (merges && !region_has_merge_group(a.home, a.name)) {
        call_error(call, "ERR a merge group is named after its home region: `lockstep prefix merge` adds it");
    } else if (merges && replica_feature_level(group_replica(node_first_group(node))) < LEVEL_MERGE) {
        call_error(call, ERROR_MERGE_LEVEL);
    } else if (merges && !ending_origin_fits(node, a.name, a.uuid)) {
        call_error(call, ERROR_MERGE_ORIGINS);
    } else if (!addition_fits(node, a.name)) {
        call_error(call, "ERR a cluster has at most %u groups", CONFIG_GROUPS_MAX);
    } else if (!replica_is_leader(group_replica(node_first_group(node)))) {
        reply_change(call, node_first_group(node), REPLICA_NOT_LEADER, "");
    } else if (most.id != 0 && addition_is_new(node, a.name) && additions_count_groups(node) >= most.n) {
        call_error(call, ERROR_GROUPS_ULIMIT, (unsigned long long)most.id);
    } else if (addition_is_first(node, a.name)) {
        call_error(call, "ERR the cluster began with the group %s, which can't be added again", a.name);
    } else {
        record_addition(call, &a);
    }
}

/* MERGED name: replies whether the group has merged all of this node's copy of the merge group `name`. */
static void run_merged(struct call *call)
{
    struct group *from = groups_find(call, call->argv[3]);

    if (from != NULL) {
        const bool is_aligned = store_merge_same_slots(group_store(from), group_store(call->group));
        call_status(call, ending_is_merged(from, call->group) ? "OK" : is_aligned ? "OK not yet" : "OK other slots");
    }
}

static void begin_restart(struct call *call, bool uses_installed)
{
    struct sessions *owner = call->session->owner;

    call_status(call, "OK this node restarts");
    permit_restart(&owner->services->control->permit, owner, uses_installed);
}

static bool is_restarting(const struct sessions *owner)
{
    return owner->restarts || permit_restarts(&owner->services->control->permit);
}

/* Replies with the reason, and returns true, if this node may not begin a restart now. */
static bool defers_restart(struct call *call)
{
    const struct sessions *owner = call->session->owner;

    if (is_restarting(owner)) {
        call_status(call, "OK nothing to do yet: this node restarts already");
    } else if (hold_defers_restart(&owner->services->control->jobs->hold, uv_now(owner->loop))) {
        call_status(call, "OK nothing to do yet: `lockstep status --may-stop` has just let another node stop");
    } else {
        return false;
    }
    return true;
}

/* RENEW: this node restarts if it can replace a copy. */
static void run_renew(struct call *call)
{
    struct sessions *owner = call->session->owner;
    const char *waits;

    if (defers_restart(call)) {
        return;
    }
    switch (renewal_begin(owner->node, &waits)) {
    case RENEWAL_NOTHING:
        call_status(call, "OK nothing to do%s%s", waits != NULL ? " yet: " : "", waits != NULL ? waits : "");
        return;
    case RENEWAL_RESTART:
        begin_restart(call, false);
        return;
    case RENEWAL_IO:
        call_error(call, "ERR can't write to the data directory: %s", strerror(errno));
    }
}

/* COPY number: this node restarts with an empty copy of the group. */
static void run_copy(struct call *call)
{
    struct sessions *owner = call->session->owner;
    int64_t copy;

    if (!arg_integer(call->argv[3], &copy) || copy <= replica_copy(group_replica(call->group)) || copy > UINT32_MAX) {
        call_error(call, "ERR the number of a new copy is above that of the old one");
    } else if (!group_is_silent(call->group)) {
        call_error(call,
                   "ERR this node still uses its copy of the group, or did so a moment ago: first LOCKSTEP RECOVER "
                   "RETIRE");
    } else if (defers_restart(call)) {
        return;
    } else if (!renewal_begin_copy(owner->node, node_number_of(owner->node, call->group), (unsigned)copy)) {
        call_error(call, "ERR can't write to the data directory: %s", strerror(errno));
    } else {
        begin_restart(call, false);
    }
}

static bool has_vote(struct replica *replica, uint64_t id)
{
    struct replica_info info;

    replica_info(replica, &info);
    const struct replica_server *server = replica_info_find(&info, id);
    return server != NULL && server->voter;
}

/* DEMOTE node: demotes a voter that is to get a new copy. It is not promoted again for a moment, by when it has stopped
 * using its old copy. Also replies OK if the node is not a voter. */
static void run_demote(struct call *call)
{
    struct replica *replica = group_replica(call->group);
    const char *why = "";
    int64_t id;

    if (!arg_integer(call->argv[3], &id) || id <= 0) {
        call_error(call, "ERR a node id is a whole number above 0");
        return;
    }
    if (!replica_is_leader(replica)) {
        reply_change(call, call->group, REPLICA_NOT_LEADER, "");
        return;
    }
    replica_withhold_vote(replica, (uint64_t)id);
    const enum replica_status status =
        has_vote(replica, (uint64_t)id) ? replica_change(replica, REPLICA_DEMOTE, (uint64_t)id, "", &why) : REPLICA_OK;
    reply_change(call, call->group, status, why);
}

/* RESTART: restarts this node if it is the group's only voter. That starts the new term for which a new replica on
 * another node waits. */
static void run_restart(struct call *call)
{
    struct replica_info info;
    unsigned voters = 0;

    replica_info(group_replica(call->group), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        voters += info.servers[i].voter;
    }
    if (info.role != REPLICA_LEADER || voters != 1) {
        call_error(call, "ERR this node is not the only voter of the group: LOCKSTEP TRANSFER will do");
    } else if (!defers_restart(call)) {
        begin_restart(call, false);
    }
}

/* CLAIM token process: from now on, EXEC is refused with any other token (docs/internals/JOBS.md, section Restarts). A
 * claim does not interrupt a check of the program, or two runners could defeat each other's EXEC for good. */
static void run_claim(struct call *call, const char *token)
{
    const struct sessions *owner = call->session->owner;
    struct job_runner *jobs = owner->services->control->jobs;
    struct node_stats stats;
    int64_t process;

    node_stats(owner->node, &stats);
    if (!arg_integer(call->argv[4], &process)) {
        call_error(call, "ERR a process is the number of that name in LOCKSTEP STATUS");
    } else if (is_restarting(owner) || (uint64_t)process != node_process(&stats) || program_check_result() == NULL) {
        call_status(call, OTHER_RESTART);
    } else {
        (void)snprintf(jobs->claim, sizeof jobs->claim, "%s", token);
        call_ok(call);
    }
}

struct exec {
    struct wait wait;
    bool is_dry;
    char token[UUID_TEXT_BYTES]; /* "": the restart does not depend on a claim */
};

/* Replies with the reason, and returns true, if this node may not restart for `token` now. */
static bool defers_exec(struct call *call, const char *token)
{
    if (defers_restart(call)) {
        return true;
    }
    const bool is_outdated =
        token[0] != '\0' && strcmp(token, call->session->owner->services->control->jobs->claim) != 0;
    if (is_outdated) {
        call_status(call, OTHER_RESTART);
    }
    return is_outdated;
}

/* The program's output goes only to the log: the reply may end up in a warning, which needs no password. */
static void exec_poll_cb(struct wait *wait)
{
    const struct exec *exec = (struct exec *)wait;
    const struct program_check *check = program_check_result();

    if (check == NULL && !wait->late) {
        wait_park_for(wait, EXEC_POLL_MS, false);
        return;
    }
    struct call call = wait_call(wait);
    struct sessions *owner = call.session->owner;
    const char *problem = check != NULL ? check->problem : "hangs";
    if (problem[0] != '\0') {
        node_log(owner->node, 1, "the installed program %s: %s", problem, check != NULL ? check->output : "");
        call_error(&call,
                   "ERR the installed program %s. Mend the installation or the configuration: the node's log has the "
                   "program's output",
                   problem);
    } else if (exec->is_dry) {
        call_ok(&call);
    } else if (!defers_exec(&call, exec->token)) {
        node_log(owner->node, 2, "restarting into the installed program");
        begin_restart(&call, true);
    }
    wait_end(wait);
}

static uint32_t highest_level(struct node *node)
{
    uint32_t highest = 0;

    for (unsigned i = 0; i < node_groups(node); i++) {
        const uint32_t level = replica_feature_level(group_replica(node_group(node, i)));
        highest = level > highest ? level : highest;
    }
    return highest;
}

/* EXEC [DRYRUN|token]: this node restarts into the installed program, if that accepts the configuration. */
static void run_exec(struct call *call, const char *token, bool is_dry)
{
    struct exec *exec = !is_dry && defers_exec(call, token) ? NULL : wait_new_for(call, sizeof *exec);

    if (exec != NULL) {
        program_check_begin(highest_level(call->session->owner->node));
        exec->is_dry = is_dry;
        (void)snprintf(exec->token, sizeof exec->token, "%s", token);
        exec->wait.run = exec_poll_cb;
        exec->wait.deadline_ms = uv_now(call->session->owner->loop) + PROGRAM_CHECK_MS;
        session_wait(call->session, &exec->wait);
    }
}

void run_lockstep_recover(struct call *call)
{
    char uuid[UUID_TEXT_BYTES] = "";
    const bool has_uuid = call->argc > 3 && arg_text(call->argv[3], uuid, sizeof uuid) && strlen(uuid) == 32;

    if (arg_is(call->argv[2], "renew") && call->argc == 3) {
        run_renew(call);
    } else if ((arg_is(call->argv[2], "close") || arg_is(call->argv[2], "replace")) && call->argc == 6 && has_uuid) {
        run_close(call, uuid);
    } else if (arg_is(call->argv[2], "source") && call->argc == 5 && has_uuid) {
        run_source(call, uuid);
    } else if (arg_is(call->argv[2], "follow") && call->argc == 4 && has_uuid) {
        record(call, SUCCESSOR_FOLLOW, uuid, "yes");
    } else if (arg_is(call->argv[2], "add") && (call->argc == 7 || call->argc == 8)) {
        run_add(call);
    } else if (arg_is(call->argv[2], "merged") && call->argc == 4) {
        run_merged(call);
    } else if (arg_is(call->argv[2], "retire") && call->argc == 3) {
        group_retire(call->group); /* until this node restarts */
        call_ok(call);
    } else if (arg_is(call->argv[2], "demote") && call->argc == 4) {
        run_demote(call);
    } else if (arg_is(call->argv[2], "restart") && call->argc == 3) {
        run_restart(call);
    } else if (arg_is(call->argv[2], "copy") && call->argc == 4) {
        run_copy(call);
    } else if (arg_is(call->argv[2], "claim") && call->argc == 5 && has_uuid) {
        run_claim(call, uuid);
    } else if (arg_is(call->argv[2], "exec") && (call->argc == 3 || (call->argc == 4 && has_uuid))) {
        run_exec(call, uuid, false);
    } else if (arg_is(call->argv[2], "exec") && call->argc == 4 && arg_is(call->argv[3], "dryrun")) {
        run_exec(call, "", true);
    } else {
        call_error(call, "ERR LOCKSTEP RECOVER CLOSE old-uuid new-uuid home | SOURCE new-uuid node | FOLLOW new-uuid | "
                         "RENEW | MERGED name | RETIRE | DEMOTE node | COPY number | RESTART | ADD name new-uuid home "
                         "node [lost-node] | CLAIM token process | EXEC [DRYRUN|token]");
    }
}
