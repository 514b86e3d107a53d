/* `lockstep verify` for a repository: replays each log from each base backup to the next, and checks that every restore
 * point lies in what could be replayed. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_CHECK_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_CHECK_H

#include <stdbool.h>

/* FINDING_UNREADABLE means that an encryption key is missing, or that a newer version wrote a file. */
enum repository_finding { FINDING_GOOD, FINDING_UNREADABLE, FINDING_BAD };

struct repository_checker {
    bool is_quick; /* verify only checksums, and load no data */
    void (*report)(void *ctx, enum repository_finding finding, const char *name, const char *text);
    void *ctx;
};

void repository_check(const char *name, const struct repository_checker *checker);

#endif
