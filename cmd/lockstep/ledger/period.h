/* Reads times as people write them. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_PERIOD_H
#define LOCKSTEP_LOCKSTEP_LEDGER_PERIOD_H

#include <stdbool.h>
#include <stdint.h>

/* A period in ms since 1970, including both ends. */
struct period {
    uint64_t first_ms, last_ms;
};
#define PERIOD_END_MS ((uint64_t)INT64_MAX)

/* Parses a year, month, day, minute, second or millisecond of ISO 8601, which is in UTC unless an offset follows. Also
 * accepts "today", "yesterday", and milliseconds since 1970. */
bool period_parse(const char *text, uint64_t now_ms, struct period *period);
/* Returns the last millisecond of this month in UTC. */
uint64_t period_month_end_ms(uint64_t ms);

#endif
