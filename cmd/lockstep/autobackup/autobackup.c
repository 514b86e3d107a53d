/* The command line of `lockstep autobackup`. */
#include <getopt.h>
#include <inttypes.h>

#include "cmd/lockstep/autobackup/cleanup.h"
#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/autobackup/status.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/continuity/continuity.h"

#define DAY_MS UINT64_C(86400000)
#define REHEARSE_VARIABLE "LOCKSTEP_REHEARSE_EVERY"

static const char usage_text[] =
    "Usage: lockstep autobackup REPOSITORY [OPTION]...\n"
    "Back up a cluster continuously, to restore all of it to a moment of the past.\n"
    "\n"
    "Runs until SIGINT or SIGTERM. Archives the logs of all shards and groups, records\n"
    "restore points, takes and verifies backups, and deletes old ones. To verify one, it\n"
    "loads it. Values that don't fit into memory are kept in $TMPDIR or /var/tmp.\n"
    "\n"
    "REPOSITORY is a directory, or s3://BUCKET/PREFIX/ with the variables that\n"
    "lockstep backup --help names. A TIME is a number with ms, s, m, h or d.\n"
    "\n"
    "A restore point is one instant in all shards and groups. If there are several and\n"
    "they are busy, their leaders pause writes for one round trip to this host.\n"
    "\n" SEEDS_TEXT "  --every TIME            between backups (default 1d), counted from 00:00 UTC\n"
    "  --offset TIME           take them so much later: 3h for 03:00 UTC\n"
    "  --keep N                keep N backups, and the restore points since the oldest of\n"
    "                          them. The repository records N (default: as recorded, or 7)\n"
    "  --point-every TIME      between restore points (default 1s)\n"
    "  --pause-percent N       take fewer points if writes would pause for more of the\n"
    "                          time (default 1)\n"
    "  --upload-every TIME     how often new entries and points are stored (default 10s)\n"
    "  --rehearse-every TIME   run lockstep restore for the newest point so often, and compare\n"
    "                          the result with the cluster. It needs the memory and disk space\n"
    "                          of a restore (default: $" REHEARSE_VARIABLE ", or never)\n"
    "  --once                  do what is due, record one restore point, and exit\n"
    "  --new                   begin a new repository where the cluster has had one\n"
    "  --status                only show what the files can restore, and any problems\n"
    "  --quick                 with --status: rely on the service's last check of the files\n"
    "  --verify                first read all files, also those that seem unchanged\n"
    "  --prune                 only delete what is beyond the retention. Needs neither the\n"
    "                          cluster nor free space\n"
    "  --forget HISTORY        only delete the last backup of a history that has ended\n"
    "  --dry-run               with --prune or --forget: list the files, and change nothing\n" CONTINUITY_ADOPT_TEXT
        KEYS_TEXT "  --timeout-ms T          timeout to connect and for each reply (default 5000)\n"
    "  --json                  print a JSON object for each event, or for the status\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  stopped as asked; with --once or --status: there are no problems\n" EXIT_TEXT
    "  3  --status: there is a problem, or the service does not run\n"
    "\n"
    "See also: lockstep restore, lockstep verify\n";

struct duration {
    const char *option;
    uint64_t *ms;
    uint64_t ms_min;
};

static bool duration_take(void *ctx, char *text)
{
    static const struct {
        const char *name;
        uint64_t ms;
    } units[] = {{"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}, {"d", DAY_MS}};
    const struct duration *d = ctx;
    const size_t digits = strspn(text, "0123456789");

    for (size_t i = 0; digits > 0 && digits < 10 && i < sizeof units / sizeof units[0]; i++) {
        *d->ms = strtoull(text, NULL, 10) * units[i].ms;
        if (strcmp(text + digits, units[i].name) == 0 && *d->ms >= d->ms_min && *d->ms <= 365 * DAY_MS) {
            return true;
        }
    }
    fprintf(stderr, "lockstep: %s wants a time from %" PRIu64 "ms to 365d, such as 30s, 15m or 6h, not \"%s\"\n",
            d->option, d->ms_min, text);
    return false;
}

static bool interval_take(void *ctx, char *text)
{
    const struct duration *d = ctx;

    *d->ms = 0;
    return strcmp(text, "never") == 0 || duration_take(ctx, text);
}

/* Reads the rehearsal setting from the environment. Unlike an option, the variable may also be given to an earlier
 * release, which ignores it. */
static bool read_rehearse_variable(struct service_options *o)
{
    char *text = getenv(REHEARSE_VARIABLE);

    o->rehearse_ms = 0;
    return text == NULL || text[0] == '\0' ||
           interval_take(&(struct duration){REHEARSE_VARIABLE, &o->rehearse_ms, 10}, text);
}

int command_autobackup(int argc, char **argv)
{
    struct service_options o = {.every_ms = DAY_MS,
                                .point_ms = 1000,
                                .upload_ms = 10000,
                                .rehearse_ms = UINT64_MAX,
                                .pause_percent = 1,
                                .timeout_ms = 5000};
    struct cleanup_options cleanup = {0};
    bool status = false, quick = false, prunes = false;
    const struct option_rule rules[] = {
        {.name = "addr", .seeds = &o.seeds},
        {.name = "every", .take = duration_take, .ctx = &(struct duration){"--every", &o.every_ms, 10}},
        {.name = "offset", .take = duration_take, .ctx = &(struct duration){"--offset", &o.offset_ms, 0}},
        {.name = "keep", .u32 = &o.keep, .min = 1, .max = 100000},
        {.name = "point-every", .take = duration_take, .ctx = &(struct duration){"--point-every", &o.point_ms, 10}},
        {.name = "pause-percent", .u32 = &o.pause_percent, .min = 1, .max = 100},
        {.name = "upload-every", .take = duration_take, .ctx = &(struct duration){"--upload-every", &o.upload_ms, 10}},
        {.name = "rehearse-every",
         .take = interval_take,
         .ctx = &(struct duration){"--rehearse-every", &o.rehearse_ms, 10}},
        {.name = "once", .flag = &o.once},
        {.name = "status", .flag = &status},
        {.name = "new", .flag = &o.begins_anew},
        {.name = "quick", .flag = &quick},
        {.name = "verify", .flag = &o.verifies},
        {.name = "prune", .flag = &prunes},
        {.name = "forget", .text = &cleanup.history},
        {.name = "dry-run", .flag = &cleanup.is_dry},
        {.name = "adopt", .flag = &o.adopts},
        KEYS_RULE,
        {.name = "timeout-ms", .u32 = &o.timeout_ms, .min = 1, .max = 3600000},
        {.name = "json", .flag = &o.json},
        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "REPOSITORY", .operands_min = 1, .operands_max = 1};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    if (o.rehearse_ms == UINT64_MAX && !read_rehearse_variable(&o)) {
        return EXIT_USAGE;
    }
    o.repository = argv[optind];
    const int cleanups = prunes + (cleanup.history != NULL);
    const char *mistake = cleanups + (status || o.once) > 1  ? "give only one of --once, --status, --prune and --forget"
                          : cleanup.is_dry && cleanups == 0  ? "--dry-run belongs to --prune or --forget"
                          : quick && (!status || o.verifies) ? "--quick belongs to --status, without --verify"
                                                             : NULL;
    if (mistake != NULL) {
        fprintf(stderr, "lockstep autobackup: %s\n", mistake);
        return EXIT_USAGE;
    }
    if (status) {
        return status_print(o.repository, quick ? STATUS_QUICK : o.verifies ? STATUS_VERIFIED : STATUS_LISTED, o.json);
    }
    cleanup.keep = o.keep;
    cleanup.verifies = o.verifies;
    cleanup.json = o.json;
    return cleanups > 0 ? cleanup_run(o.repository, &cleanup) : service_run(&o);
}
