/* Reads times as people write them. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_PERIOD_H
#define LOCKSTEP_LOCKSTEP_LEDGER_PERIOD_H

#include <stdbool.h>
#include <stdint.h>

/* Milliseconds since 1970; both belong to the period. */
struct period {
    uint64_t first_ms, last_ms;
};
#define PERIOD_END_MS ((uint64_t)INT64_MAX)

/* A year, month, day, minute, second or millisecond of ISO 8601, in UTC unless an offset follows; "today", "yesterday";
 * or milliseconds since 1970. */
bool period_parse(const char *text, uint64_t now_ms, struct period *period);
/* The last millisecond of this month in UTC. */
uint64_t period_month_end_ms(uint64_t ms);

#endif
