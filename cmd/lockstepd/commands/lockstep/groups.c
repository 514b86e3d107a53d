/* LOCKSTEP GROUP, which moves the homes of groups, and names the first one. */
#include "cmd/lockstepd/commands/lockstep/groups.h"

#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/commands/lockstep/change.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/control/regions/naming.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/members/replacement.h"

/* --- Settings ----------------------------------------------------------------------------------------------------- */

bool groups_lack(struct call *call, const struct iovec *name)
{
    struct addition a;

    if (!addition_find(call->session->owner->node, &a) || (name != NULL && !arg_is(*name, a.name))) {
        return false;
    }
    if (store_is_merge_group(a.name)) {
        call_error(call, "ERR this node does not have the group %s yet: run `lockstep prefix merge` again", a.name);
    } else {
        call_error(call, "ERR this node does not have the group %s yet: run `lockstep group add %s %s` again", a.name,
                   a.name, a.home);
    }
    return true;
}

struct group *groups_find(struct call *call, struct iovec name)
{
    struct group *group = name.iov_len > 0 ? node_group_named(call->session->owner->node, name) : NULL;

    if (group == NULL && !groups_lack(call, &name)) {
        call_error(call, "ERR there is no group of this name: LOCKSTEP STATUS shows them");
    }
    return group;
}

bool groups_choose(struct call *call, const struct command_entry *sub)
{
    struct sessions *owner = call->session->owner;
    const bool takes_group = sub->row->arguments != NULL && strstr(sub->row->arguments, "[GROUP ") != NULL;

    call->group = owner->first_group;
    if (!takes_group || call->argc < 4 || !arg_is(call->argv[call->argc - 2], "group")) {
        return true;
    }
    call->group = groups_find(call, call->argv[call->argc - 1]);
    call->argc -= 2;
    return call->group != NULL;
}

static bool has_region(const struct replica_info *info, const char *region)
{
    for (unsigned i = 0; i < info->n_servers; i++) {
        if (strcmp(region_of(info->servers[i].address), region) == 0) {
            return true;
        }
    }
    return false;
}

/* Applies HOME, SURVIVES or READS to `placement`. Returns false after an error reply. */
static bool set(struct call *call, const struct replica_info *info, struct placement *placement)
{
    const struct iovec setting = call->argv[3], value = call->argv[4];
    char region[REGION_NAME_MAX + 1];

    if (arg_is(setting, "home")) {
        if (!arg_text(value, region, sizeof region) || !has_region(info, region)) {
            call_error(call, "ERR no node is in a region of the name '%.16s'", region);
            return false;
        }
        memcpy(placement->home, region, sizeof region);
        return true;
    }
    if (arg_is(setting, "survives") && (arg_is(value, "node") || arg_is(value, "region"))) {
        placement->survives_region = arg_is(value, "region");
        return true;
    }
    if (arg_is(setting, "reads") && (arg_is(value, "home") || arg_is(value, "everywhere"))) {
        placement->reads_everywhere = arg_is(value, "everywhere");
        return true;
    }
    call_error(call, "ERR LOCKSTEP GROUP name HOME region | SURVIVES node|region | READS home|everywhere | "
                     "ELECTION-TIMEOUT ms");
    return false;
}

static void set_timeout(struct call *call, struct group *group)
{
    char why[REPLICA_WHY_MAX] = "";
    int64_t ms;

    if (!arg_integer(call->argv[4], &ms) || ms < 0 || ms > UINT32_MAX) {
        call_error(call, "ERR the election timeout is a number of milliseconds");
        return;
    }
    const enum replica_status status = replica_set_election_timeout(group_replica(group), (uint32_t)ms, why);
    reply_change(call, group, status, why);
}

/* Returns why the members can't be put into the region now, or NULL if they can. */
static const char *why_unnamed(struct replica *replica, const char *region)
{
    struct replacement_status replacement;
    struct replica_info info;

    replica_info(replica, &info);
    if (info.feature_level < LEVEL_REGION_NAMES) {
        return "this needs feature level 9: upgrade all nodes, then run `lockstep upgrade`";
    }
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (strlen(info.servers[i].address) + 1 + strlen(region) > REPLICA_ADDRESS_MAX) {
            return "the address of a member is too long to take a region: see `lockstep member address`";
        }
    }
    replacement_status(replica, &replacement);
    return replacement.last.stage == REPLACEMENT_RUNNING ? "a node is being replaced: wait until that has ended" : NULL;
}

/* Proposes the first region's name. OK does not mean that it is committed: see LOCKSTEP STATUS. */
static void set_name(struct call *call, struct group *first)
{
    char region[REGION_NAME_MAX + 1];

    if (!arg_text(call->argv[4], region, sizeof region) || !region_name_is_valid(region)) {
        call_error(call, "ERR the name of a region is 1 to 16 lower-case letters, digits and '-', a letter first");
        return;
    }
    const char *why = why_unnamed(group_replica(first), region);
    if (group_name(first)[0] != '\0' && strcmp(group_name(first), region) != 0) {
        call_error(call, "ERR the first region is %s, and keeps that name", group_name(first));
    } else if (group_name(first)[0] != '\0') {
        call_ok(call);
    } else if (!replica_is_leader(group_replica(first))) {
        reply_change(call, first, REPLICA_NOT_LEADER, "");
    } else if (why != NULL) {
        call_error(call, "ERR %s", why);
    } else if (!naming_record(first, region)) {
        call_error(call, ERROR_NO_MEMORY);
    } else {
        call_ok(call);
    }
}

void run_lockstep_group(struct call *call)
{
    struct group *only = call->session->owner->first_group;

    if (call->argv[2].iov_len == 0 && arg_is(call->argv[3], "name")) {
        set_name(call, only);
        return;
    }
    const bool is_only = call->argv[2].iov_len == 0 && group_name(only)[0] == '\0'; /* there are no regions */
    struct group *group = is_only ? only : groups_find(call, call->argv[2]);
    struct replica_info info;
    const char *why = "";

    if (group == NULL) {
        return; /* the error has been written */
    }
    if (arg_is(call->argv[3], "election-timeout")) {
        set_timeout(call, group);
        return;
    }
    if (is_only) {
        call_error(call, "ERR this cluster has no regions: only ELECTION-TIMEOUT can be set");
        return;
    }
    replica_info(group_replica(group), &info);
    struct placement p = info.placement;
    if (!set(call, &info, &p)) {
        return;
    }
    if (group_merges(group) && (p.survives_region || p.reads_everywhere)) {
        call_error(call, "ERR a merge group serves only its own region, also when that is cut off, so it must not wait "
                         "for others: they have its keys in their own merge groups");
    } else {
        const enum replica_status status =
            replica_set_home(group_replica(group), p.home, p.survives_region, p.reads_everywhere, &why);
        reply_change(call, group, status, why);
    }
}
