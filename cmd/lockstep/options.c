#include "cmd/lockstep/options.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/common/spelling.h"
#include "cmd/lockstep/client/connection.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/help_text.h"
#include "cmd/lockstep/host/directory.h"

static uint64_t suffix_factor(const char *suffix)
{
    if (suffix[0] == '\0') {
        return 1;
    }
    if (suffix[1] != '\0') {
        return 0;
    }
    switch (suffix[0]) {
    case 'k':
    case 'K':
        return 1000;
    case 'm':
    case 'M':
        return 1000000;
    case 'g':
    case 'G':
        return 1000000000;
    default:
        return 0;
    }
}

bool option_u64(const char *option, const char *text, uint64_t min, uint64_t max, uint64_t *value)
{
    char *end = NULL;
    errno = 0;
    unsigned long long number = strtoull(text, &end, 10);
    uint64_t factor = end == text ? 0 : suffix_factor(end);
    uint64_t product = 0;
    bool bad = !isdigit((unsigned char)text[0]) || errno != 0 || factor == 0 ||
               __builtin_mul_overflow((uint64_t)number, factor, &product);
    if (bad || product < min || product > max) {
        fprintf(stderr, "lockstep: %s wants a whole number from %" PRIu64 " to %" PRIu64 ", not \"%s\"\n", option, min,
                max, text);
        return false;
    }
    *value = product;
    return true;
}

bool option_u32(const char *option, const char *text, uint32_t min, uint32_t max, uint32_t *value)
{
    uint64_t wide = 0;
    if (!option_u64(option, text, min, max, &wide)) {
        return false;
    }
    *value = (uint32_t)wide;
    return true;
}

bool option_double(const char *option, const char *text, double min, double max, double *value)
{
    char *end = NULL;
    errno = 0;
    double number = strtod(text, &end);
    if (end == text || *end != '\0' || errno != 0 || !(number >= min && number <= max)) {
        fprintf(stderr, "lockstep: %s wants a number from %g to %g, not \"%s\"\n", option, min, max, text);
        return false;
    }
    *value = number;
    return true;
}

bool option_address(const char *option, const char *text, struct address *address)
{
    if (text[0] == '\0' || !option_address_parse(text, address)) {
        fprintf(stderr, "lockstep: %s wants HOST:PORT, not \"%s\"\n", option, text);
        return false;
    }
    return true;
}

bool option_address_list(const char *option, char *list, struct address *addresses, unsigned max, unsigned *n)
{
    char *rest = NULL;
    for (char *one = strtok_r(list, ",", &rest); one != NULL; one = strtok_r(NULL, ",", &rest)) {
        if (*n == max) {
            fprintf(stderr, "lockstep: %s: more than %u addresses\n", option, max);
            return false;
        }
        if (!option_address(option, one, &addresses[*n])) {
            return false;
        }
        (*n)++;
    }
    return true;
}

/* --- The table --------------------------------------------------------------------------------------------------- */

#define RULES_MAX 32u
#define OPTION_HELP 256 /* codes of long options are above those of all letters */
#define OPTION_FIRST 257
#define ADDRESS_VARIABLE "LOCKSTEP_ADDR"

/* Every command that takes --addr also takes these options. They set variables that the connecting code reads. */
static const struct {
    const char *name, *variable;
    bool has_value;
} tls_options[] = {
    {"tls", CONNECTION_TLS_VARIABLE, false},
    {"cacert", CONNECTION_CACERT_VARIABLE, true},
    {"cert", CONNECTION_CERT_VARIABLE, true},
    {"key", CONNECTION_KEY_VARIABLE, true},
};
#define TLS_OPTIONS (sizeof tls_options / sizeof tls_options[0])
#define OPTION_TLS 512 /* the code of the first of tls_options */

static char addresses_taken[SEEDS_MAX * ADDRESS_TEXT_MAX]; /* all values of --addr, each followed by a comma */

static bool rule_take(const struct option_rule *rule, char *text)
{
    char option[64];

    if (strcmp(rule->name, "addr") == 0) {
        const size_t len = strlen(addresses_taken);
        (void)snprintf(addresses_taken + len, sizeof addresses_taken - len, "%s,", text);
    }
    snprintf(option, sizeof option, "--%s", rule->name);
    if (rule->flag != NULL) {
        return *rule->flag = true;
    }
    if (rule->text != NULL) {
        *rule->text = text;
        return true;
    }
    if (rule->u32 != NULL) {
        assert(rule->max <= UINT32_MAX);
        return option_u32(option, text, (uint32_t)rule->min, (uint32_t)rule->max, rule->u32);
    }
    if (rule->u64 != NULL) {
        return option_u64(option, text, rule->min, rule->max, rule->u64);
    }
    if (rule->real != NULL) {
        return option_double(option, text, rule->low, rule->high, rule->real);
    }
    if (rule->address != NULL) {
        return option_address(option, text, rule->address);
    }
    if (rule->seeds != NULL) {
        return option_address_list(option, text, rule->seeds->at, SEEDS_MAX, &rule->seeds->n);
    }
    return rule->take(rule->ctx, text);
}

/* Where --addr was not given, take it from the environment. */
static bool environment_take(const struct option_rule *rule)
{
    static char copy[4096]; /* static, since the rule may keep the pointer */
    const char *value = getenv(ADDRESS_VARIABLE);

    if (value == NULL || value[0] == '\0' || strlen(value) >= sizeof copy) {
        return true;
    }
    /* An option that takes a single address gets the first of the list. */
    (void)snprintf(copy, sizeof copy, "%.*s", (int)(rule->address != NULL ? strcspn(value, ",") : strlen(value)),
                   value);
    if (!rule_take(rule, copy)) {
        fputs("lockstep: this is from the environment variable " ADDRESS_VARIABLE "\n", stderr);
        return false;
    }
    return true;
}

/* Where nothing else names a node, take the hosts of the operator's directory. Its CA and password are for those. */
static bool directory_take(const struct option_rule *rules, const bool *given)
{
    static char copy[sizeof addresses_taken]; /* static, since the rule may keep the pointer */
    const struct option_rule *addr = NULL;

    for (unsigned i = 0; rules[i].name != NULL; i++) {
        if (given[i] && rules[i].names_node) {
            return true;
        }
        addr = strcmp(rules[i].name, "addr") == 0 ? &rules[i] : addr;
    }
    if (addr == NULL || (addresses_taken[0] == '\0' && directory_is_shadowed())) {
        return true;
    }
    if (addresses_taken[0] == '\0' && (!directory_addresses(copy, sizeof copy, addr->address != NULL) ||
                                       (copy[0] != '\0' && !rule_take(addr, copy)))) {
        return false;
    }
    directory_log_in(addresses_taken);
    return true;
}

/* Where --addr was not given, take the ports of `lockstep dev`. */
static void seeds_complete(const struct option_rule *rules)
{
    for (const struct option_rule *rule = rules; rule->name != NULL; rule++) {
        for (unsigned port = 0; rule->seeds != NULL && rule->seeds->n == port && port < 3; port++) {
            rule->seeds->at[rule->seeds->n++] =
                (struct address){.host = "127.0.0.1", .port = ADDRESS_PORT_DEFAULT + port};
        }
    }
}

static int operands_check(const struct command_line *line, int argc, char **argv)
{
    const int n = argc - optind;

    if (n > line->operands_max) {
        fprintf(stderr, "%s: unexpected \"%s\" (%s --help)\n", argv[0], argv[optind + line->operands_max], argv[0]);
        return EXIT_USAGE;
    }
    if (n < line->operands_min) {
        fprintf(stderr, "%s: which %s? (%s --help)\n", argv[0], line->operands, argv[0]);
        return EXIT_USAGE;
    }
    return OPTIONS_OK;
}

/* True if the command connects to nodes. */
static bool has_addr(const struct option_rule *rules)
{
    while (rules->name != NULL && strcmp(rules->name, "addr") != 0) {
        rules++;
    }
    return rules->name != NULL;
}

static const char *rule_names[RULES_MAX + 1]; /* the option names of the running command */

bool options_has(const char *name)
{
    const char *const *at = rule_names;

    while (*at != NULL && strcmp(*at, name) != 0) {
        at++;
    }
    return *at != NULL;
}

static char tls_given[4096];

const char *options_tls_given(void)
{
    return tls_given;
}

static bool tls_take(unsigned i, const char *value)
{
    const size_t len = strlen(tls_given);

    (void)snprintf(tls_given + len, sizeof tls_given - len, "--%s %s%s%s", tls_options[i].name,
                   value != NULL ? "'" : "", value != NULL ? value : "", value != NULL ? "' " : "");
    /* Any of these options, such as a certificate, turns TLS on. */
    if (setenv(CONNECTION_TLS_VARIABLE, "yes", 1) != 0 ||
        (value != NULL && setenv(tls_options[i].variable, value, 1) != 0)) {
        fputs("lockstep: not enough memory\n", stderr);
        return false;
    }
    return true;
}

/* Fills in what getopt needs. `letters` has room for three characters per rule. */
static unsigned table_make(const struct command_line *line, struct option *options, char *letters, size_t size)
{
    bool has_h = false;
    unsigned n = 0;

    options[0] = (struct option){"help", no_argument, NULL, OPTION_HELP};
    for (; line->rules[n].name != NULL; n++) {
        const struct option_rule *rule = &line->rules[n];
        assert(n < RULES_MAX);
        options[n + 1] = (struct option){rule->name, rule->flag != NULL ? no_argument : required_argument, NULL,
                                         OPTION_FIRST + (int)n};
        if (rule->letter != 0) {
            const size_t len = strlen(letters);
            snprintf(letters + len, size - len, "%c%s", rule->letter, rule->flag != NULL ? "" : ":");
        }
        has_h = has_h || rule->letter == 'h';
    }
    if (!has_h) {
        const size_t len = strlen(letters);
        snprintf(letters + len, size - len, "h");
    }
    for (unsigned i = 0; i < TLS_OPTIONS && has_addr(line->rules); i++) {
        options[n + 1 + i] = (struct option){
            tls_options[i].name, tls_options[i].has_value ? required_argument : no_argument, NULL, OPTION_TLS + (int)i};
    }
    return n;
}

/* getopt accepts any unambiguous abbreviation. The options below were added after a release in which one of their
 * abbreviations meant another option, and that older option keeps it. The oldest comes first. */
static const struct {
    const char *command, *name; /* a NULL command means all commands */
} later_options[] = {
    {NULL, "tls"},
    {"lockstep cli", "host"},
    {"lockstep archive", "one-shard"},
    {"lockstep cli", "pass"},
    {"lockstep import", "no-psync"},
    {"lockstep upgrade", "timeout-ms"},
    {"lockstep member", "all"},
    {"lockstep shard", "to"},
    {"lockstep shard", "together"},
    {"lockstep prefix", "with-keys"},
    {NULL, "adopt"},
    {"lockstep autobackup", "prune"},
    {NULL, "encryption-key-file"},
    {"lockstep ledger", "head"},
    {"lockstep ledger", "hold-seconds"},
    {"lockstep prefix", "without"},
    {"lockstep ledger", "expire-ids"},
    {"lockstep restore", "set-aside"},
    {"lockstep shard", "set-aside"},
    {"lockstep shard", "join"},
    {"lockstep init", "timeout-ms"},
    {"lockstep restore", "suspend-ledgers"},
    {"lockstep dev", "hosts"},
};

/* Returns the option's rank. An ambiguous abbreviation means the option with the lowest rank. */
static unsigned rank_of(const char *command, const char *name)
{
    for (unsigned i = 0; i < sizeof later_options / sizeof later_options[0]; i++) {
        const char *of = later_options[i].command;
        if ((of == NULL || strcmp(of, command) == 0) && strcmp(later_options[i].name, name) == 0) {
            return i + 1;
        }
    }
    return 0;
}

/* Returns the option that "NAME" or "NAME=VALUE" stands for, or NULL if there is none or it is ambiguous. */
static const struct option *option_meant(const char *command, const struct option *options, const char *word)
{
    const size_t len = strcspn(word, "=");
    const struct option *meant = NULL;
    unsigned lowest = UINT_MAX;

    for (const struct option *o = options; o->name != NULL && len > 0; o++) {
        const unsigned rank = rank_of(command, o->name);
        if (strncmp(o->name, word, len) != 0) {
            continue;
        }
        if (o->name[len] == '\0') {
            return o;
        }
        if (rank <= lowest) {
            meant = rank < lowest ? o : NULL;
            lowest = rank;
        }
    }
    return meant;
}

/* Suggests a similar option, after getopt has complained about "NAME" or "NAME=VALUE". */
static void option_suggest(const struct option *options, const char *word)
{
    struct spelling spelling = spelling_of(word, strcspn(word, "="));

    for (const struct option *o = options; o->name != NULL; o++) {
        spelling_compare(&spelling, o->name);
    }
    if (spelling.nearest != NULL) {
        fprintf(stderr, "Did you mean `--%s`?\n", spelling.nearest);
    }
}

/* Calls getopt_long. If the next word stands for one option, getopt_long is shown only that option. */
static int option_next(int argc, char **argv, const char *letters, const struct option *options)
{
    int i = optind;

    while (i < argc && (argv[i][0] != '-' || argv[i][1] == '\0')) { /* getopt skips operands, too */
        i++;
    }
    const char *word = i < argc && argv[i][1] == '-' ? argv[i] + 2 : NULL;
    const struct option *meant = word != NULL ? option_meant(argv[0], options, word) : NULL;
    const int code = getopt_long(argc, argv, letters, meant != NULL ? (struct option[2]){*meant} : options, NULL);
    if (code == '?' && word != NULL && meant == NULL) {
        option_suggest(options, word);
    }
    return code;
}

static struct {
    const char *usage, *first_operand; /* NULL if none was read */
} last_read;

void options_suggest_action(void)
{
    if (last_read.first_operand != NULL) {
        help_text_suggest_action(last_read.usage, last_read.first_operand);
    }
}

static struct inspector {
    void (*inspect)(void *ctx, const struct command_line *line);
    void *ctx;
} inspector;

void options_inspect(void (*inspect)(void *ctx, const struct command_line *line), void *ctx)
{
    inspector = (struct inspector){inspect, ctx};
}

int options_read(const struct command_line *line, int argc, char **argv)
{
    struct option options[RULES_MAX + TLS_OPTIONS + 2] = {{NULL, 0, NULL, 0}};
    char letters[3 * RULES_MAX + 3] = {line->in_order ? '+' : '\0'};
    bool given[RULES_MAX] = {false};
    int code;

    if (inspector.inspect != NULL) {
        const struct inspector once = inspector;
        inspector = (struct inspector){0};
        once.inspect(once.ctx, line);
        return EXIT_OK;
    }
    const unsigned n = table_make(line, options, letters, sizeof letters);
    for (unsigned i = 0; i <= n; i++) {
        rule_names[i] = line->rules[i].name;
    }
    while ((code = option_next(argc, argv, letters, options)) != -1) {
        if (code >= OPTION_TLS) {
            if (!tls_take((unsigned)(code - OPTION_TLS), optarg)) {
                return EXIT_FAILED;
            }
            continue;
        }
        unsigned i = code >= OPTION_FIRST ? (unsigned)(code - OPTION_FIRST) : 0;
        while (code < OPTION_FIRST && i < n && line->rules[i].letter != code) {
            i++;
        }
        if (code == OPTION_HELP || (i == n && code == 'h')) {
            fputs(line->usage, stdout);
            return EXIT_OK;
        }
        if (i == n || !rule_take(&line->rules[i], optarg)) {
            return EXIT_USAGE;
        }
        given[i] = true;
    }
    for (unsigned i = 0; i < n; i++) {
        if (!given[i] && strcmp(line->rules[i].name, "addr") == 0 && !environment_take(&line->rules[i])) {
            return EXIT_USAGE;
        }
    }
    if (!directory_take(line->rules, given)) {
        return EXIT_FAILED;
    }
    seeds_complete(line->rules);
    last_read.usage = line->usage;
    last_read.first_operand = optind < argc ? argv[optind] : NULL;
    return operands_check(line, argc, argv);
}
