/* What the files of this folder share: bounds, and small parsers. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_INTERNAL_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_INTERNAL_H

#include <stdio.h>

#include "cmd/lockstepd/config/config.h"

#define CONFIG_PORT_MAX 65535u
/* A node listens for other nodes this far above its port for clients, unless it is told otherwise. */
#define CONFIG_PEER_PORT_DISTANCE 10000u

#define CONFIG_VALUE_BYTES_MAX 4096u
#define CONFIG_NAME_BYTES 64u /* the size of an option's name, with the NUL */

/* A line of a configuration file, taken apart. */
struct config_line {
    char name[CONFIG_NAME_BYTES]; /* the option's name, in lower case */
    const struct config_option *option;
    char value[CONFIG_VALUE_BYTES_MAX]; /* the value, without quotes and escapes */
    const char *end;                    /* where the value ends in the line; a comment may follow */
};
/* Returns the end of the line at `at`, before LF, CR LF or CR, or else `end`. Sets `*next` to the next line's start. */
const char *config_line_end(const char *at, const char *end, const char **next);
/* Parses the line from `at` to `end`. Returns false if it has no valid option. Then `error` (CONFIG_ERROR_MAX bytes)
 * says why, or is "" for a line without an option. */
bool config_read_line(const char *at, const char *end, struct config_line *line, char *error);
/* Finds the option for a name in any letter case, which it lowercases into `name`. On failure, returns NULL and sets
 * `error`. */
const struct config_option *config_read_name(const char *at, size_t len, char name[CONFIG_NAME_BYTES], char *error);
/* Writes a value so that config_read_line reads the same one. */
void config_write_value(FILE *out, const char *value);

static inline bool config_is_include(const struct config_option *option)
{
    return option->offset == offsetof(struct config, include);
}

/* A callback for each line that can't be used. It gets the option's name and the error. */
struct config_tolerance {
    void (*skipped)(void *ctx, const char *name, const char *why);
    void *ctx;
};
/* Like config_read_file, but only an unreadable file is an error. Of an option given twice, the last line counts. */
bool config_read_tolerantly(struct config *config, const char *path, const struct config_tolerance *tolerance,
                            char *error);

struct config_errors {
    struct config *config; /* its more_errors gets all errors after the first */
    char *first;           /* gets the first error: CONFIG_ERROR_MAX bytes */
    unsigned n;
};
void config_errors_add(struct config_errors *errors, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Advice on an option of Redis that lockstepd does not have. */
struct config_advice {
    const char *reason;
    const char *instead; /* what to do; NULL: nothing */
    bool matters;        /* without the line, the node is less protected than the Redis was, or lacks commands */
    bool harmless;       /* no client or script can miss the option, whatever its value */
};
/* Returns the advice on an option of Redis, or NULL if Redis has no option of this name. */
const struct config_advice *config_advice_of_redis(const char *name);
/* Like config_advice_of_redis, but also returns NULL if the name is nearly that of an option of lockstepd. */
const struct config_advice *config_advice_unless_mistyped(const char *name);
/* True if the option peer-via is well-formed. */
bool config_via_is_good(const struct config *config);
/* Reads the digits at `*text` and moves past them. Fails if there are none, or the number is above 2^64 - 1. */
bool config_parse_digits(const char **text, uint64_t *number);

/* config_set and config_get for CONFIG_DATABASES and CONFIG_DATABASE_LIMITS. The getters return as snprintf does. */
bool config_set_evict_databases(struct config *config, const char *value, char *error);
bool config_set_database_limits(struct config *config, const char *value, char *error);
int config_get_evict_databases(const struct config *config, char *text, size_t capacity);
int config_get_database_limits(const struct config *config, char *text, size_t capacity);
/* config_set for CONFIG_USER_LIMITS. */
bool config_set_user_limits(struct config *config, const char *value, char *error);

#endif
