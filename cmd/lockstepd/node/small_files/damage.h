/* Logs and counts the small files of the data directory that this process has found damaged. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SMALL_FILES_DAMAGE_H
#define LOCKSTEP_LOCKSTEPD_NODE_SMALL_FILES_DAMAGE_H

#include <stdint.h>

#include "cmd/lockstepd/config/log.h"

/* Counts the file, and logs the warning "`dir`/`name` `what`". */
void small_files_report(struct log *log, const char *dir, const char *name, const char *what);
/* Like small_files_report for a repair that failed with this errno. Repeated attempts count the file once. */
void small_files_report_failure(struct log *log, const char *dir, const char *name, int error);
/* Returns how many damaged files this process has found. `*last` is the path of the last one inside the data directory,
 * such as "group-1/nodes", or "". It is valid until the next report. */
uint64_t small_files_damaged(const char **last);

#endif
