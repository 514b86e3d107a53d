/* The scratch disk of a node: its file (cmd/files/scratch_file.h), and the threads that read and write it. Knows
 * nothing of groups and limits. The simulator replaces it. Loop thread only, but for what struct store_tier_device
 * allows. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_TIER_SCRATCH_H
#define LOCKSTEP_LOCKSTEPD_NODE_TIER_SCRATCH_H

#include <uv.h>

#include "cmd/lockstepd/config/config.h"
#include "store/tier.h"

struct scratch;

/* Opens the file in `tier-dir`. Returns 0 or an errno. `config` is borrowed. A value that can't be read ends the
 * process, by config.start_again if that is set. */
int scratch_open(const struct config *config, struct scratch **scratch);
/* Starts the threads, which report to `loop`. Returns false if they can't be started. */
bool scratch_attach(struct scratch *scratch, uv_loop_t *loop);
/* Returns what the stacks of those threads take of a resource limit. */
uint64_t scratch_stack_bytes(void);
/* Lets the loop end once the requests in flight are done. No further ones may be submitted. */
void scratch_detach(struct scratch *scratch);
/* Removes the file. Call it after the loop has ended. NULL is allowed. */
void scratch_close(struct scratch *scratch);

struct store_tier_device *scratch_device(struct scratch *scratch);

struct scratch_status {
    uint64_t usable_bytes; /* `tier-size`, or less if the file system lacks the space */
    uint64_t used_bytes;
    uint32_t stall_ms;   /* for how long requests have waited without progress */
    uint32_t failing_ms; /* for how long writes have been failing, or 0 if they succeed */
    int error;           /* the errno of the last write, while writes fail */
    uint32_t read_us;    /* the mean time of recent reads, without waiting for a thread; 0: there were none */
    /* Counters */
    uint64_t reads, read_bytes, read_wait_us; /* a read waits from its submission to its end */
    uint64_t writes, written_bytes;
};
/* Call it every 100 ms or so. */
void scratch_tick(struct scratch *scratch, struct scratch_status *status);

#endif
