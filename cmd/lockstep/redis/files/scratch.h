/* A store in this process, in which an append-only file is replayed. Its clock stands still, so that no key expires
 * before the command that extends its life: the file has a DEL for each key that did expire. One thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_FILES_SCRATCH_H
#define LOCKSTEP_LOCKSTEP_REDIS_FILES_SCRATCH_H

#include "cmd/lockstep/redis/target/target.h"

struct scratch;

/* Creates an empty store. Returns NULL if memory runs out. */
struct scratch *scratch_new(void);
void scratch_free(struct scratch *scratch);
/* Executes a command, at the time `now_ms` if it needs one. If it is refused, returns false and sets `error`. */
bool scratch_execute(struct scratch *scratch, const struct target_request *request, uint64_t now_ms,
                     char error[TARGET_ERROR_MAX]);
/* Appends the dataset as an RDB file. On failure, errno says why. */
bool scratch_save(struct scratch *scratch, int fd);

#endif
