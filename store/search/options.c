#include "store/search/options.h"

#include <stdarg.h>
#include <stdio.h>

#include "store/commands/number.h"

void search_fail(struct search_error *error, const char *format, ...)
{
    if (search_ok(error)) {
        va_list args;
        va_start(args, format);
        (void)vsnprintf(error->text, sizeof error->text, format, args);
        va_end(args);
    }
}

bool search_option_is(struct search_options *o, const char *keyword)
{
    const bool is = search_options_left(o) && arg_is(*o->at, keyword);
    o->at += is;
    return is;
}

struct iovec search_option_arg(struct search_options *o)
{
    if (search_options_left(o)) {
        return *o->at++;
    }
    search_fail(o->error, "ERR an argument is missing after `%.*s`", SEARCH_QUOTED(o->at[-1]));
    return arg_of("");
}

unsigned search_option_number(struct search_options *o, unsigned min, unsigned max)
{
    const struct iovec before = o->at[-1];
    uint64_t number;
    if (arg_digits(search_option_arg(o), &number) && number >= min && number <= max) {
        return (unsigned)number;
    }
    search_fail(o->error, "ERR expected an integer from %u to %u after `%.*s`", min, max, SEARCH_QUOTED(before));
    return min;
}

double search_option_real(struct search_options *o, double max)
{
    const struct iovec before = o->at[-1];
    double number;
    if (number_parse_double(search_option_arg(o), &number) && number >= 0 && number <= max) {
        return number;
    }
    search_fail(o->error, "ERR expected a number from 0 to %.0f after `%.*s`", max, SEARCH_QUOTED(before));
    return 0;
}

unsigned search_option_choice(struct search_options *o, const char *const *choices)
{
    const struct iovec before = o->at[-1], word = search_option_arg(o);
    char known[sizeof o->error->text] = "";
    for (unsigned i = 0; choices[i] != NULL; i++) {
        if (arg_is(word, choices[i])) {
            return i;
        }
        const size_t len = strlen(known);
        (void)snprintf(known + len, sizeof known - len, "%s%s", i > 0 ? ", " : "", choices[i]);
    }
    search_fail(o->error, "ERR `%.*s` is not supported after `%.*s`: use %s", SEARCH_QUOTED(word),
                SEARCH_QUOTED(before), known);
    return 0;
}

struct search_options search_option_list(struct search_options *o, unsigned max)
{
    const struct iovec before = o->at[-1];
    unsigned n = search_option_number(o, 0, max);
    if (n > (size_t)(o->end - o->at)) {
        search_fail(o->error, "ERR expected %u arguments for `%.*s`", n, SEARCH_QUOTED(before));
        n = 0;
    }
    o->at += n;
    return (struct search_options){o->at - n, o->at, o->error};
}

void search_option_refuse(struct search_options *o)
{
    const struct iovec word = search_option_arg(o);
    search_fail(o->error, "ERR unknown or unsupported argument `%.*s`", SEARCH_QUOTED(word));
}
