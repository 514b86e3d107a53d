/* `lockstep export`: writes the data of a cluster to a file for redis-server. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/files/staged_file.h"
#include "cmd/lockstep/client/reply.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/files/sources/group_data.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/storage/keys.h"
#include "store/export.h"
#include "store/rdb.h"

#define TIMEOUT_MS_DEFAULT 5000
#define REPORTS_MAX 10u

static const char usage_text[] =
    "Usage: lockstep export FILE [OPTION]...\n"
    "Write all data of a cluster to a file that redis-server 7.0 and later load.\n"
    "\n"
    "The file holds all databases, TTLs and functions, as they were at one moment\n"
    "after the command began. What the format lacks is left out, and listed. FILE\n"
    "must not exist. Values that don't fit into memory are kept in $TMPDIR or /var/tmp.\n"
    "ACL users are not exported: the format has no place for them.\n"
    "\n"
    "Of a sharded cluster, or the directory of its backup, FILE gets the keys of all\n"
    "shards at one instant. Their snapshots need room beside FILE for a while.\n"
    "\n"
    "  --addr HOST:PORT[,...]  nodes of the cluster (default: ports 7379 to 7381 on this\n"
    "                          machine)\n"
    "  --backup BACKUP         take the data from this backup, not from a cluster\n"
    "  --format FORMAT         redis-7.0 (default): for Redis 7.0 and later and for\n"
    "                          Valkey, without the TTLs of hash fields. With them:\n"
    "                          redis-7.4 for Redis 7.4 and later, or valkey-9 for\n"
    "                          Valkey 9 and later\n"
    "  --group NAME            in a cluster with regions: write the keys of this group\n"
    "  --timeout-ms T          timeout to connect and for each reply (default 5000)\n" KEYS_TEXT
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

/* The first format is the default. */
static const struct format {
    const char *name, *server;
    unsigned version;
} formats[] = {
    {"redis-7.0", "Redis 7.0", RDB_VERSION},
    {"redis-7.4", "Redis 7.4", RDB_VERSION_FIELD_TTLS},
    {"valkey-9", "Valkey 9", RDB_VERSION_VALKEY},
};

struct export
{
    const char *path;
    const struct format *format;
    struct group_data dataset;
    bool json;
    FILE *file;
    int write_errno; /* the errno of the first failed write to the file */
    uint64_t left_out;
    bool lacks_field_ttls;
};

static int fail(const char *path, const char *what)
{
    progress_clear();
    fprintf(stderr, "lockstep export: %s%s%s\n", path, path[0] != '\0' ? ": " : "", what);
    return EXIT_FAILED;
}

/* Like fail, but returns false. */
static bool refuse(const char *path, const char *what)
{
    (void)fail(path, what);
    return false;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static void put(void *ctx, const void *data, size_t len)
{
    struct export *export = ctx;
    if (export->write_errno == 0 && fwrite(data, 1, len, export->file) != len) {
        export->write_errno = errno != 0 ? errno : EIO;
    }
}

static void left_out(void *ctx, unsigned database, struct iovec name, const char *what)
{
    struct export *export = ctx;
    export->lacks_field_ttls = export->lacks_field_ttls || strcmp(what, STORE_EXPORT_FIELD_TTLS) == 0;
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
            printf("%" PRIu64 " keys are not complete: the format of %s can't hold what was LEFT OUT\n",
                   export->left_out, export->format->server);
        }
    }
    if (export->lacks_field_ttls) {
        (void)fail("", "these hash fields will never expire. To keep their TTLs, give --format redis-7.4 or "
                       "--format valkey-9");
    }
    if (export->dataset.is_of_one_shard) {
        (void)fail(export->dataset.backup,
                   "it is of ONE SHARD, so the keys of the others are missing. Give --backup the "
                   "directory of a backup of all shards");
    }
    return export->left_out > 0 || export->dataset.is_of_one_shard ? EXIT_PARTLY : EXIT_OK;
}

static bool write_cb(void *ctx, struct store *store)
{
    store_export_rdb(store, ctx);
    return true;
}

/* --- The command -------------------------------------------------------------------------------------------------- */

/* Writes the export to a temporary file, and renames that once it is complete. */
static int save(struct export *export)
{
    struct store_export figures = {.put = put, .left_out = left_out, .ctx = export, .version = export->format->version};
    struct staged_file file;
    bool ok = true;
    if (!staged_file_open(&file, export->path, ".part", 0600)) {
        return fail(file.temporary, strerror(errno));
    }
    export->file = file.out;
    for (unsigned i = 0; ok && i < export->dataset.set.n; i++) {
        figures.is_begun = i > 0;
        figures.has_more = i + 1 < export->dataset.set.n;
        ok = (group_data_load(&export->dataset, i, write_cb, &figures) || refuse("", export->dataset.error)) &&
             (export->write_errno == 0 || refuse(file.temporary, strerror(export->write_errno)));
    }
    if (!staged_file_finish(&file, ok)) {
        return ok ? fail(export->path, strerror(errno)) : EXIT_FAILED;
    }
    progress_clear();
    return summary(export, &figures);
}

static int export_run(struct export *export)
{
    struct stat st;
    if (stat(export->path, &st) == 0) {
        return fail(export->path, "the file exists: an export never replaces one; give another name");
    }
    const int code = group_data_init(&export->dataset) ? save(export) : fail("", export->dataset.error);
    group_data_fini(&export->dataset);
    return code;
}

static bool take_format(void *ctx, char *name)
{
    struct export *export = ctx;
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        if (strcmp(name, formats[i].name) == 0) {
            export->format = &formats[i];
            return true;
        }
    }
    return refuse("--format", "give redis-7.0, redis-7.4 (also for Redis 8) or valkey-9");
}

int command_export(int argc, char **argv)
{
    char none[] = "", *group = none, *backup = none;
    struct export export = {.format = formats, .dataset.fetch = {.timeout_ms = TIMEOUT_MS_DEFAULT}};
    const struct option_rule rules[] = {
        {.name = "addr", .seeds = &export.dataset.seeds},
        {.name = "backup", .text = &backup},
        {.name = "format", .take = take_format, .ctx = &export},
        {.name = "group", .text = &group},
        {.name = "timeout-ms", .u32 = &export.dataset.fetch.timeout_ms, .min = 1, .max = 3600000},
        KEYS_RULE,
        {.name = "json", .flag = &export.json},
        {.name = "quiet", .flag = &export.dataset.fetch.quiet},
        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "FILE", .operands_min = 1, .operands_max = 1};
    const int code = options_read(&line, argc, argv);
    if (code != OPTIONS_OK) {
        return code;
    }
    export.path = export.dataset.beside = argv[optind];
    export.dataset.backup = backup;
    export.dataset.fetch.group = group;
    if (strlen(export.path) + 32 >= PATH_MAX) {
        return fail("", "the path of FILE is too long");
    }
    return export_run(&export);
}
