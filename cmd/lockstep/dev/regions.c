/* A local cluster with regions: the first nodes belong to the first region, the next ones to the second, and so on.
 * Nodes of different regions reach each other through a process that delays what they send. Each region reaches it at
 * a loopback address of its own, by which the process knows both ends of a link. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/lockstep/command.h"
#include "cmd/lockstep/dev/delay.h"
#include "cmd/lockstep/dev/internal.h"

static const char *const names[DEV_REGIONS_MAX] = {"eu", "us", "asia", "africa", "brazil"};

const char *dev_region_name(unsigned region)
{
    return names[region];
}

bool dev_region_find(const struct dev *dev, const char *name, unsigned *region)
{
    for (*region = 0; *region < dev->n_regions; (*region)++) {
        if (strcmp(names[*region], name) == 0) {
            return true;
        }
    }
    return false;
}

/* --- Delayed links ------------------------------------------------------------------------------------------------ */

void dev_region_via(const struct dev *dev, const struct dev_node *node, char *text, size_t size)
{
    size_t len = 0;

    text[0] = '\0';
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        const struct dev_node *other = &dev->nodes[i];
        if (other->shard == node->shard && other->region != node->region && len < size) {
            len += (size_t)snprintf(text + len, size - len, "%s%u=127.0.0.%u:%u", len > 0 ? "," : "", other->number,
                                    node->region + 1, other->port + DEV_DELAY_PORT_OFFSET);
        }
    }
}

/* Runs in the child process, and does not return. */
static void delay_run(const struct dev *dev)
{
    struct delay_route routes[DEV_NODES_MAX * DEV_REGIONS_MAX];
    unsigned n = 0;
    const struct delay_route *failed;
    uv_loop_t loop;

    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        const struct dev_node *node = &dev->nodes[i];
        for (unsigned from = 0; from < dev->n_regions; from++) {
            if (from != node->region) {
                routes[n++] = (struct delay_route){.host = from + 1,
                                                   .port = node->port + DEV_DELAY_PORT_OFFSET,
                                                   .to = node->peer_port,
                                                   .is_cut = &dev->cuts[from][node->region]};
            }
        }
    }
    int status = uv_loop_init(&loop);
    if (status == 0) {
        status = delay_open(&loop, routes, n, dev->rtt_ms / 2, &failed);
    }
    if (status != 0) {
        fprintf(stderr, "lockstep: the links between regions don't work: %s\n", uv_strerror(status));
        _exit(EXIT_FAILED);
    }
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    _exit(EXIT_FAILED);
}

bool dev_delay_start(struct dev *dev)
{
    if (!dev_has_delay(dev)) {
        return true;
    }
    dev->cuts =
        mmap(NULL, DEV_REGIONS_MAX * sizeof *dev->cuts, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    const pid_t parent = getpid();
    const pid_t pid = dev->cuts != MAP_FAILED ? fork() : -1;
    if (pid == 0) {
        dev_child_begins(parent);
        delay_run(dev);
    }
    if (pid < 0) {
        fprintf(stderr, "lockstep: cannot start a process: %s\n", strerror(errno));
        return false;
    }
    dev->delay_pid = pid;
    return true;
}

/* --- Cuts --------------------------------------------------------------------------------------------------------- */

/* Returns the regions that a word names as a bit mask, which is 0 if it names none. */
static unsigned regions_named(const struct dev *dev, const char *word)
{
    unsigned region;

    if (strcmp(word, "all") == 0) {
        return (1u << dev->n_regions) - 1;
    }
    return dev_region_find(dev, word, &region) ? 1u << region : 0;
}

static void print_partitions(const struct dev *dev)
{
    unsigned n = 0;

    for (unsigned a = 0; a < dev->n_regions; a++) {
        for (unsigned b = a + 1; b < dev->n_regions; b++) {
            if (dev->cuts[a][b]) {
                printf("%s%s-%s", n++ == 0 ? "links cut: " : ", ", names[a], names[b]);
            }
        }
    }
    if (n == 0) {
        puts("all links are up");
    } else {
        printf("%s; to restore them, type heal and Enter\n", dev->n_shards > 1 ? " (only within each shard)" : "");
    }
}

bool dev_links_command(struct dev *dev, const char *line)
{
    char verb[16] = "", one[16] = "all", other[16] = "all", more;
    const int words = sscanf(line, "%15s %15s %15s %c", verb, one, other, &more);
    const bool cuts = strcmp(verb, "cut") == 0;

    if (!cuts && strcmp(verb, "heal") != 0) {
        return false;
    }
    if (!dev_has_delay(dev)) {
        fputs("there are no links between regions: start the cluster with --regions 3\n", stderr);
        return true;
    }
    const unsigned ones = regions_named(dev, one), others = regions_named(dev, other);
    if (ones == 0 || others == 0 || words > 3 || (cuts && words == 1) || (words == 3 && ones == others)) {
        fputs("type cut or heal, followed by a region, two regions, or all; for example: cut eu us\n", stderr);
        return true;
    }
    for (unsigned a = 0; a < dev->n_regions; a++) {
        for (unsigned b = 0; b < dev->n_regions; b++) {
            if ((ones >> a & 1) != 0 && (others >> b & 1) != 0) {
                dev->cuts[a][b] = cuts;
                dev->cuts[b][a] = cuts;
            }
        }
    }
    print_partitions(dev);
    return true;
}

/* --- For people --------------------------------------------------------------------------------------------------- */

void dev_regions_explain(const struct dev *dev)
{
    const unsigned per_region = dev->nodes_wanted, last = dev->n_regions - 1;
    const unsigned far = dev->port + last * per_region;

    printf("\n%-8s %-15s keys whose home it is\n", "region", dev->n_shards > 1 ? "ports in first" : "ports");
    for (unsigned r = 0; r < dev->n_regions; r++) {
        const unsigned first = dev->port + r * per_region;
        char ports[32];
        (void)snprintf(ports, sizeof ports, per_region > 1 ? "%u to %u" : "%u", first, first + per_region - 1);
        printf("%-8s %-15s %s:...%s\n", names[r], ports, names[r], r == 0 ? " and all without a region's name" : "");
    }
    printf("\nTry this in a second terminal:\n"
           "  redis-cli -p %u SET %s:greeting hello    a write at home\n"
           "  redis-cli -p %u GET %s:greeting          from another region\n"
           "  lockstep region status --addr 127.0.0.1:%u\n"
           "To kill a region, type its name and Enter here; the same again starts it.\n%s\n",
           far, names[last], dev->port, names[last], dev->port,
           dev_has_delay(dev) ? "To cut links between regions, type cut eu, cut eu us or cut all; heal restores them.\n"
                              : "");
}

/* Reaps a node that was killed. It may have exited, or be about to, without this program having noticed. */
static void await_killed(struct dev_node *node)
{
    if (node->asked && node->pid != 0 && waitpid(node->pid, NULL, 0) == node->pid) {
        node->pid = 0;
    }
}

void dev_region_switch(struct dev *dev, unsigned region)
{
    unsigned killed = 0;

    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        struct dev_node *node = &dev->nodes[i];
        await_killed(node);
        if (node->region == region && node->pid != 0) {
            node->asked = true;
            (void)kill(node->pid, SIGKILL);
            killed++;
        }
    }
    if (killed > 0) {
        printf("region %s is dead; to start it again, type %s and Enter\n", names[region], names[region]);
        return;
    }
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        if (dev->nodes[i].region == region) {
            (void)dev_node_start(dev, &dev->nodes[i]);
        }
    }
}
