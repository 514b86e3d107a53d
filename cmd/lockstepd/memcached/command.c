/* Turns a request of any protocol into a command (store/item.h). */
#include "cmd/lockstepd/memcached/internal.h"

/* What Memcached counts for an item beside its key and value, and what it adds if the flags are not 0. */
#define ITEM_OVERHEAD_BYTES 59u
#define ITEM_FLAGS_BYTES 4u

#define NUMBERS_MAX 5u
#define DIGITS_MAX 20u

struct words {
    struct iovec argv[4 + 2 * NUMBERS_MAX];
    unsigned argc, n_numbers;
    char numbers[NUMBERS_MAX][DIGITS_MAX];
};

static void add(struct words *words, const char *word)
{
    words->argv[words->argc++] = arg_of(word);
}

/* Appends a number, preceded by its option's name unless `name` is NULL. */
static void add_number(struct words *words, const char *name, uint64_t number)
{
    char *const end = words->numbers[words->n_numbers++] + DIGITS_MAX, *at = end;

    do {
        *--at = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    if (name != NULL) {
        add(words, name);
    }
    words->argv[words->argc++] = (struct iovec){at, (size_t)(end - at)};
}

static void add_time(struct words *words, const char *name, bool is_given, int64_t time)
{
    if (is_given && time < 0) {
        add(words, name);
        add(words, "-1");
    } else if (is_given) {
        add_number(words, name, (uint64_t)time);
    }
}

static void add_storage(struct words *words, const struct translator *t, const struct request *r)
{
    words->argv[words->argc++] = r->value;
    if (r->flags != 0) {
        add_number(words, "FLAGS", r->flags);
    }
    if (r->verb == VERB_APPEND || r->verb == VERB_PREPEND) {
        add_number(words, "MAXLEN", t->item_bytes_max - r->key.iov_len - ITEM_OVERHEAD_BYTES);
        add_time(words, "VIVIFY", r->has_vivify, r->vivify);
    } else {
        add_time(words, "EXPTIME", r->exptime != 0, r->exptime);
    }
    if (r->verb != VERB_SET && r->verb != VERB_APPEND) {
        add(words, r->verb == VERB_ADD ? "NX" : r->verb == VERB_REPLACE ? "XX" : "PREPEND");
    }
}

static void add_arguments(struct words *words, const struct translator *t, const struct request *r)
{
    if (r->verb == VERB_INCR || r->verb == VERB_DECR) {
        add_number(words, NULL, r->delta);
        add_time(words, "EXPTIME", r->has_exptime, r->exptime);
        add_time(words, "VIVIFY", r->has_vivify, r->vivify);
        if (r->has_vivify) {
            add_number(words, "INITIAL", r->initial);
        }
    } else if (r->verb == VERB_GAT || r->verb == VERB_TOUCH) {
        add_time(words, "EXPTIME", r->has_exptime, r->exptime);
        add_time(words, "VIVIFY", r->has_vivify, r->vivify);
        add_time(words, "RECACHE", r->has_recache, r->recache);
    } else if (r->verb != VERB_DELETE) {
        add_storage(words, t, r);
    }
    if (r->has_cas && r->verb >= VERB_SET) {
        add_number(words, "CAS", r->cas);
    }
}

static enum item_counted counted_as(const struct request *r)
{
    switch (r->verb) {
    case VERB_GET:
        return ITEM_COUNTED_OTHER;
    case VERB_GAT:
    case VERB_TOUCH:
        return r->has_exptime ? ITEM_COUNTED_TOUCH : ITEM_COUNTED_OTHER;
    case VERB_DELETE:
        return ITEM_COUNTED_DELETE;
    case VERB_INCR:
        return ITEM_COUNTED_INCR;
    case VERB_DECR:
        return ITEM_COUNTED_DECR;
    default:
        return r->has_cas && r->verb < VERB_APPEND ? ITEM_COUNTED_CAS : ITEM_COUNTED_SET;
    }
}

bool command_submit(struct translator *t, const struct request *request, const struct pending *pending,
                    struct iovec context)
{
#define NAME(text)                                                                                                     \
    {                                                                                                                  \
        (void *)"memcached." text, sizeof "memcached." text - 1                                                        \
    }
    static const struct iovec names[] = {
        [VERB_GET] = NAME("get"),       [VERB_GAT] = NAME("gat"),        [VERB_TOUCH] = NAME("touch"),
        [VERB_SET] = NAME("set"),       [VERB_ADD] = NAME("set"),        [VERB_REPLACE] = NAME("set"),
        [VERB_APPEND] = NAME("append"), [VERB_PREPEND] = NAME("append"), [VERB_DELETE] = NAME("delete"),
        [VERB_INCR] = NAME("incr"),     [VERB_DECR] = NAME("decr")};
#undef NAME
    struct pending p = *pending;
    struct words words;

    words.argv[0] = names[request->verb];
    words.argv[1] = request->key;
    words.argc = 2;
    words.n_numbers = 0;
    p.is_read = request->verb == VERB_GET;
    if (!p.is_read) {
        p.counted = (uint8_t)counted_as(request);
        add_arguments(&words, t, request);
    }
    return translator_submit(t, words.argv, words.argc, &p, context);
}

bool command_is_too_large(const struct translator *t, const struct request *request, uint64_t value_len)
{
    return request->key.iov_len + value_len + ITEM_OVERHEAD_BYTES + (request->flags != 0 ? ITEM_FLAGS_BYTES : 0) >
           t->item_bytes_max;
}

bool command_refuse_large(struct translator *t, const struct request *request, struct pending *pending)
{
    pending->is_too_large = request->verb == VERB_SET && !request->has_cas;
    if (pending->is_too_large) {
        const struct request expired = {.verb = VERB_SET, .key = request->key, .value = arg_of(""), .exptime = -1};
        /* Remove the old value with an expired `set`, since the user may lack the permission to delete. */
        (void)command_submit(t, &expired, pending, (struct iovec){0});
    }
    return pending->is_too_large;
}

void command_login(struct translator *t, struct iovec user, struct iovec password, const struct pending *pending)
{
    const struct iovec argv[] = {arg_of("AUTH"), user.iov_len > 0 ? user : arg_of("default"), password};

    (void)translator_submit(t, argv, 3, pending, (struct iovec){0});
}

void command_flush(struct translator *t, const struct pending *pending)
{
    const struct iovec name = arg_of("FLUSHDB");

    (void)translator_submit(t, &name, 1, pending, (struct iovec){0});
}
