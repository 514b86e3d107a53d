#include "cmd/lockstepd/config/user_limits.h"

#include <ctype.h>
#include <string.h>

#include "cmd/lockstepd/config/internal.h"

#define LIMIT_MAX 1000000000u

struct entry {
    const char *user;
    size_t user_len;
    struct user_limits limits;
};

/* Moves `*at` past the prefix, if it is there. */
static bool skip(const char **at, const char *prefix)
{
    const bool found = strncmp(*at, prefix, strlen(prefix)) == 0;

    *at += found ? strlen(prefix) : 0;
    return found;
}

/* Reads the entry at `*text`, and moves to the next. NULL, or what is wrong with it. */
static const char *read_entry(const char **text, struct entry *entry)
{
    const char *end = *text + strcspn(*text, " "), *at = memrchr(*text, ':', (size_t)(end - *text));

    if (at == NULL || at == *text) {
        return "each entry must begin with a user and a colon, as in batch:connections=100,requests=5000";
    }
    *entry = (struct entry){.user = *text, .user_len = (size_t)(at - *text)};
    *text = end + strspn(end, " ");
    while (at++ != end) { /* skips the colon or a comma */
        uint64_t number;
        uint32_t *limit = skip(&at, "connections=") ? &entry->limits.connections
                          : skip(&at, "requests=")  ? &entry->limits.requests
                                                    : NULL;
        if (limit == NULL || *limit != 0) {
            return "a user's limits are connections=N and requests=N, each at most once, with a comma between them";
        }
        if (!config_parse_digits(&at, &number) || number == 0 || number > LIMIT_MAX || (at != end && *at != ',')) {
            return "a limit must be a number from 1 to 1000000000: leave it out for no limit";
        }
        *limit = (uint32_t)number;
    }
    return NULL;
}

/* The first entry of a user. Its `user` is NULL if there is none. */
static struct entry find(const char *text, const char *user, size_t user_len)
{
    struct entry entry;

    for (text += strspn(text, " "); *text != '\0' && read_entry(&text, &entry) == NULL;) {
        if (entry.user_len == user_len && memcmp(entry.user, user, user_len) == 0) {
            return entry;
        }
    }
    return (struct entry){0};
}

/* NULL, or what is wrong with the value. */
static const char *check(const char *text)
{
    const char *error = strlen(text) < CONFIG_USER_LIMITS_BYTES ? NULL : "it may have at most 2047 bytes";
    struct entry entry;

    for (const char *at = text; *at != '\0' && error == NULL; at++) {
        error = iscntrl((unsigned char)*at) ? "control characters are not allowed" : NULL;
    }
    for (const char *at = text + strspn(text, " "); *at != '\0' && error == NULL;) {
        error = read_entry(&at, &entry);
        if (error == NULL && find(text, entry.user, entry.user_len).user != entry.user) {
            error = "a user has two entries: give its limits in one, as in batch:connections=100,requests=5000";
        }
    }
    return error;
}

bool config_set_user_limits(struct config *config, const char *value, char *error)
{
    const char *why = check(value);

    if (why != NULL) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "bad value '%.100s' for per-user-limits: %s", value, why);
        return false;
    }
    memcpy(config->user_limits, value, strlen(value) + 1);
    return true;
}

struct user_limits user_limits_find(const char *text, const char *user)
{
    return find(text, user, strlen(user)).limits;
}
