/* Submits the node's own change of one setting of the cluster. `when` is a condition of store/settings.h, such as
 * "always" or "absent". The result is that of executor_command. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_SET_SETTING_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_SET_SETTING_H

#include <inttypes.h>
#include <stdio.h>

#include "cmd/lockstepd/executor/executor.h"
#include "store/arg.h"
#include "store/settings.h"

static inline bool executor_set_text(struct executor *executor, const char *when, const char *name, const char *text,
                                     enum executor_if_moved if_moved)
{
    const struct iovec argv[] = {arg_of(STORE_SETTINGS_COMMAND), arg_of(when), arg_of(name), arg_of("text"),
                                 arg_of(text)};

    return executor_command(executor, argv, sizeof argv / sizeof argv[0], if_moved);
}

static inline bool executor_set_number(struct executor *executor, const char *when, const char *name, uint64_t number,
                                       enum executor_if_moved if_moved)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRIu64, number);
    const struct iovec argv[] = {arg_of(STORE_SETTINGS_COMMAND), arg_of(when), arg_of(name), arg_of("number"),
                                 arg_of(text)};
    return executor_command(executor, argv, sizeof argv / sizeof argv[0], if_moved);
}

#endif
