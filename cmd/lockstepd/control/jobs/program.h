/* The program that this process becomes when it restarts: the one that is running, or the one that is installed now at
 * the path by which it was started. Owns the process's arguments. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_PROGRAM_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_PROGRAM_H

#include <stdbool.h>
#include <stdint.h>

#define PROGRAM_CHECK_MS 5000u

struct program_check {
    char problem[100]; /* "": the program has passed */
    char output[600];  /* the beginning of what it has printed, as one line. It may quote the configuration */
};

/* Borrows `argv` for good. Without this call, as in the simulator, every check passes. */
void program_init(char **argv);
/* Runs the installed program with this process's arguments and --check-config, on another thread, and kills it after
 * PROGRAM_CHECK_MS. Then checks that its version understands `feature_level`. Does nothing if a check is under way. */
void program_check_begin(uint32_t feature_level);
/* NULL: a check is under way. Otherwise the last result, borrowed until the next check begins. */
const struct program_check *program_check_result(void);
/* Makes program_exec start the installed program. */
void program_use_installed(void);
/* Replaces the process, which keeps its arguments and its pid, so a supervisor notices nothing. Returns only on
 * failure, with errno set. */
void program_exec(void);
/* For a fault that a new start repairs: as program_exec, without stopping the node first, so as after a crash. Also
 * returns if there were several such faults lately: then a supervisor, or an operator, should decide. Any thread. */
struct log;
void program_exec_after_fault(struct log *log);

#endif
