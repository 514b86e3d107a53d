#include "cmd/lockstepd/executor/fairness/key_holds.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/util/name_hash.h"
#include "consensus/plant.h"
#include "store/arg.h"
#include "store/command_databases.h"
#include "store/overdue.h"

/* The maximum number of held keys. It limits the memory for holds to a few megabytes. */
#define HOLDS_MAX 131072u

/* Each database has two pseudo-key hashes. A connection that writes to the database holds the first, and one with a
 * command such as FLUSHDB holds the second. */
#define SOME_KEY(database) (2 * (uint64_t)(database) + 1)
#define ALL_KEYS(database) (2 * (uint64_t)(database) + 2)

/* Of the holds that one connection has on a key, only the latest is in the table. So no search passes the others. */
struct key_hold {
    struct hashed by_key;
    struct list same; /* a ring of those holds, from the earliest to the latest */
    struct key_holder *holder;
    struct key_hold *next; /* the next hold of the same holder */
};

static struct key_holder *holder_of(const struct hashed *at)
{
    return LIST_OWNER(at, struct key_hold, by_key)->holder;
}

/* Scripts and functions count as one more database: a call writes there, and SCRIPT FLUSH covers it. */
#define SCRIPTS STORE_DATABASES

/* Sets of databases, with one bit for each database. */
struct databases {
    uint32_t written; /* databases that the request may write to */
    uint32_t covered; /* databases in which it may also write to keys that it does not name */
    uint32_t targets; /* databases to which its keys may be moved or copied */
};

/* True if the subcommand changes the stored scripts or functions. SCRIPT LOAD does not count: tenants may use it, and
 * it changes no result, so it needs no ordering. */
static bool changes_scripts(const struct store_request *in)
{
    return in->argc > 1 &&
           (arg_is(in->argv[1], "flush") || arg_is(in->argv[1], "delete") || arg_is(in->argv[1], "restore") ||
            (arg_is(in->argv[1], "load") && strcmp(in->command->name, "function") == 0));
}

static void add_databases(struct databases *found, const struct store_request *in)
{
    const bool is_keyless = (in->command->flags & COMMAND_ALL_KEYS) != 0;
    const bool is_script = (in->command->flags & COMMAND_SCRIPT) != 0;
    unsigned named[COMMAND_DATABASES];
    uint32_t bits = in->command->id == COMMAND_ID_FLUSHALL ? (1u << STORE_DATABASES) - 1 : 1u << in->database;

    for (unsigned i = command_databases(in->command, in->argv, in->argc, named); i-- > 0;) {
        bits |= 1u << named[i];
        found->targets |= 1u << named[i];
    }
    if (is_script) {
        bits = !is_keyless ? bits | 1u << SCRIPTS : changes_scripts(in) ? 1u << SCRIPTS : 0;
    }
    found->written |= bits;
    found->covered |= is_keyless ? bits : 0;
}

/* Calls `each` with the hash of each key of the request, and with those that stand for its databases. */
struct hashes {
    void (*each)(void *ctx, uint64_t hash);
    void *ctx;
    bool holds; /* true selects the hashes that the request holds, false those that it must wait for */
    struct databases databases;
};

static void key_cb(void *ctx, unsigned database, struct iovec name)
{
    const struct hashes *h = ctx;

    for (uint32_t left = h->databases.targets | 1u << database; left != 0; left &= left - 1) {
        h->each(h->ctx, name_hash(name, (unsigned)__builtin_ctz(left)));
    }
}

static void each_hash(const struct store_request *in, struct hashes h)
{
    for (unsigned i = 0; i < store_request_count(in); i++) {
        const struct store_request one = store_request_at(in, i);
        if (one.command != NULL && exec_is_write(one.command)) {
            add_databases(&h.databases, &one);
        }
    }
    for (uint32_t left = h.databases.written; left != 0; left &= left - 1) {
        const unsigned database = (unsigned)__builtin_ctz(left);
        const bool covers = (h.databases.covered >> database & 1) != 0;
        if (h.holds || covers) {
            h.each(h.ctx, SOME_KEY(database));
        }
        if (!h.holds || covers) {
            h.each(h.ctx, ALL_KEYS(database));
        }
    }
    store_request_each_key(in, key_cb, &h);
}

/* --- Holding ------------------------------------------------------------------------------------------------------ */

struct holding {
    struct key_holds *table;
    struct key_holder *holder;
};

static void replace(struct buckets *holds, struct key_hold *old, struct key_hold *new)
{
    buckets_add(holds, &new->by_key, old->by_key.hash);
    buckets_move_before(&new->by_key, &old->by_key);
    buckets_remove(holds, &old->by_key);
}

static void hold_cb(void *holding, uint64_t hash)
{
    struct key_holder *s = ((struct holding *)holding)->holder;
    struct key_holds *table = ((struct holding *)holding)->table;
    struct buckets *holds = &table->by_key;
    struct hashed *at = buckets_last(holds, hash), *later = NULL;

    for (; at != NULL && holder_of(at)->hung_up_at > s->hung_up_at; at = buckets_previous(holds, at)) {
        later = at;
    }
    struct key_hold *added = (at == NULL || holder_of(at) != s) && table->n < HOLDS_MAX ? malloc(sizeof *added) : NULL;
    if (added == NULL) {
        return;
    }
    *added = (struct key_hold){.holder = s, .next = s->holds};
    s->holds = added;
    table->n++;
    list_init(&added->same);
    if (at != NULL && holder_of(at)->hung_up_at == s->hung_up_at) {
        struct key_hold *latest = LIST_OWNER(at, struct key_hold, by_key);
        list_push(latest->same.next, &added->same);
        replace(holds, latest, added);
        return;
    }
    buckets_add(holds, &added->by_key, hash);
    if (later != NULL) {
        buckets_move_before(&added->by_key, later);
    }
}

void key_holds_add(struct key_holds *table, struct key_holder *holder, const struct store_request *write)
{
    struct holding holding = {table, holder};

    assert(holder->hung_up_at != 0);
    if (!PLANT(PLANT_CLOSED_OVERTAKEN)) {
        each_hash(write, (struct hashes){.each = hold_cb, .ctx = &holding, .holds = true});
    }
}

void key_holds_release(struct key_holds *table, struct key_holder *holder)
{
    for (struct key_hold *first; (first = holder->holds) != NULL; free(first)) {
        holder->holds = first->next;
        if (!list_empty(&first->by_key.link) && !list_empty(&first->same)) {
            replace(&table->by_key, first, LIST_OWNER(first->same.prev, struct key_hold, same));
        }
        buckets_remove(&table->by_key, &first->by_key);
        list_remove(&first->same);
        table->n--;
    }
}

/* --- Waiting ------------------------------------------------------------------------------------------------------ */

struct search {
    const struct buckets *holds;
    uint64_t before; /* only holders that hung up before this count */
    bool prefers_unsent;
    struct key_holder *holder; /* the latest such holder, or NULL if none was found */
};

/* A write waits for the latest holder, so that the holders of one key wake each other one by one. */
static void search_cb(void *search, uint64_t hash)
{
    struct search *v = search;
    const struct hashed *at = buckets_first(v->holds, hash);

    if (at == NULL || holder_of(at)->hung_up_at >= v->before) {
        return;
    }
    for (at = buckets_last(v->holds, hash); holder_of(at)->hung_up_at >= v->before;) {
        at = buckets_previous(v->holds, at);
    }
    struct key_holder *found = holder_of(at);
    if (v->holder != NULL && v->prefers_unsent && found->is_sent != v->holder->is_sent) {
        v->holder = found->is_sent ? v->holder : found;
    } else if (v->holder == NULL || found->hung_up_at > v->holder->hung_up_at) {
        v->holder = found;
    }
}

struct key_holder *key_holds_find(const struct key_holds *table, const struct key_holder *own,
                                  const struct store_request *write, uint64_t arrival)
{
    struct search v = {&table->by_key, own->hung_up_at != 0 ? own->hung_up_at : arrival, own->hung_up_at != 0, NULL};

    each_hash(write, (struct hashes){.each = search_cb, .ctx = &v});
    return v.holder;
}
