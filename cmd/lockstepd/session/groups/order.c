#include "cmd/lockstepd/session/groups/order.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/groups/routing.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/groups/visit.h"
#include "cmd/lockstepd/session/waiting/block.h"
#include "cmd/lockstepd/session/waiting/follow.h"
#include "consensus/plant.h"

/* --- Which group -------------------------------------------------------------------------------------------------- */

static int rank_of(struct node *node, struct group *group)
{
    return group == node_first_group(node) ? 0 : 1 + group_merges(group) + merge_group_is_foreign(node, group);
}

static bool comes_before(struct node *node, struct group *a, struct group *b)
{
    const int order = rank_of(node, a) - rank_of(node, b);

    return (order != 0 ? order : strcmp(group_name(a), group_name(b))) < 0;
}

struct group *order_group_at(struct node *node, unsigned number)
{
    unsigned i = 0;

    assert(number < node_groups(node));
    while (order_number_of(node, node_group(node, i)) != number) {
        i++;
    }
    return node_group(node, i);
}

unsigned order_number_of(struct node *node, struct group *group)
{
    unsigned number = 0;

    for (unsigned i = 0; i < node_groups(node) && group != node_first_group(node); i++) {
        number += comes_before(node, node_group(node, i), group);
    }
    return number;
}

unsigned order_groups_with_keys(struct node *node)
{
    unsigned n = 0;

    for (unsigned i = 0; i < node_groups(node); i++) {
        n += !merge_group_is_foreign(node, node_group(node, i));
    }
    return n;
}

struct search {
    const struct sessions *owner;
    struct group *group; /* of the keys so far; NULL: there was none */
    bool several;
    bool merges;       /* a key has a merge prefix ... */
    bool lacks_option; /* ... without the option regional */
};

static void search_cb(void *ctx, struct iovec key, unsigned use)
{
    struct search *search = ctx;
    struct node *node = search->owner->node;
    unsigned rules = 0;
    struct group *group = search->owner->has_merge_groups ? node_group(node, routing_find_with_rules(node, key, &rules))
                                                          : node_group_of_key(node, key);

    (void)use;
    search->several = search->several || (search->group != NULL && search->group != group);
    search->group = group;
    search->merges = search->merges || rules != 0;
    search->lacks_option = search->lacks_option || (rules != 0 && (rules & STORE_MERGE_REGIONAL) == 0);
}

bool order_find_group(struct session *s, const struct store_command *command, const struct iovec *argv, unsigned argc,
                      struct group **group)
{
    struct search search = {.owner = s->owner};

    (void)store_command_keys(command, argv, argc, search_cb, &search);
    *group = search.group;
    return !search.several;
}

bool order_find_request_group(struct session *s, const struct store_request *request, struct group **group)
{
    struct search search = {.owner = s->owner};

    for (unsigned i = 0; i < store_request_count(request); i++) {
        const struct store_request one = store_request_at(request, i);
        (void)store_command_keys(one.command, one.argv, one.argc, search_cb, &search);
    }
    *group = search.group;
    return !search.several;
}

/* The store refuses commands when it applies them. That is too late for those that first wait, watch, or are queued. */
static const char *merge_refusal(const struct session *s, const struct client_request *r, const struct search *search)
{
    const struct store_command *command = r->entry->row;

    if (!group_merges(search->group)) {
        return ERROR_NO_MERGE_GROUP;
    }
    if (strcmp(r->entry->name, "watch") == 0) {
        return search->lacks_option ? ERROR_REGIONAL : NULL;
    }
    if (!r->entry->stored || (!s->in_multi && (command->flags & COMMAND_BLOCKING) == 0)) {
        return NULL;
    }
    if (!s->in_multi && !exec_is_write(command) && block_is_wanted(command, r->argv, r->argc)) {
        return follow_is_wanted(r->entry, r->argv, r->argc) ? NULL : ERROR_NOMERGE; /* for a stream that can't come */
    }
    const struct store_request request = {.command = command, .argv = r->argv, .argc = r->argc};
    return store_merge_refusal(group_store(search->group), &request);
}

const char *order_cross_error(const struct session *s)
{
    struct group *own = s->owner->has_merge_groups ? merge_group_own(s->owner->node) : NULL;

    return own != NULL && replica_fresh_us(group_replica(own)) == 0 ? ERROR_LOADING : ERROR_CROSSSLOT;
}

const char *order_choose(struct session *s, const struct client_request *r, struct group **group)
{
    struct search search = {.owner = s->owner};

    (void)store_command_keys(r->entry->row, r->argv, r->argc, search_cb, &search);
    *group = search.group;
    return search.several ? order_cross_error(s) : search.merges ? merge_refusal(s, r, &search) : NULL;
}

struct group *order_channel_group(struct session *s, const struct client_request *r)
{
    struct search search = {.owner = s->owner};

    if (s->owner->has_merge_groups && strcmp(r->entry->name, "publish") == 0) {
        search_cb(&search, r->argv[1], 0);
    }
    return search.merges && group_merges(search.group) ? search.group : NULL;
}

/* The group that a request will enter; NULL: it enters none now. */
static struct group *find_group(struct session *s, struct client_request *request)
{
    const struct command_entry *entry = request->entry;
    struct group *group;

    if (s->in_multi) {
        return (entry->row->flags & COMMAND_IN_MULTI) != 0 ? multi_group(s) : NULL;
    }
    if (visit_is_needed(s, entry->row) || strcmp(entry->name, "exec") == 0) {
        return NULL; /* it waits by itself, or there is no transaction to execute */
    }
    const char *refusal = order_choose(s, request, &group);
    if (s->remote != NULL && group != NULL) {
        return NULL; /* the client's node has chosen the group, and with it this shard */
    }
    if (refusal != NULL) {
        request->refusal = refusal;
        return NULL;
    }
    return group != NULL ? group : entry->run == NULL ? s->owner->first_group : order_channel_group(s, request);
}

/* --- When --------------------------------------------------------------------------------------------------------- */

bool order_enter(struct session *s, struct client_request *request)
{
    struct group *group = find_group(s, request);

    if (group == NULL || group == s->at->group) {
        return true;
    }
    if (s->replies.n_pending > 0) {
        if (PLANT(PLANT_CROSS_ORDER) && request->entry->stored) { /* it takes effect now, and once more later */
            (void)executor_command(group_executor(group), request->argv, request->argc, EXECUTOR_FOLLOW);
        }
        return !dispatch_later(s, request, dispatch_again);
    }
    struct session_part *part = parts_get(s, group);
    if (part == NULL) {
        request->refusal = ERROR_NO_MEMORY;
        return true;
    }
    s->at = part;
    return true;
}
