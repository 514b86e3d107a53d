/* `lockstep dev`: runs a cluster on this machine, in the foreground.
 *
 * 1. It checks the options and all ports.
 * 2. It starts every node, waits until each answers a read, and prints `ready`. With regions it first starts a process
 *    that delays what regions send each other. With shards it admits them, and divides the slots.
 * 3. It watches the nodes until a signal arrives or all of them have ended.
 *
 * One poll loop sees all events. A signalfd reports signals and the deaths of nodes. With --logs, pipes bring the
 * output of the nodes. Each node is in a process group of its own, so Ctrl-C reaches only this process, which then ends
 * the nodes in order. If this process dies, the nodes die with it. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/cluster/pool_init.h"
#include "cmd/lockstep/cluster/view/node_status.h"
#include "cmd/lockstep/dev/internal.h"
#include "cmd/lockstep/server_program.h"

#define NODES_MAX 9u /* the limit for a cluster without regions */
#define RTT_MS_DEFAULT 50u
#define TIMEOUT_MS_DEFAULT 300u /* the option election-timeout-ms of lockstepd */
#define READY_TIMEOUT_MS 60000
#define READY_POLL_MS 50
#define IDLE_POLL_MS 1000 /* polls, since the process may have returned to the foreground */
#define STATUS_TIMEOUT_MS 500
#define STOP_TIMEOUT_MS 10000

static const char usage_text[] =
    "Usage: lockstep dev [OPTION]... [-- LOCKSTEPD-FLAG...]\n"
    "Run a cluster on this machine, to try things out.\n"
    "\n"
    "Prints `ready` when clients can connect. Ctrl-C stops the cluster, and the next\n"
    "start finds the data again. Kill a node to see what happens; to start it again,\n"
    "type its number and Enter.\n"
    "\n"
    "With --regions, the nodes behave as if they were in several regions of the world.\n"
    "To kill a region, type its name and Enter; the same again starts it.\n"
    "Type `cut eu` to cut a region off, `cut eu us` to cut the links between two, and\n"
    "`cut all` to cut all links between regions. `heal` restores them.\n"
    "\n"
    "  --nodes N                how many nodes, 1 to 9 (default 3); with --regions in each\n"
    "                           region, and at most 15 in all\n"
    "  --regions R              how many regions, 1 to 5: eu, us, asia, africa, brazil\n"
    "  --shards S               how many shards, 1 to 16, each with --nodes nodes, and at\n"
    "                           most 48 in all. Clients in cluster mode use the ports\n"
    "                           2000 above --port. With --regions each shard has --nodes\n"
    "                           nodes in each region, by default 1\n"
    "  --hosts H                make the shards from a pool on 3 to 16 pretended hosts,\n"
    "                           each with --nodes nodes (default: one for each shard)\n"
    "  --rtt MS                 a message to another region and back takes this long\n"
    "                           (default 50 milliseconds)\n"
    "  --dir D                  data directory (default ./data, with --regions\n"
    "                           ./data-regions, with --shards ./data-shards, with both\n"
    "                           ./data-regions-shards); the log of node 1 is D/node-1/log\n"
    "  --port P                 port of the first node; the others use P+1 and so on\n"
    "                           (default 7379). Among themselves the nodes use P+10000\n"
    "                           and so on, between regions P+5000 and so on\n"
    "  --console P              port of the first node's console, a web page; the others\n"
    "                           use P+1 and so on (default 1000 above --port; 0: none)\n"
    "  --sentinel P             the same for the Sentinel ports (default 2000 above;\n"
    "                           with --lockstepd or --shards none)\n"
    "  --memcached P            the same for the Memcached ports, for example 11211\n"
    "                           (default: none)\n"
    "  --election-timeout-ms T  passed on to the nodes\n"
    "  --logs                   show the logs of the nodes on standard error too\n"
    "  --lockstepd PATH         the server program (default: the one beside this program)\n"
    "  --help                   show this help\n"
    "  -- FLAG...               further flags for lockstepd\n"
    "\n"
    "Exit codes:\n"
    "  0  stopped by Ctrl-C or SIGTERM\n"
    "  1  a port is in use, a node did not start, or all nodes ended by themselves\n"
    "  2  wrong command line\n";

/* --- before the start -------------------------------------------------------------------------------------------- */

static bool dev_find_lockstepd(struct dev *dev)
{
    if (dev->lockstepd[0] == '\0' && !server_program_find(dev->lockstepd, sizeof(dev->lockstepd))) {
        fputs("lockstep: cannot tell where this program is: give --lockstepd PATH\n", stderr);
        return false;
    }
    if (access(dev->lockstepd, X_OK) != 0) {
        fprintf(stderr, "lockstep: cannot run %s: %s (--lockstepd PATH names another)\n", dev->lockstepd,
                strerror(errno));
        return false;
    }
    return true;
}

/* Returns 0 if the port is free, or else the errno that prevents listening on it. */
static int port_try(unsigned port)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int on = 1;
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    bool free_now = bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0 && listen(fd, 1) == 0;
    int error = free_now ? 0 : errno;
    close(fd);
    return error;
}

/* True if the port is free, or is 0, which means none. `flag` is the option that changes the port. */
static bool port_is_free(unsigned port, const char *flag)
{
    const int error = port != 0 ? port_try(port) : 0;
    if (error == EADDRINUSE) {
        fprintf(stderr, "lockstep: port %u: %s. Is another cluster running? Stop it, or choose other ports with %s\n",
                port, strerror(error), flag);
    } else if (error != 0) {
        fprintf(stderr, "lockstep: port %u: %s\n", port, strerror(error));
    }
    return error == 0;
}

/* Returns the first port for the console or Sentinel. If no flag gave one and a default port is in use, returns 0, so
 * that the nodes run without that service rather than fail. */
static uint32_t choose_port(const struct dev *dev, uint32_t given, uint32_t offset, const char *what)
{
    for (uint32_t i = 0; i < dev->n_nodes && given == UINT32_MAX; i++) {
        if (port_try(dev->port + offset + i) != 0) {
            printf("port %" PRIu32 " is in use, so these nodes have no %s\n", dev->port + offset + i, what);
            return 0;
        }
    }
    return given == UINT32_MAX ? dev->port + offset : given;
}

static bool dir_make(const char *dir)
{
    if (mkdir(dir, 0777) != 0 && errno != EEXIST) {
        fprintf(stderr, "lockstep: cannot create %s: %s\n", dir, strerror(errno));
        return false;
    }
    return true;
}

static bool ports_are_free(const struct dev *dev)
{
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        const struct dev_node *node = &dev->nodes[i];
        if (!port_is_free(node->port, "--port") || !port_is_free(node->peer_port, "--port") ||
            !port_is_free(node->console_port, "--console") || !port_is_free(node->sentinel_port, "--sentinel") ||
            !port_is_free(node->memcached_port, "--memcached") ||
            (dev->n_shards > 1 && !port_is_free(node->port + DEV_REDIRECT_PORT_OFFSET, "--port")) ||
            (dev_has_delay(dev) && !port_is_free(node->port + DEV_DELAY_PORT_OFFSET, "--port"))) {
            return false;
        }
    }
    return true;
}

static bool name_nodes(struct dev *dev)
{
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        struct dev_node *node = &dev->nodes[i];
        node->number = i + 1;
        node->region = i % dev_shard_nodes(dev) / dev->nodes_wanted;
        node->shard = i / dev_shard_nodes(dev);
        node->port = dev->port + i;
        node->peer_port = node->port + DEV_PEER_PORT_OFFSET;
        node->console_port = dev->console != 0 ? dev->console + i : 0;
        node->sentinel_port = dev->sentinel != 0 ? dev->sentinel + i : 0;
        node->memcached_port = dev->memcached != 0 ? dev->memcached + i : 0;
        node->log_fd = node->output_fd = -1;
        int len = snprintf(node->dir, sizeof(node->dir), "%s/node-%u", dev->dir, node->number);
        if (len < 0 || (size_t)len >= sizeof(node->dir)) {
            fputs("lockstep: --dir is too long\n", stderr);
            return false;
        }
        snprintf(node->log, sizeof(node->log), "%s/node-%u/log", dev->dir, node->number);
    }
    return true;
}

static bool dev_prepare(struct dev *dev)
{
    if (dev->port + dev->n_nodes - 1 + DEV_PEER_PORT_OFFSET > 65535) {
        fprintf(stderr, "lockstep: --port %" PRIu32 " is too high: the nodes also need the ports 10000 above it\n",
                dev->port);
        return false;
    }
    dev->console = choose_port(dev, dev->console, DEV_CONSOLE_PORT_OFFSET, "console");
    dev->sentinel = choose_port(dev, dev->sentinel, DEV_SENTINEL_PORT_OFFSET, "Sentinel port");
    if (!name_nodes(dev) || !ports_are_free(dev) || !dev_find_lockstepd(dev) || !dev_shards_prepare(dev) ||
        !dir_make(dev->dir)) {
        return false;
    }
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        struct dev_node *node = &dev->nodes[i];
        if (!dir_make(node->dir)) {
            return false;
        }
        node->log_fd = open(node->log, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
        if (node->log_fd < 0) {
            fprintf(stderr, "lockstep: cannot write %s: %s\n", node->log, strerror(errno));
            return false;
        }
    }
    return true;
}

/* --- deaths and signals ------------------------------------------------------------------------------------------ */

/* Prints how to restart a node. Nodes don't restart automatically, so that the user can watch the cluster without
 * them. */
static void node_offer(const struct dev *dev, const struct dev_node *node)
{
    if (!dev->stopping && dev->has_input) {
        fprintf(stderr, "to start node %u again, type %u and Enter\n", node->number, node->number);
    }
}

static void node_ended(const struct dev *dev, struct dev_node *node, int status)
{
    node->pid = 0;
    if (node->asked) {
        return;
    }
    if (dev->stopping && (!WIFEXITED(status) || WEXITSTATUS(status) == 0)) {
        return;
    }
    node->died = true;
    if (WIFSIGNALED(status)) {
        fprintf(stderr, "node %u was killed by signal %d (%s)\n", node->number, WTERMSIG(status),
                strsignal(WTERMSIG(status)));
    } else {
        fprintf(stderr, "node %u ended with exit status %d\n", node->number, WEXITSTATUS(status));
    }
    if (!dev->logs && WIFEXITED(status) && WEXITSTATUS(status) != 0) {
        dev_node_show_log(node);
    }
    node_offer(dev, node);
}

static void dev_reap(struct dev *dev)
{
    int status = 0;
    for (;;) {
        pid_t pid = waitpid(-1, &status, WNOHANG);
        if (pid <= 0) {
            return;
        }
        if (pid == dev->delay_pid) {
            dev->delay_pid = 0;
            fputs(dev->stopping ? ""
                                : "the links between regions are gone: press Ctrl-C, and start the cluster again\n",
                  stderr);
        }
        for (uint32_t i = 0; i < dev->n_nodes; i++) {
            if (dev->nodes[i].pid == pid) {
                node_ended(dev, &dev->nodes[i], status);
            }
        }
    }
}

static uint32_t dev_running(const struct dev *dev)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        n += dev->nodes[i].pid != 0 ? 1 : 0;
    }
    return n;
}

static bool dev_any_died(const struct dev *dev)
{
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        if (dev->nodes[i].died) {
            return true;
        }
    }
    return false;
}

/* Handles a line of input: the number of a node to restart, the name of a region, or a network partition. */
static void dev_command(struct dev *dev, const char *line)
{
    char *end;
    unsigned region;
    const unsigned long number = strtoul(line, &end, 10);
    if (line[strspn(line, " \r\n")] == '\0' || dev_links_command(dev, line)) {
        return;
    }
    if (dev_region_find(dev, line, &region)) {
        dev_region_switch(dev, region);
        return;
    }
    if (end[strspn(end, " \r\n")] != '\0' || number == 0 || number > dev->n_nodes) {
        fprintf(stderr, "type the number of a node that has ended, or Ctrl-C to stop them all\n");
        return;
    }
    struct dev_node *node = &dev->nodes[number - 1];
    if (node->pid != 0) {
        fprintf(stderr, "node %lu runs already\n", number);
        return;
    }
    (void)dev_node_start(dev, node);
}

static void dev_input(struct dev *dev)
{
    char lines[256];
    const ssize_t n = read(STDIN_FILENO, lines, sizeof(lines) - 1);
    if (n <= 0) {
        dev->has_input = n < 0 && errno == EINTR;
        return;
    }
    lines[n] = '\0';
    char *rest = NULL;
    for (char *line = strtok_r(lines, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest)) {
        dev_command(dev, line);
    }
}

/* True if standard input may be read. It may not while this process is in the background of a terminal. */
static bool dev_listens(const struct dev *dev)
{
    return dev->has_input && (isatty(STDIN_FILENO) != 1 || tcgetpgrp(STDIN_FILENO) == getpgrp());
}

/* Waits for an event for at most `timeout_ms`. Returns true if the program was asked to stop. */
static bool dev_poll(struct dev *dev, int timeout_ms)
{
    struct pollfd fds[DEV_NODES_MAX + 2] = {{.fd = dev->signal_fd, .events = POLLIN},
                                            {.fd = dev_listens(dev) ? STDIN_FILENO : -1, .events = POLLIN}};
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        fds[i + 2] = (struct pollfd){.fd = dev->nodes[i].output_fd, .events = POLLIN};
    }
    bool end = false;
    if (poll(fds, dev->n_nodes + 2, timeout_ms) > 0) {
        if (fds[1].revents != 0) {
            dev_input(dev);
        }
        for (uint32_t i = 0; i < dev->n_nodes; i++) {
            if (fds[i + 2].revents != 0) {
                dev_node_output(&dev->nodes[i]);
            }
        }
        struct signalfd_siginfo info;
        while (read(dev->signal_fd, &info, sizeof(info)) == (ssize_t)sizeof(info)) {
            end = end || info.ssi_signo != SIGCHLD;
        }
    }
    dev_reap(dev);
    return end;
}

static bool dev_watch_signals(struct dev *dev)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGCHLD);
    signal(SIGPIPE, SIG_IGN); /* the cluster goes on if nobody reads our output any more */
    sigprocmask(SIG_BLOCK, &signals, NULL);
    dev->signal_fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    return dev->signal_fd >= 0;
}

/* --- the course of things ---------------------------------------------------------------------------------------- */

/* Asks all nodes to end, waits, then kills those that still run. */
static void dev_stop(struct dev *dev)
{
    dev->stopping = true;
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        if (dev->nodes[i].pid != 0) {
            kill(dev->nodes[i].pid, SIGTERM);
            kill(dev->nodes[i].pid, SIGCONT); /* a stopped process does not handle SIGTERM */
        }
    }
    uint64_t deadline_ms = now_ms() + STOP_TIMEOUT_MS;
    while (dev_running(dev) > 0) {
        uint64_t now = now_ms();
        if (now < deadline_ms) {
            dev_poll(dev, (int)(deadline_ms - now));
            continue;
        }
        for (uint32_t i = 0; i < dev->n_nodes; i++) {
            if (dev->nodes[i].pid != 0) {
                fprintf(stderr, "node %u does not end and is killed\n", dev->nodes[i].number);
                kill(dev->nodes[i].pid, SIGKILL);
            }
        }
        deadline_ms = now + STOP_TIMEOUT_MS;
    }
}

/* True if the node passes a read barrier of its own region's group. It can only do so once the leader has applied its
 * log. A read of a key would prove the same, but show up in the user's traces and hot keys. */
static bool node_serves(const struct dev *dev, const struct dev_node *node, const struct address *address,
                        struct node_status *scratch)
{
    char error[CONNECTION_ERROR_MAX];

    return node_status_confirm(address, dev->n_regions > 0 ? dev_region_name(node->region) : "", STATUS_TIMEOUT_MS,
                               scratch, error);
}

/* With regions, each of them has a group with a leader of its own. */
static bool knows_all_leaders(const struct node_status *status)
{
    for (unsigned i = 0; i < status->n_groups; i++) {
        if (status->groups[i].leader == 0) {
            return false;
        }
    }
    return status->leader != 0;
}

/* Returns the leader's id when all nodes serve and agree on it, otherwise 0. With regions or shards, it is that of
 * the first one. */
static uint64_t dev_leader(const struct dev *dev)
{
    uint64_t leader = 0;
    struct node_status *status = malloc(sizeof(*status));
    for (uint32_t i = 0; status != NULL && i < dev->n_nodes; i++) {
        struct address address = {.host = "127.0.0.1", .port = dev->nodes[i].port};
        char error[CONNECTION_ERROR_MAX];
        if (dev->nodes[i].is_outside) {
            continue;
        }
        const bool is_first = dev->nodes[i].shard == 0;
        bool known = node_serves(dev, &dev->nodes[i], &address, status) &&
                     node_status_fetch(&address, STATUS_TIMEOUT_MS, status, error) && knows_all_leaders(status);
        if (!known || (is_first && leader != 0 && leader != status->leader)) {
            leader = 0;
            break;
        }
        leader = is_first ? status->leader : leader;
    }
    free(status);
    return leader;
}

/* Waits until clients can connect, and returns the leader's id. Returns 0 if a node failed, which is reported, or if
 * the user pressed Ctrl-C. */
static uint64_t dev_wait_ready(struct dev *dev, bool *interrupted)
{
    uint64_t deadline_ms = now_ms() + (uint64_t)READY_TIMEOUT_MS * dev->n_shards;
    while (now_ms() < deadline_ms) {
        *interrupted = dev_poll(dev, READY_POLL_MS);
        if (*interrupted || dev_any_died(dev)) {
            return 0;
        }
        uint64_t leader = dev->n_shards == 1 || dev_shards_step(dev) ? dev_leader(dev) : 0;
        if (leader != 0) {
            return leader;
        }
    }
    if (dev->n_shards > 1) {
        fprintf(stderr, "lockstep: the shards did not get ready; see the logs of the nodes. The last error: %s\n",
                dev->obstacle[0] != '\0' ? dev->obstacle : "none");
    } else {
        fprintf(stderr, "lockstep: no leader after %d s; see the logs of the nodes\n", READY_TIMEOUT_MS / 1000);
    }
    return 0;
}

static void ports_explain(const struct dev *dev, const char *protocol, uint32_t first)
{
    if (first != 0) {
        printf("%s clients use the ports %" PRIu32 " to %" PRIu32 "\n", protocol, first, first + dev->n_nodes - 1);
    }
}

/* Founds the cluster from the pool, and prints commands to try. They name only the first node, since the cluster
 * decides which others serve. */
static bool dev_found_pool(const struct dev *dev)
{
    struct seeds hosts = {.n = dev->n_hosts};

    for (unsigned i = 0; i < hosts.n; i++) {
        hosts.at[i] = (struct address){.host = "127.0.0.1", .port = dev->port + i * dev->nodes_wanted};
    }
    if (!init_pool_if_new(&hosts, dev->n_shards)) {
        return false;
    }
    printf("\nTry this in a second terminal:\n"
           "  lockstep host list --addr 127.0.0.1:%u\n"
           "  lockstep host drain host-2 --addr 127.0.0.1:%u\n\n",
           dev->port, dev->port);
    return true;
}

static int dev_run(struct dev *dev)
{
    (void)setenv(CONNECTION_TLS_VARIABLE, "no", 1); /* these nodes have no certificates */
    bool interrupted = false;
    printf("starting %" PRIu32 " node%s, data in %s\n", dev->n_nodes, dev->n_nodes == 1 ? "" : "s", dev->dir);
    bool started = dev_delay_start(dev);
    for (uint32_t i = 0; started && i < dev->n_nodes; i++) {
        started = dev_node_start(dev, &dev->nodes[i]);
    }
    const uint64_t leader = started && dev->n_hosts == 0 ? dev_wait_ready(dev, &interrupted) : 0;
    if (leader == 0 && !(started && dev->n_hosts > 0 && dev_found_pool(dev))) {
        dev_stop(dev);
        return interrupted ? EXIT_OK : EXIT_FAILED;
    }
    if (dev->n_shards > 1 && dev->n_hosts == 0) {
        dev_shards_explain(dev);
    }
    if (dev->n_regions > 0) {
        dev_regions_explain(dev);
    } else if (dev->n_shards == 1 && dev->n_hosts == 0) {
        printf("node %" PRIu64 " leads; try: redis-cli -p %" PRIu32 " SET greeting hello\n", leader, dev->port);
    }
    ports_explain(dev, "Sentinel", dev->sentinel);
    ports_explain(dev, "Memcached", dev->memcached);
    if (dev->console != 0) {
        printf("see all nodes in a browser: http://127.0.0.1:%" PRIu32 "\n", dev->console);
    }
    puts("ready");
    dev->has_input = true;
    while (!interrupted && dev_running(dev) > 0) {
        interrupted = dev_poll(dev, IDLE_POLL_MS);
    }
    if (!interrupted) {
        fputs("lockstep: all nodes have ended\n", stderr);
        return EXIT_FAILED;
    }
    puts("stopping");
    dev_stop(dev);
    printf("stopped; the data stays in %s\n", dev->dir);
    return EXIT_OK;
}

static bool lockstepd_take(void *ctx, char *text)
{
    struct dev *dev = ctx;

    if (strlen(text) >= sizeof(dev->lockstepd)) {
        fputs("lockstep: --lockstepd is too long\n", stderr);
        return false;
    }
    memcpy(dev->lockstepd, text, strlen(text) + 1);
    dev->sentinel = dev->sentinel == UINT32_MAX ? 0 : dev->sentinel; /* an older server lacks the option */
    return true;
}

/* Fills in what follows from other options. */
static bool options_finish(struct dev *dev)
{
    static char directory[] = "./data", directory_of_regions[] = "./data-regions",
                directory_of_shards[] = "./data-shards", directory_of_both[] = "./data-regions-shards",
                directory_of_hosts[] = "./data-hosts";
    const bool has_both = dev->n_regions > 0 && dev->n_shards > 1;

    if (dev->n_hosts > 0 && dev->n_regions > 0) {
        fputs("lockstep dev: give --hosts or --regions, not both\n", stderr);
        return false;
    }
    if (dev->nodes_wanted == 0) {
        dev->nodes_wanted = dev->n_hosts > 0 ? dev->n_shards : has_both ? 1 : 3;
    }
    dev->n_nodes = dev_shard_nodes(dev) * (dev->n_hosts > 0 ? dev->n_hosts : dev->n_shards);
    if (dev_shard_nodes(dev) > DEV_MEMBERS_MAX || dev->n_nodes > DEV_NODES_MAX) {
        fprintf(stderr,
                "lockstep dev: %u nodes are too many: a cluster may have %u, or with shards %u in each and %u in all. "
                "Give a smaller --nodes\n",
                dev->n_nodes, DEV_MEMBERS_MAX, DEV_MEMBERS_MAX, DEV_NODES_MAX);
        return false;
    }
    if (dev->dir == NULL) {
        dev->dir = dev->n_hosts > 0     ? directory_of_hosts
                   : has_both           ? directory_of_both
                   : dev->n_regions > 0 ? directory_of_regions
                   : dev->n_shards > 1  ? directory_of_shards
                                        : directory;
    }
    if ((dev->n_shards > 1 || dev->n_hosts > 0) && dev->sentinel == UINT32_MAX) {
        dev->sentinel = 0;
    }
    /* A group whose voters stand in several regions needs four round trips. */
    if (dev_has_delay(dev) && dev->election_timeout_ms == 0 && 4 * dev->rtt_ms > TIMEOUT_MS_DEFAULT) {
        dev->election_timeout_ms = 4 * dev->rtt_ms;
    }
    return true;
}

int command_dev(int argc, char **argv)
{
    /* too large for the stack */
    static struct dev dev = {.n_shards = 1,
                             .rtt_ms = RTT_MS_DEFAULT,
                             .port = ADDRESS_PORT_DEFAULT,
                             .console = UINT32_MAX,
                             .sentinel = UINT32_MAX};
    const struct option_rule rules[] = {
        {.name = "nodes", .u32 = &dev.nodes_wanted, .min = 1, .max = NODES_MAX},
        {.name = "regions", .u32 = &dev.n_regions, .min = 1, .max = DEV_REGIONS_MAX},
        {.name = "shards", .u32 = &dev.n_shards, .min = 1, .max = DEV_SHARDS_MAX},
        {.name = "hosts", .u32 = &dev.n_hosts, .min = 3, .max = SEEDS_MAX},
        {.name = "rtt", .u32 = &dev.rtt_ms, .min = 0, .max = 10000},
        {.name = "dir", .text = &dev.dir},
        {.name = "port", .u32 = &dev.port, .min = 1, .max = 65535},
        {.name = "console", .u32 = &dev.console, .min = 0, .max = 65535 - DEV_MEMBERS_MAX},
        {.name = "sentinel", .u32 = &dev.sentinel, .min = 0, .max = 65535 - DEV_MEMBERS_MAX},
        {.name = "memcached", .u32 = &dev.memcached, .min = 0, .max = 65535 - DEV_NODES_MAX},
        {.name = "election-timeout-ms", .u32 = &dev.election_timeout_ms, .min = 1, .max = 3600000},
        {.name = "logs", .flag = &dev.logs},
        {.name = "lockstepd", .take = lockstepd_take, .ctx = &dev},
        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "LOCKSTEPD-FLAG", .operands_max = INT_MAX};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    if (optind < argc && strcmp(argv[optind - 1], "--") != 0) {
        fprintf(stderr, "lockstep dev: unexpected \"%s\" (lockstep dev --help)\n", argv[optind]);
        return EXIT_USAGE;
    }
    if (!options_finish(&dev)) {
        return EXIT_USAGE;
    }
    dev.flags = argv + optind;
    dev.n_flags = argc - optind;
    if (dev.n_flags > 64) {
        fputs("lockstep: more than 64 flags for lockstepd\n", stderr);
        return EXIT_USAGE;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (!dev_watch_signals(&dev)) {
        fprintf(stderr, "lockstep: cannot watch for signals: %s\n", strerror(errno));
        return EXIT_FAILED;
    }
    return dev_prepare(&dev) ? dev_run(&dev) : EXIT_FAILED;
}
