#include "cmd/lockstep/autobackup/worker.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/storage/scratch.h"

#define RETRY_MS_MIN 250u
#define POLL_MS 5u
#define OUTPUT_BYTES_MAX 16384u

bool worker_may_start(const struct worker *w)
{
    return w->pid == 0 && (w->failures == 0 || now_ms() >= w->retry_ms);
}

/* Sets up a forked worker. It ignores SIGINT and SIGTERM, because the service decides when its workers stop, even if
 * the whole process group gets the signal. */
static bool become_worker(struct storage *own, const struct storage *of_service, pid_t service)
{
    (void)signal(SIGINT, SIG_IGN);
    (void)signal(SIGTERM, SIG_IGN);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    closefrom(STDERR_FILENO + 1);
    if (!storage_init(own, of_service->name) || getppid() != service) {
        return false;
    }
    own->lease_until_ms = of_service->lease_until_ms;
    return true;
}

/* Runs the task, even if the scratch directory can't be created: the disk may be full, and pruning needs no scratch
 * space. */
static bool work(struct storage *own, const struct storage *of_service, bool (*task)(struct storage *, void *),
                 void *ctx)
{
    char error[STORAGE_ERROR_MAX];
    const bool has_scratch = scratch_inherit(own, of_service);

    memcpy(error, own->error, sizeof error);
    return task(own, ctx) || (!has_scratch && storage_fail(own, "%s", error));
}

void worker_fail(struct worker *w, const char *why, unsigned retry_ms_max)
{
    const unsigned wait_ms = RETRY_MS_MIN << (w->failures < 16 ? w->failures : 16);

    (void)snprintf(w->error, sizeof w->error, "%s", why);
    w->failures++;
    w->retry_ms = now_ms() + (wait_ms < retry_ms_max ? wait_ms : retry_ms_max);
}

/* Creates in-memory files for the worker's output, so that even a message about a full disk can be captured. Returns
 * false and sets errno on failure. */
static bool open_capture(struct worker *w)
{
    w->output = memfd_create("output", MFD_CLOEXEC);
    w->messages = memfd_create("messages", MFD_CLOEXEC);
    return w->output >= 0 && w->messages >= 0;
}

static void close_capture(const struct worker *w)
{
    if (w->captures) {
        (void)close(w->output);
        (void)close(w->messages);
    }
}

/* Gives the end of the file in `text`, without its last line break. */
static char *read_capture(int fd, char text[OUTPUT_BYTES_MAX])
{
    const off_t size = lseek(fd, 0, SEEK_END);
    const ssize_t n = pread(fd, text, OUTPUT_BYTES_MAX - 1, size >= OUTPUT_BYTES_MAX ? size - OUTPUT_BYTES_MAX + 1 : 0);

    text[n > 0 ? n - (text[n - 1] == '\n') : 0] = '\0';
    return text;
}

static void take_last_message(struct worker *w)
{
    static const char prefix[] = "lockstep: ";
    char text[OUTPUT_BYTES_MAX];
    const char *end = strrchr(read_capture(w->messages, text), '\n'), *line = end != NULL ? end + 1 : text;

    line += strncmp(line, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0;
    if (line[0] != '\0') {
        (void)snprintf(w->last_words, sizeof w->last_words, "%.990s", line);
    }
}

void worker_start(struct worker *w, const struct storage *r, bool (*task)(struct storage *, void *), void *ctx)
{
    const pid_t service = getpid();

    (void)snprintf(w->last_words, sizeof w->last_words, "its process has ended: see the log");
    (void)fflush(stdout);
    const pid_t pid = !w->captures || open_capture(w) ? fork() : -1;
    if (pid == 0) {
        struct storage own;
        if (w->captures) {
            (void)dup2(w->output, STDOUT_FILENO);
            (void)dup2(w->messages, STDERR_FILENO);
        }
        const bool ok = become_worker(&own, r, service) && work(&own, r, task, ctx);
        memcpy(w->last_words, own.error, sizeof w->last_words);
        _exit(ok ? 0 : 1);
    }
    if (pid < 0) {
        (void)snprintf(w->last_words, sizeof w->last_words, "can't start a process: %s", strerror(errno));
        worker_fail(w, w->last_words, RETRY_MS_MIN);
        close_capture(w);
    }
    w->pid = pid > 0 ? pid : 0;
}

bool worker_reap_checked(struct worker *w, const struct storage *r, unsigned retry_ms_max, worker_check *check,
                         void *ctx)
{
    char output[OUTPUT_BYTES_MAX], messages[OUTPUT_BYTES_MAX];
    int status = 0;

    if (w->pid == 0 || waitpid(w->pid, &status, WNOHANG) != w->pid) {
        return false;
    }
    scratch_remove(r, w->pid);
    w->pid = 0;
    if (WIFSIGNALED(status)) {
        (void)snprintf(w->last_words, sizeof w->last_words,
                       "its process was ended by signal %d. See whether it had enough memory", WTERMSIG(status));
    } else if (status != 0 && w->captures) {
        take_last_message(w);
    }
    if (status != 0 || (check != NULL && !check(ctx, read_capture(w->output, output),
                                                read_capture(w->messages, messages), w->last_words))) {
        worker_fail(w, w->last_words, retry_ms_max);
    } else {
        w->failures = 0;
    }
    close_capture(w);
    return true;
}

bool worker_reap(struct worker *w, const struct storage *r, unsigned retry_ms_max)
{
    return worker_reap_checked(w, r, retry_ms_max, NULL, NULL);
}

void worker_kill(struct worker *w, const struct storage *r)
{
    if (w->pid != 0) {
        (void)kill(w->pid, SIGKILL);
        (void)waitpid(w->pid, NULL, 0);
        scratch_remove(r, w->pid);
        close_capture(w);
        w->pid = 0;
    }
}

void worker_send(struct worker *w, const struct note *note)
{
    while (w->n_sent - w->n_received == WORKER_NOTES_MAX) {
        pause_ms(POLL_MS);
    }
    w->notes[w->n_sent % WORKER_NOTES_MAX] = *note;
    w->n_sent++;
}

bool worker_receive(struct worker *w, struct note *note)
{
    if (w->n_received == w->n_sent) {
        return false;
    }
    *note = w->notes[w->n_received % WORKER_NOTES_MAX];
    w->n_received++;
    return true;
}
