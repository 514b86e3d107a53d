#include "cmd/lockstep/timestamp.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define DIGITS "0123456789"

enum part { YEAR, MONTH, DAY, HOUR, MINUTE, SECOND, MILLISECOND, PARTS };

/* Parses one part of a timestamp, including the separator before it. */
static bool take_part(const char **at, enum part part, int *value)
{
    static const char *const separators[PARTS] = {"", "-", "-", "Tt ", ":", ":", ".,"};
    const char *text = *at;

    if (part != YEAR && (*text == '\0' || strchr(separators[part], *text++) == NULL)) {
        return false;
    }
    const size_t len = strspn(text, DIGITS);
    if (len == 0 || (part == YEAR ? len != 4 : part != MILLISECOND && len > 2)) {
        return false;
    }
    if (part <= DAY && text[len] == ':') { /* this "-" begins a negative UTC offset */
        return false;
    }
    *value = 0;
    for (size_t i = 0; i < (part == MILLISECOND ? 3 : len); i++) {
        *value = *value * 10 + (i < len ? text[i] - '0' : 0);
    }
    *at = text + len;
    return true;
}

static bool take_two_digits(const char **at, int limit, int *value)
{
    if (strspn(*at, DIGITS) < 2) {
        return false;
    }
    *value = ((*at)[0] - '0') * 10 + ((*at)[1] - '0');
    *at += 2;
    return *value < limit;
}

/* Parses a UTC offset. After a bare date it needs a colon: 2024-0301 is a mistake, not a year with an offset. */
static bool parse_offset(const char *text, bool has_time, int64_t *ms)
{
    int hours, minutes = 0;

    *ms = 0;
    if (text[0] == '\0' || strcmp(text, "Z") == 0 || strcmp(text, "z") == 0) {
        return true;
    }
    text += text[0] == ' ';
    const char sign = *text++;
    if ((sign != '+' && sign != '-') || !take_two_digits(&text, 24, &hours) || (!has_time && text[0] != ':')) {
        return false;
    }
    if (text[0] != '\0') {
        text += text[0] == ':';
        if (!take_two_digits(&text, 60, &minutes)) {
            return false;
        }
    }
    *ms = (int64_t)(hours * 60 + minutes) * (sign == '-' ? -60000 : 60000);
    return text[0] == '\0';
}

/* Converts the parts to Unix time. Returns false if a part is out of range. A leap second is accepted. */
static bool to_ms(const int parts[PARTS], int64_t *ms)
{
    struct tm tm = {.tm_year = parts[YEAR] - 1900,
                    .tm_mon = parts[MONTH] - 1,
                    .tm_mday = parts[DAY],
                    .tm_hour = parts[HOUR],
                    .tm_min = parts[MINUTE]};

    *ms = ((int64_t)timegm(&tm) + parts[SECOND]) * 1000 + parts[MILLISECOND];
    return tm.tm_mon == parts[MONTH] - 1 && tm.tm_mday == parts[DAY] && tm.tm_min == parts[MINUTE] &&
           parts[SECOND] <= 60;
}

bool timestamp_parse(const char *text, struct timestamp *timestamp)
{
    int parts[PARTS] = {[MONTH] = 1, [DAY] = 1};
    int64_t first_ms, next_ms, offset_ms;
    unsigned n = 0;

    while (n < PARTS && take_part(&text, (enum part)n, &parts[n])) {
        n++;
    }
    if (n == 0 || !parse_offset(text, n > HOUR, &offset_ms) || !to_ms(parts, &first_ms) || first_ms < offset_ms) {
        return false;
    }
    parts[n - 1]++;
    (void)to_ms(parts, &next_ms);
    *timestamp = (struct timestamp){.first_ms = (uint64_t)(first_ms - offset_ms),
                                    .last_ms = (uint64_t)(next_ms - offset_ms - 1),
                                    .has_time = n > HOUR,
                                    .has_offset = text[0] != '\0'};
    return true;
}

static bool is_local_utc(uint64_t ms)
{
    const time_t seconds = (time_t)(ms / 1000);
    struct tm local;

    tzset();
    return localtime_r(&seconds, &local) != NULL && local.tm_gmtoff == 0;
}

bool timestamp_parse_instant(const char *text, uint64_t *ms)
{
    struct timestamp t;
    char *end;

    text += strspn(text, " \t");
    errno = 0;
    *ms = strtoull(text, &end, 10);
    if (end != text && *end == '\0') {
        return errno == 0 && text[0] != '-';
    }
    if (!timestamp_parse(text, &t)) {
        return false;
    }
    *ms = t.first_ms;
    return t.has_time && (t.has_offset || is_local_utc(t.first_ms));
}
