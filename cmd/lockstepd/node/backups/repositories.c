#include "cmd/lockstepd/node/backups/repositories.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

#define HEAD "lockstep-repositories "
#define END "end\n"

/* True if `a` is newer than `b`. The order is total: two nodes may assign the same version, so other fields break ties.
 * An entry that has lost its rehearsal time sorts earlier. */
static bool is_later(const struct known_repository *a, const struct known_repository *b)
{
    const uint64_t x[] = {a->version,    a->is_forgotten, a->point_ms,
                          a->age_ms_max, a->rehearsal_ms, a->rehearsal_deadline_ms};
    const uint64_t y[] = {b->version,    b->is_forgotten, b->point_ms,
                          b->age_ms_max, b->rehearsal_ms, b->rehearsal_deadline_ms};

    for (size_t i = 0; i < sizeof x / sizeof x[0]; i++) {
        if (x[i] != y[i]) {
            return x[i] > y[i];
        }
    }
    return strcmp(a->place, b->place) > 0;
}

static unsigned index_of(const struct repositories *list, const char *place)
{
    unsigned i = 0;

    while (i < list->n && strcmp(list->at[i].place, place) != 0) {
        i++;
    }
    return i;
}

/* Replace the entry with the same location, or the last one of a full list. Returns false if that entry is newer. */
static bool insert(struct repositories *list, const struct known_repository *entry)
{
    unsigned i = index_of(list, entry->place);

    i -= i == REPOSITORIES_MAX;
    if (i < list->n && !is_later(entry, &list->at[i])) {
        return false;
    }
    list->n += i == list->n;
    for (; i > 0 && is_later(entry, &list->at[i - 1]); i--) {
        list->at[i] = list->at[i - 1];
    }
    list->at[i] = *entry;
    return true;
}

void repositories_set(struct repositories *list, const struct known_repository *change, uint64_t now_ms)
{
    struct known_repository entry = *change;

    entry.version = list->n > 0 && list->at[0].version >= now_ms ? list->at[0].version + 1 : now_ms;
    (void)insert(list, &entry);
}

bool repositories_merge(struct repositories *list, const struct repositories *other)
{
    bool has_changed = false;

    for (unsigned i = 0; i < other->n && other->history == list->history; i++) {
        has_changed = insert(list, &other->at[i]) || has_changed;
    }
    return has_changed;
}

const struct known_repository *repositories_find(const struct repositories *list, const char *place)
{
    const unsigned i = index_of(list, place);

    return i < list->n && !list->at[i].is_forgotten ? &list->at[i] : NULL;
}

const struct known_repository *repositories_newest(const struct repositories *list)
{
    const struct known_repository *newest = NULL;

    for (const struct known_repository *r = list->at; r < list->at + list->n; r++) {
        if (!r->is_forgotten && (newest == NULL || r->point_ms > newest->point_ms)) {
            newest = r;
        }
    }
    return newest;
}

uint64_t repositories_age_ms_max(const struct repositories *list)
{
    uint64_t lowest = 0;

    for (const struct known_repository *r = list->at; r < list->at + list->n; r++) {
        if (!r->is_forgotten && r->age_ms_max != 0 && (lowest == 0 || r->age_ms_max < lowest)) {
            lowest = r->age_ms_max;
        }
    }
    return lowest;
}

uint64_t repositories_rehearsal_ms(const struct repositories *list)
{
    uint64_t newest = 0;

    for (const struct known_repository *r = list->at; r < list->at + list->n; r++) {
        newest = r->rehearsal_ms > newest ? r->rehearsal_ms : newest;
    }
    return newest;
}

uint64_t repositories_rehearsal_deadline_ms(const struct repositories *list)
{
    uint64_t earliest = 0;

    for (const struct known_repository *r = list->at; r < list->at + list->n; r++) {
        if (r->rehearsal_deadline_ms != 0 && (earliest == 0 || r->rehearsal_deadline_ms < earliest)) {
            earliest = r->rehearsal_deadline_ms;
        }
    }
    return earliest;
}

unsigned repositories_version(const struct repositories *list)
{
    return repositories_rehearsal_ms(list) != 0 || repositories_rehearsal_deadline_ms(list) != 0 ? 2 : 1;
}

size_t repositories_format(const struct repositories *list, unsigned version, char text[REPOSITORIES_TEXT_BYTES])
{
    size_t len = (size_t)snprintf(text, REPOSITORIES_TEXT_BYTES, HEAD "%u\n%" PRIu64 "\n", version, list->history);

    for (const struct known_repository *r = list->at; r < list->at + list->n; r++) {
        len += (size_t)snprintf(text + len, REPOSITORIES_TEXT_BYTES - len, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %d ",
                                r->version, r->point_ms, r->age_ms_max, r->is_forgotten);
        if (version > 1) {
            len += (size_t)snprintf(text + len, REPOSITORIES_TEXT_BYTES - len, "%" PRIu64 " %" PRIu64 " ",
                                    r->rehearsal_ms, r->rehearsal_deadline_ms);
        }
        hex_format(text + len, (const uint8_t *)r->place, strlen(r->place));
        len += 2 * strlen(r->place);
        text[len++] = '\n';
    }
    memcpy(text + len, END, sizeof END);
    return len + strlen(END);
}

static bool take_number(const char **at, char separator, uint64_t max, uint64_t *number)
{
    const size_t len = strspn(*at, "0123456789");

    if (len == 0 || (*at)[len] != separator) {
        return false;
    }
    *number = strtoull(*at, NULL, 10);
    *at += len + 1;
    return *number <= max;
}

static bool parse_location(const char **at, char place[REPOSITORIES_LOCATION_BYTES])
{
    const char *text = *at;
    const size_t len = strspn(text, "0123456789abcdef") / 2;

    if (len == 0 || len >= REPOSITORIES_LOCATION_BYTES || text[2 * len] != '\n') {
        return false;
    }
    for (size_t i = 0; i < len; i++) {
        place[i] = (char)(hex_digit(text[2 * i]) * 16 + hex_digit(text[2 * i + 1]));
    }
    place[len] = '\0';
    *at += 2 * len + 1;
    return strlen(place) == len;
}

bool repositories_parse(struct repositories *list, const char *text)
{
    bool ok = text_starts_with(text, HEAD);
    uint64_t version = 0;

    list->n = 0;
    text += ok ? strlen(HEAD) : 0;
    ok = ok && take_number(&text, '\n', 2, &version) && version > 0 &&
         take_number(&text, '\n', UINT64_MAX, &list->history);
    while (ok && strcmp(text, END) != 0) {
        struct known_repository r = {0};
        uint64_t is_forgotten;
        ok = take_number(&text, ' ', INT64_MAX, &r.version) && take_number(&text, ' ', INT64_MAX, &r.point_ms) &&
             take_number(&text, ' ', INT64_MAX, &r.age_ms_max) && take_number(&text, ' ', 1, &is_forgotten) &&
             (version == 1 || (take_number(&text, ' ', INT64_MAX, &r.rehearsal_ms) &&
                               take_number(&text, ' ', INT64_MAX, &r.rehearsal_deadline_ms))) &&
             parse_location(&text, r.place);
        if (ok) {
            r.is_forgotten = is_forgotten != 0;
            (void)insert(list, &r);
        }
    }
    if (!ok) {
        list->n = 0;
        list->history = 0;
    }
    return ok;
}
