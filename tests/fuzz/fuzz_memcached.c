/* Memcached's protocols, with a real store behind the translator. The replies must be the same however the requests
 * and the store's replies are cut into chunks. The first byte of the input chooses their size, and if a login is
 * needed.
 */
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/render.h"
#include "cmd/lockstepd/memcached/translator.h"
#include "store/arg.h"
#include "store/command.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define ITEM_BYTES_MAX 1024u
#define TIME_MS UINT64_C(1700000000000)

struct server {
    struct translator translator; /* first */
    struct store *store;
    struct resp_buffer resp, out;
    struct render render;
    struct item_counts counts;
    size_t chunk;
    bool needs_login, is_finished;
};

static void check(bool condition)
{
    if (!condition) {
        abort();
    }
}

static bool needs_login_cb(struct translator *t)
{
    return ((struct server *)t)->needs_login;
}

static struct store_reply *begin_cb(void *server, unsigned i)
{
    (void)i;
    return &((struct server *)server)->render.reply;
}

static void end_cb(void *server, unsigned i)
{
    (void)server;
    (void)i;
}

static void execute(struct server *s, const struct store_request *request)
{
    struct store_batch batch;
    void *entry;
    size_t len;

    render_init(&s->render, &s->resp, 2);
    if ((request->command->flags & COMMAND_WRITE) == 0) {
        store_read(s->store, request->command, request->argv, request->argc, &s->render.reply);
        return;
    }
    store_batch_init(&batch, (size_t)1 << 20);
    check(store_batch_add_request(&batch, request) == STORE_OK);
    check(store_batch_seal(&batch, TIME_MS, STORE_LEVEL_MAX, &entry, &len) == STORE_OK);
    store_apply(s->store, entry, len, &(struct store_apply_hooks){.ctx = s, .begin = begin_cb, .end = end_cb});
    free(entry);
    store_batch_fini(&batch);
}

/* The key `fail` stands for a cluster that can't tell the outcome. */
static bool submit_cb(struct translator *t, const struct iovec *argv, unsigned argc, bool may_overtake)
{
    static const char info[] = "# Server\r\nprocess_id:7\r\ncmdstat_memcached.get:calls=3,usec=1\r\ndb0:keys=";
    struct server *s = (struct server *)t;
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    const size_t begin = s->resp.len;

    check(!may_overtake || arg_is(argv[0], "memcached.get"));
    check(!s->needs_login || arg_is(argv[0], "auth"));
    if (argc > 1 && arg_is(argv[1], "fail")) {
        resp_write_error(&s->resp, "UNKNOWN outcome", 15);
    } else if (command != NULL) {
        check(store_command_arity_ok(command, argc));
        execute(s, &(struct store_request){.command = command, .argv = argv, .argc = argc});
        check(s->resp.data[begin] != '-'); /* the translator makes no malformed commands */
    } else if (arg_is(argv[0], "info")) {
        resp_write_text(&s->resp, info);
    } else {
        s->needs_login = false;
        resp_write_status(&s->resp, "OK");
    }
    return s->chunk % 3 != 0;
}

static void echo_cb(struct translator *t, struct iovec bytes)
{
    resp_write_bulk(&((struct server *)t)->resp, bytes.iov_base, bytes.iov_len);
}

static void prefetch_cb(struct translator *t, const struct iovec *keys, unsigned n)
{
    (void)t;
    check(keys[n - 1].iov_len > 0);
}

static void finish_cb(struct translator *t)
{
    ((struct server *)t)->is_finished = true;
}

/* Offers the bytes in growing prefixes, each in a block of its own, so that a sanitizer sees any read beyond them. */
static void offer(struct server *s, const char *bytes, size_t size,
                  size_t (*take)(struct server *s, struct iovec input))
{
    for (size_t at = 0, end = 0; end < size;) {
        end = size - end > s->chunk ? end + s->chunk : size;
        char *copy = malloc(end - at);
        check(copy != NULL);
        at += take(s, (struct iovec){memcpy(copy, bytes + at, end - at), end - at});
        free(copy);
    }
}

static size_t take_requests(struct server *s, struct iovec input)
{
    const struct iovec key = translator_guess_key(input);
    size_t at = 0, used;

    check((size_t)((char *)key.iov_base - (char *)input.iov_base) + key.iov_len <= input.iov_len);
    while (at < input.iov_len && !s->is_finished &&
           translator_decode(&s->translator, (struct iovec){(char *)input.iov_base + at, input.iov_len - at}, &used)) {
        check(used <= input.iov_len - at);
        at += used;
    }
    return s->is_finished ? input.iov_len : at;
}

static size_t take_replies(struct server *s, struct iovec resp)
{
    size_t used;

    (void)translator_encode(&s->translator, resp, &used, &s->out);
    return used;
}

static struct resp_buffer serve(const uint8_t *data, size_t size, size_t chunk)
{
    static const struct translator_ops ops = {needs_login_cb, submit_cb, echo_cb, prefetch_cb, finish_cb};
    struct server s = {.store = store_new(&(struct store_config){0}), .chunk = chunk, .needs_login = data[0] >= 0xf0};

    check(s.store != NULL);
    translator_init(&s.translator, &ops, &s.counts);
    s.translator.item_bytes_max = ITEM_BYTES_MAX;
    offer(&s, (const char *)data + 1, size - 1, take_requests);
    offer(&s, s.resp.data, s.resp.len, take_replies);
    check(s.translator.is_broken || s.translator.pending.len == 0); /* each command has had one reply */
    translator_fini(&s.translator);
    resp_buffer_fini(&s.resp);
    store_free(s.store);
    return s.out;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2 || size > 8192) {
        return 0;
    }
    struct resp_buffer whole = serve(data, size, SIZE_MAX - 1), cut = serve(data, size, data[0] % 16u + 1);
    check(whole.len == cut.len && (whole.len == 0 || memcmp(whole.data, cut.data, whole.len) == 0));
    resp_buffer_fini(&whole);
    resp_buffer_fini(&cut);
    return 0;
}
