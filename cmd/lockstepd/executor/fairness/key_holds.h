/* The keys that closed connections have yet to write, so that later writes to these keys can wait for them. Redis
 * executes what it has read before it reads on, so a client may send a write, close its connection, and rely on the
 * order. Each stage that can reorder connections has one table: the executor (closed.h) and the router.
 *
 * The owner of a table numbers the requests as they arrive. A write waits only for holders whose last request came
 * before it, so there is no cycle. Keys are known by their hashes, and a collision only delays a write. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_KEY_HOLDS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_KEY_HOLDS_H

#include "net/list.h"
#include "cmd/lockstepd/util/buckets.h"

struct key_hold;
struct store_request;

/* A zeroed table is empty. Release it with buckets_fini. */
struct key_holds {
    struct buckets by_key; /* the holds of one key are in the order of key_holder.hung_up_at */
    size_t n;
};

/* A holder is embedded in the state of a connection, or of one of its writes. */
struct key_holder {
    uint64_t hung_up_at;    /* the number of the newest request when the input ended; 0 until it ends */
    bool is_sent;           /* the write is in flight, so other closed connections may follow it at once */
    struct key_hold *holds; /* the keys that are held, or NULL if there are none */
    struct list waiters;    /* for the owner: the connections that wait for it */
};

/* Holds the keys that a write of a connection which has hung up names, unless the table is full. */
void key_holds_add(struct key_holds *table, struct key_holder *holder, const struct store_request *write);
void key_holds_release(struct key_holds *table, struct key_holder *holder);
/* Returns the latest holder of one of the write's keys that came before the write, or NULL if there is none. The write
 * has the number `arrival`, and belongs to `own`. If `own` has hung up, holders that are not sent are preferred. */
struct key_holder *key_holds_find(const struct key_holds *table, const struct key_holder *own,
                                  const struct store_request *write, uint64_t arrival);

#endif
