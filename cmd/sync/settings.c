/* Each option is a row of one table, from which the help is printed, too. Values are first collected as text, from the
 * command line and then from the file, and are checked when the direction is known. No message quotes a value that may
 * have a password. */
#include "cmd/sync/settings.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstep/client/connection.h"
#include "cmd/lockstep/command.h"
#include "cmd/sync/batch.h"
#include "cmd/sync/postgres/conninfo.h"
#include "cmd/sync/settings_file.h"

#define NAME_BYTES_MAX 40u /* PostgreSQL limits names to 63 bytes */
#define VALUES_MAX 256u
#define DIRECTIONS 4u
#define DIGITS "0123456789"

/* Sets of directions. */
#define FROM (1u << FROM_POSTGRES | 1u << FROM_KAFKA)
#define TO (1u << TO_POSTGRES | 1u << TO_KAFKA)
#define POSTGRES (1u << FROM_POSTGRES | 1u << TO_POSTGRES)
#define KAFKA (1u << FROM_KAFKA | 1u << TO_KAFKA)
#define ALL (FROM | TO)

static const struct {
    const char *word, *name, *purpose, *example;
} directions[DIRECTIONS] = {
    [FROM_POSTGRES] = {"from-postgres", "from_postgres", "Delete or write keys when rows of tables change",
                       "--postgres 'dbname=shop' --table 'users=user:{id}'"},
    [FROM_KAFKA] = {"from-kafka", "from_kafka", "Delete or write keys for the records of topics",
                    "--kafka kafka1:9092 --topic 'users=user:{id}'"},
    [TO_KAFKA] = {"to-kafka", "to_kafka", "Send changes of keys, or a ledger's journal, to a topic",
                  "--kafka kafka1:9092 --topic carts --prefix cart:"},
    [TO_POSTGRES] = {"to-postgres", "to_postgres", "Send keys, or a ledger's journal, to a table",
                     "--postgres 'dbname=shop' --table carts --prefix cart:"},
};

static const char *const forms[] = {[FORM_INVALIDATE] = "invalidate", [FORM_HASH] = "hash", [FORM_JSON] = "json"};

enum option_scope { ANYWHERE, REPEATED, LINE_ONLY, FILE_ONLY };

static const struct rule {
    const char *name;
    const char *value; /* the value's name in the help, or NULL for a flag */
    unsigned directions;
    enum option_scope place;
    const char *variable; /* the environment variable that gets the value */
    const char *help;
} rules[] = {
    {"postgres", "CONNINFO", POSTGRES, ANYWHERE, NULL, "the database: a connection string or URI of libpq"},
    {"kafka", "HOST:PORT[,...]", KAFKA, ANYWHERE, NULL, "bootstrap servers"},
    {"table", "NAME=TEMPLATE", 1u << FROM_POSTGRES, REPEATED, NULL,
     "a table and its keys; {id} is a column; repeatable"},
    {"topic", "NAME=TEMPLATE", 1u << FROM_KAFKA, REPEATED, NULL, "a topic and its keys; {id} is a field; repeatable"},
    {"table", "NAME", 1u << TO_POSTGRES, REPEATED, NULL, "the table to write to"},
    {"topic", "NAME", 1u << TO_KAFKA, REPEATED, NULL, "the topic to write to"},
    {"as", "FORM", FROM, ANYWHERE, NULL, "invalidate (default: delete the key), hash or json"},
    {"ttl", "SECONDS", FROM, ANYWHERE, NULL, "time to live of written keys (default: none)"},
    {"prefix", "PREFIX", TO, ANYWHERE, NULL, "send the keys that begin with this"},
    {"region", "NAME", TO, ANYWHERE, NULL, "of a merge prefix: the region whose changes are sent"},
    {"ledger", "KEY", TO, ANYWHERE, NULL, "send the journal of this ledger instead"},
    {"kafka-option", "NAME=VALUE", KAFKA, REPEATED, NULL, "a property of librdkafka (TLS, SASL); repeatable"},
    {"skip", "TOPIC:PART:OFFSET", 1u << FROM_KAFKA, ANYWHERE, NULL, "go past this record if it can't be used"},
    {"addr", "HOST:PORT[,...]", ALL, ANYWHERE, NULL, "nodes (default: $LOCKSTEP_ADDR, or ports 7379-7381)"},
    {"tls", NULL, ALL, ANYWHERE, CONNECTION_TLS_VARIABLE, "use TLS with the nodes"},
    {"cacert", "FILE", ALL, ANYWHERE, CONNECTION_CACERT_VARIABLE, "CA certificate of the nodes; implies --tls"},
    {"cert", "FILE", ALL, ANYWHERE, CONNECTION_CERT_VARIABLE, "client certificate for the nodes; implies --tls"},
    {"key", "FILE", ALL, ANYWHERE, CONNECTION_KEY_VARIABLE, "its private key"},
    {"user", "NAME", ALL, ANYWHERE, CONNECTION_USER_VARIABLE, "user in Lockstep (default: $LOCKSTEP_USER)"},
    {"name", "NAME", ALL, ANYWHERE, NULL, "of this connector (default: the direction, with _)"},
    {"state", "PREFIX", ALL, ANYWHERE, NULL, "of its own keys (default: lockstep-sync:{NAME}:)"},
    {"lease-ms", "MS", ALL, ANYWHERE, NULL, "a standby takes over after this (default: 5000)"},
    {"timeout-ms", "MS", ALL, ANYWHERE, NULL, "of one call to any system (default: 10000)"},
    {"metrics", "IP:PORT", ALL, ANYWHERE, NULL, "serve /metrics, /health and /fresh over HTTP"},
    {"max-lag-ms", "MS", ALL, ANYWHERE, NULL, "/fresh fails above this lag (default: 30000)"},
    {"config", "FILE", ALL, LINE_ONLY, NULL, "read options from a file; the command line wins"},
    {"check", NULL, ALL, LINE_ONLY, NULL, "test the set-up and print what is missing"},
    {"once", NULL, ALL, ANYWHERE, NULL, "exit when the source has nothing more"},
    {"reset", NULL, ALL, LINE_ONLY, NULL, "drop the stored position; stop other copies first"},
    {"print-from", "N", 1u << TO_POSTGRES, LINE_ONLY, NULL, "print the table's entries for lockstep ledger extend"},
    {"help", NULL, ALL, LINE_ONLY, NULL, "show this; after a direction, only its options"},
    {"version", NULL, ALL, LINE_ONLY, NULL, "show the version"},
    {"direction", "DIRECTION", ALL, FILE_ONLY, NULL, "instead of the first argument"},
    {"password", "PASSWORD", ALL, FILE_ONLY, CONNECTION_PASSWORD_VARIABLE, "for Lockstep; or set LOCKSTEP_PASSWORD"},
    {"postgres-password", "TEXT", POSTGRES, FILE_ONLY, "PGPASSWORD", "for PostgreSQL; or set PGPASSWORD"},
};
#define RULES (sizeof rules / sizeof rules[0])

struct given {
    struct value {
        const struct rule *rule; /* the first rule with the option's name */
        char *text;              /* for a flag, "yes" or "no" */
        unsigned line;           /* the line in the file, or 0 for the command line */
    } values[VALUES_MAX];
    unsigned n;
    const char *path;
};

const char *settings_direction(enum sync_direction direction)
{
    return directions[direction].word;
}

const char *settings_form(enum sync_form form)
{
    return forms[form];
}

static const struct rule *rule_find(const char *name, unsigned of_directions)
{
    for (size_t i = 0; i < RULES; i++) {
        if (strcasecmp(rules[i].name, name) == 0 && (rules[i].directions & of_directions) != 0) {
            return &rules[i];
        }
    }
    return NULL;
}

static void rules_print(unsigned of_directions, bool of_file)
{
    for (const struct rule *rule = rules; rule < rules + RULES; rule++) {
        char left[64];
        if ((rule->directions & of_directions) != 0 && (rule->place == FILE_ONLY) == of_file) {
            (void)snprintf(left, sizeof left, "%s%s %s", of_file ? "" : "--", rule->name,
                           rule->value != NULL ? rule->value : "");
            printf("  %-27s%s\n", left, rule->help);
        }
    }
}

static void help_print(unsigned of_directions)
{
    puts("Usage: lockstep-sync DIRECTION [OPTION]...\n"
         "       lockstep-sync --config FILE [OPTION]...\n\n"
         "Keeps a Lockstep cluster in step with PostgreSQL or Kafka, exactly once.\n"
         "A second copy with the same --name waits as a standby.\n\nDirections:");
    for (unsigned i = 0; i < DIRECTIONS; i++) {
        if ((of_directions & 1u << i) != 0) {
            printf("  %-15s%s\n", directions[i].word, directions[i].purpose);
        }
    }
    puts("\nOptions:");
    rules_print(of_directions, false);
    puts("\nThe file has one option per line, without the dashes. It may also have:");
    rules_print(of_directions, true);
    puts("\nExamples:");
    for (unsigned i = 0; i < DIRECTIONS; i++) {
        if ((of_directions & 1u << i) != 0) {
            printf("  lockstep-sync %s %s\n", directions[i].word, directions[i].example);
        }
    }
    puts("\nExit codes:\n"
         "  0  done, or ended by SIGTERM or SIGINT\n"
         "  1  stopped, or --once has not finished; the message says what to do\n"
         "  2  wrong command line or file");
}

/* Prints the message, with the place in the file unless `line` is 0. Returns false. */
__attribute__((format(printf, 3, 4))) static bool refuse(const struct given *given, unsigned line, const char *format,
                                                         ...)
{
    va_list args;

    (void)fputs("lockstep-sync: ", stderr);
    if (line != 0) {
        (void)fprintf(stderr, "%s, line %u: ", given->path, line);
    }
    va_start(args, format);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    (void)fputc('\n', stderr);
    return false;
}

static const struct value *value_of(const struct given *given, const char *name)
{
    for (unsigned i = 0; i < given->n; i++) {
        if (strcmp(given->values[i].rule->name, name) == 0) {
            return &given->values[i];
        }
    }
    return NULL;
}

static char *text_of(const struct given *given, const char *name)
{
    const struct value *value = value_of(given, name);
    return value != NULL ? value->text : NULL;
}

static bool flag_of(const struct given *given, const char *name)
{
    const char *text = text_of(given, name);
    return text != NULL && strcmp(text, "yes") == 0;
}

/* Records an option's value, which is NULL if none was given. The command line overrides the file. */
static bool value_add(struct given *given, const struct rule *rule, char *text, unsigned line)
{
    static char yes[] = "yes", no[] = "no";
    const struct value *earlier = rule->place == REPEATED ? NULL : value_of(given, rule->name);

    if (rule->value == NULL) {
        if (text != NULL && strcasecmp(text, yes) != 0 && strcasecmp(text, no) != 0) {
            return refuse(given, line, "--%s takes no value but yes or no", rule->name);
        }
        text = text == NULL || strcasecmp(text, yes) == 0 ? yes : no;
    }
    if (text == NULL || (text[0] == '\0' && strcmp(rule->name, "prefix") != 0 && strcmp(rule->name, "postgres") != 0)) {
        return refuse(given, line, "--%s needs a value: %s", rule->name, rule->value);
    }
    if (earlier != NULL) {
        return (earlier->line == 0 && line != 0) || refuse(given, line, "--%s is given twice; remove one", rule->name);
    }
    if (given->n == VALUES_MAX) {
        return refuse(given, line, "more than %u options; divide them among several connectors", VALUES_MAX);
    }
    given->values[given->n++] = (struct value){rule, text, line};
    return true;
}

static bool line_read(struct given *given, int argc, char **argv)
{
    static char help[] = "--help";

    for (int i = 1; i < argc; i++) {
        char *word = strcmp(argv[i], "-h") == 0 || strcmp(argv[i], "help") == 0 ? help : argv[i];
        const int len = (int)strcspn(word, "=:");
        char name[32] = "", *text = word[len] == '=' ? word + len + 1 : NULL;

        if (strncmp(word, "--", 2) == 0 && word[len] != ':') {
            (void)snprintf(name, sizeof name, "%.*s", len - 2, word + 2);
        }
        const struct rule *rule = rule_find(name, ALL);
        if (word[0] != '-' && word[len] == '\0' && value_of(given, "direction") == NULL) {
            rule = rule_find("direction", ALL);
            text = word;
        } else if (word[0] != '-') {
            return refuse(given, 0, "argument %d is unexpected; put a value with blanks in quotes", i);
        } else if (rule == NULL) {
            return refuse(given, 0, "unknown option %.*s (lockstep-sync --help)", len, word);
        } else if (rule->place == FILE_ONLY) {
            return refuse(given, 0, "\"%s\" belongs in the file of --config (%s)", rule->name, rule->help);
        } else if (rule->value != NULL && text == NULL && i + 1 < argc && strncmp(argv[i + 1], "--", 2) != 0) {
            text = argv[++i];
        }
        if (!value_add(given, rule, text, 0)) {
            return false;
        }
    }
    return true;
}

static bool file_read(struct given *given)
{
    static char text[SETTINGS_FILE_BYTES_MAX + 1]; /* static, since the settings point into it */
    struct settings_file file;
    FILE *stream = fopen(given->path, "rb");
    char *value = NULL;

    if (stream == NULL) {
        return refuse(given, 0, "can't open %s: %s", given->path, strerror(errno));
    }
    const size_t len = fread(text, 1, sizeof text, stream);
    const int error = ferror(stream) ? errno : len == sizeof text ? EFBIG : 0;
    (void)fclose(stream);
    if (error != 0) {
        return refuse(given, 0, "can't read %s: %s", given->path, strerror(error));
    }
    text[len] = '\0';
    settings_file_init(&file, text, len);
    for (const char *name; (name = settings_file_next(&file, &value)) != NULL;) {
        const struct rule *rule = rule_find(name, ALL);
        if (rule == NULL) {
            return refuse(given, file.line, "unknown option; a line is `option value` (lockstep-sync --help)");
        }
        if (rule->place == LINE_ONLY) {
            return refuse(given, file.line, "--%s would apply to every start; give it on the command line", rule->name);
        }
        if (!value_add(given, rule, value, file.line)) {
            return false;
        }
    }
    return file.error == NULL || refuse(given, file.line, "%s", file.error);
}

static bool direction_find(const char *word, enum sync_direction *direction)
{
    for (unsigned i = 0; i < DIRECTIONS && word != NULL; i++) {
        if (strcasecmp(word, directions[i].word) == 0) {
            *direction = (enum sync_direction)i;
            return true;
        }
    }
    return false;
}

static bool map_take(const struct given *given, const struct value *value, struct sync_settings *settings)
{
    const bool has_template = (1u << settings->direction & FROM) != 0;
    const char *word = directions[settings->direction].word, *option = value->rule->name;
    char *equals = strchr(value->text, '=');

    if (has_template ? equals == NULL || equals == value->text || equals[1] == '\0' : equals != NULL) {
        return refuse(given, value->line, "%s wants --%s %s, as in: lockstep-sync %s %s", word, option,
                      has_template ? "NAME=TEMPLATE" : "NAME", word, directions[settings->direction].example);
    }
    if (settings->n_maps == (has_template ? SYNC_MAPS_MAX : 1)) {
        return refuse(given, value->line, "%s takes at most %u --%s; run a further connector with another --name", word,
                      settings->n_maps, option);
    }
    if (equals != NULL) {
        if (equals[-1] == ' ' || equals[1] == ' ') {
            return refuse(given, value->line, "write --%s NAME=TEMPLATE without blanks around the =", option);
        }
        *equals++ = '\0';
    }
    settings->maps[settings->n_maps++] = (struct sync_map){value->text, equals};
    return true;
}

/* Checks that the option fits the direction, and takes it if it is repeatable or belongs in the environment. */
static bool value_take(const struct given *given, const struct value *value, struct sync_settings *settings)
{
    const struct rule *rule = value->rule;
    const char *word = directions[settings->direction].word;

    if (rule_find(rule->name, 1u << settings->direction) == NULL) {
        return refuse(given, value->line, "--%s does not apply to %s; remove it. An example: lockstep-sync %s %s",
                      rule->name, word, word, directions[settings->direction].example);
    }
    if (rule->variable != NULL) {
        return setenv(rule->variable, value->text, 1) == 0 || refuse(given, 0, "out of memory");
    }
    if (strcmp(rule->name, "kafka-option") != 0) {
        return rule->place != REPEATED || map_take(given, value, settings);
    }
    if (strchr(value->text, '=') == NULL || settings->n_kafka_options == SYNC_KAFKA_OPTIONS_MAX) {
        return refuse(given, value->line, "--kafka-option wants NAME=VALUE, at most %u times", SYNC_KAFKA_OPTIONS_MAX);
    }
    settings->kafka_options[settings->n_kafka_options++] = value->text;
    return true;
}

/* The file's values are taken first, so that the command line's properties of librdkafka win. */
static bool values_take(const struct given *given, struct sync_settings *settings)
{
    for (unsigned i = 0; i < 2 * given->n; i++) {
        const struct value *value = &given->values[i % given->n];
        if ((value->line != 0) == (i < given->n) && !value_take(given, value, settings)) {
            return false;
        }
    }
    if (value_of(given, "tls") == NULL && (value_of(given, "cacert") != NULL || value_of(given, "cert") != NULL)) {
        return setenv(CONNECTION_TLS_VARIABLE, "yes", 1) == 0 || refuse(given, 0, "out of memory");
    }
    return true;
}

/* Parses a number. Suffixes are refused, since 10m would be read as millions, not as minutes. */
static bool number_take(const struct given *given, const char *name, unsigned min, unsigned max, uint32_t *number)
{
    const struct value *value = value_of(given, name);

    if (value == NULL) {
        return true;
    }
    const unsigned long long wide = strtoull(value->text, NULL, 10);
    *number = (uint32_t)wide;
    return (value->text[strspn(value->text, DIGITS)] == '\0' && wide >= min && wide <= max) ||
           refuse(given, value->line, "--%s wants %s as a whole number from %u to %u", name, value->rule->value, min,
                  max);
}

static bool print_from_take(const struct given *given, struct sync_settings *settings)
{
    const char *text = text_of(given, "print-from");

    if (text == NULL) {
        return true;
    }
    settings->print_from = strtoull(text, NULL, 10);
    if (text[strspn(text, DIGITS)] != '\0' || settings->print_from == 0 || settings->print_from > INT64_MAX) {
        return refuse(given, 0, "--print-from wants the number of an entry, such as 1");
    }
    return (settings->ledger != NULL && !settings->checks && !settings->resets) ||
           refuse(given, 0, "--print-from needs --ledger, and excludes --check and --reset");
}

/* A URL is refused: it would pass as an IPv6 address, and its password would be logged. */
static bool seeds_take(const struct given *given, struct seeds *seeds)
{
    const struct value *value = value_of(given, "addr");
    const char *list = value != NULL ? value->text : getenv("LOCKSTEP_ADDR");
    char *copy = allocated(strdup(list != NULL && list[0] != '\0' ? list : "7379,7380,7381")), *rest = NULL;
    bool is_valid = strpbrk(copy, "@/") == NULL;

    for (char *one = strtok_r(copy, ", \t", &rest); one != NULL && is_valid; one = strtok_r(NULL, ", \t", &rest)) {
        is_valid = seeds->n < SEEDS_MAX && option_address_parse(one, &seeds->at[seeds->n++]);
    }
    free(copy);
    return (is_valid && seeds->n > 0) ||
           refuse(given, value != NULL ? value->line : 0,
                  "%s wants HOST:PORT[,...] of at most %u nodes; for a password, see --help",
                  value != NULL ? "--addr" : "LOCKSTEP_ADDR", SEEDS_MAX);
}

static bool metrics_take(const struct given *given, struct address *address)
{
    const struct value *value = value_of(given, "metrics");

    return value == NULL ||
           ((strchr(value->text, ':') != NULL || value->text[strspn(value->text, DIGITS)] == '\0') &&
            option_address_parse(value->text, address)) ||
           refuse(given, value->line, "--metrics needs a port, as in 127.0.0.1:9379");
}

static bool names_take(const struct given *given, struct sync_settings *settings)
{
    static char state[sizeof "lockstep-sync:{}:" + NAME_BYTES_MAX];
    const struct value *value = value_of(given, "name");
    const char *name = value != NULL ? value->text : directions[settings->direction].name;

    if (value != NULL &&
        (strlen(name) > NAME_BYTES_MAX || name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_")] != '\0')) {
        return refuse(given, value->line, "--name wants at most %u of a-z, 0-9 and _", NAME_BYTES_MAX);
    }
    (void)snprintf(state, sizeof state, "lockstep-sync:{%s}:", name); /* with shards, its keys need one slot */
    settings->name = name;
    settings->state = value_of(given, "state") != NULL ? text_of(given, "state") : state;
    return strlen(settings->state) <= SYNC_STATE_BYTES_MAX ||
           refuse(given, 0, "--state wants at most %u bytes", SYNC_STATE_BYTES_MAX);
}

static bool form_take(const struct given *given, struct sync_settings *settings)
{
    const struct value *value = value_of(given, "as");

    for (unsigned i = 0; i < sizeof forms / sizeof forms[0] && value != NULL; i++) {
        if (strcasecmp(value->text, forms[i]) == 0) {
            settings->form = (enum sync_form)i;
            return true;
        }
    }
    return value == NULL || refuse(given, value->line, "--as wants invalidate, hash or json");
}

static bool settings_check(const struct given *given, const struct sync_settings *settings)
{
    const bool has_postgres = (1u << settings->direction & POSTGRES) != 0;
    const char *word = directions[settings->direction].word, *missing = NULL;

    if ((has_postgres ? settings->postgres : settings->kafka) == NULL) {
        missing = has_postgres ? "--postgres" : "--kafka";
    } else if (settings->n_maps == 0) {
        missing = has_postgres ? "--table" : "--topic";
    } else if (settings->direction == TO_POSTGRES && settings->prefix == NULL && settings->ledger == NULL) {
        missing = "--prefix or --ledger";
    }
    if (missing != NULL) {
        return refuse(given, 0, "%s needs %s, as in: lockstep-sync %s %s", word, missing, word,
                      directions[settings->direction].example);
    }
    if (settings->postgres != NULL && !conninfo_is_valid(settings->postgres)) {
        return refuse(given, 0,
                      "--postgres is malformed; write 'host=db1 dbname=shop' or postgresql://db1/shop, "
                      "and put a password with special characters in postgres-password (--help)");
    }
    if (settings->region != NULL && settings->prefix == NULL) {
        return refuse(given, 0, "--region is only for a merge prefix: give --prefix, too");
    }
    if (settings->prefix != NULL && settings->ledger != NULL) {
        return refuse(given, 0, "give --prefix or --ledger; for both, run two connectors with different --name");
    }
    if (settings->ttl_s != 0 && settings->form == FORM_INVALIDATE) {
        return refuse(given, 0, "--ttl applies to written keys; add --as hash or --as json");
    }
    return !(settings->checks && settings->resets) || refuse(given, 0, "--check changes nothing; remove --reset");
}

int settings_read(struct sync_settings *settings, int argc, char **argv)
{
    struct given given = {0};
    enum sync_direction direction = FROM_POSTGRES;

    if (!line_read(&given, argc, argv)) {
        return EXIT_USAGE;
    }
    if (flag_of(&given, "help")) {
        help_print(direction_find(text_of(&given, "direction"), &direction) ? 1u << direction : ALL);
        return EXIT_OK;
    }
    if (flag_of(&given, "version")) {
        puts("lockstep-sync " LOCKSTEP_VERSION);
        return EXIT_OK;
    }
    given.path = text_of(&given, "config");
    if (given.path != NULL && !file_read(&given)) {
        return EXIT_USAGE;
    }
    if (!direction_find(text_of(&given, "direction"), &direction)) {
        (void)refuse(&given, 0, "give a direction: from-postgres, from-kafka, to-kafka or to-postgres (--help)");
        return EXIT_USAGE;
    }
    *settings = (struct sync_settings){.direction = direction,
                                       .postgres = text_of(&given, "postgres"),
                                       .kafka = text_of(&given, "kafka"),
                                       .prefix = text_of(&given, "prefix"),
                                       .region = text_of(&given, "region"),
                                       .ledger = text_of(&given, "ledger"),
                                       .skip = text_of(&given, "skip"),
                                       .lease_ms = 5000,
                                       .timeout_ms = 10000,
                                       .max_lag_ms = 30000,
                                       .is_once = flag_of(&given, "once"),
                                       .resets = flag_of(&given, "reset"),
                                       .checks = flag_of(&given, "check")};
    const bool is_valid = values_take(&given, settings) && seeds_take(&given, &settings->seeds) &&
                          metrics_take(&given, &settings->metrics) && names_take(&given, settings) &&
                          form_take(&given, settings) && number_take(&given, "ttl", 0, INT32_MAX, &settings->ttl_s) &&
                          number_take(&given, "lease-ms", 100, 3600000, &settings->lease_ms) &&
                          number_take(&given, "timeout-ms", 100, 3600000, &settings->timeout_ms) &&
                          number_take(&given, "max-lag-ms", 100, INT32_MAX, &settings->max_lag_ms) &&
                          print_from_take(&given, settings) && settings_check(&given, settings);
    return is_valid ? OPTIONS_OK : EXIT_USAGE;
}
