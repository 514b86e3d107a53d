#include "cmd/lockstepd/control/jobs/program.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/util/detached.h"
#include "cmd/lockstepd/util/systemd.h"

#define FAULTS_VARIABLE "LOCKSTEP_RECENT_FAULTS"
#define FAULTS_MAX 5u
#define FAULTS_FORGET_S 600u
#define POLL_MS 10

/* The first release that understands each feature level. Older programs can only be asked for their version. */
static const struct release {
    const char *version;
    uint32_t level_max;
} releases[] = {{"0.1.0", 1}, {"0.2.0", 3}, {"0.3.0", 8}, {"0.4.0", 9}, {"0.5.0", 10}, {"0.6.0", 11}, {"0.7.0", 12}};

static char **arguments;
static bool uses_installed;
static atomic_bool is_checking; /* while it is set, the checking thread owns `check` and `level` */
static struct program_check check;
static uint32_t level;

void program_init(char **argv)
{
    arguments = argv;
}

/* The child prints to `output`. `extra` is a further argument, or NULL. Returns 0 or an errno. */
static int spawn(int output, char *extra, pid_t *pid)
{
    static char flag[] = "--check-config";
    posix_spawn_file_actions_t actions;
    size_t n = 0;

    while (arguments[n] != NULL) {
        n++;
    }
    char **argv = calloc(n + 3, sizeof *argv);
    int error = argv != NULL ? posix_spawn_file_actions_init(&actions) : ENOMEM;
    if (error == 0) {
        memcpy(argv, arguments, n * sizeof *argv);
        argv[n] = extra != NULL ? extra : flag;
        argv[n + 1] = extra != NULL ? flag : NULL;
        error = posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
        error = error != 0 ? error : posix_spawn_file_actions_adddup2(&actions, output, STDERR_FILENO);
        error = error != 0 ? error : posix_spawnp(pid, argv[0], &actions, NULL, argv, environ);
        (void)posix_spawn_file_actions_destroy(&actions);
    }
    free(argv);
    return error;
}

/* Waits for the child to exit. Returns false if it has timed out and was killed. */
static bool await_exit(pid_t pid, int *status)
{
    for (unsigned ms = 0; ms < PROGRAM_CHECK_MS; ms += POLL_MS) {
        if (waitpid(pid, status, WNOHANG) != 0) {
            return true;
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    (void)kill(pid, SIGKILL);
    (void)waitpid(pid, status, 0);
    return false;
}

static void note_outcome(pid_t pid, int output)
{
    int status = 0; /* stays 0 if this process has inherited an ignored SIGCHLD */
    const bool has_ended = await_exit(pid, &status);

    for (ssize_t i = pread(output, check.output, sizeof check.output - 1, 0); i-- > 0;) {
        if ((unsigned char)check.output[i] < ' ') {
            check.output[i] = ' ';
        }
    }
    if (!has_ended) {
        (void)snprintf(check.problem, sizeof check.problem, "hangs");
    } else if (WIFSIGNALED(status)) {
        (void)snprintf(check.problem, sizeof check.problem, "ends with signal %d", WTERMSIG(status));
    } else if (WEXITSTATUS(status) != 0) {
        (void)snprintf(check.problem, sizeof check.problem, "exits with %d", WEXITSTATUS(status));
    } else if (check.output[0] == '\0') {
        (void)snprintf(check.problem, sizeof check.problem, "does not confirm the configuration");
    }
}

static void note_error(int error)
{
    (void)snprintf(check.problem, sizeof check.problem, "can't be run (%s)", strerror(error));
}

static void run(char *extra)
{
    const int output = memfd_create("check-config", MFD_CLOEXEC);
    pid_t pid = 0;
    const int error = output < 0 ? errno : spawn(output, extra, &pid);

    memset(&check, 0, sizeof check);
    if (error != 0) {
        note_error(error);
    } else {
        note_outcome(pid, output);
    }
    if (output >= 0) {
        (void)close(output);
    }
}

static const char *oldest_version(void)
{
    for (const struct release *r = releases; r < releases + sizeof releases / sizeof *releases; r++) {
        if (r->level_max >= level) {
            return r->version;
        }
    }
    return LOCKSTEP_VERSION;
}

/* Checks the configuration with the program, and then the program's version. --check-config does not read the data, so
 * it does not notice that the program is too old for it. */
static void *check_cb(void *unused)
{
    static char flag[] = "--version";
    char version[24];

    run(NULL);
    if (check.problem[0] == '\0') {
        run(flag);
    }
    if (check.problem[0] == '\0' && sscanf(check.output, "lockstepd %23s", version) == 1 &&
        strverscmp(version, oldest_version()) < 0) {
        (void)snprintf(check.problem, sizeof check.problem, "is version %s, but feature level %u needs %s or later",
                       version, (unsigned)level, oldest_version());
    }
    atomic_store(&is_checking, false);
    return unused;
}

void program_check_begin(uint32_t feature_level)
{
    if (arguments == NULL || atomic_exchange(&is_checking, true)) {
        return;
    }
    level = feature_level;
    if (!detached_run(check_cb, NULL)) {
        note_error(EAGAIN);
        atomic_store(&is_checking, false);
    }
}

const struct program_check *program_check_result(void)
{
    return atomic_load(&is_checking) ? NULL : &check;
}

void program_use_installed(void)
{
    uses_installed = true;
}

/* After a package upgrade, /proc/self/exe is still the old file. */
void program_exec(void)
{
    (void)execvp(uses_installed ? arguments[0] : "/proc/self/exe", arguments);
}

/* The number of faults, and the time of the first one, are passed to the new process in the environment. */
void program_exec_after_fault(struct log *log)
{
    const char *earlier = getenv(FAULTS_VARIABLE);
    const uint64_t now_s = uv_hrtime() / 1000000000;
    char text[48], *rest = NULL;
    sigset_t none;

    uint64_t since_s = earlier != NULL ? strtoull(earlier, &rest, 10) : 0;
    uint64_t faults = earlier != NULL && now_s - since_s < FAULTS_FORGET_S ? strtoull(rest, NULL, 10) : 0;
    since_s = faults++ > 0 ? since_s : now_s;
    (void)snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64, since_s, faults);
    if (faults > FAULTS_MAX || setenv(FAULTS_VARIABLE, text, 1) != 0) {
        log_write(log, LOG_LEVEL_ERROR, 0, "that has happened several times in ten minutes, so this node stops");
        return;
    }
    log_write(log, LOG_LEVEL_WARNING, 0, "starting again");
    systemd_restarting();
    (void)sigemptyset(&none);
    (void)pthread_sigmask(SIG_SETMASK, &none, NULL);
    program_exec();
}
