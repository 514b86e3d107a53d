/* The balancer's goal, or the outcome of the last one. It is a setting of the first shard, so a new leader resumes it.
 * Format: docs/internals/FORMATS.md, section Goal of the balancer. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_GOAL_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_GOAL_H

#include "store/settings.h"
#include "store/slots.h"

#define GOAL_SETTING "balance-goal"
#define GOAL_TEXT_BYTES (STORE_SETTING_VALUE_MAX + 1)
#define GOAL_MESSAGE_BYTES 384u

enum goal_kind {
    GOAL_NONE,
    GOAL_DONE,
    GOAL_STOPPED,
    GOAL_FAILED,
    /* The remaining kinds are active goals. */
    GOAL_MEMORY,
    GOAL_LOAD,
    GOAL_AUTO, /* the balancer has set this goal itself */
    GOAL_MOVE,
    GOAL_REMOVE,
    GOAL_KINDS
};

/* What GOAL_AUTO evens out. */
enum goal_aim {
    AIM_MEMORY, /* balance memory, but leave recently moved slots in place */
    AIM_LOAD,   /* balance load; recently moved slots stay, unless a shard has no slots */
    AIM_SPACE,  /* balance memory, and move any slot */
    GOAL_AIMS
};

struct goal {
    enum goal_kind kind;
    enum goal_aim aim;                /* GOAL_AUTO: what to balance */
    unsigned target;                  /* GOAL_MOVE: the destination shard */
    struct slot_set slots;            /* GOAL_MOVE: the slots to move */
    uint64_t leaving;                 /* GOAL_REMOVE: a mask of the secondary shards to remove; otherwise 0 */
    char message[GOAL_MESSAGE_BYTES]; /* GOAL_FAILED: the reason */
};

static inline bool goal_is_active(const struct goal *goal)
{
    return goal->kind >= GOAL_MEMORY;
}

const char *goal_name(enum goal_kind kind);
/* Writes the goal as text. Returns false if the text would be too long. */
bool goal_format(const struct goal *goal, char text[GOAL_TEXT_BYTES]);
/* Parses a goal. A text that is not understood gives GOAL_NONE. */
void goal_parse(struct goal *goal, struct iovec text);

#endif
