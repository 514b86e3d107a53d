/* Reads small objects, and lists of objects, into memory. After a failure, s3_error says why. */
#ifndef LOCKSTEP_LOCKSTEP_S3_READ_H
#define LOCKSTEP_LOCKSTEP_S3_READ_H

#include "cmd/lockstep/s3/client.h"

/* Gives the content with a NUL after it (free), or NULL if it can't be read or exceeds 128 MiB. */
char *s3_read(struct s3 *s3, const char *key, size_t *len);
/* Calls `each` with the rest of the name of each object and folder directly under `prefix`, without a slash. `etag` is
 * "" if the storage names none. A bad page is requested again, and `each` sees nothing of it. After a failure, it may
 * have seen the pages before. The folder between two adjacent slashes has the name "/". */
bool s3_list(struct s3 *s3, const char *prefix, void (*each)(void *ctx, const char *name, const char *etag), void *ctx);

#endif
