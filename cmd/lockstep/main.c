/* lockstep: the operator's command line. Finds the subcommand and runs it. */
#include <stdio.h>
#include <string.h>

#include "cmd/common/spelling.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/completion/completion.h"
#include "cmd/lockstep/options.h"
#include "cmd/lockstep/terminal.h"

static const struct subcommand subcommands[] = {
    {"status", command_status, "show all nodes of a cluster", "Everyday"},
    {"top", command_top, "show the load of all nodes", "Everyday"},
    {"trace", command_trace, "show the slowest recent requests, by phase", "Everyday"},
    {"cli", command_cli, "send commands to a node", "Everyday"},
    {"check", command_check, "check that all nodes hold the same data", "Everyday"},
    {"restart", command_restart, "restart all nodes in turn, into the installed program", "Everyday"},
    {"upgrade", command_upgrade, "switch on the new features of a version", "Everyday"},
    {"support", command_support, "write a support bundle, without keys or secrets", "Everyday"},
    {"host", command_host, "set up, upgrade, drain and remove hosts", "Topology"},
    {"init", command_init, "bootstrap a new cluster", "Topology"},
    {"member", command_member, "add and remove nodes", "Topology"},
    {"transfer", command_transfer, "hand leadership to another node", "Topology"},
    {"shard", command_shard, "add and remove shards, and move keys between them", "Topology"},
    {"region", command_region, "show regions, and move the homes of groups", "Topology"},
    {"group", command_group, "change, add and repair groups of a cluster", "Topology"},
    {"prefix", command_prefix, "show and change which group owns which keys", "Topology"},
    {"job", command_job, "list, follow and cancel changes of topology", "Topology"},
    {"backup", command_backup, "copy all data to a file", "Backup"},
    {"autobackup", command_autobackup, "back up continuously, to restore any second later", "Backup"},
    {"archive", command_archive, "record all changes of one group of one shard", "Backup"},
    {"restore", command_restore, "make a new cluster from a backup or an archive", "Backup"},
    {"recover", command_recover, "make a new cluster from one node when a majority is lost", "Backup"},
    {"key", command_key, "make and rotate keys for encrypted backups", "Backup"},
    {"import", command_import, "bring data from Redis or Valkey", "Migration"},
    {"export", command_export, "write a file for redis-server", "Migration"},
    {"dev", command_dev, "run a cluster on this machine, to try things out", "Tools"},
    {"bench", command_bench, "measure throughput and latency", "Tools"},
    {"cert", command_cert, "make certificates for TLS", "Tools"},
    {"ledger", command_ledger, "inspect, archive, audit and move ledgers", "Tools"},
    {"feed", command_feed, "follow all changes of keys", "Tools"},
    {"verify", command_verify, "check the files of a stopped node, backups and archives", "Tools"},
    {"dump", command_dump, "print log entries, snapshots and backups as text", "Tools"},
};
#define N_SUBCOMMANDS (sizeof(subcommands) / sizeof(subcommands[0]))

static void usage(FILE *out)
{
    fputs("Usage: lockstep COMMAND [OPTION]...\n"
          "Operate a Lockstep cluster.\n\n"
          "Commands:\n",
          out);
    for (size_t i = 0; i < N_SUBCOMMANDS; i++) {
        if (i == 0 || strcmp(subcommands[i].heading, subcommands[i - 1].heading) != 0) {
            fprintf(out, " %s\n", subcommands[i].heading);
        }
        fprintf(out, "  %-10s %s\n", subcommands[i].name, subcommands[i].summary);
    }
    fputs("  help       explain a command: lockstep help backup\n\n"
          "Options:\n"
          "  --help     show this help\n"
          "  --version  show the version\n\n"
          "Options of all commands that connect to nodes (those with --addr):\n"
          "  --tls          connect with TLS\n"
          "  --cacert FILE  trust the CAs in FILE, instead of the system's\n"
          "  --cert FILE    show the node this certificate\n"
          "  --key FILE     the private key of that certificate\n\n"
          "Environment:\n"
          "  LOCKSTEP_ADDR      what --addr is if it is not given: HOST:PORT[,...]\n"
          "  LOCKSTEP_USER      the user that commands run as; `default` if it is not set\n"
          "  LOCKSTEP_PASSWORD  the password of that user\n"
          "  LOCKSTEP_TLS, LOCKSTEP_CACERT, LOCKSTEP_CERT, LOCKSTEP_KEY\n"
          "                     \"yes\" for --tls, and the files for the options of these names\n"
          "                     (a file is enough for TLS, unless LOCKSTEP_TLS is \"no\")\n"
          "  LOCKSTEP_OPERATOR_DIR\n"
          "                     where `lockstep host add` keeps the hosts, the CA and the\n"
          "                     password, which are the defaults of the above (~/.lockstep)\n\n"
          "A first try: run `lockstep dev`, and in a second terminal `lockstep status` and\n"
          "`lockstep cli SET greeting hello`.\n",
          out);
}

static const struct subcommand *subcommand_find(const char *name)
{
    for (size_t i = 0; i < N_SUBCOMMANDS; i++) {
        if (strcmp(subcommands[i].name, name) == 0) {
            return &subcommands[i];
        }
    }
    return NULL;
}

static int unknown(const char *name)
{
    fprintf(stderr, "lockstep: unknown command \"%s\" (lockstep --help lists all)\n", name);
    struct spelling spelling = spelling_of(name, strlen(name));
    for (size_t i = 0; i < N_SUBCOMMANDS; i++) {
        spelling_compare(&spelling, subcommands[i].name);
    }
    spelling_compare(&spelling, "help");
    spelling_compare(&spelling, "--help");
    spelling_compare(&spelling, "--version");
    if (spelling.nearest != NULL) {
        fprintf(stderr, "Did you mean `%s`?\n", spelling.nearest);
    }
    return EXIT_USAGE;
}

static int help(int argc, char **argv)
{
    if (argc < 3 || strcmp(argv[2], "help") == 0) {
        usage(stdout);
        return EXIT_OK;
    }
    const struct subcommand *subcommand = subcommand_find(argv[2]);
    if (subcommand == NULL) {
        return unknown(argv[2]);
    }
    char flag[] = "--help";
    char *arguments[] = {argv[2], flag, NULL};
    return subcommand->run(2, arguments);
}

int main(int argc, char **argv)
{
    terminal_guard();
    if (argc < 2) {
        usage(stderr);
        return EXIT_USAGE;
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0 || strcmp(argv[1], "help") == 0) {
        return help(argc, argv);
    }
    if (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "version") == 0) {
        puts("lockstep " LOCKSTEP_VERSION);
        return EXIT_OK;
    }
    if (strcmp(argv[1], "__complete") == 0 && argc > 2) {
        return completion_run(subcommands, N_SUBCOMMANDS, argv + 2, argc - 2);
    }
    const struct subcommand *subcommand = subcommand_find(argv[1]);
    if (subcommand == NULL) {
        return unknown(argv[1]);
    }
    char name[64]; /* getopt puts it in front of its messages */
    snprintf(name, sizeof(name), "lockstep %s", subcommand->name);
    argv[1] = name;
    const int code = subcommand->run(argc - 1, argv + 1);
    if (code == EXIT_USAGE) {
        options_suggest_action();
    }
    return code;
}
