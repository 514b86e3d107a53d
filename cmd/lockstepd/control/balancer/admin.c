#include "cmd/lockstepd/control/balancer/admin.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/control/balancer/status.h"
#include "cmd/lockstepd/node/shards/list_changes.h"
#include "cmd/lockstepd/node/shards/seed.h"
#include "cmd/lockstepd/node/shards/shard_list.h"
#include "cmd/lockstepd/util/uuid.h"
#include "store/prefixes.h"
#include "cmd/lockstepd/node/groups/additions.h"

#define MEMBER_ARGS 4u

__attribute__((format(printf, 2, 3))) static enum admin_outcome refuse(const struct admin_request *r,
                                                                       const char *format, ...)
{
    char text[GOAL_MESSAGE_BYTES + 64];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    r->reply->ops->error(r->reply, text, strlen(text));
    return ADMIN_REPLIED;
}

static enum admin_outcome agree(const struct admin_request *r)
{
    r->reply->ops->status(r->reply, "OK");
    return ADMIN_REPLIED;
}

static const struct shard *find(const struct admin_request *r, struct iovec name)
{
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct shard *shard = shards_get(r->job->shards, number);
        if (shard != NULL && arg_equal(name, arg_of(shard->name))) {
            return shard;
        }
    }
    return NULL;
}

static enum admin_outcome refuse_name(const struct admin_request *r)
{
    return refuse(r, "ERR there is no shard of this name: `lockstep shard status` shows them");
}

/* --- ADD ---------------------------------------------------------------------------------------------------------- */

/* Copies a word of letters, digits and `others`. Returns false if it is not such a word, or is too long. */
static bool copy_arg(struct iovec word, const char *others, char *to, size_t capacity)
{
    if (word.iov_len == 0 || word.iov_len >= capacity) {
        return false;
    }
    memcpy(to, word.iov_base, word.iov_len);
    to[word.iov_len] = '\0';
    for (const char *c = to; c < to + word.iov_len; c++) {
        if (!(*c >= 'a' && *c <= 'z') && !(*c >= '0' && *c <= '9') && (*c == '\0' || strchr(others, *c) == NULL)) {
            return false;
        }
    }
    return true;
}

static bool read_port(struct iovec word, unsigned *port)
{
    uint64_t number = 0;
    const bool is_port = arg_digits(word, &number) && number >= 1 && number <= UINT16_MAX;

    *port = (unsigned)number;
    return is_port;
}

/* Parses the arguments that came from the reply to SELF. */
static bool read_self(const struct iovec *words, unsigned n, struct shard *shard)
{
    char uuid[UUID_TEXT_BYTES];

    shard->n_members = (n - 1) / MEMBER_ARGS;
    if ((n - 1) % MEMBER_ARGS != 0 || shard->n_members == 0 || shard->n_members > REPLICA_SERVERS_MAX ||
        !copy_arg(words[0], "", uuid, sizeof uuid) || !uuid_parse(uuid, shard->uuid)) {
        return false;
    }
    for (unsigned i = 0; i < shard->n_members; i++) {
        const struct iovec *word = words + 1 + (size_t)i * MEMBER_ARGS;
        struct shard_member *m = &shard->members[i];
        if (!arg_digits(word[0], &m->id) || m->id == 0 ||
            !copy_arg(word[1], "ABCDEFGHIJKLMNOPQRSTUVWXYZ.-_:%", m->host, sizeof m->host) ||
            !read_port(word[2], &m->port) || !read_port(word[3], &m->peer_port)) {
            return false;
        }
    }
    return true;
}

static int compare_cb(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Appends the sorted names without duplicates, after `separator` and joined by commas. Returns the end of the text. */
static char *append_sorted(char *end, const char **names, unsigned n, char separator)
{
    qsort((void *)names, n, sizeof *names, compare_cb);
    for (unsigned i = 0; i < n; i++) {
        if (i == 0 || strcmp(names[i], names[i - 1]) != 0) {
            *end++ = (char)(i == 0 ? separator : ',');
            end = stpcpy(end, names[i]);
        }
    }
    return end;
}

void admin_layout(struct node *node, char text[ADMIN_LAYOUT_BYTES])
{
    const char *groups[CONFIG_GROUPS_MAX], *regions[REPLICA_SERVERS_MAX];
    struct member members[REPLICA_SERVERS_MAX];
    struct replica_info info;
    const unsigned n = members_get(node, &info, members);
    char *end = stpcpy(text, group_name(node_first_group(node)));

    for (unsigned i = 1; i < node_groups(node); i++) {
        groups[i - 1] = group_name(node_group(node, i));
    }
    for (unsigned i = 0; i < n; i++) {
        regions[i] = members[i].region;
    }
    if (end != text) {
        end = append_sorted(append_sorted(end, groups, node_groups(node) - 1, ','), regions, n, '/');
    }
    if (node_count_groups(node, group_merges) > 0) {
        memcpy(end, ADMIN_LAYOUT_MERGES, sizeof ADMIN_LAYOUT_MERGES);
    }
}

static bool lacks_prefixes(struct group *group)
{
    return store_prefixes_digest(group_store(group)) == 0;
}

/* Refuses a new shard whose groups and regions differ, or while a group is unfinished. Returns true if it refuses. */
static bool refuses_layout(const struct admin_request *r, struct iovec layout)
{
    struct node *node = r->job->node;
    char own[ADMIN_LAYOUT_BYTES];
    struct addition addition;

    admin_layout(node, own);
    if (own[0] != '\0' && addition_find(node, &addition)) {
        (void)refuse(r, "ERR the group %s is being added: first run `lockstep group add` again", addition.name);
    } else if (!arg_equal(layout, arg_of(own))) {
        (void)refuse(r,
                     "ERR all shards need the same groups and regions: start the new one with empty directories, and "
                     "member lines that give it %s%.250s",
                     own[0] != '\0' ? "these groups/regions: " : "no regions", own);
    } else if (node_groups(node) > 1 && node_count_groups(node, lacks_prefixes) > 0) {
        (void)refuse(r, "ERR a group has no prefixes yet: repeat the command when all groups have leaders, or first "
                        "run `lockstep prefix give`");
    } else {
        return false;
    }
    return true;
}

/* Adding a shard again updates the addresses of its nodes. */
static enum admin_outcome relist(const struct admin_request *r, const struct shard *listed, const struct shard *shard)
{
    if (strcmp(listed->name, shard->name) != 0) {
        return refuse(r, "ERR these nodes are part of the cluster already, as shard %s", listed->name);
    }
    if (!shard_is_valid(shard)) {
        return refuse(r, "ERR a member of the shard is not valid");
    }
    seed_introduce(r->job->shards, listed->number, shard);
    return agree(r);
}

/* Find the number of the shard, and put it into the list. */
static enum admin_outcome list(const struct admin_request *r, struct shard *shard, const struct together *together)
{
    const struct shard_list *known = shards_list(r->job->shards);

    if (together->n > 0 && known != NULL && !together_equal(together, &known->together)) {
        return refuse(r, SHARD_TOGETHER_IS_FIXED);
    }
    for (unsigned number = STORE_SHARDS_MAX - 1; number > 0; number--) {
        const struct shard *other = shards_get(r->job->shards, number);
        const bool is_leaving = (r->goal->leaving >> number & 1) != 0;
        if (other == NULL) {
            shard->number = is_leaving ? shard->number : number;
        } else if (memcmp(other->uuid, shard->uuid, sizeof shard->uuid) == 0) {
            return relist(r, other, shard);
        }
    }
    if (shard->number == 0) {
        return refuse(r, "ERR a cluster has at most %u shards", STORE_SHARDS_MAX);
    }
    const char *error = shards_put_together(r->job->shards, shard, together);
    return error != NULL ? refuse(r, "%s", error) : ADMIN_WAITS;
}

/* Returns the index at which the arguments from SELF's reply begin. */
static unsigned find_self(const struct iovec *argv, unsigned argc)
{
    return argc > 4 && arg_is(argv[2], "together") ? 4 : 2;
}

bool admin_read_shard(const struct iovec *argv, unsigned argc, struct shard *shard)
{
    const unsigned self = find_self(argv, argc);

    return argc > self && read_self(argv + self, argc - self - ((argc - self - 1) % MEMBER_ARGS == 1), shard);
}

static enum admin_outcome try_add(const struct admin_request *r, struct goal *wanted)
{
    const unsigned self = find_self(r->argv, r->argc);
    const bool has_layout = (r->argc - self - 1) % MEMBER_ARGS == 1;
    struct together together = {0};
    const char *problem = self > 2 ? together_parse(&together, r->argv[3]) : NULL;
    struct shard shard = {0};

    (void)wanted;
    if (!copy_arg(r->argv[1], "-", shard.name, sizeof shard.name)) {
        return refuse(r, "ERR " SHARD_NAME_RULE);
    }
    if (problem != NULL) {
        return refuse(r, "ERR %s", problem);
    }
    if (!admin_read_shard(r->argv, r->argc, &shard)) {
        return refuse(r, "ERR after the name come the words that LOCKSTEP SHARD SELF replies at a node of the shard");
    }
    return refuses_layout(r, has_layout ? r->argv[r->argc - 1] : arg_of("")) ? ADMIN_REPLIED
                                                                             : list(r, &shard, &together);
}

/* --- Goals -------------------------------------------------------------------------------------------------------- */

/* The operator's goal replaces an automatic one, and one of the same kind that it includes. */
static enum admin_outcome want(const struct admin_request *r, const struct goal *wanted)
{
    char text[GOAL_TEXT_BYTES], stored[GOAL_TEXT_BYTES];

    if (!goal_format(wanted, text)) {
        return refuse(r, "ERR too many ranges of slots: move them in several steps");
    }
    if (goal_format(r->goal, stored) && strcmp(text, stored) == 0) {
        return agree(r);
    }
    if (goal_is_active(r->goal) && r->goal->kind != GOAL_AUTO &&
        !(r->goal->kind == GOAL_REMOVE && wanted->kind == GOAL_REMOVE)) {
        return refuse(r,
                      "ERR slots are being moved for another command: wait for its end, or run `lockstep shard stop`");
    }
    return ADMIN_NEEDS_GOAL;
}

static enum admin_outcome try_move(const struct admin_request *r, struct goal *wanted)
{
    const struct shard *target = find(r, r->argv[2]);

    wanted->kind = GOAL_MOVE;
    if (!slot_set_parse(&wanted->slots, r->argv[1]) || slot_set_count(&wanted->slots) == 0) {
        return refuse(r, "ERR slots are numbers from 0 to %u, or ranges of them, such as 0-99,512", KEY_SLOTS - 1);
    }
    if (target == NULL) {
        return refuse_name(r);
    }
    wanted->target = target->number;
    return want(r, wanted);
}

static enum admin_outcome dry_run(const struct admin_request *r, const struct goal *goal)
{
    char message[GOAL_MESSAGE_BYTES], named[GOAL_MESSAGE_BYTES];

    if (!r->has_fresh_poll) {
        return ADMIN_NEEDS_POLL;
    }
    struct plan *plans = malloc(node_groups(r->job->node) * sizeof *plans), *plan = plans;
    if (plans == NULL) {
        return refuse(r, "ERR out of memory");
    }
    for (const struct job *job = r->job; job != NULL; job = job->next) {
        if (job_plan(job, goal, plan++, message) != JOB_PLANNED) {
            free(plans);
            status_name_group(job, message, named);
            return refuse(r, "ERR no plan can be made now: %s", named);
        }
    }
    status_write_plan(r->job, plans, r->reply);
    free(plans);
    return ADMIN_REPLIED;
}

static enum admin_outcome try_rebalance(const struct admin_request *r, struct goal *wanted)
{
    const bool is_dry = arg_is(r->argv[r->argc - 1], "dry-run");
    const unsigned n_measures = r->argc - 1 - is_dry;

    if (n_measures > 1 || (n_measures == 1 && !arg_is(r->argv[1], "memory") && !arg_is(r->argv[1], "load"))) {
        return refuse(r, "ERR LOCKSTEP SHARD REBALANCE [MEMORY|LOAD] [DRY-RUN]");
    }
    wanted->kind = n_measures == 1 && arg_is(r->argv[1], "load") ? GOAL_LOAD : GOAL_MEMORY;
    return is_dry ? dry_run(r, wanted) : want(r, wanted);
}

static enum admin_outcome try_remove(const struct admin_request *r, struct goal *wanted)
{
    wanted->kind = GOAL_REMOVE;
    wanted->leaving = r->goal->leaving;
    for (unsigned i = 1; i < r->argc; i++) {
        const struct shard *shard = find(r, r->argv[i]);
        if (shard == NULL) {
            return refuse_name(r);
        }
        if (shard->number == 0) {
            return refuse(r, "ERR the first shard can't be removed: `lockstep shard move 0-%u NAME` empties it",
                          KEY_SLOTS - 1);
        }
        wanted->leaving |= (uint64_t)1 << shard->number;
    }
    return want(r, wanted);
}

static enum admin_outcome try_stop(const struct admin_request *r, struct goal *wanted)
{
    wanted->kind = GOAL_STOPPED;
    return goal_is_active(r->goal) ? ADMIN_NEEDS_GOAL : agree(r);
}

static enum admin_outcome try_status(const struct admin_request *r, struct goal *wanted)
{
    /* The last secondary shard may have been retired while the request waited. */
    const struct job *job = shards_are_on(r->job->shards) ? r->job : NULL;

    (void)wanted;
    if (job != NULL && !r->has_fresh_poll) {
        return ADMIN_NEEDS_POLL;
    }
    status_write(&(struct status_source){.node = r->job->node, .goal = r->goal, .job = job, .now_ms = r->now_ms},
                 r->reply);
    return ADMIN_REPLIED;
}

enum admin_outcome admin_try(const struct admin_request *r, struct goal *wanted)
{
    static const struct {
        const char *name;
        unsigned argc_min, argc_max;
        enum admin_outcome (*try)(const struct admin_request *r, struct goal *wanted);
    } actions[] = {{"add", 3, UINT32_MAX, try_add},       {"move", 3, 3, try_move}, {"rebalance", 1, 3, try_rebalance},
                   {"remove", 2, UINT32_MAX, try_remove}, {"stop", 1, 1, try_stop}, {"status", 1, 1, try_status}};

    *wanted = (struct goal){.kind = GOAL_NONE};
    for (size_t i = 0; i < sizeof actions / sizeof *actions; i++) {
        if (r->argc >= actions[i].argc_min && r->argc <= actions[i].argc_max && arg_is(r->argv[0], actions[i].name)) {
            return shards_are_on(r->job->shards) || actions[i].try == try_add || actions[i].try == try_status
                       ? actions[i].try(r, wanted)
                       : refuse(r, "ERR this cluster has only one shard: `lockstep shard add` adds another");
        }
    }
    return refuse(r, "ERR LOCKSTEP SHARD ADD name [TOGETHER prefixes] self... | MOVE slots name | REBALANCE "
                     "[MEMORY|LOAD] [DRY-RUN] | "
                     "REMOVE name... | STOP | STATUS | CHECK | SELF");
}
