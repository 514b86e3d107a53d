/* An env (consensus/env.h) for tools that work on files while no node runs. It has one directory or one file, and no
 * event loop, threads or peers. Everything blocks: a request runs when its owner calls file_env_run_one.
 *
 * In the mode FILE_ENV_FROZEN nothing changes on disk. Writes are accepted and dropped. So the code with which a node
 * recovers can show what the node would find. */
#ifndef LOCKSTEP_FILES_FILE_ENV_H
#define LOCKSTEP_FILES_FILE_ENV_H

#include "consensus/env.h"

#define FILE_ENV_ERROR_MAX 512

enum file_env_mode {
    FILE_ENV_FROZEN, /* the directory must exist; nothing in it changes */
    FILE_ENV_WRITE   /* the directory is created if it does not exist */
};

struct file_env_config {
    const char *dir; /* the directory; NULL: the env has only `file` */
    /* If set, every name means this one path; a name that ends in .part or .tmp means the path with that ending. */
    const char *file;
    bool ignores_endings; /* names that end in .part or .tmp mean `file`, too */
    enum file_env_mode mode;
    /* Lock the data directory. */
    bool lock;
    /* Receives the log messages of the env's users, with the levels of env.h. May be NULL. */
    void (*log)(void *ctx, int level, const char *text);
    void *ctx;
};

/* Creates an env, which file_env_free frees. On failure, returns NULL, and `error` says why and what to do; errno is
 * EBUSY if another process has locked the directory. */
struct env *file_env_new(const struct file_env_config *config, char error[FILE_ENV_ERROR_MAX]);
/* Runs one waiting request, or waits for the earliest timer and fires it. Returns false if there is neither. */
bool file_env_run_one(struct env *env);
/* Runs the waiting requests, then frees the env. All files and timers must be closed before. */
void file_env_free(struct env *env);

#endif
