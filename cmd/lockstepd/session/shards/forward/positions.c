#include "cmd/lockstepd/session/shards/forward/positions.h"

#include <stdlib.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/executor/render.h"
#include "store/arg.h"
#include "store/reply_record.h"

static bool is_relative(struct iovec id)
{
    return arg_is(id, "$") || arg_is(id, "+");
}

unsigned positions_count(const struct store_request *in)
{
    unsigned n_keys = 0, n = 0;
    const unsigned keys =
        store_command_has(in->command, TRAIT_RELATIVE_IDS) ? store_command_streams(in->argv, in->argc, &n_keys) : 0;

    for (unsigned i = 0; keys != 0 && i < n_keys; i++) {
        n += is_relative(in->argv[keys + n_keys + i]);
    }
    return n;
}

struct iovec *positions_probe(const struct store_request *in, unsigned *argc)
{
    unsigned n_keys = 0, at = 2;
    const unsigned keys = store_command_streams(in->argv, in->argc, &n_keys), n = positions_count(in);

    *argc = at + 2 * n;
    struct iovec *argv = malloc(*argc * sizeof *argv);
    if (argv == NULL) {
        return NULL;
    }
    argv[0] = arg_of("XREAD");
    argv[1] = arg_of("STREAMS");
    for (unsigned i = keys; i < keys + n_keys; i++) {
        if (is_relative(in->argv[i + n_keys])) {
            argv[at + n] = arg_of("+");
            argv[at++] = in->argv[i];
        }
    }
    return argv;
}

/* The streams in the probe's reply: those that have an entry, in the order of the probe. */
struct tails {
    struct reply_reader reader;
    bool is_map; /* the reply is a RESP3 map */
    size_t left; /* streams left, including the current one */
    struct iovec key, id;
};

static bool take_array(struct reply_reader *reader, size_t n)
{
    struct reply_element e;

    reply_next(reader, &e);
    return e.kind == REPLY_ARRAY && e.n == n;
}

static bool take_bulk(struct reply_reader *reader, struct iovec *text)
{
    struct reply_element e;

    reply_next(reader, &e);
    if (e.kind == REPLY_BULK) {
        *text = e.text;
    }
    return e.kind == REPLY_BULK;
}

/* Reads the next stream of the reply. Returns false if the reply is malformed. */
static bool take_tail(struct tails *t)
{
    struct reply_reader *r = &t->reader;

    if (t->left == 0) {
        return true;
    }
    if (!(t->is_map || take_array(r, 2)) || !take_bulk(r, &t->key) || !take_array(r, 1) || !take_array(r, 2) ||
        !take_bulk(r, &t->id)) {
        return false;
    }
    reply_skip(r); /* the fields */
    return true;
}

/* Replaces `$` by the stream's last id, and `$` or `+` of an empty stream by 0-0. Any other `+` won't block. */
static bool pin(struct iovec *argv, unsigned argc, const struct reply_record *record)
{
    unsigned n_keys = 0;
    const unsigned keys = store_command_streams(argv, argc, &n_keys);
    struct tails t = {.left = 0};
    struct reply_element first;

    reply_reader_init(&t.reader, record->data, record->len);
    reply_next(&t.reader, &first);
    t.is_map = first.kind == REPLY_MAP;
    t.left = t.is_map || first.kind == REPLY_ARRAY ? first.n : 0;
    bool is_valid = take_tail(&t);
    for (unsigned i = keys; i < keys + n_keys && is_valid; i++) {
        struct iovec *id = &argv[i + n_keys];
        if (is_relative(*id) && t.left > 0 && arg_equal(argv[i], t.key)) {
            *id = arg_is(*id, "$") ? t.id : *id;
            t.left--;
            is_valid = take_tail(&t);
        } else if (is_relative(*id)) {
            *id = arg_of("0-0");
        }
    }
    return is_valid && t.left == 0;
}

struct iovec *positions_pin(const struct store_request *in, struct iovec reply)
{
    struct iovec *argv = args_copy(in->argv, in->argc), *pinned = NULL;
    struct reply_record record;

    reply_record_init(&record);
    if (argv != NULL && render_read(&record, reply.iov_base, reply.iov_len) && pin(argv, in->argc, &record)) {
        pinned = args_copy(argv, in->argc); /* the ids point into the record */
    }
    reply_record_fini(&record);
    free(argv);
    return pinned;
}
