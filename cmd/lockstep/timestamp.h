/* Parses the dates and times of the command line. */
#ifndef LOCKSTEP_LOCKSTEP_TIMESTAMP_H
#define LOCKSTEP_LOCKSTEP_TIMESTAMP_H

#include <stdbool.h>
#include <stdint.h>

struct timestamp {
    uint64_t first_ms, last_ms; /* the bounds of the named year, month, day and so on, since 1970 */
    bool has_time, has_offset;  /* without an offset it was read as UTC */
};

/* Parses RFC 3339 or a leading part of it, with the offsets of ISO 8601. A fraction is cut to milliseconds. */
bool timestamp_parse(const char *text, struct timestamp *timestamp);
/* Parses one instant: ms since 1970, or a date with a time. The time needs an offset unless the local time is UTC,
 * since either could be meant. */
bool timestamp_parse_instant(const char *text, uint64_t *ms);

#endif
