#include "store/search/aggregate/functions.h"

#include <math.h>

#include "base/levels.h"
#include "store/search/aggregate/calendar.h"

#define NOT_NUMERIC "Could not convert value to a number"
#define FORMAT_NS 300u

static const struct cell null = {.kind = CELL_NULL};

/* --- Operators ---------------------------------------------------------------------------------------------------- */

static double number_at(const struct agg_call *c, unsigned i)
{
    double number;

    if (!cell_to_number(c->work, c->args[i], &number)) {
        search_fail(c->work->error, NOT_NUMERIC " for `%s`", c->function->name);
        return 0;
    }
    return number;
}

static struct cell run_arithmetic(const struct agg_call *c)
{
    const double a = number_at(c, 0), b = number_at(c, 1);

    switch (c->function->name[0]) {
    case '+':
        return cell_of_number(a + b);
    case '-':
        return cell_of_number(a - b);
    case '*':
        return cell_of_number(a * b);
    case '/':
        return cell_of_number(b != 0 ? a / b : (double)NAN);
    case '%': /* the remainder is slow for huge numbers */
        return cell_of_number(agg_spend(c->work, fabs(a) < 0x1p64 ? 30 : 3000) ? fmod(trunc(a), trunc(b)) : 0);
    default:
        return cell_of_number(pow(a, b));
    }
}

enum { BELOW = 1, EQUAL = 2, ABOVE = 4 };

/* A text is compared with a number numerically. If the text is not a number, the two are unequal and unordered. */
static struct cell run_comparison(const struct agg_call *c)
{
    const int accepted = c->function->variant;
    struct cell sides[2] = {c->args[0], c->args[1]};
    double number;

    for (unsigned i = 0; i < 2; i++) {
        if (sides[i].kind != CELL_TEXT || sides[1 - i].kind != CELL_NUMBER) {
            continue;
        }
        if (cell_to_number(c->work, sides[i], &number)) {
            sides[i] = cell_of_number(number);
        } else if (accepted != EQUAL && accepted != (BELOW | ABOVE)) {
            search_fail(c->work->error, NOT_NUMERIC " for `%s`", c->function->name);
        }
    }
    const int order = cell_compare(c->work, sides[0], sides[1]);
    const bool has_nan = (sides[0].kind == CELL_NUMBER && isnan(sides[0].number)) ||
                         (sides[1].kind == CELL_NUMBER && isnan(sides[1].number));
    return cell_of_number(has_nan ? accepted == (BELOW | ABOVE)
                                  : (accepted & (order < 0   ? BELOW
                                                 : order > 0 ? ABOVE
                                                             : EQUAL)) != 0);
}

/* `&&` and `||` get here only if the left operand has not decided. */
static struct cell run_logic(const struct agg_call *c)
{
    return cell_of_number(c->n == 1 ? !cell_is_true(c->args[0]) : cell_is_true(c->args[1]));
}

static struct cell run_exists(const struct agg_call *c)
{
    return cell_of_number(c->args[0].kind > CELL_NULL);
}

/* --- Numbers, times and points ------------------------------------------------------------------------------------ */

static struct cell run_math(const struct agg_call *c)
{
    double number;
    return cell_of_number(cell_to_number(c->work, c->args[0], &number) ? c->function->math(number) : (double)NAN);
}

static struct cell run_to_number(const struct agg_call *c)
{
    return cell_of_number(number_at(c, 0));
}

enum { MINUTE, HOUR, DAY, MONTH, YEAR, DAY_OF_WEEK, DAY_OF_MONTH, DAY_OF_YEAR, MONTH_OF_YEAR };

static struct cell run_calendar(const struct agg_call *c)
{
    double number;

    if (!agg_spend(c->work, 100) || !cell_to_number(c->work, c->args[0], &number) ||
        !(number >= 0 && number < CALENDAR_SECONDS_MAX)) {
        return null;
    }
    const struct calendar d = calendar_of((int64_t)number);
    const int64_t results[] = {[MINUTE] = d.at - d.at % 60,
                               [HOUR] = d.at - d.at % 3600,
                               [DAY] = d.at - d.second_of_day,
                               [MONTH] = d.at - d.second_of_day - d.day_of_month * CALENDAR_DAY_SECONDS,
                               [YEAR] = d.year,
                               [DAY_OF_WEEK] = d.day_of_week,
                               [DAY_OF_MONTH] = d.day_of_month + 1,
                               [DAY_OF_YEAR] = d.day_of_year,
                               [MONTH_OF_YEAR] = d.month};
    return cell_of_number((double)results[c->function->variant]);
}

/* Each of the two points is a text with two numbers, or two arguments. */
static struct cell run_geodistance(const struct agg_call *c)
{
    double degrees[8] = {0};
    unsigned n = 0;
    bool ok = agg_spend(c->work, 2000);

    for (unsigned i = 0; ok && i < c->n; i++) {
        struct cell last = c->args[i];
        const char *gap = last.kind == CELL_TEXT ? memchr(last.text, ',', last.len) : NULL;
        gap = gap == NULL && last.kind == CELL_TEXT ? memchr(last.text, ' ', last.len) : gap;
        if (gap != NULL) {
            const size_t len = (size_t)(gap - last.text);
            ok = cell_to_number(c->work, cell_of_text(analyzer_trim(arg_span(last.text, len))), &degrees[n++]);
            last = cell_of_text(analyzer_trim(arg_span(gap + 1, last.len - len - 1)));
        }
        ok = ok && cell_to_number(c->work, last, &degrees[n++]);
    }
    for (unsigned i = 0; ok && i < 4; i++) {
        ok = n == 4 && fabs(degrees[i]) <= (i % 2 == 0 ? 180 : 90);
    }
    const struct geo_point a = {degrees[0], degrees[1]}, b = {degrees[2], degrees[3]};
    return cell_of_number(ok ? round(100 * earth_distance(LEVEL_DOCUMENTS, a, b)) / 100 : (double)NAN);
}

/* --- Texts -------------------------------------------------------------------------------------------------------- */

static struct cell text_at(const struct agg_call *c, unsigned i)
{
    if (c->args[i].kind != CELL_TEXT) {
        search_fail(c->work->error, "Invalid type for argument %u of `%s`: expected a string", i + 1,
                    c->function->name);
        return cell_of_text(arg_of(""));
    }
    return c->args[i];
}

/* upper() and lower(). The function's `variant` is 'a' or 'A': the first of the 26 letters whose case is flipped. */
static struct cell run_case(const struct agg_call *c)
{
    const struct cell text = c->args[0];
    char *changed = text.kind == CELL_TEXT ? agg_alloc(c->work, &c->work->scratch, text.len) : NULL;

    for (uint32_t i = 0; changed != NULL && i < text.len; i++) {
        changed[i] = (char)(text.text[i] ^ ((unsigned)(text.text[i] - c->function->variant) < 26 ? 0x20 : 0));
    }
    return changed != NULL ? cell_of_text(arg_span(changed, text.len)) : null;
}

static struct cell run_strlen(const struct agg_call *c)
{
    return cell_of_number(text_at(c, 0).len);
}

static struct cell run_startswith(const struct agg_call *c)
{
    return cell_of_number(arg_begins_with(cell_text(text_at(c, 0)), cell_text(text_at(c, 1))));
}

/* Counts the occurrences, also those that overlap. */
static struct cell run_contains(const struct agg_call *c)
{
    const struct cell text = text_at(c, 0), part = text_at(c, 1);
    unsigned n = 0;

    for (size_t at = 0; at + part.len <= text.len && agg_spend(c->work, 5 + part.len / 16); at++) {
        n += memcmp(text.text + at, part.text, part.len) == 0;
    }
    return cell_of_number(n);
}

/* Converts `number` to an offset from 0 to `len`. A negative number counts from the end. */
static size_t offset_within(double number, size_t len)
{
    return (size_t)fmin(fmax(trunc(number) + (number <= -1 ? (double)len : 0), 0), (double)len);
}

static struct cell run_substr(const struct agg_call *c)
{
    const struct cell text = text_at(c, 0);
    const size_t first = offset_within(number_at(c, 1), text.len);
    return cell_of_text(arg_span(text.text + first, offset_within(number_at(c, 2), text.len - first)));
}

static struct cell as_text(struct agg_work *w, struct cell cell)
{
    char digits[NUMBER_DOUBLE_BYTES_MAX];

    (void)agg_spend(w, FORMAT_NS);
    return cell_copy(w, &w->scratch, cell_of_text(cell_to_text(cell, digits)));
}

static struct cell run_to_str(const struct agg_call *c)
{
    return as_text(c->work, c->args[0]);
}

static struct cell run_format(const struct agg_call *c)
{
    const struct cell format = text_at(c, 0);
    size_t room = 0, len = 0;

    for (unsigned i = 0; i < c->n; i++) {
        room += (size_t)c->args[i].len + NUMBER_DOUBLE_BYTES_MAX;
    }
    char *text = agg_alloc(c->work, &c->work->scratch, room);
    for (uint32_t at = 0, next = 1; text != NULL && at < format.len; at++) {
        if (format.text[at] != '%' || (++at < format.len && format.text[at] == '%')) {
            text[len++] = format.text[at];
        } else if (at < format.len && format.text[at] == 's' && next < c->n) {
            const struct cell arg = c->args[next++];
            const struct cell piece = arg.kind == CELL_NULL ? cell_of_text(arg_of("(null)")) : as_text(c->work, arg);
            memcpy(text + len, piece.text, piece.len);
            len += piece.len;
        } else {
            search_fail(c->work->error, "ERR format() takes %%%%, and %%s with one argument each");
        }
    }
    return cell_of_text(arg_span(text, len));
}

static struct cell run_timefmt(const struct agg_call *c)
{
    const struct iovec format = c->n > 1 ? cell_text(text_at(c, 1)) : arg_of("%FT%TZ");
    double number;

    return cell_to_number(c->work, c->args[0], &number) && number >= CALENDAR_SECONDS_MIN &&
                   number < CALENDAR_SECONDS_MAX
               ? calendar_format(c->work, calendar_of((int64_t)number), format)
               : null;
}

static bool has_byte(struct cell set, char byte)
{
    return memchr(set.text, byte, set.len) != NULL;
}

static struct cell run_split(const struct agg_call *c)
{
    const struct cell text = text_at(c, 0);
    const struct cell separators = c->n > 1 ? text_at(c, 1) : cell_of_text(arg_of(","));
    const struct cell padding = c->n > 2 ? text_at(c, 2) : cell_of_text(arg_of(" "));
    struct cell list = {.kind = CELL_LIST};

    for (size_t at = 0, begin = 0, end = 0;
         at <= text.len && agg_spend(c->work, 10 + separators.len / 16 + padding.len / 16); at++) {
        if (at == text.len || has_byte(separators, text.text[at])) {
            if (end > begin) {
                cell_append(c->work, &c->work->scratch, &list, cell_of_text(arg_span(text.text + begin, end - begin)));
            }
            begin = end;
        } else if (!has_byte(padding, text.text[at])) {
            begin = end > begin ? begin : at;
            end = at + 1;
        }
    }
    return list;
}

static const struct agg_function functions[] = {
    {"!", 1, 1, run_logic, .precedence = AGG_LOGICAL},
    {"&&", 2, 2, run_logic, .precedence = AGG_LOGICAL},
    {"||", 2, 2, run_logic, .precedence = AGG_LOGICAL},
    {"==", 2, 2, run_comparison, .precedence = 2, .variant = EQUAL},
    {"!=", 2, 2, run_comparison, .precedence = 2, .variant = BELOW | ABOVE},
    {"<", 2, 2, run_comparison, .precedence = 2, .variant = BELOW},
    {"<=", 2, 2, run_comparison, .precedence = 2, .variant = BELOW | EQUAL},
    {">", 2, 2, run_comparison, .precedence = 2, .variant = ABOVE},
    {">=", 2, 2, run_comparison, .precedence = 2, .variant = ABOVE | EQUAL},
    {"+", 2, 2, run_arithmetic, .precedence = 3},
    {"-", 2, 2, run_arithmetic, .precedence = 3},
    {"*", 2, 2, run_arithmetic, .precedence = 4},
    {"/", 2, 2, run_arithmetic, .precedence = 4},
    {"%", 2, 2, run_arithmetic, .precedence = 4},
    {"^", 2, 2, run_arithmetic, .precedence = 4},
    {"abs", 1, 1, run_math, .math = fabs},
    {"ceil", 1, 1, run_math, .math = ceil},
    {"floor", 1, 1, run_math, .math = floor},
    {"sqrt", 1, 1, run_math, .math = sqrt},
    {"log", 1, 1, run_math, .math = log},
    {"log2", 1, 1, run_math, .math = log2},
    {"exp", 1, 1, run_math, .math = exp},
    {"minute", 1, 1, run_calendar, .variant = MINUTE},
    {"hour", 1, 1, run_calendar, .variant = HOUR},
    {"day", 1, 1, run_calendar, .variant = DAY},
    {"month", 1, 1, run_calendar, .variant = MONTH},
    {"year", 1, 1, run_calendar, .variant = YEAR},
    {"dayofweek", 1, 1, run_calendar, .variant = DAY_OF_WEEK},
    {"dayofmonth", 1, 1, run_calendar, .variant = DAY_OF_MONTH},
    {"dayofyear", 1, 1, run_calendar, .variant = DAY_OF_YEAR},
    {"monthofyear", 1, 1, run_calendar, .variant = MONTH_OF_YEAR},
    {"timefmt", 1, 2, .run = run_timefmt},
    {"exists", 1, 1, .run = run_exists},
    {"to_number", 1, 1, .run = run_to_number},
    {"to_str", 1, 1, .run = run_to_str},
    {"geodistance", 2, 4, .run = run_geodistance},
    {"strlen", 1, 1, .run = run_strlen},
    {"startswith", 2, 2, .run = run_startswith},
    {"contains", 2, 2, .run = run_contains},
    {"substr", 3, 3, .run = run_substr},
    {"format", 1, 32, .run = run_format},
    {"split", 1, 3, .run = run_split},
    {"lower", 1, 1, run_case, .variant = 'A'},
    {"upper", 1, 1, run_case, .variant = 'a'},
};

const struct agg_function *agg_function_find(struct iovec name)
{
    for (size_t i = 0; i < sizeof functions / sizeof *functions; i++) {
        if (arg_is(name, functions[i].name)) {
            return &functions[i];
        }
    }
    return NULL;
}
