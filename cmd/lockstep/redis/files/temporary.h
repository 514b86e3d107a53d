/* Files without a name, which vanish with the process. They are in $TMPDIR, or else in /var/tmp. Any thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_FILES_TEMPORARY_H
#define LOCKSTEP_LOCKSTEP_REDIS_FILES_TEMPORARY_H

#include <stdbool.h>
#include <stddef.h>

/* Gives the descriptor of a new file. On failure, returns -1 and sets errno. */
int temporary_open(void);
/* Appends the bytes to the file. On failure, errno says why. */
bool temporary_append(int fd, const void *data, size_t len);
/* Formats the message for a failure of the functions above, from errno. Returns false. */
bool temporary_failed(char *error, size_t capacity);

#endif
