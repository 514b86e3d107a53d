#include "store/prefixes/conversion/marker.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

#include "store/arg.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/parking.h"

/* A marker's name ends in the hash of the prefix. Its value consists of the attempt in ATTEMPT_DIGITS digits, 1 if it
 * is complete or else 0, the receiver padded with spaces, and the prefix. */
#define NAME_BYTES (sizeof SETTINGS_MARKER + 16)
#define ATTEMPT_DIGITS 20u
#define HEAD_BYTES (ATTEMPT_DIGITS + 1 + STORE_PREFIX_GROUP_BYTES_MAX)

static struct iovec name_of(struct iovec prefix, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, SETTINGS_MARKER "%016" PRIx64, XXH3_64bits(prefix.iov_base, prefix.iov_len));
    return arg_of(name);
}

static bool marker_read(const struct store_setting *setting, struct store_marker *marker)
{
    const struct iovec value = setting->value;

    if (!arg_begins_with(setting->name, arg_of(SETTINGS_MARKER)) || value.iov_len <= HEAD_BYTES ||
        value.iov_len > HEAD_BYTES + STORE_PREFIX_BYTES_MAX) {
        return false;
    }
    char *const text = value.iov_base, *const receiver = text + ATTEMPT_DIGITS + 1;
    const char *const space = memchr(receiver, ' ', STORE_PREFIX_GROUP_BYTES_MAX);
    marker->is_complete = text[ATTEMPT_DIGITS] == '1';
    marker->receiver =
        (struct iovec){receiver, space != NULL ? (size_t)(space - receiver) : STORE_PREFIX_GROUP_BYTES_MAX};
    marker->prefix = (struct iovec){text + HEAD_BYTES, value.iov_len - HEAD_BYTES};
    return arg_digits((struct iovec){value.iov_base, ATTEMPT_DIGITS}, &marker->attempt);
}

bool store_marker_next(const struct store *store, unsigned *cursor, struct store_marker *marker)
{
    struct store_setting setting;

    while (store->settings.n_markers > 0 && settings_at(&store->settings, (*cursor)++, &setting)) {
        if (marker_read(&setting, marker)) {
            return true;
        }
    }
    return false;
}

bool marker_find(const struct store *store, struct iovec prefix, struct store_marker *marker)
{
    struct store_setting setting;
    char name[NAME_BYTES];

    return settings_find(&store->settings, name_of(prefix, name), &setting) && marker_read(&setting, marker);
}

uint64_t store_marker_attempt(const struct store *store, struct iovec prefix)
{
    struct store_marker marker;

    return marker_find(store, prefix, &marker) ? marker.attempt : 0;
}

unsigned store_count_unfrozen_prefixes(const struct store *store)
{
    struct store_prefix row;
    unsigned n = store->prefixes.n;

    for (unsigned i = 0; prefixes_have_frozen(&store->prefixes) && store_prefix_at(store, i, &row); i++) {
        n -= row.state == STORE_PREFIX_FROZEN;
    }
    return n;
}

bool marker_is_complete(const struct store *store, struct iovec name)
{
    struct store_marker marker;

    for (unsigned cursor = 0; store_marker_next(store, &cursor, &marker);) {
        if (marker.is_complete && prefix_begins(marker.prefix, name)) {
            return true;
        }
    }
    return false;
}

bool marker_forbids_flush(const struct store *store)
{
    struct store_marker marker;
    struct store_prefix row;

    for (unsigned cursor = 0; store_marker_next(store, &cursor, &marker);) {
        if (marker.receiver.iov_len > 0 && prefixes_of_key(&store->prefixes, marker.prefix, &row) &&
            row.state != STORE_PREFIX_OPEN) {
            return true;
        }
    }
    return false;
}

void marker_review(struct store *store)
{
    if (store->settings.n_markers > 0 && store->merge == NULL) {
        parking_clear(store);
    }
}

bool marker_overlaps(const struct store *store, struct iovec prefix)
{
    struct store_marker marker;

    for (unsigned cursor = 0; store_marker_next(store, &cursor, &marker);) {
        if (prefix_begins(marker.prefix, prefix) || prefix_begins(prefix, marker.prefix)) {
            return true;
        }
    }
    return false;
}

bool marker_is_away(const struct store *store, struct iovec name)
{
    struct store_prefix row;

    return prefixes_of_key(&store->prefixes, name, &row) && row.state == STORE_PREFIX_AWAY;
}

bool marker_put(struct store *store, const struct store_marker *marker)
{
    char name[NAME_BYTES], value[HEAD_BYTES + STORE_PREFIX_BYTES_MAX];
    struct store_setting setting = {.name = name_of(marker->prefix, name),
                                    .value = {value, HEAD_BYTES + marker->prefix.iov_len},
                                    .type = STORE_SETTING_TEXT};

    assert(marker->prefix.iov_len <= STORE_PREFIX_BYTES_MAX);
    if (store_marker_attempt(store, marker->prefix) == 0 &&
        store->settings.bytes + setting_bytes(&setting) > (size_t)STORE_SETTINGS_BYTES_MAX) {
        return false;
    }
    (void)snprintf(value, sizeof value, "%0*" PRIu64 "%d%-*.*s", (int)ATTEMPT_DIGITS, marker->attempt,
                   marker->is_complete, (int)STORE_PREFIX_GROUP_BYTES_MAX, (int)marker->receiver.iov_len,
                   (const char *)marker->receiver.iov_base);
    memcpy(value + HEAD_BYTES, marker->prefix.iov_base, marker->prefix.iov_len);
    setting.revision = mutation_table(store, STORE_EVENT_SETTINGS);
    settings_put(&store->settings, &setting);
    return true;
}

void marker_remove(struct store *store, struct iovec prefix)
{
    char name[NAME_BYTES];

    marker_review(store);
    (void)mutation_table(store, STORE_EVENT_SETTINGS);
    settings_remove(&store->settings, name_of(prefix, name));
}
