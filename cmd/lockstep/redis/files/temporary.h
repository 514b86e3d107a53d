/* Files without a name, which vanish with the process. They are in $TMPDIR, or else in /var/tmp. Any thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_FILES_TEMPORARY_H
#define LOCKSTEP_LOCKSTEP_REDIS_FILES_TEMPORARY_H

#include <stdbool.h>
#include <stddef.h>

/* Gives a descriptor. -1: errno says why. */
int temporary_open(void);
/* False: errno says why. */
bool temporary_append(int fd, const void *data, size_t len);
/* The message for a failure of these, from errno. Returns false. */
bool temporary_failed(char *error, size_t capacity);

#endif
