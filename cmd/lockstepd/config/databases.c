/* The values of `evict-databases` and `database-limits` (store/database_rules.h). */
#include <stdio.h>
#include <string.h>

#include "base/text_list.h"
#include "cmd/lockstepd/config/internal.h"

#define LIMIT_BYTES_MAX (UINT64_C(1) << 50) /* as for maxmemory */
#define LIMITS_SYNTAX "write a list of DATABASE=SIZE, such as 1=4gb,2=512mb"

static bool refuse(const char *name, const char *value, const char *why, char *error)
{
    (void)snprintf(error, CONFIG_ERROR_MAX, "bad value '%.100s' for %s: %s", value, name, why);
    return false;
}

bool config_set_evict_databases(struct config *config, const char *value, char *error)
{
    unsigned evictable = 0, n = 0;
    bool is_good = !text_list_has_gap(value), has_all = false;

    for (struct text_item item = text_list_first(value); item.len > 0 && is_good; item = text_list_next(item), n++) {
        unsigned named = 0;
        is_good = store_parse_databases((struct iovec){(void *)(uintptr_t)item.at, item.len}, &named);
        has_all = has_all || named == STORE_ALL_DATABASES;
        evictable |= named;
    }
    if (!is_good || n == 0 || (has_all && n > 1)) {
        return refuse(STORE_EVICT_DATABASES, value, "write all, or numbers from 0 to 15, such as 0,3", error);
    }
    config->database_rules.protected_databases = STORE_ALL_DATABASES & ~evictable;
    return true;
}

/* Reads one DATABASE=SIZE into `limits`. Returns what is wrong with it, or NULL. */
static const char *read_limit(struct text_item item, uint64_t limits[STORE_DATABASES])
{
    const char *at = item.at;
    uint64_t database, bytes;
    char size[32];

    if (!config_parse_digits(&at, &database) || *at++ != '=') {
        return LIMITS_SYNTAX;
    }
    if (database >= STORE_DATABASES) {
        return "databases have the numbers 0 to 15";
    }
    if (limits[database] != 0) {
        return "a database is named twice";
    }
    const size_t len = item.len - (size_t)(at - item.at);
    (void)snprintf(size, sizeof size, "%.*s", (int)len, at);
    if (len >= sizeof size || !config_parse_size(size, &bytes) || bytes == 0 || bytes > LIMIT_BYTES_MAX) {
        return "a limit is a size such as 512mb, from 1 to 1048576gb; for no limit, leave the database out";
    }
    limits[database] = bytes;
    return NULL;
}

bool config_set_database_limits(struct config *config, const char *value, char *error)
{
    uint64_t limits[STORE_DATABASES] = {0};
    const char *why = text_list_has_gap(value) ? LIMITS_SYNTAX : NULL;

    for (struct text_item item = text_list_first(value); item.len > 0 && why == NULL; item = text_list_next(item)) {
        why = read_limit(item, limits);
    }
    if (why != NULL) {
        return refuse("database-limits", value, why, error);
    }
    memcpy(config->database_rules.limit_bytes, limits, sizeof limits);
    return true;
}

int config_get_evict_databases(const struct config *config, char *text, size_t capacity)
{
    const unsigned protected_databases = config->database_rules.protected_databases;
    char list[CONFIG_DATABASES_TEXT_BYTES] = ",all";
    int len = 0;

    for (unsigned i = 0; i < STORE_DATABASES && protected_databases != 0; i++) {
        len += (protected_databases >> i & 1) == 0 ? snprintf(list + len, sizeof list - (size_t)len, ",%u", i) : 0;
    }
    return snprintf(text, capacity, "%s", list + 1);
}

int config_get_database_limits(const struct config *config, char *text, size_t capacity)
{
    char list[CONFIG_DATABASES_TEXT_BYTES] = ",", size[24];
    int len = 0;

    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        if (config->database_rules.limit_bytes[i] != 0) {
            config_show_size(config->database_rules.limit_bytes[i], size, sizeof size);
            len += snprintf(list + len, sizeof list - (size_t)len, ",%u=%s", i, size);
        }
    }
    return snprintf(text, capacity, "%s", list + 1);
}
