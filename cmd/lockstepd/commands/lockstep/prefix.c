/* LOCKSTEP PREFIX: shows which group of the cluster owns which keys, gives a prefix to another group, or makes it a
 * merge prefix. docs/guides/regions.md. */
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/commands/lockstep/change.h"
#include "cmd/lockstepd/commands/lockstep/groups.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/control/prefixes/assignment.h"
#include "cmd/lockstepd/node/groups/routing.h"
#include "cmd/lockstepd/control/prefixes/conversion.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/control/prefixes/prefix_copy.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/outside.h"
#include "cmd/topology/answer.h"
#include "store/search_shared.h"

/* A prefix's keys are unavailable during its handover, which is abandoned unless two entries commit within this
 * time. */
#define FREEZE_TIMEOUTS 5u
/* The longest wait for the receiving group to open the prefix, which it does once its leader sees the handover. */
#define OPEN_MS_MAX 10000u
/* A conversion may take long, so the command reports its progress after this time, and is sent again. */
#define PROGRESS_MS 2000u

/* --- LIST --------------------------------------------------------------------------------------------------------- */

static void count_cb(void *ctx, const struct routing_row *row)
{
    (void)row;
    ++*(unsigned *)ctx;
}

/* True if the owner may have handed the prefix over, or if other nodes may have a group that this node lacks. Merge
 * prefixes never change. */
static bool is_unsure(const struct call *call, const struct routing_row *row)
{
    struct node *node = call->session->owner->node;
    const struct group *owner = node_group_named(node, arg_of(row->group));
    struct addition a;

    if (row->state == ROUTING_MISSING) {
        return confirm_has_failed(call, node_first_group(node)) || addition_find(node, &a);
    }
    return owner != NULL && confirm_has_failed(call, owner);
}

static void write_cb(void *ctx, const struct routing_row *row)
{
    static const char *const states[] = {
        [ROUTING_OPEN] = "open", [ROUTING_WAITS] = "waits", [ROUTING_MISSING] = "missing"};
    struct call *call = ctx;

    resp_write_array(call->out, 3);
    resp_write_bulk(call->out, row->prefix.iov_base, row->prefix.iov_len);
    call_bulk_text(call, row->group);
    call_bulk_text(call, is_unsure(call, row) ? "unknown" : states[row->state]);
}

static void list(struct call *call)
{
    struct node *node = call->session->owner->node;
    unsigned n = 0;

    routing_each(node, count_cb, &n);
    resp_write_array(call->out, n);
    routing_each(node, write_cb, call);
}

/* --- GIVE --------------------------------------------------------------------------------------------------------- */

struct give_wait {
    struct wait wait;                        /* must be first */
    struct group *from;                      /* the giver; NULL if the prefix was already given */
    struct group *to;                        /* the receiver; NULL for all merge groups */
    char rules[sizeof "+dr"];                /* the rules of the merge prefix */
    char lacks[REGION_NAME_MAX + 1];         /* a missing merge group; if set, only check whether there are keys */
    struct assignment *assignment;           /* NULL if the handover has not begun */
    char lost[STORE_PREFIX_GROUP_BYTES_MAX]; /* the prefix's owner, if the cluster lacks that group */
    size_t lost_len;
    bool may_convert;  /* migrate the keys if the prefix has any */
    bool converts;     /* a conversion runs instead of `assignment` */
    uint64_t asked_us; /* when the command began */
    char prefix[STORE_PREFIX_BYTES_MAX];
    size_t prefix_len;
};

static struct iovec prefix_of(const struct give_wait *w)
{
    return (struct iovec){.iov_base = (void *)(uintptr_t)w->prefix, .iov_len = w->prefix_len};
}

/* Returns a group that has yet to open the prefix, or NULL if there is none. */
static struct group *find_unopened(const struct give_wait *w)
{
    struct store_prefix row;

    if (w->to == NULL) {
        return routing_find_unopened(w->wait.session->owner->node, prefix_of(w));
    }
    const bool is_open = w->from == w->to || (store_prefix_of_key(group_store(w->to), prefix_of(w), &row) &&
                                              row.state == STORE_PREFIX_OPEN);
    return is_open ? NULL : w->to;
}

static struct conversion *conversion_in(const struct sessions *owner, struct group *giver)
{
    return conversion_of(shards_of(owner->shards, giver));
}

static struct conversion_request request_of(const struct give_wait *w, struct iovec prefix)
{
    return (struct conversion_request){
        .prefix = prefix, .to = w->to != NULL ? group_name(w->to) : w->rules, .only_checks = w->lacks[0] != '\0'};
}

/* Starts the conversion, unless it is under way. Returns true if it has replied. Once the conversion has succeeded,
 * `from` is NULL. */
static bool follow_conversion(struct give_wait *w, struct call *call, bool late)
{
    struct conversion *conversion = conversion_in(call->session->owner, w->from);
    const struct conversion_request request = request_of(w, prefix_of(w));
    const char *refusal = conversion_start(conversion, &request);
    char text[STORE_CONVERSION_ERROR_MAX];

    if (refusal != NULL) {
        call_error(call, "%s", refusal);
        return true;
    }
    if (!conversion_take_outcome(conversion, &request, text)) {
        late = late || group_now_us(w->from) > w->asked_us + UINT64_C(1000) * PROGRESS_MS;
        if (late) {
            call_error(call, ERROR_CONVERTING, text);
        }
        return late;
    }
    if (text[0] != '\0') {
        call_error(call, "%s", text);
    }
    w->from = NULL;
    return text[0] != '\0';
}

/* Returns false if out of memory. */
static bool start(struct give_wait *w)
{
    const struct store_prefix row = {.prefix = prefix_of(w), .group = {w->lost, w->lost_len}};
    const char *to = w->to != NULL ? group_name(w->to) : w->lacks[0] == '\0' ? w->rules : "";

    w->assignment = assignment_start(w->from, shards_of(w->wait.session->owner->shards, w->from), &row, to,
                                     replica_election_timeout_ms(group_replica(w->from)) * FREEZE_TIMEOUTS);
    return w->assignment != NULL;
}

static void begin_cb(struct wait *wait)
{
    struct give_wait *w = (struct give_wait *)wait;
    struct call call = wait_call(wait);

    w->asked_us = group_now_us(node_first_group(call.session->owner->node));
    wait->deadline_ms = uv_now(call.session->owner->loop) + OPEN_MS_MAX; /* earlier commands may have taken longer */
    if (w->from != NULL && w->lost_len == 0 && !w->converts && !start(w)) {
        call_error(&call, ERROR_NO_MEMORY);
        wait_end(wait);
    }
}

/* Starts taking a prefix back from a group that the cluster lacks. Returns true if it has replied. The group may only
 * seem to be missing: it may have been added a moment ago, and have keys. A group is added before it gets a prefix, so
 * this first waits until the node knows all groups that existed when the command began. */
static bool check_lost_group(struct give_wait *w, struct call *call, bool late)
{
    struct group *first = node_first_group(call->session->owner->node);

    if (late || replica_fresh_us(group_replica(first)) < w->asked_us) {
        if (late) {
            call_error(call, ERROR_NO_LEADER_READY);
        }
        return late;
    }
    if (groups_lack(call, NULL)) {
        return true;
    }
    if (!start(w)) {
        call_error(call, ERROR_NO_MEMORY);
        return true;
    }
    return false;
}

static bool answer_cb(struct wait *wait, bool late)
{
    struct give_wait *w = (struct give_wait *)wait;
    struct call call = wait_call(wait);
    const char *error = "";

    if (w->may_convert && w->assignment != NULL && assignment_is_done(w->assignment, &error) &&
        answer_of_error(error, strlen(error)) == ANSWER_HAS_KEYS) {
        w->converts = true;
        error = "";
    }
    if (w->from != NULL && w->converts) {
        const bool is_answered = follow_conversion(w, &call, late);
        if (is_answered || w->from != NULL) {
            return is_answered;
        }
    }
    if (w->from != NULL && w->assignment == NULL) {
        return check_lost_group(w, &call, late);
    }
    if (w->from != NULL && !assignment_is_done(w->assignment, &error)) {
        if (late) {
            call_error(&call, ERROR_GIVE_LATE);
        }
        return late;
    }
    struct group *unopened = find_unopened(w);
    if (error[0] != '\0') {
        call_error(&call, "%s", error);
    } else if (w->lacks[0] != '\0') {
        call_error(&call, ERROR_MERGE_LACKS, w->lacks);
    } else if (unopened == NULL) {
        call_ok(&call);
    } else if (late) {
        call_status(&call, "OK group %s opens the prefix as soon as it has a leader", group_name(unopened));
    } else {
        return false;
    }
    return true;
}

static void release_cb(struct wait *wait)
{
    struct give_wait *w = (struct give_wait *)wait;

    if (w->assignment != NULL) {
        assignment_release(w->assignment);
    }
    free(w);
}

/* Starts the handover, with the groups and rules in `what`. `lost` is the prefix's owner, if the cluster lacks it. */
static void give(struct call *call, const struct give_wait *what, struct iovec lost)
{
    const struct iovec prefix = call->argv[3];
    struct give_wait *w = malloc(sizeof *w);

    if (w == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    *w = *what;
    w->prefix_len = prefix.iov_len;
    memcpy(w->prefix, prefix.iov_base, prefix.iov_len);
    w->lost_len = lost.iov_len;
    if (lost.iov_len > 0) {
        memcpy(w->lost, lost.iov_base, lost.iov_len);
    }
    w->wait =
        (struct wait){.begin = begin_cb, .answer = answer_cb, .release = release_cb, .deadline_ms = WAIT_NO_DEADLINE};
    session_wait(call->session, &w->wait);
}

/* Replies with an error, and returns true, if this node doesn't know which groups exist, or lacks one of them. */
static bool lacks_group(struct call *call)
{
    if (!group_is_current(node_first_group(call->session->owner->node))) {
        call_error(call, ERROR_NO_LEADER_READY);
        return true;
    }
    return groups_lack(call, NULL);
}

/* True if some shard may still lack this added group. Clients of that shard could not reach the group's keys. */
static bool is_being_added(const struct sessions *owner, struct group *group)
{
    const struct shards *shards = shards_of(owner->shards, group);
    bool is_missing = false;

    for (unsigned i = 1; i < STORE_SHARDS_MAX && !is_missing; i++) {
        const struct shard *shard = shards_get(shards, i);
        is_missing = shard != NULL && shard->leader == 0;
    }
    return is_missing && !addition_is_first(owner->node, group_name(group));
}

/* Finds a search index that overlaps the prefix, which forbids moving its keys. Merge groups have no indexes, and a
 * merge prefix is permanent, so the index could never be queried again. Also, a query reads one group after the other,
 * so it would miss keys that move between two. */
static bool find_index_over(struct node *node, struct iovec prefix, struct store_index *index)
{
    bool found = false;

    for (unsigned i = 0; !found && store_index_at(group_store(node_first_group(node)), i, index); i++) {
        found = store_index_overlaps(index, prefix);
    }
    return found;
}

/* Gives the prefix to `to`, or refuses. This node leads the group that has the prefix, or that has given it to a group
 * which the cluster does not have. */
static void give_or_refuse(struct call *call, struct group *from, struct group *to)
{
    const struct iovec prefix = call->argv[3], none = {.iov_len = 0};
    struct give_wait what = {.from = from, .to = to, .may_convert = call->argc == 6};
    const struct conversion_request request = request_of(&what, prefix);
    const struct sessions *owner = call->session->owner;
    char obstacle[PREFIX_COPY_ERROR_MAX];
    struct store_prefix row;
    struct store_index index;

    if (routing_find_missing(call->session->owner->node, from, prefix, &row)) {
        if (lacks_group(call)) {
            return;
        }
        if (row.prefix.iov_len == prefix.iov_len) {
            give(call, &what, row.group);
        } else {
            call_error(call, ERROR_GIVE_PART, (int)row.prefix.iov_len, (const char *)row.prefix.iov_base);
        }
    } else if (from == to) {
        call_ok(call);
    } else if (what.may_convert && find_index_over(owner->node, prefix, &index)) {
        call_error(
            call, "ERR queries of the index %.*s would miss keys that move: drop it, and create it again afterwards",
            (int)(index.argv[1].iov_len < 64 ? index.argv[1].iov_len : 64), (const char *)index.argv[1].iov_base);
    } else if (what.may_convert && conversion_knows(conversion_in(owner, from), &request)) {
        what.converts = true;
        give(call, &what, none);
    } else if (conversion_blocks(owner->node, prefix)) {
        call_error(call, STORE_CONVERSION_BUSY);
    } else if (owner->is_sharded && prefix_copy_lacks_shard(shards_of(owner->shards, from), obstacle)) {
        call_error(call, "%s", obstacle);
    } else if (owner->is_sharded && is_being_added(owner, to)) {
        call_error(call, "ERR a shard is down, or lacks the group %s: start it, and run `lockstep group add` again",
                   group_name(to));
    } else if (!store_prefix_has_capacity(group_store(from), group_store(to), prefix)) {
        call_error(call, "ERR the group %s has too many prefixes: give this one to another group", group_name(to));
    } else {
        give(call, &what, none);
    }
}

/* Refers the client to the first shard, which changes the prefixes and knows best which group has this one. */
static void refer_to_first_shard(struct call *call, struct group *from)
{
    const struct shard *first = shards_get(shards_of(call->session->owner->shards, from), 0);

    for (unsigned i = 0; first != NULL && first->is_led && i < first->n_members; i++) {
        const struct shard_member *m = &first->members[i];
        if (m->id == first->leader) {
            call_error(call, ERROR_GIVE_FIRST_SHARD, m->host, m->port);
            return;
        }
    }
    call_error(call, ERROR_GIVE_SHARD_DOWN, SHARD_FIRST_NAME, group_name(from));
}

static void run_give(struct call *call)
{
    struct node *node = call->session->owner->node;
    struct group *to = groups_find(call, call->argv[4]);
    struct group *from = node_group_of_key(node, call->argv[3]);
    size_t len;

    if (to == NULL) {
        return; /* the error has been written */
    }
    if (node_is_in_further_shard(node)) {
        refer_to_first_shard(call, from);
    } else if (group_merges(to)) {
        call_error(call, "ERR all merge groups have the same prefixes: use `lockstep prefix merge`");
    } else if (routing_merge_rules(node, call->argv[3], &len) != 0) {
        call_error(call, STORE_PREFIX_MERGES);
    } else if (!replica_is_leader(group_replica(from))) { /* a follower may not know the current owner */
        reply_change(call, from, REPLICA_NOT_LEADER, "");
    } else {
        give_or_refuse(call, from, to);
    }
}

/* --- MERGE -------------------------------------------------------------------------------------------------------- */

/* Parses the options after the prefix, which may come in any order. Returns false after an error reply. */
static bool read_rules(struct call *call, struct give_wait *what)
{
    const char *kind = "", *regional = "";

    for (unsigned i = 4; i < call->argc; i++) {
        if (kind[0] == '\0' && (arg_is(call->argv[i], "delete-wins") || arg_is(call->argv[i], "bounded"))) {
            kind = arg_is(call->argv[i], "bounded") ? "b" : "d";
        } else if (arg_is(call->argv[i], "regional")) {
            regional = "r";
        } else {
            call_error(call, "ERR the rules of a merge prefix are [delete-wins | bounded] [regional]");
            return false;
        }
    }
    (void)snprintf(what->rules, sizeof what->rules, "%c%s%s", STORE_MERGE_MARK, kind, regional);
    return true;
}

/* Checks that the cluster can have `n_new` merge groups more. Returns false after an error reply. */
static bool check_count(struct call *call, unsigned n_new)
{
    struct node *node = call->session->owner->node;
    const unsigned n_groups = additions_count_groups(node) + n_new;
    const struct member_groups_max most = node_groups_max(node);

    if (n_groups > CONFIG_GROUPS_MAX) {
        call_error(call,
                   "ERR a cluster has at most %u groups, and with a merge group for each region this one would have %u",
                   CONFIG_GROUPS_MAX, n_groups);
    } else if (n_groups > most.n) {
        call_error(call, ERROR_GROUPS_ULIMIT, (unsigned long long)most.id);
    }
    return n_groups <= most.n;
}

/* Checks that each region can have its merge group. Records one that this node or a shard lacks, or that has ended.
 * Returns false after an error reply. */
static bool check_regions(struct call *call, struct give_wait *what)
{
    struct node *node = call->session->owner->node;
    struct replica_info info;
    unsigned n_new = 0;

    replica_info(group_replica(node_first_group(node)), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        const char *region = region_of(info.servers[i].address);
        char name[REGION_NAME_MAX + 1];
        unsigned first = 0;
        region_merge_group(region, name);
        while (first < i && !region_has_merge_group(region_of(info.servers[first].address), name)) {
            first++;
        }
        if (strcmp(region_of(info.servers[first].address), region) != 0) {
            call_error(call,
                       "ERR the regions %s and %s would share the merge group %s: their names must differ in the "
                       "first 15 characters",
                       region_of(info.servers[first].address), region, name);
            return false;
        }
        struct group *group = node_group_named(node, arg_of(name));
        if (first == i && (group == NULL || group_is_retired(group) || is_being_added(call->session->owner, group))) {
            memcpy(what->lacks, name, sizeof name);
            n_new += addition_is_new(node, name);
        }
    }
    return n_new == 0 || check_count(call, n_new);
}

static bool have_capacity(struct node *node, struct group *from, struct iovec prefix)
{
    bool have = true;

    for (unsigned i = 1; i < node_groups(node) && have; i++) {
        struct group *group = node_group(node, i);
        have = !group_merges(group) || store_prefix_has_capacity(group_store(from), group_store(group), prefix);
    }
    return have;
}

/* Turns a prefix into a merge prefix. It must not yet be one, nor be part of one. */
static void merge_new(struct call *call, struct give_wait *what)
{
    struct node *node = call->session->owner->node;
    const struct iovec prefix = call->argv[3];
    struct store_prefix row;
    struct store_index index;

    what->from = node_group_of_key(node, prefix);
    const bool has_row = store_prefix_of_key(group_store(what->from), prefix, &row);
    if (!replica_is_leader(group_replica(what->from))) {
        reply_change(call, what->from, REPLICA_NOT_LEADER, "");
    } else if (replica_feature_level(group_replica(what->from)) < LEVEL_MERGE) {
        call_error(call, ERROR_MERGE_LEVEL);
    } else if (has_row && routing_find_missing(node, what->from, prefix, &row)) {
        call_error(call, ERROR_GIVE_PART, (int)row.prefix.iov_len, (const char *)row.prefix.iov_base);
    } else if (prefix.iov_len == 0 ||
               (has_row && row.prefix.iov_len == prefix.iov_len && row.state == STORE_PREFIX_OPEN)) {
        call_error(call, "ERR this prefix belongs to the group %s for good: choose a longer one",
                   group_name(what->from));
    } else if (find_index_over(node, prefix, &index)) {
        call_error(
            call, "ERR the index %.*s covers keys with this prefix, and merged keys can't be searched: drop it first",
            (int)(index.argv[1].iov_len < 64 ? index.argv[1].iov_len : 64), (const char *)index.argv[1].iov_base);
    } else if (!have_capacity(node, what->from, prefix)) {
        call_error(call, "ERR the merge groups have too many prefixes: use one that they have");
    } else {
        /* An empty prefix is simply given away, which works while a region is down. */
        const struct conversion_request request = request_of(what, prefix);
        what->converts = conversion_blocks(node, prefix) || (request.only_checks && call->session->owner->is_sharded) ||
                         conversion_knows(conversion_in(call->session->owner, what->from), &request);
        give(call, what, (struct iovec){0});
    }
}

/* False if a shard is known to be below LEVEL_SHARDED_MERGE. A shard of unknown level checks that itself. */
static bool have_level(const struct sessions *owner)
{
    bool have = replica_feature_level_may_be(group_replica(owner->first_group), LEVEL_SHARDED_MERGE);

    for (unsigned i = 1; i < STORE_SHARDS_MAX && have; i++) {
        const struct shard *shard = shards_get(owner->shards, i);
        have = shard == NULL || shard->level == 0 || shard->level >= LEVEL_SHARDED_MERGE;
    }
    return have;
}

static void run_merge(struct call *call)
{
    struct sessions *owner = call->session->owner;
    struct give_wait what = {.may_convert = true};
    size_t len;
    const unsigned rules = routing_merge_rules(owner->node, call->argv[3], &len);

    if (group_name(owner->first_group)[0] == '\0') {
        call_error(call, "ERR this cluster has no regions, so there is nothing to merge: see `lockstep region name`");
    } else if (owner->is_outside) {
        call_error(call, "%s", outside_error(owner));
    } else if (node_is_in_further_shard(owner->node)) {
        refer_to_first_shard(call, node_group_of_key(owner->node, call->argv[3]));
    } else if (owner->is_sharded && !have_level(owner)) {
        call_error(call, ERROR_MERGE_SHARDS);
    } else if (!read_rules(call, &what) || !check_regions(call, &what)) {
        return;
    } else if (rules == 0) {
        merge_new(call, &what);
    } else if (len < call->argv[3].iov_len) {
        call_error(call, STORE_PREFIX_MERGES);
    } else if (rules != store_merge_rules_of(arg_of(what.rules))) {
        call_error(call,
                   "ERR this merge prefix has other rules, which can't change: `lockstep prefix list` shows them");
    } else {
        give(call, &what, (struct iovec){0});
    }
}

void run_lockstep_prefix(struct call *call)
{
    const bool gives =
        (call->argc == 5 || (call->argc == 6 && arg_is(call->argv[5], "withkeys"))) && arg_is(call->argv[2], "give");

    if (call->argc == 3 && arg_is(call->argv[2], "list")) {
        list(call);
    } else if (!gives && (call->argc < 4 || !arg_is(call->argv[2], "merge"))) {
        call_error(call, "ERR LOCKSTEP PREFIX GIVE prefix group [WITHKEYS] | MERGE prefix [DELETE-WINS | BOUNDED] "
                         "[REGIONAL] | LIST");
    } else if (call->argv[3].iov_len > STORE_PREFIX_BYTES_MAX) {
        call_error(call, "ERR a prefix has at most %u bytes", STORE_PREFIX_BYTES_MAX);
    } else if (gives) {
        run_give(call);
    } else {
        run_merge(call);
    }
}
