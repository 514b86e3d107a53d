/* Starts the processes of nodes, and copies what they print. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "cmd/lockstep/command.h"
#include "cmd/lockstep/dev/internal.h"

#define LOG_TAIL_BYTES 2000
#define FLAGS_MAX 160

/* --- The command line --------------------------------------------------------------------------------------------- */

/* Short enough to watch the pool replace a node that was killed. */
#define POOL_SPARE_AFTER_S 10u

/* `argv` points into `text`. */
struct arguments {
    char *argv[FLAGS_MAX + 1];
    int argc;
    char text[8192];
    size_t text_len;
};

__attribute__((format(printf, 2, 3))) static void arguments_add(struct arguments *arguments, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    size_t room = sizeof(arguments->text) - arguments->text_len;
    int len = vsnprintf(arguments->text + arguments->text_len, room, format, args);
    va_end(args);
    if (len >= 0 && (size_t)len < room && arguments->argc < FLAGS_MAX) {
        arguments->argv[arguments->argc++] = arguments->text + arguments->text_len;
        arguments->text_len += (size_t)len + 1;
    }
}

static void arguments_add_members(struct arguments *arguments, const struct dev *dev, const struct dev_node *node)
{
    char via[1024];

    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        const struct dev_node *member = &dev->nodes[i];
        if (member->shard != node->shard) {
            continue;
        }
        arguments_add(arguments, "--member");
        arguments_add(arguments, "%u 127.0.0.1:%u:%u%s%s", member->number, member->port, member->peer_port,
                      dev->n_regions > 0 ? " " : "", dev->n_regions > 0 ? dev_region_name(member->region) : "");
    }
    if (node->shard > 0) {
        arguments_add(arguments, "--shard-of");
        arguments_add(arguments, "127.0.0.1:%" PRIu32, dev->port);
    }
    if (dev_has_delay(dev)) {
        dev_region_via(dev, node, via, sizeof via);
        arguments_add(arguments, "--peer-via");
        arguments_add(arguments, "%s", via);
    }
}

static void arguments_add_number(struct arguments *arguments, const char *flag, unsigned number)
{
    arguments_add(arguments, "%s", flag);
    arguments_add(arguments, "%u", number);
}

static void arguments_add_pool(struct arguments *arguments, const struct dev *dev, const struct dev_node *node)
{
    const unsigned host = (node->number - 1) / dev->nodes_wanted, n = dev->nodes_wanted;

    arguments_add(arguments, "--pool");
    arguments_add(arguments, "127.0.0.1:%u", dev->port + host * n);
    arguments_add(arguments, "--pool-seeds");
    arguments_add(arguments, "127.0.0.1:%u,127.0.0.1:%u", dev->port, dev->port + n);
    arguments_add(arguments, "--host-name");
    arguments_add(arguments, "host-%u", host + 1);
    arguments_add_number(arguments, "--pool-nodes", n);
    arguments_add_number(arguments, "--pool-index", node->number - host * n);
    arguments_add_number(arguments, "--spare-after", POOL_SPARE_AFTER_S);
}

/* A node of a pool gets the ports of its host's first one. */
static void arguments_fill(struct arguments *arguments, const struct dev *dev, const struct dev_node *node)
{
    const struct dev_node *base = dev->n_hosts > 0 ? node - (node->number - 1) % dev->nodes_wanted : node;

    arguments->argc = 0;
    arguments->text_len = 0;
    arguments->argv[arguments->argc++] = (char *)(uintptr_t)dev->lockstepd;
    if (dev->n_hosts == 0) {
        arguments_add_number(arguments, "--id", node->number);
    }
    arguments_add(arguments, "--dir");
    arguments_add(arguments, "%s", node->dir);
    arguments_add(arguments, "--bind");
    arguments_add(arguments, "127.0.0.1");
    arguments_add_number(arguments, "--port", base->port);
    arguments_add_number(arguments, "--peer-port", base->peer_port);
    arguments_add_number(arguments, "--health-port", base->console_port);
    if (node->sentinel_port != 0) {
        arguments_add_number(arguments, "--sentinel-port", base->sentinel_port);
    }
    if (node->memcached_port != 0) {
        arguments_add_number(arguments, "--memcached-port", base->memcached_port);
    }
    (dev->n_hosts > 0 ? arguments_add_pool : arguments_add_members)(arguments, dev, node);
    if (dev->election_timeout_ms > 0) {
        arguments_add(arguments, "--election-timeout-ms");
        arguments_add(arguments, "%" PRIu32, dev->election_timeout_ms);
    }
    for (int i = 0; i < dev->n_flags && arguments->argc < FLAGS_MAX; i++) {
        arguments->argv[arguments->argc++] = dev->flags[i];
    }
    arguments->argv[arguments->argc] = NULL;
}

/* --- Starting ----------------------------------------------------------------------------------------------------- */

void dev_child_begins(pid_t parent)
{
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    setsid(); /* Linux divides CPU time among sessions first, so nodes compete as if each had its own host */
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) {
        _exit(EXIT_FAILED); /* the parent died before PR_SET_PDEATHSIG took effect */
    }
}

/* Runs in the child process. */
static void node_exec(const struct arguments *arguments, const struct dev_node *node, int output_fd, pid_t parent)
{
    dev_child_begins(parent);
    int input_fd = open("/dev/null", O_RDONLY);
    int log_fd = output_fd >= 0 ? output_fd : node->log_fd;
    dup2(input_fd, STDIN_FILENO);
    dup2(log_fd, STDOUT_FILENO);
    dup2(log_fd, STDERR_FILENO);
    (void)setenv("LOCKSTEP_LAUNCHER", "dev", 1); /* for the advice in warnings */
    (void)unsetenv("NOTIFY_SOCKET");             /* one node that stops does not stop the service */
    execv(arguments->argv[0], arguments->argv);
    dprintf(STDERR_FILENO, "cannot run %s: %s\n", arguments->argv[0], strerror(errno));
    _exit(127);
}

bool dev_node_start(struct dev *dev, struct dev_node *node)
{
    struct arguments arguments;
    int pipe_fds[2] = {-1, -1};
    arguments_fill(&arguments, dev, node);
    if (dev->logs && pipe2(pipe_fds, O_CLOEXEC) != 0) {
        fprintf(stderr, "lockstep: cannot make a pipe: %s\n", strerror(errno));
        return false;
    }
    node->died = node->asked = false;
    node->log_start = lseek(node->log_fd, 0, SEEK_END);
    pid_t parent = getpid();
    pid_t pid = fork();
    if (pid == 0) {
        node_exec(&arguments, node, pipe_fds[1], parent);
    }
    if (pipe_fds[1] >= 0) {
        close(pipe_fds[1]);
        fcntl(pipe_fds[0], F_SETFL, O_NONBLOCK);
        node->output_fd = pipe_fds[0];
    }
    if (pid < 0) {
        fprintf(stderr, "lockstep: cannot start a process: %s\n", strerror(errno));
        return false;
    }
    node->pid = pid;
    printf("node %u  127.0.0.1:%u  pid %d  log %s\n", node->number, node->port, (int)pid, node->log);
    return true;
}

/* --- What nodes print --------------------------------------------------------------------------------------------- */

static void output_line(const struct dev_node *node, size_t len)
{
    (void)!write(node->log_fd, node->line, len);
    fprintf(stderr, "[%u] %.*s%s", node->number, (int)len, node->line, node->line[len - 1] == '\n' ? "" : "\n");
}

void dev_node_output(struct dev_node *node)
{
    for (;;) {
        ssize_t n = read(node->output_fd, node->line + node->line_len, sizeof(node->line) - node->line_len);
        if (n <= 0) {
            if (n == 0 || (errno != EAGAIN && errno != EINTR)) {
                close(node->output_fd);
                node->output_fd = -1;
            }
            return;
        }
        node->line_len += (size_t)n;
        for (;;) {
            char *end = memchr(node->line, '\n', node->line_len);
            size_t len = end != NULL ? (size_t)(end - node->line) + 1 : node->line_len;
            if (end == NULL && node->line_len < sizeof(node->line)) {
                break;
            }
            output_line(node, len); /* a line too long is cut in two */
            node->line_len -= len;
            memmove(node->line, node->line + len, node->line_len);
        }
    }
}

void dev_node_show_log(const struct dev_node *node)
{
    char tail[LOG_TAIL_BYTES];
    int fd = open(node->log, O_RDONLY | O_CLOEXEC);
    off_t end = fd < 0 ? 0 : lseek(fd, 0, SEEK_END);
    off_t start = end - (off_t)sizeof(tail) > node->log_start ? end - (off_t)sizeof(tail) : node->log_start;
    ssize_t n = fd < 0 ? 0 : pread(fd, tail, sizeof(tail), start);
    if (fd >= 0) {
        close(fd);
    }
    if (n > 0) {
        fprintf(stderr, "--- the end of %s:\n%.*s---\n", node->log, (int)n, tail);
    }
}
