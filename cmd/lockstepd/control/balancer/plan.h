/* Which shard should own which slot, and the moves that lead there (docs/internals/SHARDS.md). Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_PLAN_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_PLAN_H

#include "store/slots.h"

/* If the cluster has less data than this, a plan balances the number of slots instead. */
#define PLAN_LITTLE_BYTES ((uint64_t)4 << 20)
/* If the cluster has less load than this, a plan balances memory instead. */
#define PLAN_LITTLE_LOAD 1000u
/* A move covers a sixteenth of its source's data, or this much if that is more. */
#define PLAN_MOVE_BYTES_MIN ((uint64_t)8 << 20)

enum plan_measure { PLAN_BY_SLOTS, PLAN_BY_MEMORY, PLAN_BY_LOAD };

struct plan_shard {
    bool is_present;
    bool is_draining;   /* all its slots must go */
    bool evicts;        /* it may be given more than fits, if a draining shard has to be emptied */
    uint64_t maxmemory; /* the memory limit, or 0 for none; a plan fills at most nine tenths of it */
};

/* The planner's input. Every slot's owner must be present. A slot's bytes and load must be below 2^40. */
struct balance_input {
    struct plan_shard shards[STORE_SHARDS_MAX];
    uint8_t owner[KEY_SLOTS];
    uint64_t bytes[KEY_SLOTS], load[KEY_SLOTS];
    struct slot_set pinned; /* these slots stay where they are, unless their shard is draining */
    bool is_auto_load;      /* plan_balance moves no idle slots, and fills only two thirds of a shard's maxmemory */
};

/* True if a shard that is present has no slots. */
bool plan_has_empty_shard(const struct balance_input *input);

struct plan {
    uint8_t owner[KEY_SLOTS];
    enum plan_measure measure;  /* what the plan balances */
    unsigned imbalance_percent; /* the largest change of a shard by this plan, relative to the mean of the shards */
    uint64_t move_bytes[STORE_SHARDS_MAX]; /* for each source: the size of one move */
};

/* Balances the shards by `measure`, moving few slots and creating few ranges. Ignores differences below 2 %, unless a
 * shard has no slots. Returns false if the slots of the draining shards don't fit into the other shards. */
bool plan_balance(const struct balance_input *input, enum plan_measure measure, struct plan *plan);
/* Plans to move only these slots to `target`. Returns false if they don't fit there. */
bool plan_give(const struct balance_input *input, const struct slot_set *slots, unsigned target, struct plan *plan);

struct plan_move {
    unsigned source, target;
    struct slot_set slots;
};
/* Finds the plan's next move between two shards that are not in the mask `busy`. Returns false if there is none. */
bool plan_next_move(const struct balance_input *input, const struct plan *plan, uint64_t busy, struct plan_move *move);

/* The slots and bytes that the plan has yet to move. */
struct plan_rest {
    unsigned slots;
    uint64_t bytes;
};
struct plan_rest plan_rest(const struct balance_input *input, const struct plan *plan);

/* The retry policy after `failures` consecutive moves of one source have failed, the first one `failing_ms` ago. Most
 * causes, such as elections, are transient. Clock skew may last any time. Lack of memory needs the operator. */
enum plan_cause { PLAN_OTHER_CAUSE, PLAN_CLOCKS_APART, PLAN_NO_MEMORY };
enum plan_retry { PLAN_RETRY, PLAN_PAUSE /* retry, and warn the operator */, PLAN_GIVE_UP };
enum plan_retry plan_retry(unsigned failures, uint64_t failing_ms, enum plan_cause cause);
uint64_t plan_backoff_ms(unsigned failures);

/* `shard-balance auto` acts once the imbalance has been at least PLAN_AUTO_PERCENT for PLAN_AUTO_AFTER_MS. */
#define PLAN_AUTO_PERCENT 10u
#define PLAN_AUTO_AFTER_MS ((uint64_t)5 * 60 * 1000)
/* True if a condition has held at each call for `wait_ms`. `*since_ms` keeps when it began; 0: it does not hold. */
bool plan_has_lasted(bool holds, uint64_t now_ms, uint64_t wait_ms, uint64_t *since_ms);
/* True if a slot with this epoch was moved within the last hour. An epoch is at least the cluster time of its move. */
bool plan_slot_rests(uint64_t epoch, uint64_t now_ms);

#endif
