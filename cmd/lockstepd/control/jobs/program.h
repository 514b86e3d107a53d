/* The program that this process becomes when it restarts: the one that is running, or the one that is installed now at
 * the path by which it was started. Owns the process's arguments. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_PROGRAM_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_PROGRAM_H

#include <stdbool.h>
#include <stdint.h>

#define PROGRAM_CHECK_MS 5000u

struct program_check {
    char problem[100]; /* why the check has failed, or "" if the program has passed */
    char output[600];  /* the beginning of what it has printed, as one line. It may quote the configuration */
};

/* Borrows `argv` for the life of the process. Without this call, as in the simulator, every check passes. */
void program_init(char **argv);
/* Runs the installed program with this process's arguments and --check-config, on another thread, and kills it after
 * PROGRAM_CHECK_MS. Then checks that its version understands `feature_level`. Does nothing if a check is under way. */
void program_check_begin(uint32_t feature_level);
/* Returns the last result, which is borrowed until the next check begins, or NULL while a check is under way. */
const struct program_check *program_check_result(void);
/* Makes program_exec start the installed program. */
void program_use_installed(void);
/* Replaces the process, which keeps its arguments and its pid, so a supervisor notices nothing. Returns only on
 * failure, with errno set. */
void program_exec(void);
/* Like program_exec, for a fault that a restart repairs. The node is not stopped first, so it starts as after a crash.
 * After several recent faults this returns instead, so that a supervisor or an operator decides. Any thread. */
struct log;
void program_exec_after_fault(struct log *log);

#endif
