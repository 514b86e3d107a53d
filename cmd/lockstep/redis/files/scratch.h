/* A store in this process, in which an append-only file is replayed. Its clock stands still, so that no key expires
 * before the command that extends its life: the file has a DEL for each key that did expire. One thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_FILES_SCRATCH_H
#define LOCKSTEP_LOCKSTEP_REDIS_FILES_SCRATCH_H

#include "cmd/lockstep/redis/target/target.h"

struct scratch;

/* NULL: not enough memory. */
struct scratch *scratch_new(void);
void scratch_free(struct scratch *scratch);
/* `now_ms` is the time for commands that need one. False: the command was refused, and `error` says why. */
bool scratch_execute(struct scratch *scratch, const struct target_request *request, uint64_t now_ms,
                     char error[TARGET_ERROR_MAX]);
/* Appends the dataset as an RDB file. False: errno says why. */
bool scratch_save(struct scratch *scratch, int fd);

#endif
