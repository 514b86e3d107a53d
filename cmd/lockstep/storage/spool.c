#include "cmd/lockstep/storage/spool.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstep/s3/transfer.h"

/* What a signal deletes. */
static struct {
    char path[PATH_MAX], part[PATH_MAX], dir[PATH_MAX / 2];
    volatile sig_atomic_t keeps;
} open_spool;

static const int signals[] = {SIGINT, SIGTERM, SIGHUP};

static void signal_cb(int number)
{
    if (open_spool.keeps) {
        s3_interrupt();
        return;
    }
    (void)unlink(open_spool.path);
    (void)unlink(open_spool.part);
    (void)rmdir(open_spool.dir);
    _exit(128 + number);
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
    memcpy(open_spool.path, spool->path, sizeof open_spool.path);
    memcpy(open_spool.dir, spool->dir, sizeof open_spool.dir);
    (void)snprintf(open_spool.part, sizeof open_spool.part, "%.4000s.part", spool->path);
    open_spool.keeps = 0;
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        struct sigaction old;
        if (sigaction(signals[i], NULL, &old) == 0 && old.sa_handler != SIG_IGN) { /* nohup ignores SIGHUP */
            (void)sigaction(signals[i], &action, NULL);
        }
    }
    return true;
}

void spool_keep_on_signal(void)
{
    open_spool.keeps = 1;
}

void spool_close(struct spool *spool)
{
    if (spool->dir[0] == '\0') {
        return;
    }
    (void)unlink(open_spool.path);
    (void)unlink(open_spool.part);
    (void)rmdir(open_spool.dir);
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        struct sigaction old;
        if (sigaction(signals[i], NULL, &old) == 0 && old.sa_handler == signal_cb) {
            (void)signal(signals[i], SIG_DFL);
        }
    }
    spool->dir[0] = '\0';
}

bool spool_get(struct spool *spool, const char *name, char error[S3_ERROR_MAX])
{
    struct s3_name object;
    struct s3 *s3;

    *spool = (struct spool){.dir = ""};
    if (!s3_is_name(name)) {
        (void)snprintf(spool->path, sizeof spool->path, "%s", name);
        return true;
    }
    if (!s3_name_parse(name, &object)) {
        (void)snprintf(error, S3_ERROR_MAX, S3_NAME_RULE);
        return false;
    }
    s3 = s3_new(&object, error);
    const bool ok = s3 != NULL && spool_open(spool, name, error) && s3_download(s3, spool->path, error);
    s3_free(s3);
    return ok;
}
