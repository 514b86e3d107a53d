#include "cmd/lockstep/storage/spool.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SPOOLS_MAX 8u

/* The directories that the signal handler deletes. Unused elements are "". */
static char open_dirs[SPOOLS_MAX][PATH_MAX / 2];
static unsigned n_open;
static volatile sig_atomic_t is_kept;

static const int signals[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE};

/* Removes a directory with its files. It uses getdents64, which unlike readdir is safe in a signal handler. */
static void remove_directory(const char *dir)
{
    const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct dirent64 files[16];

    if (fd < 0) {
        return;
    }
    for (ssize_t len; (len = getdents64(fd, files, sizeof files)) > 0;) {
        for (ssize_t at = 0; at < len;) {
            const struct dirent64 *file = (const void *)((const char *)files + at);
            (void)unlinkat(fd, file->d_name, 0);
            at += file->d_reclen;
        }
    }
    (void)close(fd);
    (void)rmdir(dir);
}

static void signal_cb(int number)
{
    if (is_kept) {
        s3_interrupt();
        return;
    }
    for (unsigned i = 0; i < SPOOLS_MAX; i++) {
        remove_directory(open_dirs[i]);
    }
    _exit(128 + number);
}

/* Replaces an element of open_dirs with signals blocked, so that the handler never sees half a name. */
static void replace_open(const char *old, const char *dir)
{
    sigset_t all, before;
    unsigned i = 0;

    while (strcmp(open_dirs[i], old) != 0) {
        i++;
        assert(i < SPOOLS_MAX);
    }
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, &before);
    (void)snprintf(open_dirs[i], sizeof open_dirs[i], "%s", dir);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
}

bool spool_open(struct spool *spool, const char *name, char error[S3_ERROR_MAX])
{
    const struct sigaction action = {.sa_handler = signal_cb};
    const char *parent = getenv("TMPDIR"), *slash = strrchr(name, '/');

    parent = parent != NULL && parent[0] != '\0' ? parent : "/var/tmp";
    (void)snprintf(spool->dir, sizeof spool->dir, "%s/lockstep-XXXXXX", parent);
    if (mkdtemp(spool->dir) == NULL) {
        (void)snprintf(error, S3_ERROR_MAX,
                       "can't create a temporary file in %.400s: %s. TMPDIR names another directory", parent,
                       strerror(errno));
        spool->dir[0] = '\0';
        return false;
    }
    (void)snprintf(spool->path, sizeof spool->path, "%s/%.200s", spool->dir, slash != NULL ? slash + 1 : name);
    replace_open("", spool->dir);
    n_open++;
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        struct sigaction old;
        if (sigaction(signals[i], NULL, &old) == 0 && old.sa_handler != SIG_IGN) { /* nohup ignores SIGHUP */
            (void)sigaction(signals[i], &action, NULL);
        }
    }
    return true;
}

void spool_keep_on_signal(bool keeps)
{
    is_kept = keeps;
}

void spool_close(struct spool *spool)
{
    if (spool->dir[0] == '\0') {
        return;
    }
    remove_directory(spool->dir);
    replace_open(spool->dir, "");
    n_open--;
    for (size_t i = 0; n_open == 0 && i < sizeof signals / sizeof signals[0]; i++) {
        struct sigaction old;
        if (sigaction(signals[i], NULL, &old) == 0 && old.sa_handler == signal_cb) {
            (void)signal(signals[i], SIG_DFL);
        }
    }
    spool->dir[0] = '\0';
}
