/* `lockstep ledger`: reads the command line, and runs an action. */
#include <getopt.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/archive/segments.h"
#include "cmd/lockstep/progress.h"
#include "store/store.h"

#define TIMEOUT_MS_DEFAULT 5000u
#define RETRY_MS 60000u

static const char usage_text[] =
    "Usage: lockstep ledger ACTION [OPTION]...\n"
    "Inspect, archive, audit and move ledgers.\n"
    "\n"
    "Actions:\n"
    "  list                    show the ledgers of all databases\n"
    "  accounts KEY            show the accounts of a ledger\n"
    "  statement KEY ACCOUNT   show an account's entries, balances and totals\n"
    "  find KEY ID             show the entries of a transfer, also after -IDEXPIRED\n"
    "  archive KEY PLACE       keep copying the journal to PLACE, so that it can be trimmed\n"
    "  audit KEY...            verify the hash chain, and recompute all balances and\n"
    "                          reserves; with several ledgers, also check their clearing\n"
    "  replay KEY... PLACE     after a restore: bring back what is archived; name\n"
    "                          all ledgers that pay each other\n"
    "  extend KEY PLACE        add entries from lockstep-sync\n"
    "  export KEY FILE         load a snapshot, and write the ledger as JSON Lines\n"
    "  import KEY FILE         create the ledger from such a file (-: standard input)\n"
    "\n"
    "PLACE is a directory or s3://BUCKET/PREFIX, with the variables of lockstep backup.\n"
    "With several ledgers, {key} in it stands for each one's key.\n"
    "TIME is 2027, 2027-03, 2027-03-31, 2027-03-31T14:30[:00[.000]], today, yesterday,\n"
    "or milliseconds since 1970. It is in UTC unless an offset such as +02:00 follows.\n"
    "\n"
    "Options:\n"
    "  --addr HOST:PORT[,...]  nodes of the cluster; name several to survive the loss of\n"
    "                          one (default: ports 7379 to 7381 on this machine)\n"
    "  --db N                  the ledger's database (default 0)\n"
    "  --match PATTERN         list, accounts: only names that match this glob pattern\n"
    "  --from TIME             statement, find: from the start of this day, month, etc.;\n"
    "                          audit: from the last checkpoint before it\n"
    "  --to TIME               statement, find: until its end\n"
    "  --archive PLACE         statement, find, audit: read trimmed entries from there\n"
    "  --head N:HASH           audit, replay: verify a head that an earlier audit printed\n"
    "  --clearing ACCOUNT      audit: this account of all ledgers must add up to 0\n"
    "  --hold-seconds S        replay: when open holds time out whose deadlines the\n"
    "                          archive lacks (default 604800, a week)\n"
    "  --append                replay: go on after a payment that one archive lacks\n"
    "  --expire-ids            replay: refuse all unknown timed ids from before now\n"
    "  --offline               with --archive: read only the archive, without a cluster\n"
    "  --consumer NAME         archive: the consumer of a new archive (default: archive)\n"
    "  --interval SECONDS      archive: time between files that are not full (default 60,\n"
    "                          or the ledger's KEEP if that is shorter)\n"
    "  --once                  archive: exit when the present entries are stored\n"
    "  --adopt                 with --once: this cluster has replaced the archive's owner\n"
    "  --reindex               with --once: index all files anew, and add checkpoints\n"
    "  --backup BACKUP         export: read this backup, not a snapshot of the cluster\n"
    "  --units                 export: add the unit, such as the currency, to each entry\n"
    "  --edited                import: accept a file without a matching checksum\n"
    "  --csv                   list, accounts, statement, find, replay: print CSV\n" KEYS_TEXT
    "  --json                  print one JSON object (not for archive)\n"
    "  --timeout-ms T          time to connect (default 5000)\n"
    "  --quiet                 don't show the progress\n"
    "  --help                  show this help\n"
    "\n"
    "Examples:\n"
    "  lockstep ledger archive books /srv/books\n"
    "  lockstep ledger statement books alice --from 2027-03 --archive /srv/books\n"
    "\n"
    "Exit codes:\n"
    "  0  done; the audit agrees; the transfer was found\n" EXIT_TEXT
    "  3  the audit found faults; no transfer had the id; a replay was incomplete\n"
    "  4  nothing was found, but a part of the history or a ledger was not available\n"
    "\n"
    "See also: lockstep backup, and the guide Archive and audit a ledger\n";

static const struct action {
    const char *name, *operands;
    int n_operands;      /* the count with one key; an audit and a replay can take more */
    const char *options; /* the options beyond the common ones, each between blanks */
    int (*run)(struct ledger_client *client, const struct ledger_options *options);
} actions[] = {
    {"list", "nothing", 0, " match csv json ", action_list},
    {"accounts", "KEY", 1, " match csv json ", action_accounts},
    {"statement", "KEY ACCOUNT", 2, " from to archive offline csv json ", action_statement},
    {"find", "KEY ID", 2, " from to archive offline csv json ", action_find},
    {"archive", "KEY PLACE", 2, " consumer interval once adopt reindex ", action_archive},
    {"audit", "KEY", 1, " archive offline from head clearing json ", action_audit},
    {"replay", "KEY PLACE", 2, " head hold-seconds append expire-ids csv json ", action_replay},
    {"export", "KEY FILE", 2, " backup units json ", action_export},
    {"extend", "KEY PLACE", 2, " ", action_extend},
    {"import", "KEY FILE", 2, " edited json ", action_import},
};
#define COMMON_RULES 5u

const char *ledger_archive_location(char place[PATH_MAX], const char *pattern, const char *key)
{
    const char *mark = strstr(pattern, LEDGER_KEY_MARK);
    if (mark != NULL) {
        snprintf(place, PATH_MAX, "%.*s%s%s", (int)(mark - pattern), pattern, key, mark + strlen(LEDGER_KEY_MARK));
    } else {
        snprintf(place, PATH_MAX, "%s", pattern);
    }
    return place;
}

static bool accepts_several(const struct action *action)
{
    return action->run == action_audit || action->run == action_replay;
}

/* Returns the action that the arguments name, or NULL with the reason in client->error. */
static const struct action *choose_action(struct ledger_client *client, int argc, char **argv)
{
    for (const struct action *action = actions; action < actions + sizeof actions / sizeof actions[0]; action++) {
        if (strcmp(action->name, argv[0]) == 0) {
            const bool fits = (accepts_several(action) ? argc > action->n_operands : argc - 1 == action->n_operands) &&
                              (argc < 3 || argv[2][0] != '\0');
            return fits || ledger_client_fail(client, "%s wants %s", action->name, action->operands) ? action : NULL;
        }
    }
    ledger_client_fail(client, "there is no action \"%s\"", argv[0]);
    return NULL;
}

static bool check_rules(struct ledger_client *client, const struct action *action, const struct option_rule *rules)
{
    for (const struct option_rule *rule = rules; rule->name != NULL; rule++) {
        const bool is_given = rule->flag != NULL   ? *rule->flag
                              : rule->text != NULL ? *rule->text != NULL
                                                   : *rule->u32 != 0;
        char word[32];
        snprintf(word, sizeof word, " %s ", rule->name);
        if (is_given && strstr(action->options, word) == NULL) {
            return ledger_client_fail(client, "%s has no option --%s", action->name, rule->name);
        }
        if (is_given && rule->text != NULL && (*rule->text)[0] == '\0') {
            return ledger_client_fail(client, "--%s is empty", rule->name);
        }
    }
    return true;
}

static bool read_time(struct ledger_client *client, const char *option, const char *text, struct period *period)
{
    *period = (struct period){0, PERIOD_END_MS};
    return text == NULL || period_parse(text, wall_ms(), period) ||
           ledger_client_fail(client, "%s wants a time such as 2027-03-31 or 2027-03-31T14:30+02:00, not \"%s\"",
                              option, text);
}

static bool check_keys(struct ledger_client *client, const struct ledger_options *o)
{
    if (o->n_keys < 2) {
        return (o->clearing == NULL && !o->append) ||
               ledger_client_fail(client, "%s needs several ledgers", o->append ? "--append" : "--clearing");
    }
    for (unsigned i = 1; i < o->n_keys; i++) {
        for (unsigned k = 0; k < i; k++) {
            if (strcmp(o->keys[i], o->keys[k]) == 0) {
                return ledger_client_fail(client, "the ledger %s is named twice", o->keys[i]);
            }
        }
    }
    if (o->head_text != NULL || client->target == NULL) {
        return ledger_client_fail(client, "--head and --offline are for one ledger");
    }
    const char *place = o->operand != NULL ? o->operand : o->archive;
    return place == NULL || strstr(place, LEDGER_KEY_MARK) != NULL ||
           ledger_client_fail(client, "each ledger has its own archive: write " LEDGER_KEY_MARK " for its key in %s",
                              o->operand != NULL ? "PLACE" : "--archive");
}

static bool check_values(struct ledger_client *client, struct ledger_options *o)
{
    struct period to;
    if (!read_time(client, "--from", o->from, &o->period) || !read_time(client, "--to", o->to, &to)) {
        return false;
    }
    o->period.last_ms = to.last_ms;
    if (o->period.first_ms > o->period.last_ms) {
        return ledger_client_fail(client, "--from is later than --to");
    }
    if (o->consumer != NULL && strlen(o->consumer) >= SEGMENTS_CONSUMER_MAX) {
        return ledger_client_fail(client, "--consumer has at most %u bytes", SEGMENTS_CONSUMER_MAX - 1);
    }
    if ((o->adopt || o->reindex) && !o->once) {
        return ledger_client_fail(client, "--adopt and --reindex need --once: they don't belong into a service");
    }
    if (o->head_text != NULL && !chain_parse_head(o->head_text, &o->head)) {
        return ledger_client_fail(
            client, "--head wants what an audit prints after \"head:\": a number, a colon and 64 hexadecimal digits");
    }
    return client->target != NULL || o->archive != NULL || ledger_client_fail(client, "--offline needs --archive");
}

int command_ledger(int argc, char **argv)
{
    struct target target = {.timeout_ms = TIMEOUT_MS_DEFAULT, .retry_timeout_ms = RETRY_MS, .is_linearizable = true};
    struct ledger_options o = {.database = UINT32_MAX};
    bool csv = false, json = false, offline = false, units = false;
    const struct option_rule rules[] = {{.name = "addr", .seeds = &target.seeds},
                                        {.name = "db", .u32 = &o.database, .max = STORE_DATABASES - 1},
                                        {.name = "timeout-ms", .u32 = &target.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "quiet", .flag = &o.quiet},
                                        KEYS_RULE,
                                        [COMMON_RULES] = {.name = "match", .text = &o.match},
                                        {.name = "from", .text = &o.from},
                                        {.name = "to", .text = &o.to},
                                        {.name = "archive", .text = &o.archive},
                                        {.name = "offline", .flag = &offline},
                                        {.name = "consumer", .text = &o.consumer},
                                        {.name = "interval", .u32 = &o.interval_s, .min = 1, .max = 86400},
                                        {.name = "once", .flag = &o.once},
                                        {.name = "adopt", .flag = &o.adopt},
                                        {.name = "reindex", .flag = &o.reindex},
                                        {.name = "head", .text = &o.head_text},
                                        {.name = "clearing", .text = &o.clearing},
                                        {.name = "hold-seconds", .u32 = &o.hold_s, .min = 1, .max = 366 * 86400},
                                        {.name = "append", .flag = &o.append},
                                        {.name = "expire-ids", .flag = &o.expire_ids},
                                        {.name = "backup", .text = &o.backup},
                                        {.name = "units", .flag = &units},
                                        {.name = "edited", .flag = &o.edited},
                                        {.name = "csv", .flag = &csv},
                                        {.name = "json", .flag = &json},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "ACTION", .operands_min = 1, .operands_max = 10000};
    int code = options_read(&line, argc, argv);
    if (code != OPTIONS_OK) {
        return code;
    }
    struct ledger_client client = {.target = offline ? NULL : &target,
                                   .exports_units = units,
                                   .database = o.database != UINT32_MAX ? o.database : 0};
    const struct action *action = choose_action(&client, argc - optind, argv + optind);
    o.keys = argv + optind + 1;
    o.n_keys = action != NULL && accepts_several(action) ? (unsigned)(argc - optind - action->n_operands) : 0;
    o.operand = action != NULL && action->n_operands > 1 ? argv[argc - 1] : NULL;
    if (action == NULL || !check_rules(&client, action, rules + COMMON_RULES) || !check_values(&client, &o) ||
        !check_keys(&client, &o) || (csv && json && !ledger_client_fail(&client, "give either --csv or --json"))) {
        fprintf(stderr, "lockstep ledger: %s (lockstep ledger --help)\n", client.error);
        return EXIT_USAGE;
    }
    client.key = request_arg(action->n_operands > 0 ? argv[optind + 1] : "");
    o.format = json ? LISTING_JSON : csv ? LISTING_CSV : LISTING_TABLE;
    target_init(&target);
    code = action->run(&client, &o);
    target_fini(&target);
    progress_clear();
    if (code == EXIT_FAILED && client.error[0] != '\0') {
        fprintf(stderr, "lockstep ledger %s: %s\n", action->name, client.error);
    }
    return code;
}
