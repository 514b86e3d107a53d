#include "cmd/lockstep/ledger/period.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstep/timestamp.h"

#define DAY_MS UINT64_C(86400000)

bool period_parse(const char *text, uint64_t now_ms, struct period *period)
{
    const size_t len = strlen(text);
    if (strcmp(text, "today") == 0 || strcmp(text, "yesterday") == 0) {
        period->first_ms = (now_ms / DAY_MS - (text[0] == 'y')) * DAY_MS;
        period->last_ms = period->first_ms + DAY_MS - 1;
        return true;
    }
    /* Only 0 and 13 digits count as milliseconds. Other lengths are more likely seconds, or a date without dashes. */
    if (strcmp(text, "0") == 0 || (len == 13 && strspn(text, "0123456789") == len)) {
        period->first_ms = period->last_ms = strtoull(text, NULL, 10);
        return true;
    }
    struct timestamp t;
    if (!timestamp_parse(text, &t)) {
        return false;
    }
    *period = (struct period){t.first_ms, t.last_ms};
    return true;
}

uint64_t period_month_end_ms(uint64_t ms)
{
    const time_t seconds = (time_t)(ms / 1000);
    struct tm day = {0};
    (void)gmtime_r(&seconds, &day);
    return (uint64_t)timegm(&(struct tm){.tm_year = day.tm_year, .tm_mon = day.tm_mon + 1, .tm_mday = 1}) * 1000 - 1;
}
