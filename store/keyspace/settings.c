#include "store/keyspace/settings.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "store/arg.h"
#include "store/entry/allocate.h"
#include "store/keyspace/digest/digest.h"

#define OVERHEAD_BYTES 32u

struct setting {
    uint64_t revision;
    enum store_setting_type type;
    uint32_t name_len, value_len;
    char bytes[]; /* the name, followed by the value */
};

/* --- One setting -------------------------------------------------------------------------------------------------- */

static struct iovec name_of(const struct setting *s)
{
    return (struct iovec){.iov_base = (void *)(uintptr_t)s->bytes, .iov_len = s->name_len};
}

static struct store_setting view(const struct setting *s)
{
    return (struct store_setting){
        .name = name_of(s),
        .value = {.iov_base = (void *)(uintptr_t)(s->bytes + s->name_len), .iov_len = s->value_len},
        .type = s->type,
        .revision = s->revision};
}

bool setting_is_valid(const struct store_setting *s)
{
    int64_t number;
    if (s->name.iov_len == 0 || s->name.iov_len > STORE_SETTING_NAME_MAX ||
        s->value.iov_len > STORE_SETTING_VALUE_MAX) {
        return false;
    }
    switch (s->type) {
    case STORE_SETTING_NUMBER:
        return arg_integer(s->value, &number) && number >= 0;
    case STORE_SETTING_TEXT:
        return true;
    }
    return false;
}

size_t setting_bytes(const struct store_setting *s)
{
    return s->name.iov_len + s->value.iov_len + OVERHEAD_BYTES;
}

static struct setting *setting_new(const struct store_setting *from)
{
    struct setting *s = must_malloc(sizeof *s + from->name.iov_len + from->value.iov_len);
    s->revision = from->revision;
    s->type = from->type;
    s->name_len = (uint32_t)from->name.iov_len;
    s->value_len = (uint32_t)from->value.iov_len;
    memcpy(s->bytes, from->name.iov_base, from->name.iov_len);
    if (from->value.iov_len > 0) {
        memcpy(s->bytes + from->name.iov_len, from->value.iov_base, from->value.iov_len);
    }
    return s;
}

/* --- The table ---------------------------------------------------------------------------------------------------- */

/* The index of the setting, or at which it would be inserted. */
static unsigned index_of(const struct settings *settings, struct iovec name, bool *found)
{
    unsigned low = 0, high = settings->n;
    *found = false;
    while (low < high) {
        const unsigned middle = low + (high - low) / 2;
        const int order = arg_compare(name_of(settings->at[middle]), name);
        if (order == 0) {
            *found = true;
            return middle;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    return low;
}

static void count(struct settings *settings, const struct store_setting *added)
{
    settings->bytes += setting_bytes(added);
    settings->digests += digest_setting(added);
    settings->n_markers += arg_begins_with(added->name, arg_of(SETTINGS_MARKER));
}

static void discount(struct settings *settings, const struct store_setting *removed)
{
    settings->bytes -= setting_bytes(removed);
    settings->digests -= digest_setting(removed);
    settings->n_markers -= arg_begins_with(removed->name, arg_of(SETTINGS_MARKER));
}

void settings_put(struct settings *settings, const struct store_setting *setting)
{
    bool found;
    assert(setting_is_valid(setting));
    struct setting *s = setting_new(setting);
    const unsigned place = index_of(settings, setting->name, &found);
    if (found) {
        const struct store_setting old = view(settings->at[place]);
        discount(settings, &old);
        free(settings->at[place]);
    } else {
        settings->at = must_reserve(settings->at, settings->n, &settings->capacity, sizeof(struct setting *));
        memmove(settings->at + place + 1, settings->at + place, (settings->n - place) * sizeof(struct setting *));
        settings->n++;
    }
    settings->at[place] = s;
    count(settings, setting);
}

void settings_remove(struct settings *settings, struct iovec name)
{
    bool found;
    const unsigned place = index_of(settings, name, &found);
    if (found) {
        const struct store_setting old = view(settings->at[place]);
        discount(settings, &old);
        free(settings->at[place]);
        settings->n--;
        memmove(settings->at + place, settings->at + place + 1, (settings->n - place) * sizeof(struct setting *));
    }
}

bool settings_find(const struct settings *settings, struct iovec name, struct store_setting *setting)
{
    bool found;
    const unsigned place = index_of(settings, name, &found);
    return found && settings_at(settings, place, setting);
}

bool settings_at(const struct settings *settings, unsigned i, struct store_setting *setting)
{
    if (i >= settings->n) {
        return false;
    }
    *setting = view(settings->at[i]);
    return true;
}

void settings_fini(struct settings *settings)
{
    for (unsigned i = 0; i < settings->n; i++) {
        free(settings->at[i]);
    }
    free(settings->at);
    *settings = (struct settings){0};
}

void settings_replace(struct settings *settings, struct settings *other)
{
    settings_fini(settings);
    *settings = *other;
    *other = (struct settings){0};
}
