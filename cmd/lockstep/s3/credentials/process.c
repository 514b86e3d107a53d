#include "cmd/lockstep/s3/credentials/process.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"

#define POLL_MS 5u

/* The command inherits no descriptor, such as a lock, and no blocked or ignored signal. Returns an errno. */
static int spawn(const char *command, int output, pid_t *pid)
{
    char shell[] = "/bin/sh", option[] = "-c";
    char *const argv[] = {shell, option, (char *)command, NULL};
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none, all;

    (void)sigemptyset(&none);
    (void)sigfillset(&all);
    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setsigmask(&attributes, &none);
    (void)posix_spawnattr_setsigdefault(&attributes, &all);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    (void)posix_spawn_file_actions_init(&files);
    const bool ok = posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO) == 0 &&
                    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0) == 0 &&
                    posix_spawn_file_actions_addopen(&files, STDERR_FILENO, "/dev/null", O_WRONLY, 0) == 0 &&
                    posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1) == 0;
    const int code = ok ? posix_spawn(pid, shell, &files, &attributes, argv, environ) : ENOMEM;
    (void)posix_spawn_file_actions_destroy(&files);
    (void)posix_spawnattr_destroy(&attributes);
    return code;
}

/* Waits for the exit, not for the end of the output: an agent that the command has started may keep the pipe open. */
static bool collect(pid_t pid, int fd, unsigned timeout_ms, struct aws_keys *keys, char *error)
{
    const uint64_t deadline_ms = now_ms() + timeout_ms;
    char text[AWS_DOCUMENT_MAX];
    size_t len = 0;
    int status = 0;

    for (bool has_ended = false; !has_ended;) {
        pause_ms(POLL_MS);
        has_ended = waitpid(pid, &status, WNOHANG) != 0;
        const ssize_t n = read(fd, text + len, sizeof text - len);
        len += n > 0 ? (size_t)n : 0;
        if (!has_ended && (len == sizeof text || now_ms() >= deadline_ms)) {
            (void)kill(-pid, SIGKILL);
            (void)TEMP_FAILURE_RETRY(waitpid(pid, NULL, 0));
            return len == sizeof text ? s3_fail(error, "prints too much")
                                      : s3_fail(error, "has not ended within %u ms", timeout_ms);
        }
    }
    if (status != 0) {
        return s3_fail(error, "exits with %d", WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
    }
    return aws_keys_from_process(keys, text, len) ||
           s3_fail(error,
                   "must print JSON with Version 1, AccessKeyId, SecretAccessKey and any Expiration in RFC 3339");
}

bool aws_process_run(const char *command, unsigned timeout_ms, struct aws_keys *keys, char error[S3_ERROR_MAX])
{
    int fds[2];
    pid_t pid = 0;

    if (pipe2(fds, O_CLOEXEC) != 0) {
        return s3_fail(error, "credential_process can't start: %s", strerror(errno));
    }
    (void)fcntl(fds[0], F_SETFL, O_NONBLOCK);
    const int code = spawn(command, fds[1], &pid);
    (void)close(fds[1]);
    const bool ok =
        code == 0 ? collect(pid, fds[0], timeout_ms, keys, error) : s3_fail(error, "can't start (%s)", strerror(code));
    (void)close(fds[0]);
    return ok || s3_fail(error, "credential_process %s: run the command yourself to see its output", error);
}
