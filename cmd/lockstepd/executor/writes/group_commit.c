#include "cmd/lockstepd/executor/writes/group_commit.h"

#include <assert.h>

void group_commit_init(struct group_commit *g)
{
    *g = (struct group_commit){.pause_next = 1};
}

/* True if nearly all expected clients have a command in the batch. */
static bool most_are_back(const struct group_commit *g, unsigned count)
{
    return count >= g->expected - g->expected / 8;
}

static bool is_enough(const struct group_commit *g, unsigned count)
{
    return most_are_back(g, count) || count >= GROUP_COMMIT_RETURN_MAX;
}

/* True if clients are likely to send again right after their replies. The sign is a steady number of concurrent
 * commands; it varies if clients come and go, or send at their own pace. */
static bool expects_return(const struct group_commit *g)
{
    return g->expected >= GROUP_COMMIT_RETURN_MIN && g->pause == 0 && most_are_back(g, g->at_once);
}

bool group_commit_is_due(struct group_commit *g, unsigned count, uint64_t now_us)
{
    if (g->entries == 1 && g->proposed_commands <= 1) {
        return true;
    }
    if (count > 0 && expects_return(g) && !is_enough(g, count)) {
        g->awaits_return = g->awaits_return || now_us < g->since_us + GROUP_COMMIT_RETURN_US;
    } else if (g->entries == 0) {
        return true;
    }
    return now_us >= group_commit_until_us(g);
}

uint64_t group_commit_until_us(const struct group_commit *g)
{
    return g->since_us + (g->awaits_return ? GROUP_COMMIT_RETURN_US : GROUP_COMMIT_WAIT_US);
}

static void back_off(struct group_commit *g)
{
    g->pause = g->pause_next;
    g->pause_next *= g->pause_next < GROUP_COMMIT_PAUSE_MAX ? 2 : 1;
}

/* Record whether waiting for the returning clients paid off. */
static void note_return(struct group_commit *g, unsigned count)
{
    if (!g->awaits_return) {
        g->pause -= g->pause > 0;
    } else if (is_enough(g, count)) {
        g->has_awaited = true;
    } else {
        back_off(g);
    }
    g->awaits_return = false;
}

void group_commit_proposed(struct group_commit *g, unsigned count, uint64_t now_us)
{
    note_return(g, count);
    g->entries++;
    g->commands += count;
    g->since_us = now_us;
    g->proposed_commands = count;
}

void group_commit_lost(struct group_commit *g, unsigned count)
{
    assert(g->entries > 0);
    assert(g->commands >= count);
    g->entries--;
    g->has_awaited = false;
    g->commands -= count;
}

void group_commit_applied(struct group_commit *g, unsigned count, unsigned open_count, uint64_t now_us)
{
    const unsigned at_once = g->commands + open_count;

    if (g->has_awaited && at_once > g->expected + g->expected / 8) {
        back_off(g);
    } else if (g->has_awaited) {
        g->pause_next -= g->pause_next / 2;
    }
    if (g->entries == 1) {
        g->since_us = now_us;
    }
    /* `expected` follows a rise of `at_once` immediately, and a fall over several entries. */
    g->at_once = at_once;
    g->expected = at_once >= g->expected ? at_once : g->expected - (g->expected - at_once + 7) / 8;
    group_commit_lost(g, count);
}
