#include "tests/sim/shards/admins.h"

#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/control/balancer/goal.h"
#include "cmd/lockstepd/node/shards/shard_list.h"
#include "tests/sim/groups/reply_parser.h"
#include "tests/sim/shards/sharded.h"

#define PAUSE_US 200000u
#define TIMEOUT_US 2000000u
#define QUORUM_WAIT_US 1400000u /* a node waits 1.5 s at least, by its own clock */
#define USERS_MAX 8u

struct admin_facts admins_facts(const struct sharded *s)
{
    const struct store *store = sharded_store(s, 0);
    struct admin_facts facts = {.added = s->op.removed, .retired = s->op.removed};
    char name[SHARD_SETTING_NAME_BYTES];
    struct store_setting setting;
    struct goal goal;

    for (unsigned i = 1; i < s->n_shards; i++) {
        shard_setting_name(i, name);
        if (store_setting_find(store, name, &setting) && setting.value.iov_len > 0) {
            facts.added |= UINT64_C(1) << i;
            facts.retired &= ~(UINT64_C(1) << i);
        }
    }
    if (store_setting_find(store, GOAL_SETTING, &setting)) {
        goal_parse(&goal, setting.value);
        facts.active_goal = goal_is_active(&goal) ? setting.revision : 0;
    }
    return facts;
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* These return NULL, or what is wrong with the reply. */
static const char *judge_status(const struct admin *a, const struct admin_facts *now, const char *json)
{
    char name[32];

    if (strstr(json, "{\"state\":\"unknown\"") == json) {
        return NULL;
    }
    for (unsigned i = 1; i < a->sharded->n_shards; i++) {
        (void)snprintf(name, sizeof name, "\"name\":\"shard%u\"", i);
        const bool is_shown = strstr(json, name) != NULL;
        if (is_shown && ((a->before.retired | ~now->added) >> i & 1) != 0) {
            return "shows a shard that is not part of the cluster";
        }
        if (!is_shown && ((a->before.added & ~now->retired) >> i & 1) != 0) {
            return "omits a shard of the cluster";
        }
    }
    const bool has_worked = now->active_goal != 0 && now->active_goal == a->before.active_goal;
    return has_worked && strstr(json, "{\"state\":\"idle\"") == json ? "calls a working balancer idle" : NULL;
}

static const char *judge_removed(const struct sharded *s, const struct admin_facts *now, unsigned shard)
{
    for (unsigned k = 0; k < s->n_groups; k++) {
        if (memchr(s->owners.of[k], (int)shard, KEY_SLOTS) != NULL) {
            return "advises deleting a shard that owns slots";
        }
    }
    return (now->retired >> shard & 1) == 0 ? "advises deleting a shard of the cluster" : NULL;
}

static const char *judge(const struct admin *a, const struct sim_reply *reply)
{
    const struct admin_facts now = admins_facts(a->sharded);
    const unsigned shard = a->process->groups[0].node->config.shard;

    if (sim_reply_is_error(reply, "ERR this shard was removed")) {
        return judge_removed(a->sharded, &now, shard);
    }
    if (sim_reply_is_error(reply, "ERR this cluster has only one shard") && (a->before.added & ~now.retired) != 0) {
        return "denies that there are shards";
    }
    if (a->question == ASK_STATUS && reply->values[0].type == SIM_VALUE_BULK) {
        return judge_status(a, &now, sim_reply_bytes(reply, 0));
    }
    if (a->sharded->world.now_us - a->asked_us + a->leaderless_us >= QUORUM_WAIT_US) {
        return NULL;
    }
    /* A shard that has not heard of its retirement shows the users that it still honours. */
    const bool lacks_user = a->question == ASK_USER && reply->values[0].type == SIM_VALUE_NIL;
    return lacks_user && (now.retired >> shard & 1) == 0 ? "lacks a user whose creation was acknowledged" : NULL;
}

static void rest_cb(void *ctx)
{
    struct admin *a = ctx;

    a->conn = NULL;
    sim_world_after(&a->sharded->world, &a->next, sim_random_below(&a->sharded->op.admins.random, 2 * PAUSE_US));
}

static size_t received_cb(void *ctx, const char *bytes, size_t len)
{
    struct admin *a = ctx;
    struct admins *all = &a->sharded->op.admins;
    struct sim_reply reply;

    sim_reply_init(&reply);
    const size_t n = reply_parse(bytes, len, &reply);
    if (n > 0) {
        const char *wrong = judge(a, &reply);
        if (wrong != NULL) {
            sim_world_violation(&a->sharded->world, "administrative replies", "node %u %s: %.200s",
                                a->process->groups[0].node->label, wrong, sim_reply_bytes(&reply, 0));
        }
        all->n_users +=
            a->question == ASK_NEW_USER && reply.values[0].type == SIM_VALUE_STATUS && a->user > all->n_users;
        conn_hang_up(a->conn);
        rest_cb(a);
    }
    sim_reply_fini(&reply);
    return n;
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static struct process *choose_process(struct sharded *s)
{
    struct process *chosen = &s->processes[sim_random_below(&s->op.admins.random, s->network.n)];
    const bool wants_youngest = sim_random_chance(&s->op.admins.random, 500000);

    for (struct process *p = s->processes; p < s->processes + s->network.n && wants_youngest; p++) {
        chosen = p->is_up && p->groups[0].node->started_us > chosen->groups[0].node->started_us ? p : chosen;
    }
    return chosen;
}

static enum admin_question choose_question(struct admins *all)
{
    const enum admin_question question = (enum admin_question)sim_random_below(&all->random, ASK_REMOVAL);

    if (question == ASK_USER && all->n_users == 0) {
        return ASK_NEW_USER;
    }
    return question == ASK_NEW_USER && all->n_users == USERS_MAX ? ASK_USER : question;
}

static void next_cb(struct sim_task *task)
{
    struct admin *a = task->data;
    struct sharded *s = a->sharded;
    struct admins *all = &s->op.admins;
    const struct conn_client client = {.ctx = a, .received = received_cb, .broken = rest_cb};
    char line[64];

    if (a->conn != NULL) {
        conn_hang_up(a->conn);
        a->conn = NULL;
    }
    a->before = admins_facts(s);
    const uint64_t leaving = a == all->of ? s->op.removed & ~a->before.retired : 0;
    if (all->is_stopped && leaving == 0) {
        return;
    }
    a->question = leaving != 0 ? ASK_REMOVAL : choose_question(all);
    a->user = all->n_users + (a->question == ASK_NEW_USER);
    if (leaving != 0) {
        (void)snprintf(line, sizeof line, "LOCKSTEP SHARD REMOVE shard%d", __builtin_ctzll(leaving));
    } else if (a->question == ASK_STATUS || a->question == ASK_SELF) {
        (void)snprintf(line, sizeof line, "LOCKSTEP SHARD %s", a->question == ASK_SELF ? "SELF" : "STATUS");
    } else {
        (void)snprintf(line, sizeof line, "ACL %s user%u", a->question == ASK_USER ? "GETUSER" : "SETUSER", a->user);
    }
    a->process = choose_process(s);
    a->conn = conn_open(a->process, &client, sim_random_fork(&all->random, 1));
    if (a->conn == NULL) {
        rest_cb(a);
        return;
    }
    a->asked_us = s->world.now_us;
    a->leaderless_us = executor_leaderless_us(a->process->groups[0].executor);
    sim_world_log(&s->world, "node %u is asked: %s", a->process->groups[0].node->label, line);
    conn_send_line(a->conn, line);
    sim_world_after(&s->world, task, TIMEOUT_US);
}

void admins_start(struct sharded *s)
{
    struct admins *all = &s->op.admins;

    all->random = sim_random_fork(&s->op.random, 1);
    for (struct admin *a = all->of; a < all->of + ADMINS; a++) {
        *a = (struct admin){.sharded = s, .next = {.data = a, .cb = next_cb}};
        rest_cb(a);
    }
}

void admins_stop(struct sharded *s)
{
    s->op.admins.is_stopped = true;
}
