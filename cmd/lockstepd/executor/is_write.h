/* Which commands and requests go through the log. This is separate from request.h, whose many users don't need the
 * command table. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_IS_WRITE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_IS_WRITE_H

#include "cmd/lockstepd/executor/request.h"
#include "store/command.h"

/* True if the command goes through the log. NULL stands for a transaction, which always does. */
static inline bool exec_is_write(const struct store_command *command)
{
    return command == NULL || (command->flags & (COMMAND_WRITE | COMMAND_SCRIPT | COMMAND_LOGGED)) != 0;
}

/* True if the command may change data. EVAL_RO and its like go through the log, but change nothing. */
static inline bool exec_may_change(const struct store_command *command)
{
    return exec_is_write(command) && (command == NULL || (command->flags & COMMAND_READ) == 0);
}

/* True if the submitted request goes through the log. At the coordinator, cross-shard reads do too. */
static inline bool exec_is_logged(const struct exec_request *request)
{
    return exec_is_write(request->command) || exec_reach_crosses(request->reach);
}

#endif
