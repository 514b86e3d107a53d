#include "cmd/lockstepd/config/user_limits.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "base/text_list.h"
#include "cmd/lockstepd/config/internal.h"

#define LIMIT_MAX 1000000000u
#define LIMITS_SYNTAX "a user's limits are connections=N and requests=N, each at most once"

static bool is_limit(const char *at)
{
    return text_starts_with(at, "connections=") || text_starts_with(at, "requests=");
}

static const char *last_colon(struct text_item item)
{
    return memrchr(item.at, ':', item.len);
}

/* Reads the LIMIT=N from `at` to `end`. Returns what is wrong with it, or NULL. */
static const char *read_limit(const char *at, const char *end, struct user_limits *limits)
{
    uint32_t *limit = *at == 'c' ? &limits->connections : &limits->requests;
    uint64_t number;

    if (!is_limit(at) || *limit != 0) {
        return LIMITS_SYNTAX;
    }
    at += strcspn(at, "=") + 1;
    if (!config_parse_digits(&at, &number) || number == 0 || number > LIMIT_MAX || at != end) {
        return "a limit must be a number from 1 to 1000000000: leave it out for no limit";
    }
    *limit = (uint32_t)number;
    return NULL;
}

/* Reads the entry that begins at `*item`, and moves to the next one. A user's name may contain commas, so it runs up to
 * the first item that ends with a limit. Returns what is wrong with the entry, or NULL. */
static const char *read_entry(struct text_item *item, struct user_limits_entry *entry)
{
    const char *user = item->at, *colon;

    while (((colon = last_colon(*item)) == NULL || !is_limit(colon + 1)) && text_list_continues(*item, ",")) {
        *item = text_list_next(*item);
    }
    if (colon == NULL || colon == user) {
        return "each entry must begin with a user and a colon, as in batch:connections=100,requests=5000";
    }
    *entry = (struct user_limits_entry){.user = user, .user_len = (size_t)(colon - user)};
    const char *why = read_limit(colon + 1, item->at + item->len, &entry->limits);
    for (*item = text_list_next(*item); why == NULL && is_limit(item->at) && last_colon(*item) == NULL;
         *item = text_list_next(*item)) {
        why = read_limit(item->at, item->at + item->len, &entry->limits);
    }
    return why;
}

bool user_limits_next(const char **text, struct user_limits_entry *entry)
{
    struct text_item item = text_list_first(*text);
    const bool found = item.len > 0 && read_entry(&item, entry) == NULL;

    *text = item.at;
    return found;
}

/* Returns the first entry for a user. The entry's `user` is NULL if there is none. */
static struct user_limits_entry find(const char *text, const char *user, size_t user_len)
{
    struct user_limits_entry entry;

    while (user_limits_next(&text, &entry)) {
        if (entry.user_len == user_len && memcmp(entry.user, user, user_len) == 0) {
            return entry;
        }
    }
    return (struct user_limits_entry){0};
}

/* Returns what is wrong with the value, or NULL. */
static const char *check(const char *text)
{
    const char *error = strlen(text) >= CONFIG_USER_LIMITS_BYTES ? "it may have at most 2047 bytes"
                        : text_list_has_gap(text)                ? LIMITS_SYNTAX ", and a comma stands between two"
                                                                 : NULL;
    struct user_limits_entry entry;

    for (const char *at = text; *at != '\0' && error == NULL; at++) {
        error = iscntrl((unsigned char)*at) ? "control characters are not allowed" : NULL;
    }
    for (struct text_item item = text_list_first(text); item.len > 0 && error == NULL;) {
        error = read_entry(&item, &entry);
        if (error == NULL && find(text, entry.user, entry.user_len).user != entry.user) {
            error = "a user has two entries: give its limits in one, as in batch:connections=100,requests=5000";
        }
    }
    return error;
}

/* Copies a valid value with a blank between entries and a comma between limits. The cluster stores this form, since
 * nodes of 0.6.0 read no other. It is never longer than the value. */
static void normalize(const char *value, char *to)
{
    struct user_limits_entry entry;

    for (const char *begin = to; user_limits_next(&value, &entry);) {
        const char *limits = entry.user + entry.user_len + 1;
        if (to != begin) {
            *to++ = ' ';
        }
        to = mempcpy(to, entry.user, entry.user_len);
        for (struct text_item item = text_list_first(limits); item.at < value; item = text_list_next(item)) {
            *to++ = item.at == limits ? ':' : ',';
            to = mempcpy(to, item.at, item.len);
        }
    }
    *to = '\0';
}

bool config_set_user_limits(struct config *config, const char *value, char *error)
{
    const char *why = check(value);

    if (why != NULL) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "bad value '%.100s' for per-user-limits: %s", value, why);
        return false;
    }
    normalize(value, config->user_limits);
    return true;
}

struct user_limits user_limits_find(const char *text, const char *user)
{
    return find(text, user, strlen(user)).limits;
}
