/* Parsing, storing and showing the value of one option. */
#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstepd/config/internal.h"
#include "cmd/lockstepd/config/password.h"
#include "store/eviction.h"
#include "cmd/files/saved_text.h"

#define KIB UINT64_C(1024)
#define MIB (KIB * KIB)
#define GIB (KIB * MIB)

static void *config_field(const struct config *config, const struct config_option *option)
{
    return (char *)(uintptr_t)config + option->offset;
}

char **config_text(struct config *config, const struct config_option *option)
{
    assert(option->type == CONFIG_TEXT);
    return config_field(config, option);
}

bool config_parse_digits(const char **text, uint64_t *number)
{
    uint64_t n = 0;
    const char *c = *text;
    if (*c < '0' || *c > '9') {
        return false;
    }
    for (; *c >= '0' && *c <= '9'; c++) {
        uint64_t digit = (uint64_t)(*c - '0');
        if (n > (UINT64_MAX - digit) / 10) {
            return false;
        }
        n = n * 10 + digit;
    }
    *text = c;
    *number = n;
    return true;
}

bool config_parse_size(const char *text, uint64_t *size)
{
    static const struct {
        const char *unit;
        uint64_t factor;
    } units[] = {{"", 1},        {"b", 1},    {"k", 1000}, {"kb", KIB},
                 {"m", 1000000}, {"mb", MIB}, {"gb", GIB}, {"g", UINT64_C(1000) * 1000 * 1000},
                 {"ki", KIB},    {"mi", MIB}, {"gi", GIB}, {"kib", KIB},
                 {"mib", MIB},   {"gib", GIB}};
    uint64_t number;
    if (!config_parse_digits(&text, &number)) {
        return false;
    }
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (strcasecmp(text, units[i].unit) == 0) {
            if (number > UINT64_MAX / units[i].factor) {
                return false;
            }
            *size = number * units[i].factor;
            return true;
        }
    }
    return false;
}

static bool config_set_number(struct config *config, const struct config_option *option, const char *value, char *error)
{
    bool is_size = option->type == CONFIG_SIZE32 || option->type == CONFIG_SIZE64;
    uint64_t number = 0;
    const char *rest = value;
    bool ok = is_size ? config_parse_size(value, &number) : config_parse_digits(&rest, &number) && *rest == '\0';
    if (!ok || number < option->min || number > option->max) {
        (void)snprintf(error, CONFIG_ERROR_MAX,
                       "bad value '%.100s' for %s: allowed is a %s from %" PRIu64 " to %" PRIu64, value, option->name,
                       is_size ? "size (such as 64mb)" : "number", option->min, option->max);
        return false;
    }
    if (option->type == CONFIG_NUMBER32 || option->type == CONFIG_SIZE32) {
        *(uint32_t *)config_field(config, option) = (uint32_t)number;
    } else {
        *(uint64_t *)config_field(config, option) = number;
    }
    return true;
}

static bool config_set_signed(struct config *config, const struct config_option *option, const char *value, char *error)
{
    const bool negative = *value == '-';
    const char *rest = value + (negative ? 1 : 0);
    uint64_t number;
    if (!config_parse_digits(&rest, &number) || *rest != '\0' || number > (uint64_t)INT32_MAX + (negative ? 1 : 0)) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "bad value '%.100s' for %s: allowed is a number from %d to %d", value,
                       option->name, INT32_MIN, INT32_MAX);
        return false;
    }
    *(int64_t *)config_field(config, option) = negative ? -(int64_t)number : (int64_t)number;
    return true;
}

static bool config_set_text(struct config *config, const struct config_option *option, const char *value, char *error)
{
    size_t len = strlen(value);
    if (len < option->min || len > option->max) {
        (void)snprintf(error, CONFIG_ERROR_MAX,
                       "bad value for %s: allowed is a text of %" PRIu64 " to %" PRIu64 " bytes", option->name,
                       option->min, option->max);
        return false;
    }
    for (const char *c = value; *c != '\0'; c++) {
        if (iscntrl((unsigned char)*c)) {
            (void)snprintf(error, CONFIG_ERROR_MAX, "bad value for %s: control characters are not allowed",
                           option->name);
            return false;
        }
    }
    char *copy = NULL;
    if (len > 0 && (copy = strdup(value)) == NULL) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "out of memory");
        return false;
    }
    char **field = config_field(config, option);
    free(*field);
    *field = copy;
    return true;
}

const char *config_choices(enum config_type type)
{
    switch (type) {
    case CONFIG_LEVEL:
        return "error, warning, info, debug";
    case CONFIG_GRANTS:
        return "all, leader";
    case CONFIG_POLICY:
        return STORE_POLICY_NAMES;
    case CONFIG_AUTH:
        return "no, optional, yes"; /* in the order of enum tls_auth */
    case CONFIG_ORDER:
        return "connection, slot, batch";
    case CONFIG_BALANCE:
        return "manual, auto, elastic";
    default:
        return "";
    }
}

static bool config_set_choice(struct config *config, const struct config_option *option, const char *value, char *error)
{
    if (option->type == CONFIG_LEVEL && (strcasecmp(value, "notice") == 0 || strcasecmp(value, "verbose") == 0)) {
        value = "info"; /* Redis's levels between warning and debug */
    } else if (option->type == CONFIG_LEVEL && strcasecmp(value, "nothing") == 0) {
        value = "error"; /* a node that stops must say why */
    }
    const size_t len = strlen(value);
    int number = 0;
    for (const char *word = config_choices(option->type); word != NULL; word = strchr(word, ',')) {
        word += strspn(word, ", ");
        if (strcspn(word, ",") == len && strncasecmp(word, value, len) == 0) {
            *(int *)config_field(config, option) = number;
            return true;
        }
        number++;
    }
    (void)snprintf(error, CONFIG_ERROR_MAX, "bad value '%.100s' for %s: allowed are %s", value, option->name,
                   config_choices(option->type));
    return false;
}

static int config_get_choice(const struct config *config, const struct config_option *option, char *text,
                             size_t capacity)
{
    const char *word = config_choices(option->type);
    for (int number = *(const int *)config_field(config, option); number > 0; number--) {
        word = strchr(word, ' ') + 1;
    }
    return snprintf(text, capacity, "%.*s", (int)strcspn(word, ","), word);
}

static bool config_set_events(struct config *config, const struct config_option *option, const char *value, char *error)
{
    uint32_t events = 0;
    for (const char *at = value; *at != '\0'; at++) {
        const char *letter = strchr(CONFIG_EVENT_LETTERS, *at);
        if (letter == NULL && *at != 'A') {
            (void)snprintf(error, CONFIG_ERROR_MAX,
                           "bad value '%.100s' for %s: allowed are letters of A" CONFIG_EVENT_LETTERS, value,
                           option->name);
            return false;
        }
        events |= letter != NULL ? 1u << (letter - CONFIG_EVENT_LETTERS) : (1u << CONFIG_EVENT_ALL) - 1;
    }
    *(uint32_t *)config_field(config, option) = events;
    return true;
}

/* Write the enabled keyspace events as letters, in the order that Redis uses. */
static int config_get_events(const struct config *config, const struct config_option *option, char *text,
                             size_t capacity)
{
    static const char order[] = "g$lshzxetdnKEm";
    const uint32_t events = *(const uint32_t *)config_field(config, option), all = (1u << CONFIG_EVENT_ALL) - 1;
    char letters[sizeof order + 1] = "";
    size_t n = 0;
    if ((events & all) == all) {
        letters[n++] = 'A';
    }
    for (const char *at = order; *at != '\0'; at++) {
        const uint32_t bit = 1u << (strchr(CONFIG_EVENT_LETTERS, *at) - CONFIG_EVENT_LETTERS);
        if ((events & bit) != 0 && ((bit & all) == 0 || (events & all) != all)) {
            letters[n++] = *at;
        }
    }
    letters[n] = '\0';
    return snprintf(text, capacity, "%s", letters);
}

static bool config_set_bool(struct config *config, const struct config_option *option, const char *value, char *error)
{
    bool yes = strcasecmp(value, "yes") == 0;
    if (!yes && strcasecmp(value, "no") != 0) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "bad value '%.100s' for %s: allowed are yes and no", value,
                       option->name);
        return false;
    }
    *(bool *)config_field(config, option) = yes;
    return true;
}

static bool config_add_member(struct config *config, const char *value, char *error)
{
    if (config->n_members == REPLICA_SERVERS_MAX) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "more than %u members", REPLICA_SERVERS_MAX);
        return false;
    }
    if (!config_parse_member(value, &config->members[config->n_members], error)) {
        return false;
    }
    config->n_members++;
    return true;
}

bool config_set(struct config *config, const struct config_option *option, const char *value, char *error)
{
    bool ok = false;
    switch (option->type) {
    case CONFIG_NUMBER32:
    case CONFIG_NUMBER64:
    case CONFIG_SIZE32:
    case CONFIG_SIZE64:
        ok = config_set_number(config, option, value, error);
        break;
    case CONFIG_SIGNED:
        ok = config_set_signed(config, option, value, error);
        break;
    case CONFIG_BOOL:
        ok = config_set_bool(config, option, value, error);
        break;
    case CONFIG_TEXT:
        ok = config_set_text(config, option, value, error);
        break;
    case CONFIG_LEVEL:
    case CONFIG_GRANTS:
    case CONFIG_POLICY:
    case CONFIG_AUTH:
    case CONFIG_ORDER:
    case CONFIG_BALANCE:
        ok = config_set_choice(config, option, value, error);
        break;
    case CONFIG_PASSWORD:
        ok = strlen(value) <= PASSWORD_BYTES_MAX;
        if (ok) {
            password_hash(value, config_field(config, option));
            config->flaws[config_option_number(option)] = saved_text_secret_flaw(value);
        } else {
            (void)snprintf(error, CONFIG_ERROR_MAX, "%s: a password has at most %u bytes", option->name,
                           PASSWORD_BYTES_MAX);
        }
        break;
    case CONFIG_EVENTS:
        ok = config_set_events(config, option, value, error);
        break;
    case CONFIG_DATABASES:
        ok = config_set_evict_databases(config, value, error);
        break;
    case CONFIG_DATABASE_LIMITS:
        ok = config_set_database_limits(config, value, error);
        break;
    case CONFIG_USER_LIMITS:
        ok = config_set_user_limits(config, value, error);
        break;
    case CONFIG_MEMBER:
        ok = config_add_member(config, value, error);
        break;
    }
    if (ok) {
        config->given[config_option_number(option)] = true;
    }
    return ok;
}

static size_t config_get_members(const struct config *config, char *text, size_t capacity)
{
    size_t len = 0;
    text[0] = '\0';
    for (unsigned i = 0; i < config->n_members; i++) {
        const struct config_member *m = &config->members[i];
        bool brackets = strchr(m->host, ':') != NULL;
        int n = snprintf(text + len, capacity - len, "%s%" PRIu64 " %s%s%s:%u:%u%s%s", i == 0 ? "" : ", ", m->id,
                         brackets ? "[" : "", m->host, brackets ? "]" : "", m->port, m->peer_port,
                         m->region[0] != '\0' ? " " : "", m->region);
        len += n > 0 ? (size_t)n : 0;
        if (len >= capacity) {
            return capacity - 1;
        }
    }
    return len;
}

size_t config_get(const struct config *config, const struct config_option *option, char *text, size_t capacity)
{
    assert(capacity > 0);
    const void *field = config_field(config, option);
    const char *value = NULL;
    int n = 0;
    switch (option->type) {
    case CONFIG_NUMBER32:
    case CONFIG_SIZE32:
        n = snprintf(text, capacity, "%" PRIu32, *(const uint32_t *)field);
        break;
    case CONFIG_NUMBER64:
    case CONFIG_SIZE64:
        n = snprintf(text, capacity, "%" PRIu64, *(const uint64_t *)field);
        break;
    case CONFIG_SIGNED:
        n = snprintf(text, capacity, "%" PRId64, *(const int64_t *)field);
        break;
    case CONFIG_BOOL:
        n = snprintf(text, capacity, "%s", *(const bool *)field ? "yes" : "no");
        break;
    case CONFIG_TEXT:
        value = *(char *const *)field;
        n = snprintf(text, capacity, "%s", value == NULL ? "" : value);
        break;
    case CONFIG_LEVEL:
    case CONFIG_GRANTS:
    case CONFIG_POLICY:
    case CONFIG_AUTH:
    case CONFIG_ORDER:
    case CONFIG_BALANCE:
        n = config_get_choice(config, option, text, capacity);
        break;
    case CONFIG_PASSWORD:
        n = snprintf(text, capacity, "%s", (const char *)field);
        break;
    case CONFIG_EVENTS:
        n = config_get_events(config, option, text, capacity);
        break;
    case CONFIG_DATABASES:
        n = config_get_evict_databases(config, text, capacity);
        break;
    case CONFIG_DATABASE_LIMITS:
        n = config_get_database_limits(config, text, capacity);
        break;
    case CONFIG_USER_LIMITS:
        n = snprintf(text, capacity, "%s", config->user_limits);
        break;
    case CONFIG_MEMBER:
        return config_get_members(config, text, capacity);
    }
    size_t len = n > 0 ? (size_t)n : 0;
    return len < capacity ? len : capacity - 1;
}

void config_show_size(uint64_t bytes, char *text, size_t capacity)
{
    static const char *const units[] = {"", "kb", "mb", "gb"};
    unsigned unit = 0;
    while (bytes > 0 && bytes % 1024 == 0 && unit < 3) {
        bytes /= 1024;
        unit++;
    }
    (void)snprintf(text, capacity, "%" PRIu64 "%s", bytes, units[unit]);
}

void config_show(const struct config *config, const struct config_option *option, char *text, size_t capacity)
{
    if (option->type == CONFIG_SIZE32) {
        config_show_size(*(const uint32_t *)config_field(config, option), text, capacity);
    } else if (option->type == CONFIG_SIZE64) {
        config_show_size(*(const uint64_t *)config_field(config, option), text, capacity);
    } else {
        (void)config_get(config, option, text, capacity);
    }
}

bool config_is_flag(const struct config *config, const struct config_option *option)
{
    return config->flagged[config_option_number(option)];
}

bool config_is_given(const struct config *config, const struct config_option *option)
{
    return config->given[config_option_number(option)];
}

bool config_init(struct config *config)
{
    char error[CONFIG_ERROR_MAX];
    *config = (struct config){0};
    const struct config_option *option;
    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        if (option->type != CONFIG_MEMBER && option->fallback[0] != '\0' &&
            !config_set(config, option, option->fallback, error)) {
            config_fini(config);
            return false;
        }
    }
    (void)snprintf(config->addresses, sizeof config->addresses, "%s", config->bind);
    (void)snprintf(config->host, sizeof config->host, "%s", config->bind);
    memset(config->given, 0, sizeof config->given);
    return true;
}

void config_fini(struct config *config)
{
    const struct config_option *option;
    free(config->file);
    free(config->more_errors);
    config->file = config->more_errors = NULL;
    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        if (option->type == CONFIG_TEXT) {
            char **field = config_field(config, option);
            free(*field);
            *field = NULL;
        }
    }
}
