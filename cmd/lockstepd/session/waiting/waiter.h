/* The queues of clients that are blocked on keys, and who is woken when a key changes (waiter.c). The leader of the
 * keys' group queues the waiters of the whole cluster: its own, and other nodes' (remote_waiters.c). Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_WAITER_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_WAITER_H

#include "cmd/lockstepd/util/buckets.h"
#include "cmd/lockstepd/session/messages/listen.h"
#include "cmd/lockstepd/session/waiting/remote_waiters.h"
#include "cmd/lockstepd/session/waiting/wait.h"

/* The type that a client blocks on: one that waits for a list is not woken by a sorted set of the same name. */
enum waits_for { WAITS_FOR_LIST, WAITS_FOR_ZSET, WAITS_FOR_STREAM, WAITS_FOR_LOCK };
#define WAITS_FOR_KINDS 4u

struct blocks {
    struct sessions *sessions;
    struct list all;           /* struct waiter */
    struct buckets keys;       /* struct waited_key, the oldest waiter first. Only one per consumer group */
    struct buckets consumers;  /* struct waited_key of all consumers */
    size_t n[WAITS_FOR_KINDS]; /* waiters for each kind of value */
    uint64_t last_came;        /* the last number that was given out for waiter.came */
    bool is_crowded;           /* too many tried at once, so a wake-up was skipped: the next to leave makes up for it */
    struct listening listening;
    struct reply_record looked; /* the reply to the last internal read of the keys */
    struct remote_waiters remote;
};

/* A blocked client of this node (block.c) or another, or a proxy waiter (shards/proxy_waiter.h). Embedded by its owner.
 */
struct waiter {
    /* public: set before waiter_enter */
    struct wait wait; /* must be first. Each try attempts to pop an element */
    struct blocks *blocks;
    struct group *group; /* the keys' group; the waiter's owner updates it when they have moved */
    unsigned database;
    enum waits_for kind;
    struct iovec consumers;  /* XREADGROUP: the name of the consumer group; else NULL */
    bool claims;             /* XREADGROUP CLAIM of this node: it takes pending entries, too */
    uint64_t idle_min_ms;    /* with `claims`: how long a pending entry must have been idle */
    struct waited_key *keys; /* the keys with their names, which live as long as the waiter */
    unsigned n_keys;
    uint64_t node; /* the node that the client is connected to, or 0 for this one */
    uint64_t came; /* a node numbers its clients in the order in which they come, from 1 on */
    /* public */
    bool found; /* one of its keys has data */
    bool early; /* the data is still on its way through the log; WAIT_CHANGED says that it is applied */
    bool took;  /* it has got an element. That changed its only key, and so woke the next client */
    bool more;  /* when it leaves, there may be more data: an element came during its try, or a new client is
                 * queued after it and has not checked the key */
    /* private */
    struct list link; /* in blocks->all */
    /* private to remote_waiters.c */
    struct hashed by_ticket;
    bool has_ticket;               /* `came` names this client in messages */
    struct timeout wakeup_timeout; /* until the leader's wake-up, or until the client's node answers one */
    bool is_registered;            /* this node's client is registered with the leader, which will wake it */
    bool is_refused;               /* the leader has no memory to queue this client, so it competes with the others */
};

/* The entry of one waiter in the queue of one key. */
struct waited_key {
    struct hashed place;    /* in blocks->keys */
    struct hashed in_group; /* in blocks->consumers */
    struct waiter *by;      /* the waiter, or NULL if the key repeats an earlier key of its command */
    struct iovec name;
};

static inline bool waiter_is_consumer(const struct waiter *waiter)
{
    return waiter->consumers.iov_base != NULL;
}

/* Gives the arguments of a command that reads all keys of the client, for free(). Returns NULL if out of memory. */
struct iovec *waiter_name_keys(const struct waiter *waiter, const char *command);
/* Returns the reply of TYPE for a key that can serve a waiter of this kind. */
const char *waits_type(enum waits_for kind);
/* True if this node's replica has data for the client, beyond what earlier waiters are trying to take. Also true while
 * the store is in use and can't be read. */
bool waiter_may_take(const struct waiter *waiter);
/* Returns the milliseconds until a client with CLAIM can get a pending entry, by this node's replica. The result is 0
 * if it can now or the store can't be read, and above INT32_MAX if nothing is pending. */
uint64_t waiter_claim_in_ms(const struct waiter *waiter);
/* Returns the milliseconds after which a client with CLAIM checks the pending entries again. */
uint64_t waiter_claim_poll_ms(const struct waiter *waiter);
/* For a new client whose only key has a value: true if it would take an element that is due to earlier waiters. False
 * also if the key has another type: then the client gets an error. */
bool waiter_is_overtaking(const struct waiter *waiter);
/* Queues the waiter after those that wait for the same keys, but before clients of its node that came later. */
void waiter_enter(struct waiter *waiter);
/* Removes the waiter from its queues. If it was woken and has taken nothing, the next waiter is woken. */
void waiter_leave(struct waiter *waiter);
/* Wakes the clients that have waited longest for this waiter's keys. */
void waiter_wake_first(const struct waiter *waiter);
/* Returns the client that has waited longest for this waiter's first key; for a consumer, within its consumer group.
 * Returns `waiter` itself if its command is malformed and has no keys. */
struct waiter *waiter_first(struct waiter *waiter);

#endif
