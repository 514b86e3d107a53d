/* Inside the executor: holds back a write that would take the dataset past its *allowance*, the size that the node's
 * other groups expect it to have at most. Such a write is not refused. It waits until the node has told the other
 * groups, and has raised the allowance (node/limits/growth_notices.h). Smaller writes pass it meanwhile. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_ADMISSION_ALLOWANCE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_ADMISSION_ALLOWANCE_H

#include <stdbool.h>
#include <stdint.h>

struct exec_request;
struct executor;

struct allowance {
    /* public, read only */
    uint64_t bytes; /* the most executor_expected_bytes; 0: there is no bound */
    /* private */
    uint64_t left_bytes;       /* what the applied data left of that when it was set */
    uint64_t speculated_bytes; /* what the running speculation was last allowed to add */
    struct wanted {            /* the largest write that waits */
        uint64_t added_bytes;  /* what it adds */
        uint64_t bytes;        /* executor_expected_bytes with it */
        uint64_t until_us;     /* if it has not asked again by this time, it has gone */
        bool runs_again;       /* it was let through to another speculation */
    } wanted;
    bool has_held_back; /* a speculation has failed since the allowance was set */
    bool is_overdrawn;  /* for allowance_take_overdraft */
};

/* True if a write may add `bytes` now. Otherwise it counts as waiting. If it `is_speculated`, it may turn out to add
 * more, so it keeps its turn until then. */
bool allowance_admits(struct executor *ex, uint64_t bytes, bool is_speculated);
/* Like allowance_admits, for what the running speculation has added so far, of which `reserved_bytes` count already. */
bool allowance_admits_speculation(struct executor *ex, uint64_t reserved_bytes);
/* Call it after each speculation. The group keeps its turn until then, since later checks count the same growth. */
void allowance_speculation_ended(struct executor *ex);
/* True if the request that a speculation has held back may run again. Otherwise it still counts as waiting. */
bool allowance_is_raised(struct executor *ex);
/* Returns true, once, if the allowance has fallen below what was admitted. Writes that are still queued must then be
 * admitted again: the other groups can't see them, and have taken that memory. */
bool allowance_take_overdraft(struct executor *ex);
/* Call it when a write is refused, or needs no speculation any more, so that other groups stop waiting for it. */
void allowance_forget(struct executor *ex, const struct exec_request *write);

#endif
