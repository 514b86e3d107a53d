/* `lockstep export`: writes the data of a cluster to a file for redis-server. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/files/content.h"
#include "cmd/lockstep/client/reply.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/files/fetch.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"
#include "store/export.h"

#define TIMEOUT_MS_DEFAULT 5000
#define REPORTS_MAX 10u

static const char usage_text[] =
    "Usage: lockstep export FILE [OPTION]...\n"
    "Write all data of a cluster to a file that redis-server 7.0 and later load.\n"
    "\n"
    "The file holds all databases, TTLs and functions, as they were at one moment\n"
    "after the command began. What Redis does not have is left out, and listed. FILE\n"
    "must not exist. This needs as much memory as a node.\n"
    "\n"
    "  --addr HOST:PORT[,...]  nodes of the cluster (default: ports 7379 to 7381 on this\n"
    "                          machine)\n"
    "  --backup BACKUP         take the data from this backup, not from a cluster\n"
    "  --group NAME            in a cluster with regions: write the keys of this group\n"
    "  --timeout-ms T          timeout to connect and for each reply (default 5000)\n"
    "  --json                  print one JSON object\n"
    "  --quiet                 don't show the progress\n"
    "  --help                  show this help\n"
    "\n"
    "Example: a redis-server with the data of the cluster\n"
    "  lockstep export /var/lib/redis/dump.rdb --addr 10.0.0.1\n"
    "  redis-server --dir /var/lib/redis --appendonly no\n"
    "\n"
    "Exit codes:\n"
    "  0  FILE is complete\n" EXIT_TEXT "  3  FILE is complete, but for what the messages name\n"
    "\n"
    "See also: lockstep import, lockstep backup, and the guide Migrate\n";

struct export
{
    const char *path, *backup;
    struct seeds seeds;
    struct fetch fetch;
    bool json;
    FILE *file;
    bool failed; /* a write to the file */
    uint64_t left_out;
};

static int fail(const char *path, const char *what)
{
    progress_clear();
    fprintf(stderr, "lockstep export: %s%s%s\n", path, path[0] != '\0' ? ": " : "", what);
    return EXIT_FAILED;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static void put(void *ctx, const void *data, size_t len)
{
    struct export *export = ctx;
    export->failed = export->failed || fwrite(data, 1, len, export->file) != len;
}

static void left_out(void *ctx, unsigned database, struct iovec name, const char *what)
{
    struct export *export = ctx;
    if (export->left_out++ >= REPORTS_MAX) {
        return;
    }
    progress_clear();
    fputs("lockstep export: ", stderr);
    reply_print_quoted(stderr, name.iov_base, name.iov_len < 100 ? name.iov_len : 100);
    fprintf(stderr, " in database %u: left out %s%s\n", database, what,
            export->left_out == REPORTS_MAX ? "; further keys are only counted" : "");
}

static int summary(const struct export *export, const struct store_export *figures)
{
    if (export->json) {
        json_print(json_pack("{s:s, s:I, s:I, s:I, s:I}", "file", export->path, "keys", (json_int_t)figures->keys,
                             "libraries", (json_int_t)figures->libraries, "bytes", (json_int_t)figures->bytes,
                             "left_out", (json_int_t) export->left_out));
    } else {
        printf("%s: %" PRIu64 " keys%s, %" PRIu64 " bytes\n", export->path, figures->keys,
               figures->libraries > 0 ? " and the functions" : "", figures->bytes);
        if (export->left_out > 0) {
            printf("%" PRIu64 " keys are not complete: the format of Redis 7.0 can't hold what was LEFT OUT\n",
                   export->left_out);
        }
    }
    return export->left_out > 0 ? EXIT_PARTLY : EXIT_OK;
}

/* The file appears under its name when it is complete. */
static int save(struct export *export, struct store *store)
{
    struct store_export figures = {.put = put, .left_out = left_out, .ctx = export};
    char part[PATH_MAX];
    snprintf(part, sizeof part, "%s.part", export->path);
    export->file = fopen(part, "we");
    if (export->file == NULL) {
        return fail(part, strerror(errno));
    }
    store_export_rdb(store, &figures);
    export->failed = export->failed || fflush(export->file) != 0 || fsync(fileno(export->file)) != 0;
    const int reason = errno;
    (void)fclose(export->file);
    if (export->failed || rename(part, export->path) != 0) {
        const int code = fail(export->path, strerror(export->failed ? reason : errno));
        (void)unlink(part);
        return code;
    }
    progress_clear();
    return summary(export, &figures);
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

static int load_and_save(struct export *export, struct env *env)
{
    struct content content;
    const bool ok = content_read(&content, env, "snapshot", CONTENT_LOADED, export->fetch.quiet ? NULL : progress_show);
    progress_clear();
    const int code = ok ? save(export, content.store) : fail("", content.error);
    content_fini(&content);
    return code;
}

static int export_run(struct export *export)
{
    char snapshot[PATH_MAX], error[FILE_ENV_ERROR_MAX];
    struct stat st;
    snprintf(snapshot, sizeof snapshot, "%s.snapshot", export->path);
    const bool from_cluster = export->backup[0] == '\0';
    const struct file_env_config config = {.file = from_cluster ? snapshot : export->backup,
                                           .mode = from_cluster ? FILE_ENV_WRITE : FILE_ENV_FROZEN};
    if (stat(export->path, &st) == 0) {
        return fail(export->path, "the file exists: an export never replaces one; give another name");
    }
    struct env *env = file_env_new(&config, error);
    if (env == NULL) {
        return fail("", error);
    }
    const bool ok =
        !from_cluster || (fetch_take(&export->fetch, &export->seeds, false) && fetch_run(&export->fetch, env));
    const int code = ok ? load_and_save(export, env) : fail("", export->fetch.error);
    file_env_free(env);
    if (from_cluster) {
        (void)unlink(snapshot);
        snprintf(snapshot, sizeof snapshot, "%s.snapshot.part", export->path);
        (void)unlink(snapshot);
    }
    return code;
}

int command_export(int argc, char **argv)
{
    char none[] = "", *group = none, *backup = none;
    struct export export = {.fetch = {.timeout_ms = TIMEOUT_MS_DEFAULT}};
    const struct option_rule rules[] = {
        {.name = "addr", .seeds = &export.seeds},
        {.name = "backup", .text = &backup},
        {.name = "group", .text = &group},
        {.name = "timeout-ms", .u32 = &export.fetch.timeout_ms, .min = 1, .max = 3600000},
        {.name = "json", .flag = &export.json},
        {.name = "quiet", .flag = &export.fetch.quiet},
        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "FILE", .operands_min = 1, .operands_max = 1};
    const int code = options_read(&line, argc, argv);
    if (code != OPTIONS_OK) {
        return code;
    }
    export.path = argv[optind];
    export.backup = backup;
    export.fetch.group = group;
    if (strlen(export.path) + 32 >= PATH_MAX) {
        return fail("", "the path of FILE is too long");
    }
    return export_run(&export);
}
