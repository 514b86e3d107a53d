#include "consensus/election/leader_choice.h"

/* A write waits for the leader's event loop on arrival, when it is stored, and when the followers confirm it. */
#define LOOP_WAITS 3u
/* A write takes one round trip to be forwarded, and one to be replicated. */
#define ROUND_TRIPS 2u

/* Returns the worst-case latency that a candidate would add to a write. */
static uint64_t latency_us(const struct candidate *c)
{
    return c->metrics.write_us + (uint64_t)LOOP_WAITS * c->metrics.loop_us +
           (uint64_t)ROUND_TRIPS * c->majority.peak_us;
}

/* True if the leader is much slower than `other`. Leading is more work than following, so on a busy machine any leader
 * has longer waits. Only the waits that load does not explain count against it. */
static bool is_much_slower(const struct candidate *leader, const struct candidate *other)
{
    struct candidate own = *leader;

    own.metrics.loop_us = leader->metrics.cpu_wait_us >= HEALTH_SLOW_US ? leader->metrics.cpu_wait_us : 0;
    own.majority.peak_us =
        leader->majority.mean_us >= CHOICE_SLOW_US && other->majority.mean_us != 0 ? leader->majority.mean_us : 0;
    own.metrics.write_us = other->metrics.write_us != 0 ? leader->metrics.write_us : 0;
    return latency_us(&own) >= CHOICE_SLOW_US && latency_us(&own) >= HEALTH_RATIO * latency_us(other);
}

enum choice_reason leader_choice_compare(const struct candidate *leader, const struct candidate *other)
{
    const bool is_slower = is_much_slower(other, leader);

    if (other->broken_links != leader->broken_links) {
        return other->broken_links < leader->broken_links ? CHOICE_LINKS : CHOICE_NONE;
    }
    if (is_much_slower(leader, other)) {
        return CHOICE_LATENCY;
    }
    if (is_slower || other->slow_links > leader->slow_links) {
        return CHOICE_NONE;
    }
    if (other->slow_links < leader->slow_links) {
        return CHOICE_LINKS;
    }
    return other->host_leaders < leader->host_leaders ? CHOICE_HOST : CHOICE_NONE;
}

bool leader_choice_prefers(const struct candidate *a, const struct candidate *b)
{
    if (leader_choice_compare(b, a) != CHOICE_NONE || leader_choice_compare(a, b) != CHOICE_NONE) {
        return leader_choice_compare(b, a) != CHOICE_NONE;
    }
    return latency_us(a) < latency_us(b);
}
