/* The subcommands of `lockstep` and their exit codes. Each takes its own arguments (argv[0] is the subcommand's name),
 * prints to stdout and stderr, and returns the exit code of the process. */
#ifndef LOCKSTEP_LOCKSTEP_COMMAND_H
#define LOCKSTEP_LOCKSTEP_COMMAND_H

enum exit_code {
    EXIT_OK = 0,
    EXIT_FAILED = 1,     /* not done; the message says why */
    EXIT_USAGE = 2,      /* the command line is wrong */
    EXIT_PARTLY = 3,     /* done, but a reply was an error, or a node is down */
    EXIT_NOT_LOOKED = 4, /* nothing bad was found, but not everything could be checked */
};
/* The codes of commands that change a cluster, in help texts, except 0. */
#define EXIT_CHANGE_TEXT                                                                                               \
    "  1  refused, or not done in time; the message says why\n"                                                        \
    "  2  wrong command line\n"
/* The exit codes of all other commands, in help texts. */
#define EXIT_TEXT                                                                                                      \
    "  1  failed; the message says why\n"                                                                              \
    "  2  wrong command line\n"

struct subcommand {
    const char *name;
    int (*run)(int argc, char **argv);
    const char *summary;
    const char *heading; /* the heading in the help; commands with the same one are adjacent */
};

int command_dev(int argc, char **argv);
int command_init(int argc, char **argv);
int command_host(int argc, char **argv);
int command_status(int argc, char **argv);
int command_top(int argc, char **argv);
int command_trace(int argc, char **argv);
int command_support(int argc, char **argv);
int command_transfer(int argc, char **argv);
int command_cli(int argc, char **argv);
int command_member(int argc, char **argv);
int command_region(int argc, char **argv);
int command_group(int argc, char **argv);
int command_restart(int argc, char **argv);
int command_upgrade(int argc, char **argv);
int command_job(int argc, char **argv);
int command_prefix(int argc, char **argv);
int command_shard(int argc, char **argv);
int command_bench(int argc, char **argv);
int command_verify(int argc, char **argv);
int command_dump(int argc, char **argv);
int command_backup(int argc, char **argv);
int command_archive(int argc, char **argv);
int command_autobackup(int argc, char **argv);
int command_check(int argc, char **argv);
int command_restore(int argc, char **argv);
int command_recover(int argc, char **argv);
int command_import(int argc, char **argv);
int command_export(int argc, char **argv);
int command_ledger(int argc, char **argv);
int command_feed(int argc, char **argv);
int command_key(int argc, char **argv);
int command_cert(int argc, char **argv);

#endif
