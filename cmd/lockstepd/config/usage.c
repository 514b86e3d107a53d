#include "cmd/lockstepd/config/usage.h"

#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/config/config.h"

#define COLUMNS 80

static const struct exit_meaning exit_meanings[] = {
    {EXIT_OK, "Stopped by a signal or by SHUTDOWN."},
    {EXIT_USAGE, "Wrong flag."},
    {EXIT_PORT, "A port is in use, or this machine lacks an address of bind. Under systemd, also if a name in bind "
                "does not resolve."},
    {EXIT_FAIL_STOP, "The node stopped to protect the data. The last lines of its log say why, and what to do."},
    {EXIT_SYSTEM, "The system gave no memory, no event loop, or too few open files."},
    {EXIT_CANNOT_CREATE, "Another process uses the data directory, or the log file or the pid file can't be created."},
    {EXIT_IO,
     "The data directory can't be read or written, or has damage that the next start deals with. Start the node "
     "again."},
    {EXIT_PERMISSION, "Permission denied."},
    {EXIT_CONFIG,
     "The configuration is wrong, nobody answered --join, or the data directory belongs to another cluster, "
     "another id or a newer version."},
};

const struct exit_meaning *exit_meaning_at(unsigned i)
{
    return i < sizeof exit_meanings / sizeof exit_meanings[0] ? &exit_meanings[i] : NULL;
}

/* Prints text that begins in column `at`; further lines begin in column `indent`. */
static void wrapped_print(const char *text, size_t at, size_t indent)
{
    while (*text != '\0') {
        const size_t len = strcspn(text, " ");
        if (at > indent && at + 1 + len > COLUMNS) {
            printf("\n%*s", (int)indent, "");
            at = indent;
        } else if (at > indent) {
            putchar(' ');
            at++;
        }
        printf("%.*s", (int)len, text);
        at += len;
        text += len + (text[len] == ' ');
    }
    putchar('\n');
}

void usage_print(void)
{
    const struct config_option *option;
    const struct exit_meaning *row;
    fputs("Usage: lockstepd [FILE] [--OPTION VALUE]...\n"
          "       lockstepd [FILE] [--OPTION VALUE]... --check-config\n"
          "       lockstepd --from-redis REDIS.CONF\n"
          "       lockstepd --help | --version\n"
          "\n"
          "Run one node of a Lockstep cluster.\n"
          "\n"
          "FILE has one option per line: its name, a space, its value. If an option\n"
          "stands in FILE and among the flags, the flag counts. Sizes may end in kb, mb\n"
          "or gb. A new node without `member` and `join` is a cluster of its own.\n"
          "A first try: lockstepd --dir /tmp/lockstep\n"
          "\n"
          "  --check-config  check FILE and flags, and whether this user could start the\n"
          "                  node on this machine, then exit. If the node's address is not\n"
          "                  this machine's, only the options are checked\n"
          "  --from-redis    print a FILE that matches the configuration of a Redis;\n"
          "                  lockstep import --help explains it, under --config\n"
          "  --help, -h      show this help\n"
          "  --version, -v   show the version\n"
          "\n"
          "Options, with their defaults in brackets:\n",
          stdout);
    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        printf("  --%s [%s]\n        ", option->name, option->fallback[0] != '\0' ? option->fallback : "none");
        wrapped_print(option->help, 8, 8);
    }
    fputs("\n"
          "Signals:\n"
          "  TERM, INT  stop: hand leadership over, answer pending commands, then exit;\n"
          "             a second signal ends the process at once\n"
          "  HUP        open the log file again\n"
          "\n"
          "Exit codes:\n",
          stdout);
    for (unsigned i = 0; (row = exit_meaning_at(i)) != NULL; i++) {
        printf("  %-5d  ", row->status);
        wrapped_print(row->meaning, 9, 9);
    }
    puts("  128+N  Signal N came a second time, and the process ended at once.");
}
