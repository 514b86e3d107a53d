#include "cmd/lockstepd/session/confirm.h"

#include <assert.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/groups/read_barrier.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/session.h"
#include "store/recovery.h"

#define WAIT_ELECTIONS 5u
#define WAIT_MS_MIN 1500u

static_assert(CONFIG_GROUPS_MAX <= 32, "a mask has a bit for each group");

struct barriers {
    unsigned flags;  /* bits of confirm_flag */
    uint32_t groups; /* a bit for each group that the request depends on */
    struct read_barrier of[CONFIG_GROUPS_MAX];
};

struct confirm_wait {
    struct wait wait;                /* must be the first member */
    struct barriers *barriers, room; /* wait.is_ready polls through the pointer */
};

/* --- What a request depends on ------------------------------------------------------------------------------------ */

static bool names_cluster_option(const struct client_request *r)
{
    for (unsigned i = 2; i < r->argc; i++) {
        const struct config_option *option = config_option_named(r->argv[i]);
        if (option != NULL ? option->change == CONFIG_CLUSTER
                           : memchr(r->argv[i].iov_base, '*', r->argv[i].iov_len) != NULL) {
            return true;
        }
    }
    return false;
}

static uint32_t find_groups(struct node *node, const struct client_request *r, unsigned flags)
{
    uint32_t groups = 0;

    if ((flags & CONFIRM_NAMED) != 0 && r->argc > 4 && arg_is(r->argv[r->argc - 2], "group")) {
        const struct group *named = node_group_named(node, r->argv[r->argc - 1]);
        return named != NULL ? 1u << node_number_of(node, named) : 0;
    }
    if ((flags & (CONFIRM_ALL | CONFIRM_LED)) == 0) {
        return (flags & CONFIRM_OPTIONS) == 0 || names_cluster_option(r) ? 1u : 0;
    }
    for (unsigned i = 0; i < node_groups(node); i++) {
        groups |= (flags & CONFIRM_LED) != 0 || !group_merges(node_group(node, i)) ? 1u << i : 0;
    }
    return groups;
}

/* --- Waiting ------------------------------------------------------------------------------------------------------ */

static void begin(struct barriers *b, struct node *node)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        b->of[i] = read_barrier_begin(node_group(node, i));
    }
}

static bool is_needed(const struct barriers *b, const struct sessions *owner, struct group *group)
{
    if ((b->flags & CONFIRM_LED) != 0) {
        return replica_is_leader(group_replica(group)) && !group_is_retired(group);
    }
    return (b->flags & CONFIRM_UNSHARDED) == 0 || !shards_are_on(owner->shards) || shards_are_behind(owner->shards);
}

/* True if the group's barrier is worth waiting for. A command with CONFIRM_OR_RUN does not wait for an election. */
static bool may_pass_later(const struct barriers *b, struct group *group)
{
    const struct executor *executor = group_executor(group);
    /* The executor's timeout may have passed while the node loaded its snapshot, and could not look for a leader. */
    const bool is_starting = (b->flags & CONFIRM_READ) != 0 && replica_fresh_us(group_replica(group)) == 0;

    return !group_is_retired(group) && !replica_is_loading(group_replica(group)) &&
           (executor_has_leader(executor) ||
            ((b->flags & CONFIRM_OR_RUN) == 0 && (executor_awaits_leader(executor) || is_starting)));
}

/* Updates session.confirmation. Returns true if there is nothing left to wait for. */
static bool poll_barriers(struct barriers *b, struct session *s)
{
    bool is_over = true;

    s->confirmation.unconfirmed = 0;
    for (unsigned i = 0; i < node_groups(s->owner->node); i++) {
        struct group *group = node_group(s->owner->node, i);
        if ((b->groups >> i & 1) != 0 && is_needed(b, s->owner, group) &&
            (!read_barrier_is_passed(&b->of[i], group) || shards_are_behind(s->owner->shards))) {
            s->confirmation.unconfirmed |= 1u << i;
            is_over = is_over && !may_pass_later(b, group);
        }
    }
    return is_over;
}

/* Starts the barriers only now, so that they cover the session's earlier requests. */
static void begin_cb(struct wait *wait)
{
    const struct sessions *owner = wait->session->owner;
    uint32_t ms = WAIT_MS_MIN;

    begin(((struct confirm_wait *)wait)->barriers, owner->node);
    for (unsigned i = 0; i < node_groups(owner->node); i++) {
        const uint32_t own = WAIT_ELECTIONS * replica_election_timeout_ms(group_replica(node_group(owner->node, i)));
        ms = own > ms ? own : ms;
    }
    wait->deadline_ms = uv_now(owner->loop) + ms;
}

static bool is_ready_cb(const struct wait *wait)
{
    return poll_barriers(((const struct confirm_wait *)wait)->barriers, wait->session);
}

static void run_cb(struct wait *wait)
{
    (void)is_ready_cb(wait); /* update session.confirmation: a timeout skips this callback */
    wait->session->confirmation.has_waited = true;
    dispatch_again(wait);
}

static bool wait_for(struct session *s, struct client_request *r, const struct barriers *barriers)
{
    struct confirm_wait *w = wait_new(s, sizeof *w, r->argv, r->argc);

    if (w == NULL) {
        r->refusal = ERROR_NO_MEMORY;
        return false;
    }
    w->room = *barriers;
    w->barriers = &w->room;
    w->wait.begin = begin_cb;
    w->wait.is_ready = is_ready_cb;
    w->wait.run = run_cb;
    w->wait.is_not_yet_blocked = true; /* the client is not blocked */
    session_wait(s, &w->wait);
    return true;
}

/* True if the group is retired or has no leader. A loading replica does not count, since it has not looked for one
 * yet. */
static bool is_leaderless(struct group *group)
{
    return group_is_retired(group) ||
           (!replica_is_loading(group_replica(group)) && !executor_has_leader(group_executor(group)));
}

/* Returns the error with which the command is refused after the wait, or NULL if it may run. */
static const char *find_refusal(const struct session *s, unsigned flags)
{
    struct group *first = s->owner->first_group;

    if ((flags & CONFIRM_OR_RUN) != 0) {
        return NULL;
    }
    if ((flags & CONFIRM_READ) != 0 && store_is_recovering(group_store(first))) {
        return ERROR_UNCONFIRMED; /* its users may be those of a backup */
    }
    if (s->confirmation.unconfirmed != 0) {
        return (flags & CONFIRM_OR_LEADERLESS) != 0 && is_leaderless(first) ? NULL : ERROR_UNCONFIRMED;
    }
    /* A shard outside the cluster receives no more of the cluster's changes, so its state is stale. */
    return (flags & CONFIRM_READ) != 0 && s->owner->is_outside ? ERROR_OUTSIDE : NULL;
}

bool confirm_defers(struct session *s, struct client_request *r)
{
    const unsigned flags = r->entry->is_container ? command_confirm_flags(r->entry, r->argv, r->argc) : 0;
    const bool has_waited = s->confirmation.has_waited;

    s->confirmation.has_waited = false;
    if (flags == 0 || r->refusal != NULL) {
        return false;
    }
    if ((flags & CONFIRM_READ) != 0 && s->read_mode == EXEC_STALE && s->settings.read_mode_is_chosen) {
        s->confirmation.unconfirmed = 0;
        return false;
    }
    if (!has_waited) {
        struct barriers b = {.flags = flags, .groups = find_groups(s->owner->node, r, flags)};
        begin(&b, s->owner->node);
        const bool follows_writes = (flags & CONFIRM_READ) != 0 && b.groups != 0 && s->replies.n_pending > 0;
        if ((!poll_barriers(&b, s) || follows_writes) && s->login.is_trusted) {
            return wait_for(s, r, &b);
        }
    }
    r->refusal = find_refusal(s, flags);
    return false;
}

bool confirm_has_failed(const struct call *call, const struct group *group)
{
    const struct session *s = call->session;

    return (s->confirmation.unconfirmed & (group != NULL ? 1u << node_number_of(s->owner->node, group) : ~0u)) != 0;
}
