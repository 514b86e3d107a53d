#include "store/search/aggregate/calendar.h"

#include <inttypes.h>
#include <stdio.h>

#define TEXT_BYTES_MAX 1024u
#define CONVERSION_BYTES_MAX 32u
#define CONVERSION_NS 150u

/* Returns the days from 1970 to the start of `year`. There were 477 leap years before 1970. */
static int64_t days_before_year(int64_t year)
{
    return 365 * (year - 1970) + (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400 - 477;
}

/* Returns the days from 1970 to the start of the month. January is month 0. */
static int64_t days_before_month(int64_t year, int64_t month)
{
    static const int64_t days[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334};
    return days[month] + (month < 2 ? days_before_year(year) : days_before_year(year + 1) - 365);
}

struct calendar calendar_of(int64_t at)
{
    const int64_t second = (at % CALENDAR_DAY_SECONDS + CALENDAR_DAY_SECONDS) % CALENDAR_DAY_SECONDS;
    const int64_t day = (at - second) / CALENDAR_DAY_SECONDS;
    int64_t year = 1970 + day / (day < 0 ? 366 : 365), month = 11;

    while (days_before_year(year) > day) {
        year--;
    }
    while (month > 0 && days_before_month(year, month) > day) {
        month--;
    }
    return (struct calendar){.at = at,
                             .year = year,
                             .month = month,
                             .day_of_year = day - days_before_year(year),
                             .day_of_month = day - days_before_month(year, month),
                             .day_of_week = (day % 7 + 11) % 7,
                             .second_of_day = second};
}

/* --- Formatting --------------------------------------------------------------------------------------------------- */

/* Returns the format for which a shorthand conversion stands, or NULL if `letter` is not a shorthand. */
static const char *expansion_of(char letter)
{
    static const char *const rows[] = {"c%a %b %e %H:%M:%S %Y", "D%m/%d/%y", "x%m/%d/%y", "F%Y-%m-%d",
                                       "r%I:%M:%S %p",          "R%H:%M",    "T%H:%M:%S", "X%H:%M:%S"};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (rows[i][0] == letter) {
            return rows[i] + 1;
        }
    }
    return NULL;
}

/* This function and the next return the length written, or 0 if they don't handle the conversion. */
static int put_name(const struct calendar *d, char letter, char *to)
{
    static const char *const days[] = {"Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"};
    static const char *const months[] = {"January", "February", "March",     "April",   "May",      "June",
                                         "July",    "August",   "September", "October", "November", "December"};
    const bool is_am = d->second_of_day < CALENDAR_DAY_SECONDS / 2;
    const struct {
        char letter;
        int len_max;
        const char *text;
    } rows[] = {{'a', 3, days[d->day_of_week]},
                {'A', 9, days[d->day_of_week]},
                {'b', 3, months[d->month]},
                {'h', 3, months[d->month]},
                {'B', 9, months[d->month]},
                {'p', 2, is_am ? "AM" : "PM"},
                {'P', 2, is_am ? "am" : "pm"},
                {'z', 5, "+0000"},
                {'Z', 3, "GMT"},
                {'n', 1, "\n"},
                {'t', 1, "\t"},
                {'%', 1, "%"}};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (rows[i].letter == letter) {
            return snprintf(to, CONVERSION_BYTES_MAX, "%.*s", rows[i].len_max, rows[i].text);
        }
    }
    return 0;
}

static int put_digits(const struct calendar *d, char letter, char flag, char *to)
{
    const int64_t hour = d->second_of_day / 3600, since_monday = (d->day_of_week + 6) % 7;
    /* In ISO 8601, a week belongs to the year of its Thursday. */
    const struct calendar thursday = calendar_of(d->at + (3 - since_monday) * CALENDAR_DAY_SECONDS);
    const struct {
        char letter, padding;
        int width;
        int64_t value;
    } rows[] = {{'Y', '0', 1, d->year},
                {'y', '0', 2, d->year % 100},
                {'C', '0', 2, d->year / 100},
                {'m', '0', 2, d->month + 1},
                {'d', '0', 2, d->day_of_month + 1},
                {'e', '_', 2, d->day_of_month + 1},
                {'j', '0', 3, d->day_of_year + 1},
                {'H', '0', 2, hour},
                {'k', '_', 2, hour},
                {'I', '0', 2, (hour + 11) % 12 + 1},
                {'l', '_', 2, (hour + 11) % 12 + 1},
                {'M', '0', 2, d->second_of_day / 60 % 60},
                {'S', '0', 2, d->second_of_day % 60},
                {'s', '0', 1, d->at},
                {'w', '0', 1, d->day_of_week},
                {'u', '0', 1, since_monday + 1},
                {'U', '0', 2, (d->day_of_year + 7 - d->day_of_week) / 7},
                {'W', '0', 2, (d->day_of_year + 7 - since_monday) / 7},
                {'V', '0', 2, thursday.day_of_year / 7 + 1},
                {'G', '0', 1, thursday.year},
                {'g', '0', 2, thursday.year % 100}};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (rows[i].letter == letter) {
            const int padding = flag != '\0' ? flag : rows[i].padding;
            return snprintf(to, CONVERSION_BYTES_MAX, padding == '0' ? "%0*" PRId64 : "%*" PRId64,
                            padding == '-' ? 1 : rows[i].width, rows[i].value);
        }
    }
    return 0;
}

/* The unread input: first the rest of an expanded shorthand, then the rest of the format. */
struct input {
    const char *expansion;
    struct iovec format;
};

/* Returns the next byte of the input, or 0 at its end. */
static char next_byte(struct input *in)
{
    if (*in->expansion != '\0') {
        return *in->expansion++;
    }
    if (in->format.iov_len == 0) {
        return '\0';
    }
    const char byte = (char)term_head_of(in->format);
    in->format = term_value(in->format);
    return byte;
}

/* Reads the conversion that follows a percent sign, writes its text, and returns the length of that text. */
static size_t convert(struct agg_work *w, const struct calendar *date, struct input *in, char *to)
{
    char letter = next_byte(in), flag = '\0';

    if (letter == '-' || letter == '_' || letter == '0') {
        flag = letter;
        letter = next_byte(in);
    }
    if (expansion_of(letter) != NULL) {
        in->expansion = expansion_of(letter);
        return 0;
    }
    int len = put_name(date, letter, to);
    len = len > 0 ? len : put_digits(date, letter, flag, to);
    if (len <= 0) {
        search_fail(w->error, "ERR timefmt() does not support the conversion `%%%.1s`", (const char[]){letter, '\0'});
    }
    return agg_spend(w, CONVERSION_NS) ? (size_t)len : 0;
}

struct cell calendar_format(struct agg_work *w, struct calendar date, struct iovec format)
{
    struct input in = {"", format};
    char text[TEXT_BYTES_MAX + CONVERSION_BYTES_MAX];
    size_t len = 0;

    for (char byte; len < TEXT_BYTES_MAX && agg_spend(w, 4) && (byte = next_byte(&in)) != '\0';) {
        if (byte == '%') {
            len += convert(w, &date, &in, text + len);
        } else {
            text[len++] = byte;
        }
    }
    return len > 0 && len < TEXT_BYTES_MAX ? cell_copy(w, &w->scratch, cell_of_text(arg_span(text, len)))
                                           : (struct cell){.kind = CELL_NULL};
}
