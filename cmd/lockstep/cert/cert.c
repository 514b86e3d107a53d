/* `lockstep cert`: certificates for the nodes and clients of a cluster. */
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "cmd/files/shard_text.h"
#include "cmd/lockstep/cert/authority.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/options.h"

#define DAYS_DEFAULT 825u

static const char usage_text[] = "Usage: lockstep cert init DIR\n"
                                 "       lockstep cert add DIR NODE HOST... [OPTION]\n"
                                 "       lockstep cert client DIR NAME [OPTION]\n"
                                 "       lockstep cert revoke DIR FILE\n"
                                 "Make certificates for TLS, if you have no certificate authority (CA).\n"
                                 "\n"
                                 "Actions:\n"
                                 "  init DIR              make a CA in DIR: ca.crt, which everybody needs, and\n"
                                 "                        ca.key. Whoever has ca.key can act as any node: keep it\n"
                                 "                        off the nodes\n"
                                 "  add DIR NODE HOST...  make node-NODE.crt and node-NODE.key. NODE is its id, or\n"
                                 "                        with shards its name, such as 1.blue. Each HOST is a name\n"
                                 "                        or an address at which the node is reached\n"
                                 "  client DIR NAME       make NAME.crt and NAME.key, for a client\n"
                                 "  revoke DIR FILE       add the certificate in FILE to ca.crl, the list for the\n"
                                 "                        nodes' option tls-crl-file\n"
                                 "\n"
                                 "To renew a certificate, make it again. It keeps its key, unless it is revoked.\n"
                                 "\n"
                                 "  --days N  how long the certificate is valid (default 825)\n"
                                 "  --help    show this help\n"
                                 "\n"
                                 "Exit codes:\n"
                                 "  0  done\n" EXIT_TEXT;

static int finish(bool ok, const char *dir, const char *name, const char *error)
{
    if (!ok) {
        fprintf(stderr, "lockstep: %s\n", error);
        return EXIT_FAILED;
    }
    printf("%s/%s.crt\n%s/%s.key\n", dir, name, dir, name);
    return EXIT_OK;
}

static int add(const char *dir, char *node, char **hosts, unsigned n_hosts, int days)
{
    char name[AUTHORITY_NAME_MAX], error[AUTHORITY_ERROR_MAX] = "";
    char *shard = strchr(node, '.');
    uint64_t id;

    if (shard != NULL) {
        *shard++ = '\0';
    }
    if (!option_u64("NODE", node, 1, INT64_MAX, &id)) {
        return EXIT_USAGE;
    }
    if (shard != NULL && !shard_name_is_valid(shard)) {
        fputs("lockstep cert: " SHARD_NAME_RULE "\n", stderr);
        return EXIT_USAGE;
    }
    const bool is_further = shard != NULL && strcmp(shard, SHARD_FIRST_NAME) != 0;
    (void)snprintf(name, sizeof name, "node-%llu%s%.32s", (unsigned long long)id, is_further ? "." : "",
                   is_further ? shard : "");
    const struct certificate_request request = {
        .name = name, .hosts = (const char *const *)hosts, .n_hosts = n_hosts, .days = days};
    return finish(authority_issue(dir, &request, error), dir, name, error);
}

static int revoke_file(const char *dir, const char *path)
{
    char error[AUTHORITY_ERROR_MAX] = "";

    if (!authority_revoke(dir, path, error)) {
        fprintf(stderr, "lockstep: %s\n", error);
        return EXIT_FAILED;
    }
    printf("%s/ca.crl\n", dir);
    return EXIT_OK;
}

int command_cert(int argc, char **argv)
{
    uint32_t days = DAYS_DEFAULT;
    char error[AUTHORITY_ERROR_MAX] = "";
    const struct option_rule rules[] = {{.name = "days", .u32 = &days, .min = 1, .max = 36500}, {.name = NULL}};
    const struct command_line line = {.usage = usage_text,
                                      .rules = rules,
                                      .operands =
                                          "action and directory (init DIR, add DIR NODE HOST..., client DIR NAME, "
                                          "revoke DIR FILE)",
                                      .operands_min = 2,
                                      .operands_max = 3 + (int)AUTHORITY_HOSTS_MAX};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    const char *action = argv[optind], *dir = argv[optind + 1];
    const int n = argc - optind;
    if (strcmp(action, "init") == 0 && n == 2) {
        return finish(authority_init(dir, error), dir, "ca", error);
    }
    if (strcmp(action, "add") == 0 && n >= 4) {
        return add(dir, argv[optind + 2], argv + optind + 3, (unsigned)n - 3, (int)days);
    }
    if (strcmp(action, "client") == 0 && n == 3 && strncmp(argv[optind + 2], "node-", 5) != 0) {
        const struct certificate_request request = {.name = argv[optind + 2], .is_client = true, .days = (int)days};
        return finish(authority_issue(dir, &request, error), dir, request.name, error);
    }
    if (strcmp(action, "revoke") == 0 && n == 3) {
        return revoke_file(dir, argv[optind + 2]);
    }
    fputs(usage_text, stderr);
    return EXIT_USAGE;
}
