/* The production env: a libuv loop with its timers, a data directory on a real disk, and the disk threads. Its owner
 * has locked the directory (consensus/env/data_dir.h), and supplies the function that sends frames to peers, so this
 * file knows nothing of sockets. */
#ifndef LOCKSTEP_CONSENSUS_ENV_UV_H
#define LOCKSTEP_CONSENSUS_ENV_UV_H

#include <uv.h>

#include "consensus/env.h"

/* file.c explains how writes become durable. fail_stop exits with status 70, or with 74 if another start may help: the
 * disk could not be read, or the owner says so. It aborts if LOCKSTEP_FAIL_STOP_ABORT is set in the environment. */
struct env_uv_config {
    uv_loop_t *loop;
    const char *dir; /* created (mode 0700) if missing */
    bool (*send)(void *ctx, uint64_t peer_id, const struct iovec *pieces, unsigned n);
    void (*log)(void *ctx, int level, const char *text);
    /* Called when the process is about to end. Returns whether another start may help. Optional. */
    bool (*fail_stop)(void *ctx, enum env_cause cause);
    void *ctx;
};

/* Create the env. Returns ENV_DENIED, ENV_NO_SPACE or ENV_IO on failure, with the details in `*error`. */
enum env_status env_uv_new(const struct env_uv_config *config, struct env **env, const char **error)
    __attribute__((warn_unused_result));
/* True if a read has failed with a disk error. A permission error does not count. */
bool env_uv_read_failed(const struct env *env);
/* Close the env. Running disk requests are finished, the others called back with ENV_CANCELED. When every timer was
 * given up with timer_fini, `closed` is called on the loop; it may be NULL. The env is freed by then. */
void env_uv_close(struct env *env, void (*closed)(void *ctx), void *ctx);

#endif
