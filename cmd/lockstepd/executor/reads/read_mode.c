#include "cmd/lockstepd/executor/reads/read_mode.h"

#include <stddef.h>
#include <string.h>

#include "cmd/lockstepd/executor/reads/read_token.h"
#include "store/arg.h"

static const char *const names[] = {
    [EXEC_LINEARIZABLE] = "linearizable", [EXEC_SESSION] = "session", [EXEC_STALE] = "stale"};
#define NAMES (sizeof names / sizeof names[0])

const char *read_mode_name(enum exec_read_mode mode)
{
    return names[mode];
}

/* True if the argument is meant as a number, valid or not. */
static bool is_meant_as_number(struct iovec word)
{
    const char *c = word.iov_base;

    return word.iov_len > 0 && ((c[0] >= '0' && c[0] <= '9') || c[0] == '-' || c[0] == '+');
}

/* Parse the number after `session` or `stale`. */
static bool take_number(struct iovec word, struct read_mode *mode, const char **error)
{
    int64_t n = 0;
    const bool is_number = arg_integer(word, &n);

    if (mode->mode == EXEC_SESSION) {
        *error = "ERR the revision of READMODE session must be a number from 0 to 9223372036854775807";
        mode->revision = (uint64_t)n;
        return is_number && n >= 0;
    }
    *error = "ERR the bound of READMODE stale must be 1 to 86400000 milliseconds";
    mode->stale_max_us = (uint64_t)n * 1000;
    return is_number && n >= 1 && n <= READ_MODE_STALE_MS_MAX;
}

unsigned read_mode_parse(const struct iovec *argv, unsigned argc, struct read_mode *mode, const char **error)
{
    *error = "ERR READMODE is one of: linearizable, session [revision], stale [max-ms]";
    for (unsigned i = 0; argc > 0 && i < NAMES; i++) {
        if (!arg_is(argv[0], names[i])) {
            continue;
        }
        *mode = (struct read_mode){.mode = (enum exec_read_mode)i};
        if (i == EXEC_SESSION && argc >= 2 && read_token_check(argv[1])) {
            mode->token = argv[1];
            return 2;
        }
        if (i == EXEC_LINEARIZABLE || argc < 2 || !is_meant_as_number(argv[1])) {
            return 1;
        }
        return take_number(argv[1], mode, error) ? 2 : 0;
    }
    return 0;
}

bool read_mode_parse_text(const char *text, struct read_mode *mode)
{
    struct iovec words[2];
    unsigned n = 0;
    const char *error;

    for (const char *at = text + strspn(text, " "); *at != '\0'; at += strspn(at, " ")) {
        const size_t len = strcspn(at, " ");
        if (n == 2) {
            return false;
        }
        words[n++] = (struct iovec){.iov_base = (void *)(uintptr_t)at, .iov_len = len};
        at += len;
    }
    return n > 0 && read_mode_parse(words, n, mode, &error) == n && (mode->mode != EXEC_SESSION || n == 1);
}
