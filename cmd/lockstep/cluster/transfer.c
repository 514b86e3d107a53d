/* `lockstep transfer [NODE]`: finds the leader and has it hand leadership over. */
#include <getopt.h>
#include <inttypes.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstep/command.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/cluster/view/locate.h"
#include "cmd/lockstep/format.h"

#define TIMEOUT_MS_DEFAULT 5000

static const char usage_text[] = "Usage: lockstep transfer [NODE] [OPTION]...\n"
                                 "Hand leadership to another node.\n"
                                 "\n"
                                 "NODE is the new leader. Without it, the most up-to-date node takes\n"
                                 "over. Commands that arrive during the transfer wait, and the new leader executes\n"
                                 "them. Prints who leads.\n"
                                 "\n" NODE_NAME_TEXT "\n" SEEDS_TEXT
                                 "  --timeout-ms T          timeout to connect and for each reply (default 5000)\n"
                                 "  --json                  print one JSON object\n"
                                 "  --help                  show this help\n"
                                 "\n"
                                 "Exit codes:\n"
                                 "  0  done\n" EXIT_TEXT;

struct transfer_options {
    struct seeds seeds;
    uint32_t timeout_ms;
    struct node_name node; /* the new leader; id 0 means any node */
    bool json;
};

static void result_print(const struct transfer_options *options, const char *reply)
{
    const struct answer answer = answer_of(reply);
    const uint64_t id = answer.node;
    const struct node_name_text name = node_name_format(id, options->node.shard);

    if (options->json) {
        json_print(json_pack("{s:o?, s:s?, s:o?}", "leader", id != 0 ? json_integer((json_int_t)id) : NULL, "name",
                             id != 0 ? name.text : NULL, "term",
                             id != 0 ? json_integer((json_int_t)answer.term) : NULL));
    } else if (id != 0) {
        printf("OK node %s leads term %" PRIu64 "\n", name.text, answer.term);
    } else {
        puts(reply + 1);
    }
}

static int transfer_run(const struct transfer_options *options)
{
    const struct node_name_text id = node_name_format(options->node.id, NULL);
    const char *const words[] = {"LOCKSTEP", "TRANSFER", id.text};
    char error[CONNECTION_ERROR_MAX], reply[LEADER_REPLY_MAX];
    struct node_status leader;
    struct address address;

    if (!leader_find(&options->seeds, options->timeout_ms, &leader, &address, error)) {
        fprintf(stderr, "lockstep: %s\n", error);
        return EXIT_FAILED;
    }
    if (!leader_ask(&address, options->timeout_ms, options->node.id != 0 ? 3 : 2, words, reply)) {
        fprintf(stderr, "lockstep: %s\n", reply + 1);
        return EXIT_FAILED;
    }
    result_print(options, reply);
    return EXIT_OK;
}

int command_transfer(int argc, char **argv)
{
    struct transfer_options options = {.timeout_ms = TIMEOUT_MS_DEFAULT};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &options.seeds},
                                        {.name = "timeout-ms", .u32 = &options.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "json", .flag = &options.json},
                                        {.name = NULL}};
    const struct command_line line = {.usage = usage_text, .rules = rules, .operands = "NODE", .operands_max = 1};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    if (optind < argc && !node_name_parse("NODE", argv[optind], &options.node)) {
        return EXIT_USAGE;
    }
    const struct node_search search = {.command = "transfer", .timeout_ms = options.timeout_ms};
    return node_locate(&search, &options.node, &options.seeds) == EXIT_OK ? transfer_run(&options) : EXIT_FAILED;
}
