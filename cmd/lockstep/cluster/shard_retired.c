#include "cmd/lockstep/cluster/shard_retired.h"

#include <stdio.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/command.h"

#define TIMEOUT_MS 3000u
#define POOL_TIMEOUT_MS 1000u
#define WAIT_S_MIN 2u /* the nodes hear of the retirement after the first shard has committed it */
#define WAIT_S_MAX 10u

/* In ascending order of precedence. */
enum retired_state { UNREACHED, UNSURE, IN_USE, EMPTY };

/* Asks a node for the state of its shard. SHARD SELF is linearizable, so one node's answer holds for the whole
 * shard. */
static enum retired_state ask_node(const struct address *node)
{
    struct shard_asker asker = {.seeds = {.at = {*node}, .n = 1}, .timeout_ms = TIMEOUT_MS};
    json_t *self = shard_ask(&asker, (const char *[]){"SELF"}, 1);
    struct node_status status;
    char error[CONNECTION_ERROR_MAX];

    if (self == NULL) {
        const enum answer_kind kind = answer_of(asker.error).kind;
        return kind == ANSWER_SHARD_REMOVED       ? EMPTY
               : kind == ANSWER_SHARD_HOLDS_SLOTS ? IN_USE
               : asker.error[0] == '!'            ? UNREACHED
                                                  : UNSURE;
    }
    json_decref(self);
    /* A shard without a name has never joined, or has just learned of its retirement. */
    return node_status_fetch(node, TIMEOUT_MS, &status, error) && status.shard[0] != '\0' ? IN_USE : UNSURE;
}

static enum retired_state ask_shard(const json_t *shard, uint32_t wait_s)
{
    const uint64_t until_ms = now_ms() + (uint64_t)wait_s * 1000;
    struct seeds nodes = {.n = 0};

    shard_add_seeds(shard, &nodes);
    for (;; pause_ms(100)) {
        enum retired_state verdict = UNREACHED;
        for (unsigned i = 0; i < nodes.n && verdict != EMPTY; i++) {
            const enum retired_state own = ask_node(&nodes.at[i]);
            verdict = own > verdict ? own : verdict;
        }
        if (verdict == EMPTY || verdict == UNREACHED || now_ms() >= until_ms) {
            return verdict;
        }
    }
}

bool shard_may_be_of_pool(const json_t *shard)
{
    struct seeds nodes = {.n = 0};
    struct node_status status;
    char error[CONNECTION_ERROR_MAX];
    unsigned at;
    bool is_of_pool = false;

    shard_add_seeds(shard, &nodes);
    if (!node_status_first(&nodes, POOL_TIMEOUT_MS, &status, &at, error)) {
        return true;
    }
    for (unsigned i = 0; i < status.n_members; i++) {
        is_of_pool = is_of_pool || status.members[i].place.pool_nodes != 0;
    }
    return is_of_pool;
}

int shard_report_retired(const char *name, const json_t *before, const json_t *after, uint32_t wait_s)
{
    if (shard_find(after, name) != NULL) { /* the balancer has finished another client's request */
        fprintf(stderr, "lockstep shard: shard %s is still part of the cluster: run the command again\n", name);
        return EXIT_FAILED;
    }
    switch (ask_shard(shard_find(before, name), wait_s < WAIT_S_MIN   ? WAIT_S_MIN
                                                : wait_s > WAIT_S_MAX ? WAIT_S_MAX
                                                                      : wait_s)) {
    case EMPTY:
        printf("Shard %s is retired: stop its nodes, and delete their data.\n", name);
        return EXIT_OK;
    case IN_USE:
        fprintf(stderr,
                "lockstep shard: the nodes of shard %s report that they are still in use: keep their data. Check that\n"
                "they reach the first shard, and run `lockstep shard status`\n",
                name);
        return EXIT_FAILED;
    default:
        printf("Shard %s is retired, but its nodes have not confirmed that they are empty. Keep their data until\n"
               "`lockstep check` has found all slots at the other shards.\n",
               name);
        return EXIT_OK;
    }
}
