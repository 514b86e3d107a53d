#include "cmd/lockstepd/session/groups/keys.h"

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/scatter_gather/scatter_gather.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/submit.h"
#include "cmd/lockstepd/session/waiting/block.h"
#include "cmd/lockstepd/session/waiting/follow.h"
#include "cmd/lockstepd/session/watch.h"
#include "consensus/plant.h"

struct destination_keys keys_locate(const struct session *s, const struct store_request *request)
{
    struct destination_keys keys = {.node = s->owner->node, .wants_rules = s->owner->has_merge_groups};

    destination_add_request(&keys, request);
    return keys;
}

/* Refuses what merge keys don't support. The store's check is too late for commands that block, watch or queue. */
static const char *merge_refusal(const struct session *s, const struct client_request *r,
                                 const struct destination_keys *keys)
{
    const struct store_command *command = r->entry->row;

    if (!group_merges(keys->group)) {
        return ERROR_NO_MERGE_GROUP;
    }
    if (store_command_has(r->entry->row, TRAIT_WATCH)) {
        return keys->lack_regional ? ERROR_REGIONAL : NULL;
    }
    if (!r->entry->stored || (!s->in_multi && (command->flags & COMMAND_BLOCKING) == 0)) {
        return NULL;
    }
    if (!s->in_multi && !exec_is_write(command) && block_is_wanted(command, r->argv, r->argc)) {
        return follow_is_wanted(r->entry, r->argv, r->argc) ? NULL : ERROR_NOMERGE; /* a merge key is never a stream */
    }
    const struct store_request request = {.command = command, .argv = r->argv, .argc = r->argc};
    const struct store *store = group_store(keys->group);
    /* Until the merge group has opened a prefix, only its former group knows the rules. */
    return keys->lack_regional ? store_merge_refusal(store, &request) : store_merge_regional_refusal(store, &request);
}

const char *keys_check(struct session *s, const struct client_request *r, struct group **group)
{
    const struct destination_keys keys =
        keys_locate(s, &(struct store_request){.command = r->entry->row, .argv = r->argv, .argc = r->argc});

    *group = keys.group;
    if (keys.group != NULL && s->is_routed && s->owner->is_sharded && !store_is_sharded(group_store(keys.group)) &&
        node_is_in_further_shard(keys.node)) {
        return ERROR_TRYAGAIN; /* an added group without its table of slots would accept any key */
    }
    return keys.are_spread ? destination_spread_error(keys.node) : keys.merge ? merge_refusal(s, r, &keys) : NULL;
}

struct group *keys_channel_group(struct session *s, const struct client_request *r)
{
    struct destination_keys keys = {.node = s->owner->node, .wants_rules = true};

    if (s->owner->has_merge_groups && r->entry->row->id == COMMAND_ID_PUBLISH) {
        destination_add_key(&keys, r->argv[1]);
    }
    return keys.merge && group_merges(keys.group) ? keys.group : NULL;
}

/* --- Choosing the group ------------------------------------------------------------------------------------------- */

struct choice {
    struct group *group; /* NULL if the request needs no group now */
    bool is_movable;     /* the region's merge group could execute it instead */
};

/* True if a keyless store command may run in another group. IDMP may not: its record stays in one group. */
static bool is_movable(const struct store_command *command)
{
    return (command->flags & (COMMAND_GUARD | COMMAND_ALL_KEYS)) == 0 &&
           ((command->flags & COMMAND_SCRIPT) != 0 || (command->flags & (COMMAND_READ | COMMAND_WRITE)) == 0);
}

/* multi_group does not distinguish a transaction without keys from one in the first group, so check the commands. */
static struct choice choose_for_exec(struct session *s, const struct client_request *exec)
{
    struct choice choice = {.group = multi_group(s)};

    if (!s->owner->has_merge_groups || choice.group != s->owner->first_group || watch_group(s) != NULL ||
        exec->argc > 1 || !store_command_has(exec->entry->row, TRAIT_EXEC)) {
        return choice;
    }
    choice.is_movable = true;
    for (unsigned i = 0; i < multi_count(s); i++) {
        const struct store_queued q = multi_command(s, i);
        const struct command_entry *entry = command_table_find(s->owner->commands, q.argv->iov_base, q.argv->iov_len);
        if (!entry->stored || !store_command_arity_ok(entry->row, q.argc)) { /* after -OOM, only a name is queued */
            continue;
        }
        struct group *group =
            keys_locate(s, &(struct store_request){.command = entry->row, .argv = q.argv, .argc = q.argc}).group;
        if (group != NULL) {
            return (struct choice){.group = multi_group(s)};
        }
        group = keys_channel_group(s, &(struct client_request){.entry = entry, .argv = q.argv, .argc = q.argc});
        choice.group = group != NULL ? group : choice.group;
        choice.is_movable = choice.is_movable && is_movable(entry->row);
    }
    return choice;
}

static struct choice choose(struct session *s, struct client_request *request)
{
    const struct command_entry *entry = request->entry;
    struct group *group;

    if (s->in_multi) {
        return (entry->row->flags & COMMAND_IN_MULTI) != 0 ? choose_for_exec(s, request) : (struct choice){0};
    }
    if (scatter_gather_spans_groups(s, entry->row) || store_command_has(entry->row, TRAIT_EXEC)) {
        return (struct choice){0};
    }
    request->refusal = keys_check(s, request, &group);
    group = group != NULL ? group : keys_channel_group(s, request);
    if (group != NULL) {
        return (struct choice){.group = group};
    }
    if (entry->run == NULL) {
        return (struct choice){s->owner->first_group, is_movable(entry->row)};
    }
    /* PUBLISH follows the connection's writes. PING needs no leader, but would get -LOADING. */
    return (struct choice){s->at->group, (entry->row->flags & COMMAND_LOGGED) != 0 ||
                                             (entry->stored && replica_is_loading(group_replica(s->at->group)))};
}

static bool has_leader_cb(const struct wait *wait)
{
    return executor_has_leader(wait->session->at->executor);
}

/* Defers the request during an ordinary election, since using another group could reorder messages. Returns false if
 * memory runs out. */
static bool await_election(struct session *s, struct client_request *request)
{
    if (!dispatch_later(s, request, dispatch_again)) {
        return false;
    }
    s->wait->is_ready = has_leader_cb;
    s->wait->is_not_yet_blocked = true; /* the client is not blocked */
    s->wait->deadline_ms = uv_now(s->owner->loop) + autonomy_grace_ms(s->at->group);
    return true;
}

/* Switches the session to `group`. Returns false if the request is deferred until earlier ones have ended. */
static bool enter(struct session *s, struct client_request *request, struct group *group)
{
    if (group == NULL || group == s->at->group || request->refusal != NULL) {
        return true;
    }
    if (PLANT(PLANT_CROSS_ORDER) && s->replies.n_pending > 0 && request->entry->stored) { /* planted bug: runs twice */
        (void)executor_command(group_executor(group), request->argv, request->argc, EXECUTOR_FOLLOW);
    }
    if (s->replies.n_pending > 0 && !submit_reads_ahead(s)) {
        return !dispatch_later(s, request, dispatch_again);
    }
    struct session_part *part = parts_get(s, group);
    request->refusal = part == NULL ? ERROR_NO_MEMORY : NULL;
    s->at = part != NULL ? part : s->at;
    return true;
}

bool keys_select_group(struct session *s, struct client_request *request)
{
    const struct choice choice = choose(s, request);
    struct group *own = choice.is_movable ? autonomy_group(s->owner->node) : NULL;

    if (own == NULL || own == choice.group || executor_is_draining(group_executor(own))) {
        return enter(s, request, choice.group);
    }
    if (autonomy_skips(s->owner->node, choice.group) || replica_is_loading(group_replica(choice.group))) {
        return enter(s, request, own);
    }
    return enter(s, request, choice.group) &&
           (request->refusal != NULL || executor_has_leader(s->at->executor) || !await_election(s, request));
}
