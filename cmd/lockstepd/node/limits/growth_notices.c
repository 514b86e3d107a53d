#include "cmd/lockstepd/node/limits/growth_notices.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/levels.h"
#include "base/number.h"
#include "cmd/lockstepd/executor/work/pause.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/node.h"
#include "store/arg.h"
#include "store/reply_record.h"
#include "store/settings.h"

#define TICKET_SETTING "growth-ticket"
#define SIZE_SETTING "growth-size"
#define SEEN_PREFIX "growth-seen-of-"
/* A group is silent if this node has applied nothing new of it for so long, not even a heartbeat. */
#define SILENCE_US 3000000u
/* A notice waits for the other groups' scripts. A group that holds it up for longer lacks the notice, or its log has
 * stalled. It then counts as silent until this node applies another of its entries. */
#define TURN_US 30000000u
#define RETRY_US 100000u

/* What this node knows of a group. */
struct view {
    struct group *group;
    uint64_t bytes;        /* executor_expected_bytes */
    uint64_t ticket;       /* 0 if the group has no notice */
    uint64_t notice_bytes; /* the size that it announces, or 0 */
    uint64_t revision;     /* identifies the notice */
    bool is_silent;
};

static bool is_silent(struct group *group, uint64_t overdue_index)
{
    struct replica *replica = group_replica(group);

    if (group_is_retired(group) || (overdue_index != 0 && overdue_index == replica_applied(replica))) {
        return true;
    }
    return group_now_us(group) > replica_fresh_us(replica) + SILENCE_US &&
           !executor_store_is_busy(group_executor(group));
}

static struct view view_of(struct group *group, uint64_t overdue_index)
{
    struct view v = {.group = group,
                     .bytes = executor_expected_bytes(group_executor(group)),
                     .is_silent = is_silent(group, overdue_index)};
    struct store_setting setting;
    uint64_t size = 0;

    if (store_setting_number(group_store(group), TICKET_SETTING, &v.ticket) && v.ticket != 0 &&
        store_setting_number(group_store(group), SIZE_SETTING, &size) &&
        store_setting_find(group_store(group), SIZE_SETTING, &setting)) {
        v.notice_bytes = size;
        v.revision = setting.revision;
    }
    return v;
}

static bool has_notice(const struct view *v)
{
    return v->ticket != 0 && !v->is_silent;
}

static void name_acknowledgement(char *name, const struct view *poster)
{
    (void)snprintf(name, STORE_SETTING_NAME_MAX, SEEN_PREFIX "%s", group_name(poster->group));
}

static bool has_acknowledged(const struct view *v, const struct view *poster)
{
    char name[STORE_SETTING_NAME_MAX];
    uint64_t revision = 0;

    name_acknowledgement(name, poster);
    return store_setting_number(group_store(v->group), name, &revision) && revision == poster->revision;
}

/* --- The steps ---------------------------------------------------------------------------------------------------- */

static void stored_cb(void *ctx, const struct reply_element *reply)
{
    struct notice_writer *w = ctx;

    w->is_pending = false;
    w->retry_us = reply->kind == REPLY_ERROR ? w->retry_us : 0;
}

struct number {
    const char *name;
    uint64_t value;
};

/* Submits a change of one or two settings. `second` has no name if there is only one. */
static void store(struct notice_writer *w, struct group *group, struct number first, struct number second)
{
    const struct number numbers[] = {first, second};
    struct iovec argv[8] = {arg_of(STORE_SETTINGS_COMMAND), arg_of("always")};
    char texts[2][24];
    unsigned argc = 2;

    for (unsigned i = 0; i < 2 && numbers[i].name != NULL; i++) {
        (void)snprintf(texts[i], sizeof texts[i], "%" PRIu64, numbers[i].value);
        argv[argc++] = arg_of(numbers[i].name);
        argv[argc++] = arg_of("number");
        argv[argc++] = arg_of(texts[i]);
    }
    replica_announce_commits(group_replica(group)); /* the other leaders would wait for the next heartbeat */
    w->is_pending = true;
    w->retry_us = group_now_us(group) + RETRY_US;
    if (!executor_call(group_executor(group), argv, argc, stored_cb, w)) {
        w->is_pending = false;
    }
}

/* True if the notice of group `i` has to wait for group `j`: for its acknowledgement, or for its older notice. */
static bool waits_for(const struct view *views, unsigned i, unsigned j)
{
    const struct view *own = &views[i], *other = &views[j];
    const bool is_older = other->ticket < own->ticket || (other->ticket == own->ticket && j < i);

    return j != i && !other->is_silent && (!has_acknowledged(other, own) || (has_notice(other) && is_older));
}

/* True if the notice of group `i` waits for no group any longer. */
static bool has_turn(struct growth_notices *notices, const struct view *views, unsigned n, unsigned i)
{
    struct notice_writer *w = &notices->groups[i];
    const uint64_t now_us = group_now_us(views[i].group);

    w->posted_us = w->posted_us != 0 ? w->posted_us : now_us;
    for (unsigned j = 0; j < n; j++) {
        if (!waits_for(views, i, j)) {
            continue;
        }
        if (now_us < w->posted_us + TURN_US) {
            return false;
        }
        notices->overdue_indexes[j] = replica_applied(group_replica(views[j].group));
    }
    return true;
}

/* Acknowledges another group's notice in the log of group `i`. Returns false if all are acknowledged already. */
static bool acknowledge_next(struct notice_writer *w, const struct view *views, unsigned n, unsigned i)
{
    char name[STORE_SETTING_NAME_MAX];

    for (unsigned j = 0; j < n; j++) {
        if (j != i && has_notice(&views[j]) && !has_acknowledged(&views[i], &views[j])) {
            name_acknowledgement(name, &views[j]);
            store(w, views[i].group, (struct number){name, views[j].revision}, (struct number){0});
            return true;
        }
    }
    return false;
}

/* Posts a notice that group `i` will have `bytes`, in place of any earlier one. With 0, it only withdraws that. */
static void post(struct notice_writer *w, const struct view *views, unsigned n, unsigned i, uint64_t bytes)
{
    uint64_t ticket = 0;

    for (unsigned j = 0; j < n && bytes != 0; j++) {
        ticket = max_u64(ticket, views[j].ticket + 1);
    }
    w->is_granted = false;
    w->term = bytes != 0 ? replica_term(group_replica(views[i].group)) : 0;
    w->posted_us = 0;
    store(w, views[i].group, (struct number){TICKET_SETTING, ticket}, (struct number){SIZE_SETTING, bytes});
}

/* Takes the next step as the leader of group `i`. A notice of an earlier leader is replaced or withdrawn. Returns
 * true if the group's turn has come. */
static bool lead(struct growth_notices *notices, const struct view *views, unsigned n, unsigned i)
{
    struct notice_writer *w = &notices->groups[i];
    const struct view *own = &views[i];

    if (acknowledge_next(w, views, n, i)) {
        return false;
    }
    const uint64_t wanted = max_u64(executor_wanted_bytes(group_executor(own->group)), w->renews ? own->bytes + 1 : 0);
    const bool is_posted = own->ticket != 0 && w->term == replica_term(group_replica(own->group));
    const bool needs_notice = wanted != 0 && (!is_posted || (w->is_granted && wanted > w->allowance_bytes));
    const bool needs_withdrawal = wanted == 0 && own->ticket != 0;

    if (needs_notice || needs_withdrawal) {
        post(w, views, n, i, wanted);
        return false;
    }
    if (!is_posted || w->is_granted) {
        return false;
    }
    w->is_granted = has_turn(notices, views, n, i);
    return w->is_granted;
}

/* --- Allowances --------------------------------------------------------------------------------------------------- */

/* Returns the allowance of group `i`, or 0 without overcommit. It falls at once. It rises only with a notice: nothing
 * else shows what the other groups have in flight. So that no write has to wait, it is renewed when half of the present
 * part is left, or in an idle group a quarter. The least part keeps a full cache going. A new leader
 * begins with it. */
static uint64_t allow(struct notice_writer *w, const struct view *views, unsigned n, unsigned i,
                      const struct overcommit *overcommit)
{
    const uint64_t applied = executor_resident_bytes(group_executor(views[i].group));
    uint64_t taken = overcommit->grace_bytes;

    if (overcommit->grace_bytes == 0) {
        w->allowance_bytes = 0;
        w->renews = false;
        return 0;
    }
    for (unsigned j = 0; j < n; j++) {
        taken += max_u64(j == i ? applied : views[j].bytes, has_notice(&views[j]) ? views[j].notice_bytes : 0);
    }
    const uint64_t least = 2 * overcommit->grace_bytes / n;
    const uint64_t part = max_u64(saturating_sub(overcommit->resident_max, taken) / n, least);
    const uint64_t bytes = max_u64(applied, w->is_granted ? views[i].notice_bytes : 0) + part;
    const bool is_idle = views[i].bytes <= applied;
    const uint64_t most = w->allowance_bytes != 0 ? w->allowance_bytes : w->is_granted ? bytes : applied + least;

    w->allowance_bytes = min_u64(most, bytes);
    if (views[i].ticket == 0 && w->allowance_bytes < applied + part / (is_idle ? 4 : 2)) {
        w->renews = true;
    }
    return w->allowance_bytes;
}

void growth_notices_advance(struct growth_notices *notices, struct node *node, struct node_memory *memory)
{
    const unsigned n = node_groups(node);
    struct view views[CONFIG_GROUPS_MAX];

    if (n == 1 || replica_feature_level(group_replica(node_first_group(node))) < LEVEL_NOTICES) {
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        views[i] = view_of(node_group(node, i), notices->overdue_indexes[i]);
    }
    for (unsigned i = 0; i < n; i++) {
        struct notice_writer *w = &notices->groups[i];
        struct group *group = views[i].group;
        if (!replica_is_leader(group_replica(group)) || group_is_retired(group)) {
            *w = (struct notice_writer){.is_pending = w->is_pending};
            continue;
        }
        if (!w->is_pending && group_now_us(group) >= w->retry_us && lead(notices, views, n, i)) {
            w->allowance_bytes = 0;
            w->renews = false;
            node_memory_renew(memory); /* the last measurement may include the write's own speculation */
        }
        /* Until a withdrawal is applied, the notice covers the writes before it. */
        const bool withdraws = views[i].ticket != 0 && w->term == 0;
        executor_set_allowance(group_executor(group), allow(w, views, n, i, &memory->overcommit), !withdraws);
    }
}
