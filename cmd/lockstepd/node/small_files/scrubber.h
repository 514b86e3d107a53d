/* Checks the small files of a running node (check.h) at once, and then every 10 seconds or within a second after a
 * file has gone, in libuv's thread pool. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SMALL_FILES_SCRUBBER_H
#define LOCKSTEP_LOCKSTEPD_NODE_SMALL_FILES_SCRUBBER_H

#include <uv.h>

#include "cmd/lockstepd/node/small_files/check.h"
#include "cmd/lockstepd/util/disk_work.h"

struct small_files_scrubber {
    /* private */
    uv_timer_t timer;
    struct disk_work work;
    uint64_t late_failures; /* how many of disk_work_late_failures have been logged */
    unsigned intervals;     /* the timer's intervals since the start */
    bool is_working;
    struct log *log;
    struct small_files_check check;
};

/* Borrows all arguments until the loop is closed. The timer does not keep the loop alive; whoever closes the loop
 * closes it. */
void small_files_scrubber_start(struct small_files_scrubber *scrubber, uv_loop_t *loop, const char *dir,
                                struct log *log);

#endif
