#include "cmd/lockstepd/executor/fairness/closed.h"

#include <assert.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/util/name_hash.h"
#include "consensus/plant.h"
#include "store/overdue.h"

/* Further keys are not held, so that holds take at most a few megabytes. */
#define HOLDS_MAX 131072u

/* Each database has two hashes that stand for no key. Whoever writes there holds the first, and whoever has a command
 * such as FLUSHDB holds the second. */
#define SOME_KEY(database) (2 * (uint64_t)(database) + 1)
#define ALL_KEYS(database) (2 * (uint64_t)(database) + 2)

struct closed_hold {
    struct hashed by_key;
    struct exec_session *session;
    struct closed_hold *next; /* of the same session */
};

void closed_fini(struct closed *closed)
{
    assert(closed->holds.n == 0);
    buckets_fini(&closed->holds);
    store_request_reader_fini(&closed->reader);
}

static struct exec_session *holder_of(const struct hashed *at)
{
    return LIST_OWNER(at, struct closed_hold, by_key)->session;
}

/* Sets of databases, by bit. */
struct databases {
    uint32_t written; /* the request may write there */
    uint32_t covered; /* also to keys that it does not name */
};

static struct databases databases_of(const struct store_request *in)
{
    struct databases found = {0, 0};

    for (unsigned i = 0; i < store_request_count(in); i++) {
        const struct store_request one = store_request_at(in, i);
        if (one.command == NULL || !exec_is_write(one.command)) {
            continue;
        }
        const bool spans = one.command->id == COMMAND_ID_FLUSHALL || one.command->id == COMMAND_ID_SWAPDB;
        const uint32_t bits = spans ? (1u << STORE_DATABASES) - 1 : 1u << one.database;
        found.written |= bits;
        found.covered |= (~one.command->flags & (COMMAND_WRITE | COMMAND_ALL_KEYS)) == 0 ? bits : 0;
    }
    return found;
}

/* --- Holding ------------------------------------------------------------------------------------------------------ */

static void hold(struct exec_session *s, uint64_t hash)
{
    struct buckets *holds = &s->executor->closed.holds;
    struct hashed *at = buckets_last(holds, hash), *later = NULL;

    for (; at != NULL && holder_of(at)->hung_up_at > s->hung_up_at; at = buckets_previous(holds, at)) {
        later = at;
    }
    struct closed_hold *added =
        (at == NULL || holder_of(at) != s) && holds->n < HOLDS_MAX ? malloc(sizeof *added) : NULL;
    if (added == NULL) {
        return;
    }
    *added = (struct closed_hold){.session = s, .next = s->holds};
    s->holds = added;
    buckets_add(holds, &added->by_key, hash);
    if (later != NULL) {
        buckets_move_before(&added->by_key, later);
    }
}

static void hold_cb(void *session, unsigned database, struct iovec name)
{
    hold(session, name_hash(name, database));
}

void closed_hold(const struct exec_request *write)
{
    struct exec_session *s = write->session;
    struct store_request_reader *reader = &s->executor->closed.reader;

    assert(s->hung_up_at != 0);
    if (store_request_read(reader, write->record->bytes) && !PLANT(PLANT_CLOSED_OVERTAKEN)) {
        const struct databases databases = databases_of(&reader->request);
        for (unsigned i = 0; databases.written >> i != 0; i++) {
            if ((databases.written >> i & 1) != 0) {
                hold(s, SOME_KEY(i));
            }
            if ((databases.covered >> i & 1) != 0) {
                hold(s, ALL_KEYS(i));
            }
        }
        store_request_each_key(&reader->request, hold_cb, s);
    }
}

void closed_release(struct exec_session *s)
{
    for (struct closed_hold *first; (first = s->holds) != NULL; free(first)) {
        s->holds = first->next;
        buckets_remove(&s->executor->closed.holds, &first->by_key);
    }
    while (!list_empty(&s->waiters)) {
        queue_make_due(LIST_OWNER(s->waiters.next, struct exec_session, link));
    }
}

/* --- Waiting ------------------------------------------------------------------------------------------------------ */

struct search {
    const struct buckets *holds;
    uint64_t before;             /* only holders that hung up before this count */
    struct exec_session *holder; /* the latest of them; NULL: none was found */
};

/* A write waits for the latest holder, so that the holders of one key wake each other one by one. */
static void search(struct search *v, uint64_t hash)
{
    const struct hashed *at = buckets_first(v->holds, hash);

    if (at == NULL || holder_of(at)->hung_up_at >= v->before) {
        return;
    }
    for (at = buckets_last(v->holds, hash); holder_of(at)->hung_up_at >= v->before;) {
        at = buckets_previous(v->holds, at);
    }
    v->holder = v->holder == NULL || holder_of(at)->hung_up_at > v->holder->hung_up_at ? holder_of(at) : v->holder;
}

static void search_cb(void *v, unsigned database, struct iovec name)
{
    search(v, name_hash(name, database));
}

enum exec_outcome closed_check(const struct exec_request *write, const struct store_request *in)
{
    struct exec_session *s = write->session;
    struct search v = {&s->executor->closed.holds, s->hung_up_at != 0 ? s->hung_up_at : write->arrival, NULL};

    if (exec_is_of_node(write)) {
        return EXEC_UNDECIDED;
    }
    const struct databases databases = databases_of(in);
    for (unsigned i = 0; databases.written >> i != 0; i++) {
        if ((databases.written >> i & 1) != 0) {
            search(&v, (databases.covered >> i & 1) != 0 ? SOME_KEY(i) : ALL_KEYS(i));
        }
    }
    store_request_each_key(in, search_cb, &v);
    if (v.holder == NULL) {
        return EXEC_UNDECIDED;
    }
    if (list_empty(&s->link)) {
        list_push(&v.holder->waiters, &s->link);
    } else {
        queue_make_due(s); /* it may have replies to deliver, and is checked again after that */
    }
    return EXEC_AFTER_CLOSED;
}
