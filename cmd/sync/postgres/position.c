#include "cmd/sync/postgres/position.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POSITION_BYTES (160u + SYNC_MAPS_MAX * (4 * 18 + TABLES_SNAPSHOT_BYTES))

static void format(const struct pg_position *position, char text[POSITION_BYTES])
{
    const struct shapes *shapes = &position->shapes;
    const char *end = text + POSITION_BYTES;

    text += snprintf(text, POSITION_BYTES, "%" PRIu64 ":%" PRIu32 ":%" PRIx64, position->system, position->timeline,
                     shapes->entries);
    for (const struct shape *s = shapes->at; s < shapes->at + shapes->n; s++) {
        text +=
            snprintf(text, (size_t)(end - text), ",%" PRIx64 ".%" PRIx64 ".%" PRIx64, s->meaning, s->entries, s->files);
        const struct copy *copy = &shapes->copies[s - shapes->at];
        if (copy->flushed_lsn != 0) {
            text += snprintf(text, (size_t)(end - text), "(%s)%" PRIx64, copy->snapshot, copy->flushed_lsn);
        }
    }
    (void)snprintf(text, (size_t)(end - text), ":%" PRIu32 ":" LSN_FORMAT ":" LSN_FORMAT ":%" PRIu64, shapes->newest,
                   LSN_PARTS(position->lsn), LSN_PARTS(position->split_lsn), position->split_done);
}

void pg_position_store(const struct pg_position *position, struct batch *batch)
{
    char text[POSITION_BYTES];

    format(position, text);
    batch_set_position(batch, text);
}

/* Parses a number, and steps over the separator after it. */
static uint64_t take_number(const char **at, int base)
{
    char *end = NULL;
    const uint64_t number = strtoull(*at, &end, base);

    *at = *end != '\0' ? end + 1 : end;
    return number;
}

static uint64_t take_lsn(const char **at)
{
    const uint64_t high = take_number(at, 16);

    return high << 32 | take_number(at, 16);
}

bool pg_position_parse(const char *text, struct pg_position *position)
{
    const char *at = text;
    char again[POSITION_BYTES];

    position->system = take_number(&at, 10);
    position->timeline = (uint32_t)take_number(&at, 10);
    position->shapes = (struct shapes){.entries = take_number(&at, 16)};
    while (at > text && at[-1] == ',' && position->shapes.n < SYNC_MAPS_MAX) {
        struct copy *copy = &position->shapes.copies[position->shapes.n];
        struct shape *shape = &position->shapes.at[position->shapes.n++];
        shape->meaning = take_number(&at, 16);
        shape->entries = take_number(&at, 16);
        shape->files = take_number(&at, 16);
        const size_t len = strspn(at, "0123456789:,");
        if (at[-1] == '(' && at[len] == ')' && len < sizeof copy->snapshot) {
            memcpy(copy->snapshot, at, len);
            at += len + 1;
            copy->flushed_lsn = take_number(&at, 16);
        }
    }
    position->shapes.newest = (uint32_t)take_number(&at, 10);
    position->lsn = take_lsn(&at);
    position->split_lsn = take_lsn(&at);
    position->split_done = take_number(&at, 10);
    format(position, again);
    return strcmp(text, again) == 0;
}

uint64_t lsn_parse(const char *text)
{
    return take_lsn(&text);
}
