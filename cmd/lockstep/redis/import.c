/* `lockstep import`: brings the data of a Redis or Valkey to a cluster. */
#include "cmd/lockstep/redis/import.h"

#include <getopt.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/redis/servers/topology.h"
#include "cmd/lockstep/server_program.h"
#include "store/store.h"

#define REPORTS_MAX 10u
#define TIMEOUT_MS_DEFAULT 5000u
#define RETRY_TIMEOUT_MS 60000u
#define REDIS_PORT 6379u

static const char usage_text[] =
    "Usage: lockstep import FILE [OPTION]...\n"
    "       lockstep import --config REDIS.CONF > lockstep.conf\n"
    "Bring the data of a Redis or Valkey to a cluster.\n"
    "\n"
    "FILE is dump.rdb, an append-only file or its folder, or an ACL file. Redis 2 to 8.8\n"
    "and all versions of Valkey can have written it. All databases are copied, with\n"
    "TTLs, consumer groups and functions. At the end, all of these are compared.\n"
    "\n"
    "After an interruption run the same command again: it continues. FILE.progress says\n"
    "how far it came.\n"
    "\n"
    "--from may also name another Lockstep. Its ledgers are copied last, from a snapshot.\n"
    "A ledger that the cluster has already is never replaced by one of them.\n"
    "\n"
    "For a sharded cluster, give `port` of nodes of any shard.\n"
    "\n"
    "  --addr HOST:PORT[,...]  nodes of the cluster (default: ports 7379 to 7381 on this\n"
    "                          machine)\n"
    "  --from HOST[:PORT]      copy from a running server instead of FILE (port 6379);\n"
    "                          $REDISCLI_AUTH has its password. It may be any node of a\n"
    "                          Redis Cluster, or a Sentinel\n"
    "  --from-primary NAME     which primary of that Sentinel, if it has several\n"
    "  --from-user NAME        user of that server\n"
    "  --from-tls              speak TLS with it\n"
    "  --from-cacert FILE      CAs that may have signed its certificate (default:\n"
    "                          those of the system)\n"
    "  --from-cert FILE        certificate for that server, and\n"
    "  --from-key FILE         its private key\n"
    "  --follow                with --from: keep copying changes, until Ctrl-C\n"
    "  --no-psync              follow by CLIENT TRACKING, not as a replica: the server\n"
    "                          need not fork, but sends each changed key whole\n"
    "  --users                 with --from: also copy its users, with their passwords\n"
    "  --replace               the cluster may hold data; keys and users of the same\n"
    "                          name are replaced\n"
    "  --part                  the source may hold only a part of the data, such as one\n"
    "                          primary of a Redis Cluster: copy that, and exit with 0\n"
    "  --restart               begin anew, not where the last attempt ended\n"
    "  --no-check              don't compare the keys at the end; implies --no-psync\n"
    "  --config REDIS.CONF     copy no data, but print the matching configuration of a\n"
    "                          node; exit with 3 if an option needs your action\n"
    "  --timeout-ms T          time to connect (default 5000)\n"
    "  --json                  print one JSON object\n"
    "  --quiet                 don't show the progress\n"
    "  --help                  show this help\n"
    "\n"
    "Examples:\n"
    "  redis-cli -h old.example SAVE\n"
    "  lockstep import /var/lib/redis/dump.rdb --addr 10.0.0.1\n"
    "  lockstep import --from old.example:6379 --follow --addr 10.0.0.1\n"
    "\n"
    "Exit codes:\n"
    "  0  all keys were copied\n" EXIT_TEXT
    "  3  done, but keys, users or indexes were left out, keys differ, the source is only\n"
    "     a part, or clients still wrote to it after --follow; the messages say which\n"
    "\n"
    "See also: lockstep backup, and the guide Migrate\n";

/* --- Keys under way ----------------------------------------------------------------------------------------------- */

struct import_key *import_pending(struct import *import, uint64_t tag)
{
    return &import->pending[tag % IMPORT_KEYS_MAX];
}

uint64_t import_remember(struct import *import, const struct rdb_item *key, uint64_t at)
{
    const uint64_t tag = ++import->next_tag;
    struct import_key *pending = import_pending(import, tag);
    *pending = (struct import_key){.name = malloc(key->name.iov_len + 1),
                                   .len = key->name.iov_len,
                                   .database = key->database,
                                   .deadline_ms = key->deadline_ms,
                                   .at = at,
                                   .passed = import->passed};
    if (pending->name == NULL) {
        (void)import_no_memory(import);
        return 0;
    }
    if (key->name.iov_len > 0) {
        memcpy(pending->name, key->name.iov_base, key->name.iov_len);
    }
    return tag;
}

void import_forget(struct import *import, uint64_t tag)
{
    free(import_pending(import, tag)->name);
    *import_pending(import, tag) = (struct import_key){0};
}

bool import_leaves_out(struct import *import, const struct rdb_item *key)
{
    if (key->type != NULL && key->database < STORE_DATABASES) {
        return false;
    }
    import->passed.strange++;
    import_report(import, key->database, key->name, "left out: %s",
                  key->type != NULL ? "there are 16 databases, 0 to 15"
                                    : "a value of an unsupported module, or of a newer Redis");
    return true;
}

static void written(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct import *import = ctx;
    const struct import_key *key = import_pending(import, tag);
    if (reply_is_error(reply) && !(tag == 0 && put_is_repeated(reply))) {
        /* Pieces of a value have no tag: they belong to the next key that is answered. */
        struct import_key *of = import_pending(import, tag != 0 ? tag : import->answered_tag + 1);
        import->refused += !of->is_refused;
        of->is_refused = true;
        import_report(import, of->database, (struct iovec){of->name, of->len}, "refused: %.*s",
                      (int)(reply->len < 300 ? reply->len : 300), reply->text);
    }
    if (tag != 0) {
        *(key->is_function ? &import->functions : &import->keys) += !key->is_refused;
        import->at = key->at;
        import->passed_at = key->passed;
        import->database = key->database;
        import->answered_tag = tag;
        import_forget(import, tag);
    }
}

void import_copy_begin(struct import *import)
{
    import->target.answered = written;
    import->target.ctx = import;
    import->answered_tag = import->next_tag;
}

/* --- Messages ----------------------------------------------------------------------------------------------------- */

bool import_no_memory(struct import *import)
{
    snprintf(import->target.error, sizeof import->target.error, "not enough memory");
    return false;
}

void import_is_part(struct import *import, const char *why)
{
    if (why != NULL && !import->wants_part) {
        import_fail("warning: %s. If you want just this part, add --part", why);
        import->incomplete = why;
    }
}

void import_note_indexes(struct import *import, bool has_indexes)
{
    if (has_indexes && !import->has_noted_indexes) {
        import_fail(
            "warning: the file has search indexes, which are not copied. Create them with FT.CREATE, or use --from");
        import->has_noted_indexes = true;
        import->incomplete = import->incomplete != NULL ? import->incomplete : "the search indexes were left out";
    }
}

void import_fail(const char *format, ...)
{
    va_list args;
    progress_clear();
    fputs("lockstep import: ", stderr);
    va_start(args, format);
    vfprintf(stderr, format, args);
    va_end(args);
    fputc('\n', stderr);
}

void import_report(struct import *import, unsigned database, struct iovec name, const char *format, ...)
{
    va_list args;
    if (import->reported++ >= REPORTS_MAX) {
        return;
    }
    progress_clear();
    fputs("lockstep import: ", stderr);
    reply_print_quoted(stderr, name.iov_base, name.iov_len < 100 ? name.iov_len : 100);
    fprintf(stderr, " in database %u: ", database);
    va_start(args, format);
    vfprintf(stderr, format, args);
    va_end(args);
    fputc('\n', stderr);
    if (import->reported == REPORTS_MAX) {
        fputs("lockstep import: further keys are only counted\n", stderr);
    }
}

static int summary_print(const struct import *import, const char *source)
{
    const double s = (double)(import->ended_ms - import->begun_ms + 1) / 1000;
    const uint64_t left_out = import->passed.strange + import->refused;
    if (import->json) {
        json_print(json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:f, s:s?, s:I, s:I}", "source", source,
                             "keys", (json_int_t)import->keys, "functions", (json_int_t)import->functions, "expired",
                             (json_int_t)import->passed.expired, "left_out", (json_int_t)left_out, "equal",
                             (json_int_t)import->equal, "different", (json_int_t)import->different, "others",
                             (json_int_t)import->others, "bytes", (json_int_t)import->bytes, "seconds", s, "incomplete",
                             import->incomplete, "users", (json_int_t)import->users, "users_left_out",
                             (json_int_t)import->users_left_out));
    } else if (import->is_of_users) {
        printf("%s: ", source);
    } else {
        printf("%s: copied %" PRIu64 " keys%s in %.1f s, %.0f keys/s\n", source, import->keys,
               import->functions > 0 ? " and the functions" : "", s, (double)(import->keys - import->keys_before) / s);
        if (import->passed.expired > 0) {
            printf("%" PRIu64 " keys had expired\n", import->passed.expired);
        }
        if (left_out > 0) {
            printf("%" PRIu64 " keys were LEFT OUT: %" PRIu64
                   " have a type or database that Lockstep does not have, %" PRIu64 " were refused\n",
                   left_out, import->passed.strange, import->refused);
        }
        if (import->checks) {
            printf("checked: %" PRIu64 " keys are equal, %" PRIu64 " differ; digest %016" PRIx64 "\n", import->equal,
                   import->different, import->digest);
        }
        if (import->others > 0) {
            printf("the cluster holds %" PRIu64 " other keys, which were not compared\n", import->others);
        }
        if (import->incomplete != NULL) {
            printf("INCOMPLETE: %s\n", import->incomplete);
        }
    }
    if (!import->json && (import->is_of_users || import->copies_users)) {
        printf("copied %" PRIu64 " users, %" PRIu64 " were left out\n", import->users, import->users_left_out);
    }
    return left_out + import->users_left_out + import->different > 0 || import->incomplete != NULL ? EXIT_PARTLY
                                                                                                   : EXIT_OK;
}

/* Parses the address of --from. The port defaults to 6379. */
static bool take_from(void *ctx, char *text)
{
    struct address *from = ctx;
    const bool has_port = strspn(text, "0123456789") == strlen(text) || strrchr(text, ':') > strrchr(text, ']');
    if (!option_address("--from", text, from)) {
        return false;
    }
    from->port = has_port ? from->port : REDIS_PORT;
    return true;
}

static int run(struct import *import, const struct topology_query *query, const char *path)
{
    const struct source_access *from = &query->access;
    char address[ADDRESS_TEXT_MAX];
    if ((path != NULL) == (from->address.port != 0)) {
        import_fail("give either FILE or --from (--help has examples)");
        return EXIT_USAGE;
    }
    if ((from->tls.cert_file == NULL) != (from->tls.key_file == NULL)) {
        import_fail("give both --from-cert and --from-key, or neither");
        return EXIT_USAGE;
    }
    if (path != NULL && (import->copies_users || query->primary != NULL)) {
        import_fail("--users and --from-primary need --from. An ACL file is imported as FILE");
        return EXIT_USAGE;
    }
    address_format(address, &from->address);
    const int code = path != NULL ? import_file(import, path) : import_live(import, query);
    uint64_t keys = 0;
    if (code == EXIT_OK && import->checks && !import->is_of_users && import_cluster_keys(import, &keys)) {
        const uint64_t compared = import->equal + import->different;
        import->others = keys > compared ? keys - compared : 0;
    }
    return code == EXIT_OK ? summary_print(import, path != NULL ? path : address) : code;
}

int command_import(int argc, char **argv)
{
    struct import *import = calloc(1, sizeof *import);
    char *cacert = NULL, *cert = NULL, *key = NULL, *config = NULL, *primary = NULL;
    struct source_access from = {.user = getenv("LOCKSTEP_IMPORT_USER"), .password = getenv("REDISCLI_AUTH")};
    bool no_check = false;
    if (import == NULL) {
        import_fail("not enough memory");
        return EXIT_FAILED;
    }
    import->target.retry_timeout_ms = RETRY_TIMEOUT_MS;
    import->target.timeout_ms = TIMEOUT_MS_DEFAULT;
    import->target.is_linearizable = true;
    const struct option_rule rules[] = {
        {.name = "addr", .seeds = &import->target.seeds},
        {.name = "from", .take = take_from, .ctx = &from.address},
        {.name = "from-primary", .text = &primary},
        {.name = "from-user", .text = &from.user},
        {.name = "from-tls", .flag = &from.uses_tls},
        {.name = "from-cacert", .text = &cacert},
        {.name = "from-cert", .text = &cert},
        {.name = "from-key", .text = &key},
        {.name = "follow", .flag = &import->follows},
        {.name = "no-psync", .flag = &import->avoids_psync},
        {.name = "users", .flag = &import->copies_users},
        {.name = "replace", .flag = &import->replaces},
        {.name = "part", .flag = &import->wants_part},
        {.name = "restart", .flag = &import->restarts},
        {.name = "no-check", .flag = &no_check},
        {.name = "config", .text = &config},
        {.name = "timeout-ms", .u32 = &import->target.timeout_ms, .min = 1, .max = 3600000},
        {.name = "json", .flag = &import->json},
        {.name = "quiet", .flag = &import->quiet},
        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "FILE", .operands_min = 0, .operands_max = 1};
    int code = options_read(&line, argc, argv);
    if (code == OPTIONS_OK && config != NULL) {
        code = server_program_convert(config, optind < argc || from.address.port != 0);
    } else if (code == OPTIONS_OK) {
        import->checks = !no_check;
        from.uses_tls = from.uses_tls || cacert != NULL || cert != NULL;
        from.tls = (struct tls_settings){.cert_file = cert, .key_file = key, .ca_file = cacert, .auth = TLS_AUTH_YES};
        target_init(&import->target);
        const struct topology_query query = {from, primary, import->wants_part, import->target.timeout_ms};
        code = run(import, &query, argv[optind]);
        target_fini(&import->target);
        put_fini(&import->put);
    }
    for (uint64_t i = 0; i < IMPORT_KEYS_MAX; i++) {
        import_forget(import, i);
    }
    free(import);
    return code;
}
