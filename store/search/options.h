/* Inside store/search/: reads the arguments of a command in order, and keeps the first error. After an error, all
 * functions give empty or minimal values, so callers need to check only at the end. */
#ifndef LOCKSTEP_STORE_SEARCH_OPTIONS_H
#define LOCKSTEP_STORE_SEARCH_OPTIONS_H

#include "store/arg.h"

/* Arguments for "%.*s": the first 64 bytes of a client's argument. */
#define SEARCH_QUOTED(word) (int)((word).iov_len < 64 ? (word).iov_len : 64), (const char *)(word).iov_base

/* The text of an error reply. A zeroed struct means no error. */
struct search_error {
    char text[256];
};

/* Sets the error, unless one is set already. */
void search_fail(struct search_error *error, const char *format, ...) __attribute__((format(printf, 2, 3)));

static inline bool search_ok(const struct search_error *error)
{
    return error->text[0] == '\0';
}

/* A reader that borrows the arguments. `at` never points to the command's first argument. */
struct search_options {
    const struct iovec *at, *end;
    struct search_error *error;
};

static inline bool search_options_left(const struct search_options *options)
{
    return options->at < options->end && search_ok(options->error);
}

/* Takes the next argument if it is this keyword. */
bool search_option_is(struct search_options *options, const char *keyword);
struct iovec search_option_arg(struct search_options *options);
unsigned search_option_number(struct search_options *options, unsigned min, unsigned max);
/* Parses the next argument as a real number from 0 to `max`. */
double search_option_real(struct search_options *options, double max);
/* Takes the next argument, and returns its position among `choices`, which end with NULL. */
unsigned search_option_choice(struct search_options *options, const char *const *choices);
/* Takes a count and that many arguments, and returns a reader for them. */
struct search_options search_option_list(struct search_options *options, unsigned max);
/* Fails with an error that names the next argument as unknown. */
void search_option_refuse(struct search_options *options);

#endif
