#include "store/commands/bloom/insertion.h"

#include "store/arg.h"
#include "store/commands/number.h"

#define CAPACITY_MAX (1 << 30)
#define ERROR_RATE_MAX 0.25 /* higher error rates are lowered to this one */

static const char *parse_error_rate(struct bloom_options *options, struct iovec text)
{
    double rate;
    if (!number_parse_double(text, &rate)) {
        return "ERR bad error rate";
    }
    options->error_rate = rate < ERROR_RATE_MAX ? rate : ERROR_RATE_MAX;
    return rate > 0 && rate < 1 ? NULL : "ERR error rate must be in the range (0.000000, 1.000000)";
}

static const char *parse_capacity(struct bloom_options *options, struct iovec text)
{
    if (!arg_integer(text, &options->capacity)) {
        return "ERR bad capacity";
    }
    return options->capacity > 0 && options->capacity <= CAPACITY_MAX
               ? NULL
               : "ERR capacity must be in the range [1, 1073741824]";
}

static const char *parse_expansion(struct bloom_options *options, struct iovec text)
{
    if (!arg_integer(text, &options->expansion)) {
        return "ERR bad expansion";
    }
    options->is_nonscaling = options->is_nonscaling || options->expansion == 0;
    return options->expansion >= 0 && options->expansion <= BLOOM_EXPANSION_MAX
               ? NULL
               : "ERR expansion must be in the range [0, 32768]";
}

static const char *parse_reserve(struct bloom_options *options, const struct iovec *argv, unsigned argc)
{
    const char *error = parse_error_rate(options, argv[2]);
    bool expands = false;
    error = error != NULL ? error : parse_capacity(options, argv[3]);
    for (unsigned i = 4; i < argc && error == NULL; i++) {
        if (arg_is(argv[i], "NONSCALING")) {
            options->is_nonscaling = true;
        } else if (arg_is(argv[i], "EXPANSION")) {
            error = ++i < argc ? parse_expansion(options, argv[i]) : "ERR no expansion";
            expands = options->expansion != 0;
        } else {
            error = "ERR syntax error";
        }
    }
    return error == NULL && expands && options->is_nonscaling ? "Nonscaling filters cannot expand" : error;
}

/* Parses BF.INSERT. Returns NULL, or an error, which as in Redis lacks a prefix such as ERR. */
static const char *parse_insert(struct bloom_insertion *insertion, const struct iovec *argv, unsigned argc)
{
    struct bloom_options *options = &insertion->options;
    const char *error = NULL;
    for (unsigned i = 2; i + 1 < argc && error == NULL; i++) {
        if (arg_is(argv[i], "ITEMS")) {
            insertion->first_item = i + 1;
            return NULL;
        }
        if (arg_is(argv[i], "NOCREATE")) {
            insertion->must_exist = true;
        } else if (arg_is(argv[i], "NONSCALING")) {
            options->is_nonscaling = true;
        } else if (arg_is(argv[i], "ERROR")) {
            error = parse_error_rate(options, argv[++i]) != NULL ? "Bad error rate" : NULL;
        } else if (arg_is(argv[i], "CAPACITY")) {
            error = parse_capacity(options, argv[++i]) != NULL ? "Bad capacity" : NULL;
        } else if (arg_is(argv[i], "EXPANSION")) {
            error = parse_expansion(options, argv[++i]) != NULL ? "Bad expansion" : NULL;
        } else {
            error = "Unknown argument received";
        }
    }
    return error != NULL ? error : "ERR wrong number of arguments for 'bf.insert' command";
}

const char *bloom_insertion_parse(struct bloom_insertion *insertion, const struct iovec *argv, unsigned argc)
{
    *insertion = (struct bloom_insertion){.options = BLOOM_DEFAULTS, .first_item = 2};
    if (arg_is(argv[0], "bf.reserve")) {
        insertion->first_item = argc;
        return parse_reserve(&insertion->options, argv, argc);
    }
    return arg_is(argv[0], "bf.insert") ? parse_insert(insertion, argv, argc) : NULL;
}
