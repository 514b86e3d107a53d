/* Files without a name, which vanish with the process. They are in $TMPDIR, or else in /var/tmp. Any thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_FILES_TEMPORARY_H
#define LOCKSTEP_LOCKSTEP_REDIS_FILES_TEMPORARY_H

#include <stdbool.h>
#include <stddef.h>

/* Gives the descriptor of a new file. On failure, returns -1 and sets errno. */
int temporary_open(void);
/* Formats the message for a failure to open or write such a file, from errno. Returns false. */
bool temporary_failed(char *error, size_t capacity);

#endif
