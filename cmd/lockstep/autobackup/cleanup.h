/* `lockstep autobackup --prune` and `--forget`. They need no cluster. Except in a dry run, they take the writer's
 * lease. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_CLEANUP_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_CLEANUP_H

#include <stdbool.h>
#include <stdint.h>

struct cleanup_options {
    char *history; /* the history to forget; NULL: prune instead */
    uint32_t keep; /* how many backups to keep; 0: use the repository's setting */
    bool is_dry, verifies, json;
};

/* Prunes the repository, or forgets a history. Returns the exit code. */
int cleanup_run(const char *repository, const struct cleanup_options *options);

#endif
