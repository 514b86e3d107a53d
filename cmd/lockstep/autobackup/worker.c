#include "cmd/lockstep/autobackup/worker.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <xxhash.h>

#include "cmd/lockstep/clock.h"

#define SCRATCH "lockstep-scratch"
#define RETRY_MS_MIN 250u

static void scratch_of(const struct storage *r, long pid, char path[STORAGE_SCRATCH_MAX])
{
    (void)snprintf(path, STORAGE_SCRATCH_MAX, "%.990s/worker-%ld", r->scratch, pid);
}

static void scratch_remove(const struct storage *r, long pid)
{
    char path[STORAGE_SCRATCH_MAX];

    scratch_of(r, pid, path);
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return;
    }
    for (const struct dirent *file; (file = readdir(dir)) != NULL;) {
        (void)unlinkat(dirfd(dir), file->d_name, 0);
    }
    (void)closedir(dir);
    (void)rmdir(path);
}

static bool scratch_make(struct storage *r)
{
    const char *temporary = getenv("TMPDIR");
    const bool is_remote = s3_is_name(r->name);
    struct stat st;

    if (is_remote) {
        (void)snprintf(r->scratch, sizeof r->scratch, "%.900s/" SCRATCH "-%016" PRIx64,
                       temporary != NULL && temporary[0] != '\0' ? temporary : "/var/tmp",
                       XXH3_64bits_withSeed(r->name, strlen(r->name), geteuid()));
    } else if (mkdir(r->name, 0700) == 0 || errno == EEXIST) {
        (void)snprintf(r->scratch, sizeof r->scratch, "%s/" SCRATCH, r->name);
    } else {
        return storage_fail(r, "can't create %s: %s", r->name, strerror(errno));
    }
    if ((mkdir(r->scratch, 0700) != 0 && errno != EEXIST) || lstat(r->scratch, &st) != 0) {
        return storage_fail(r, "can't create %s: %s", r->scratch, strerror(errno));
    }
    return (S_ISDIR(st.st_mode) && (!is_remote || st.st_uid == geteuid())) ||
           storage_fail(r, "%s is no directory of this user: remove it", r->scratch);
}

bool worker_prepare(struct storage *r)
{
    char path[PATH_MAX];
    long pid;

    if (!scratch_make(r)) {
        return false;
    }
    (void)snprintf(path, sizeof path, "%s/lock", r->scratch);
    const int lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    /* Unlike flock, this lock is not inherited by workers, which may outlive a killed service for a moment. */
    if (lock >= 0 && lockf(lock, F_TLOCK, 0) != 0) {
        return errno == EAGAIN || errno == EACCES ? storage_fail(r, "another lockstep autobackup writes to %s", r->name)
                                                  : storage_fail(r, "can't lock %s: %s", path, strerror(errno));
    }
    DIR *dir = lock >= 0 ? opendir(r->scratch) : NULL;
    if (dir == NULL) {
        return storage_fail(r, "%s: %s", r->scratch, strerror(errno));
    }
    for (const struct dirent *file; (file = readdir(dir)) != NULL;) {
        if (sscanf(file->d_name, "worker-%9ld", &pid) == 1) {
            scratch_remove(r, pid);
        }
    }
    (void)closedir(dir);
    return true;
}

bool worker_may_start(const struct worker *w)
{
    return w->pid == 0 && (w->failures == 0 || now_ms() >= w->retry_ms);
}

/* The service tells its workers when to stop, also if a signal goes to all of them. */
static bool become_worker(struct storage *own, const struct storage *of_service, pid_t service)
{
    (void)signal(SIGINT, SIG_IGN);
    (void)signal(SIGTERM, SIG_IGN);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    closefrom(STDERR_FILENO + 1);
    if (!storage_init(own, of_service->name) || getppid() != service) {
        return false;
    }
    scratch_of(of_service, getpid(), own->scratch);
    return mkdir(own->scratch, 0700) == 0 || storage_fail(own, "can't create %s: %s", own->scratch, strerror(errno));
}

static void note_failure(struct worker *w, unsigned retry_ms_max)
{
    const unsigned wait_ms = RETRY_MS_MIN << (w->failures < 16 ? w->failures : 16);

    memcpy(w->error, w->last_words, sizeof w->error);
    w->failures++;
    w->retry_ms = now_ms() + (wait_ms < retry_ms_max ? wait_ms : retry_ms_max);
}

void worker_start(struct worker *w, const struct storage *r, bool (*task)(struct storage *, void *), void *ctx)
{
    const pid_t service = getpid();

    (void)snprintf(w->last_words, sizeof w->last_words, "its process has ended: see the log");
    (void)fflush(stdout);
    const pid_t pid = fork();
    if (pid == 0) {
        struct storage own;
        const bool ok = become_worker(&own, r, service) && task(&own, ctx);
        memcpy(w->last_words, own.error, sizeof w->last_words);
        _exit(ok ? 0 : 1);
    }
    if (pid < 0) {
        (void)snprintf(w->last_words, sizeof w->last_words, "can't start a process: %s", strerror(errno));
        note_failure(w, RETRY_MS_MIN);
    }
    w->pid = pid > 0 ? pid : 0;
}

bool worker_reap(struct worker *w, const struct storage *r, unsigned retry_ms_max)
{
    int status = 0;

    if (w->pid == 0 || waitpid(w->pid, &status, WNOHANG) != w->pid) {
        return false;
    }
    scratch_remove(r, w->pid);
    w->pid = 0;
    if (WIFSIGNALED(status)) {
        (void)snprintf(w->last_words, sizeof w->last_words,
                       "its process was ended by signal %d. This command needs as much memory as a node",
                       WTERMSIG(status));
    }
    if (status != 0) {
        note_failure(w, retry_ms_max);
    } else {
        w->failures = 0;
    }
    return true;
}

void worker_kill(struct worker *w, const struct storage *r)
{
    if (w->pid != 0) {
        (void)kill(w->pid, SIGKILL);
        (void)waitpid(w->pid, NULL, 0);
        scratch_remove(r, w->pid);
        w->pid = 0;
    }
}
