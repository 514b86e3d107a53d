#include "cmd/lockstep/redis/files/replay.h"

#include <limits.h>
#include <string.h>

#include "store/arg.h"

unsigned replay_number(struct iovec argument)
{
    int64_t number;
    return arg_integer(argument, &number) && number >= 0 && number < UINT_MAX ? (unsigned)number : UINT_MAX;
}

static bool changes_no_data(struct iovec name)
{
    /* PFCOUNT only caches its result. */
    static const char *const names[] = {"PING", "REPLCONF", "PUBLISH", "SPUBLISH", "PFCOUNT"};
    bool found = false;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        found = found || arg_is(name, names[i]);
    }
    return found;
}

/* Adapts the options of a replicated stream command. Redis has made the trimming exact, so LIMIT no longer matters.
 * With IDMP it has filled in the id, unless it detected a retry. Returns the new number of arguments, or 0 if the
 * command added nothing. */
static unsigned adapt_stream_options(struct iovec *argv, unsigned argc)
{
    bool is_idempotent = false;
    unsigned at = 2;
    while (at + 1 < argc) {
        const struct iovec word = argv[at];
        if (arg_is(word, "LIMIT")) {
            argc -= 2;
            memmove(argv + at, argv + at + 2, (argc - at) * sizeof *argv);
        } else if (arg_is(word, "IDMP") || arg_is(word, "IDMPAUTO")) {
            is_idempotent = true;
            at += arg_is(word, "IDMP") ? 3 : 2;
        } else if (arg_is(word, "MAXLEN") || arg_is(word, "MINID")) {
            at += arg_is(argv[at + 1], "=") || arg_is(argv[at + 1], "~") ? 3 : 2;
        } else if (arg_is(word, "NOMKSTREAM") || arg_is(word, "KEEPREF") || arg_is(word, "DELREF") ||
                   arg_is(word, "ACKED")) {
            at++;
        } else {
            break;
        }
    }
    if (!is_idempotent || at >= argc) {
        return argc;
    }
    if (arg_is(argv[at], "*")) {
        return 0;
    }
    memmove(argv + at + 1, argv + at, (argc - at) * sizeof *argv);
    argv[at] = request_arg("IMPORTED");
    return argc + 1;
}

static unsigned adapt(struct iovec *argv, unsigned argc)
{
    if (arg_is(argv[0], "RESTORE-ASKING")) {
        argv[0] = request_arg("RESTORE");
    }
    return arg_is(argv[0], "XADD") || arg_is(argv[0], "XTRIM") ? adapt_stream_options(argv, argc) : argc;
}

/* RediSearch replicates FT.CREATE and FT.DROPINDEX under names of its own, and deleted documents one by one. */
static bool is_about_index(struct iovec name)
{
    return name.iov_len > 4 &&
           (arg_is((struct iovec){name.iov_base, 3}, "FT.") || arg_is((struct iovec){name.iov_base, 4}, "_FT."));
}

bool replay_command(struct replay *replay, struct iovec *argv, unsigned argc, struct target_request *write)
{
    if (arg_is(argv[0], "SELECT") && argc == 2) {
        replay->database = replay_number(argv[1]);
        return false;
    }
    if (arg_is(argv[0], "MULTI") || arg_is(argv[0], "EXEC")) {
        replay->in_transaction = arg_is(argv[0], "MULTI");
        return false;
    }
    if (is_about_index(argv[0])) {
        replay->has_indexes = true;
        return false;
    }
    if (changes_no_data(argv[0])) {
        return false;
    }
    *write = (struct target_request){.database = replay->database, .argv = argv, .argc = adapt(argv, argc)};
    return write->argc > 0;
}
