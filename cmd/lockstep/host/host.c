/* `lockstep host`: reads the command line. */
#include "cmd/lockstep/host/host.h"

#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/command.h"
#include "cmd/lockstep/host/directory.h"

static const char usage[] = "Usage: lockstep host add [USER@HOST]... [OPTION]...\n"
                            "       lockstep host list [OPTION]...\n"
                            "       lockstep host drain HOST [OPTION]...\n"
                            "       lockstep host remove HOST [OPTION]...\n"
                            "Set up hosts over ssh, upgrade them, and take them out of the cluster.\n"
                            "\n"
                            "Actions:\n"
                            "  add [USER@HOST]...  check the hosts, install this lockstep and the lockstepd beside\n"
                            "                      it, and start nodes that wait in the pool. USER is root, or\n"
                            "                      may use sudo without a password. Hosts that run other\n"
                            "                      programs or options are restarted, one after the other.\n"
                            "                      Without a host: all that were added before\n"
                            "  list                show the hosts, with their members and free nodes\n"
                            "  drain HOST          move all members to other hosts, and keep new ones away\n"
                            "  remove HOST         drain it, stop its nodes, and forget it. Its data stays\n"
                            "\n"
                            "Each action can be repeated after an interruption. The CA, the password and the list\n"
                            "of hosts are kept in ~/.lockstep, or in $" DIRECTORY_VARIABLE ". Other commands\n"
                            "find them there. The file options.conf in it may have further options for all nodes.\n"
                            "\n"
                            "  --nodes N               add: nodes on each host (default: as on the last host, or 1)\n"
                            "  --zone Z                add: the hosts' availability zone\n"
                            "  --region R              add: their region\n"
                            "  --port P                add: the first node's port for clients (default: as on the\n"
                            "                          last host, or 7379). The console has P + 1000, and other\n"
                            "                          nodes connect to P + 10000\n"
                            "  --join HOST:PORT[,...]  add: nodes of a cluster that was set up another way\n"
                            "  --output DIR            add: only write each host's files to DIR/HOST\n"
                            "  --yes                   add: don't ask after showing the plan\n"
                            "  --cancel                drain: let the host take members again\n"
                            "  --detach                drain: don't wait until the host is empty\n"
                            "  --json                  list: print one JSON object\n" SEEDS_TEXT
                            "  --wait SECONDS          how long to wait without progress (default 300)\n"
                            "  --help                  show this help\n"
                            "\n"
                            "Exit codes:\n"
                            "  0  done\n" EXIT_CHANGE_TEXT;

/* Returns the action to which a given option belongs if that is not `action`, and otherwise NULL. */
static const char *other_action(const struct host_options *o, const char *action)
{
    const bool adds =
        o->nodes != 0 || o->port != 0 || o->zone != NULL || o->region != NULL || o->output != NULL || o->join != NULL;

    return adds && strcmp(action, "add") != 0                         ? "add"
           : (o->cancel || o->detach) && strcmp(action, "drain") != 0 ? "drain"
           : o->json && strcmp(action, "list") != 0                   ? "list"
                                                                      : NULL;
}

static int run(const struct host_options *o, const char *action, char **operands, unsigned n)
{
    const char *at = n == 1 ? strrchr(operands[0], '@') : NULL, *name = at != NULL ? at + 1 : operands[0];

    if (other_action(o, action) != NULL) {
        fprintf(stderr, "lockstep host: one of these options is only for `%s`\n", other_action(o, action));
        return EXIT_USAGE;
    }
    if (strcmp(action, "add") == 0) {
        return host_add(o, operands, n);
    }
    if (strcmp(action, "list") == 0 && n == 0) {
        return host_list(o);
    }
    if (strcmp(action, "drain") == 0 && n == 1) {
        return host_drain(o, name);
    }
    if (strcmp(action, "remove") == 0 && n == 1) {
        return host_remove(o, name);
    }
    fputs("lockstep host: write add USER@HOST..., list, drain HOST or remove HOST (lockstep host --help)\n", stderr);
    return EXIT_USAGE;
}

int command_host(int argc, char **argv)
{
    struct host_options o = {.wait_s = 300};
    const struct option_rule rules[] = {
        {.name = "nodes", .u32 = &o.nodes, .min = 1, .max = HOST_NODES_MAX},
        {.name = "zone", .text = &o.zone},
        {.name = "region", .text = &o.region},
        {.name = "port", .u32 = &o.port, .min = 1024, .max = 65536 - HOST_PEER_OFFSET - HOST_NODES_MAX},
        {.name = "join", .text = &o.join},
        {.name = "output", .text = &o.output},
        {.name = "yes", .flag = &o.yes},
        {.name = "cancel", .flag = &o.cancel},
        {.name = "detach", .flag = &o.detach},
        {.name = "json", .flag = &o.json},
        {.name = "addr", .seeds = &o.seeds},
        {.name = "wait", .u32 = &o.wait_s, .min = 0, .max = 86400},
        {.name = NULL}};
    const struct command_line line = {.usage = usage,
                                      .rules = rules,
                                      .operands = "action (add, list, drain, remove)",
                                      .operands_min = 1,
                                      .operands_max = INT_MAX};
    const int code = options_read(&line, argc, argv);

    return code != OPTIONS_OK ? code : run(&o, argv[optind], argv + optind + 1, (unsigned)(argc - optind - 1));
}
