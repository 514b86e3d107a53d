#include "cmd/lockstepd/executor/outcome.h"

#include <assert.h>
#include <stddef.h>

#include "cmd/lockstepd/errors/errors.h"

/* The node at which a request is parked. A leader never passes a request on to a third node: it declines the
 * request, and the node of the client parks it. */
enum { AT_CLIENT = 1u << 0, AT_LEADER = 1u << 1 };

static const struct rule {
    const char *error;
    unsigned parks;
    enum exec_timeout timeout;
    unsigned traits;
} rules[] = {
    [EXEC_NOT_KNOWN] = {ERROR_UNKNOWN, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_REFUSED] = {ERROR_TRYAGAIN, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_DISPUTED] = {ERROR_DISPUTED, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_LEVEL_TOO_LOW] = {ERROR_NOT_YET, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_NO_GROUP] = {ERROR_NO_GROUP, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_SEVERAL_SLOTS] = {ERROR_CROSS_SLOTS, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_OTHER_SHARD] = {ERROR_SLOT_MOVING, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_OTHER_GROUP] = {ERROR_MOVING, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_TUNNEL_CLOSED] = {"FENCED the tunnel was given up", 0, EXEC_NO_DEADLINE, 0},
    [EXEC_ONE_SHARD] = {ERROR_TRYAGAIN, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_SEVERAL_SHARDS] = {ERROR_CROSS_SLOTS, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_TOO_COLD] = {ERROR_TOO_COLD, 0, EXEC_NO_DEADLINE, 0},
    [EXEC_BEHIND] = {ERROR_TRYAGAIN, AT_CLIENT | AT_LEADER, EXEC_NO_DEADLINE, 0},
    [EXEC_QUEUED] = {ERROR_TRYAGAIN, AT_CLIENT | AT_LEADER, EXEC_NO_DEADLINE, EXEC_DEFERS},
    [EXEC_AFTER_CLOSED] = {ERROR_TRYAGAIN, AT_CLIENT | AT_LEADER, EXEC_NO_DEADLINE, EXEC_DEFERS},
    [EXEC_OVER_BUDGET] = {ERROR_TRYAGAIN, AT_CLIENT, EXEC_NO_DEADLINE, EXEC_DEFERS | EXEC_POLLS},
    [EXEC_AFTER_READS] = {ERROR_TRYAGAIN, AT_CLIENT | AT_LEADER, EXEC_NO_DEADLINE, EXEC_DEFERS},
    [EXEC_NOT_LEADER] = {ERROR_TRYAGAIN, AT_CLIENT, EXEC_NO_DEADLINE, 0},
    [EXEC_NOT_SENT] = {ERROR_TRYAGAIN, AT_CLIENT, EXEC_ONE_ELECTION_TIMEOUT, 0},
    [EXEC_NO_LEADER] = {ERROR_CLUSTERDOWN, AT_CLIENT, EXEC_UNTIL_LEADERLESS_TIMEOUT, 0},
    [EXEC_INDEX_LAGS] = {ERROR_INDEX_LAGS, AT_CLIENT | AT_LEADER, EXEC_UNTIL_LEADERLESS_TIMEOUT, 0},
    [EXEC_QUERY_RUNS] = {ERROR_TRYAGAIN, AT_CLIENT | AT_LEADER, EXEC_NO_DEADLINE, EXEC_LASTS},
    [EXEC_BACKLOG] = {ERROR_BACKLOG, AT_CLIENT | AT_LEADER, EXEC_UNTIL_LEADERLESS_TIMEOUT, EXEC_LASTS},
    [EXEC_COLD] = {ERROR_COLD, AT_CLIENT | AT_LEADER, EXEC_UNTIL_LEADERLESS_TIMEOUT, EXEC_DEFERS},
    [EXEC_NOT_READY] = {ERROR_TRYAGAIN, AT_CLIENT | AT_LEADER, EXEC_NO_DEADLINE, EXEC_POLLS},
    [EXEC_LEVEL_UNKNOWN] = {ERROR_TRYAGAIN, AT_CLIENT | AT_LEADER, EXEC_ONE_ELECTION_TIMEOUT, EXEC_POLLS},
    [EXEC_FROZEN] = {ERROR_GIVING, AT_CLIENT | AT_LEADER, EXEC_ONE_ELECTION_TIMEOUT, 0},
    [EXEC_SLOT_MOVES] = {ERROR_SLOT_MOVING, AT_CLIENT | AT_LEADER, EXEC_UNTIL_MOVE_TIMEOUT, 0},
    [EXEC_SLOT_LOCKED] = {ERROR_SLOT_LOCKED, AT_CLIENT | AT_LEADER, EXEC_UNTIL_LEADERLESS_TIMEOUT, EXEC_LASTS},
    [EXEC_SHARD_SILENT] = {ERROR_SHARD_DOWN, AT_CLIENT | AT_LEADER, EXEC_UNTIL_LEADERLESS_TIMEOUT, EXEC_LASTS},
    [EXEC_FOREIGN_KEY] = {ERROR_TRYAGAIN, AT_CLIENT, EXEC_NO_DEADLINE, 0},
    [EXEC_HELD_BACK] = {ERROR_TRYAGAIN, AT_CLIENT, EXEC_NO_DEADLINE, 0},
    [EXEC_OTHER_PREFIXES] = {ERROR_GIVING, AT_CLIENT, EXEC_UNTIL_MOVE_TIMEOUT, 0},
    [EXEC_STALE_USER] = {ERROR_STALE_USER, AT_CLIENT, EXEC_ONE_ELECTION_TIMEOUT, EXEC_POLLS},
    [EXEC_LEADER_LACKS_USER] = {ERROR_OLD_RULES, AT_LEADER, EXEC_ONE_ELECTION_TIMEOUT, EXEC_POLLS},
    [EXEC_LANE_BUSY] = {ERROR_TRYAGAIN, AT_CLIENT | AT_LEADER, EXEC_NO_DEADLINE, EXEC_DEFERS | EXEC_LASTS},
};

static const struct rule *rule_of(enum exec_outcome outcome)
{
    assert(outcome > EXEC_EXECUTED);
    assert((size_t)outcome < sizeof rules / sizeof rules[0]);
    return &rules[outcome];
}

bool exec_outcome_parks(enum exec_outcome outcome, const struct exec_attempt *facts)
{
    if (facts->is_abandoned || facts->is_late || (facts->only_here && outcome != EXEC_BEHIND)) {
        return false;
    }
    return (rule_of(outcome)->parks & (facts->is_forwarded ? AT_LEADER : AT_CLIENT)) != 0;
}

bool exec_outcome_declines(enum exec_outcome outcome)
{
    return outcome > EXEC_EXECUTED && rule_of(outcome)->parks == AT_CLIENT;
}

bool exec_outcome_has(enum exec_outcome outcome, unsigned traits)
{
    return (rule_of(outcome)->traits & traits) != 0;
}

enum exec_timeout exec_outcome_timeout(enum exec_outcome outcome)
{
    return rule_of(outcome)->timeout;
}

const char *exec_outcome_error(enum exec_outcome outcome)
{
    return rule_of(outcome)->error;
}
