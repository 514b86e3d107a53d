/* Inside store/search/: Unix times as dates in UTC, and as text. Uses neither the time zone nor the locale. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_CALENDAR_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_CALENDAR_H

#include "store/search/aggregate/cell.h"

#define CALENDAR_SECONDS_MIN (-62135596800.0) /* the year 1 */
#define CALENDAR_SECONDS_MAX 253402300800.0   /* the year 10000 */
#define CALENDAR_DAY_SECONDS 86400

/* A date in UTC. All fields but the year count from 0, and a week begins on Sunday. */
struct calendar {
    int64_t at; /* the Unix time */
    int64_t year, month, day_of_year, day_of_month, day_of_week, second_of_day;
};

/* Converts a Unix time to a date. `at` must be at least CALENDAR_SECONDS_MIN, and below CALENDAR_SECONDS_MAX. */
struct calendar calendar_of(int64_t at);
/* Formats a date into `work->scratch`, as strftime does in the C locale but without field widths. Returns a null cell
 * if the text is empty, or has 1 KiB or more. */
struct cell calendar_format(struct agg_work *work, struct calendar date, struct iovec format);

#endif
