/* `lockstep autobackup --status`: the service's last report, with what the files can restore now. Writes nothing. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_STATUS_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_STATUS_H

#include <jansson.h>
#include <stdbool.h>

enum status_depth {
    STATUS_QUICK,   /* only the report */
    STATUS_LISTED,  /* lists all files, reads those that have changed, and opens those that a restore would */
    STATUS_VERIFIED /* reads all files */
};

/* Prints the status of the repository. Returns the exit code. */
int status_print(const char *repository, enum status_depth depth, bool json);
/* Appends "WHATOF: WHY" to an array, unless `why` is empty. */
void status_add_problem(json_t *problems, const char *what, const char *of, const char *why);

#endif
