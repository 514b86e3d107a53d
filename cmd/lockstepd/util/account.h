/* The node's one account of memory, from which every large buffer reserves.
 *
 * The balance is measured: it is what the operating system charges to the process. So nothing needs to be released,
 * and a buffer that can't be refused, such as a committed entry, still leaves less for all others.
 *
 * There is one rule. A holder may grow while at least as much stays free as it then holds. That leaves memory for one
 * copy of its result, and for smaller holders. Holders below ACCOUNT_LARGE_BYTES are never refused.
 *
 * What the Lua interpreters keep between commands is one holder. That memory is only lent: it is taken back when the
 * data grows, or when another holder needs it.
 *
 * A NULL account grants everything. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_ACCOUNT_H
#define LOCKSTEP_LOCKSTEPD_UTIL_ACCOUNT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/interpreters.h"

/* About what the session, the router and the executor keep for a small request, if it is split across shards. */
#define ACCOUNT_REQUEST_BYTES ((uint64_t)4096)
#define ACCOUNT_LARGE_BYTES ((uint64_t)256 * 1024)

/* What this thread has ever allocated (heap.c). It tells when the balance is due to be measured, whoever has grown. */
extern thread_local uint64_t account_allocated_bytes;

/* The working memory of an entry, or of a measured write. Starts as zeros. */
struct account_turn {
    /* private */
    struct account_turn *next;
    uint64_t bytes; /* its part of account.beside_bytes */
    bool is_queued;
};

/* Starts as zeros, with the public members set. */
struct account {
    /* public */
    uint64_t (*measure)(void *ctx); /* bytes that the process uses now */
    void (*trim)(void *ctx);        /* gives the allocator's free memory back to the system */
    uint64_t (*flying)(void *ctx);  /* bytes of the large writes that all groups have accepted, and not applied */
    void (*measured)(void *ctx);    /* `used_bytes` is new, so limits that follow from it are due. Optional */
    bool (*may_grow)(void *ctx);    /* for account_lets_entry_grow. Optional */
    void *ctx;
    uint64_t fatal_bytes; /* the system ends the process above this; 0: unknown */
    /* The next four follow from the memory of all voters; 0: there is no bound. */
    uint64_t flying_max;                    /* the most that large writes take together, unless one goes alone */
    uint64_t write_max;                     /* the largest write */
    uint64_t effects_max;                   /* the largest effects of a script, which may fill several entries */
    uint64_t forwarded_max;                 /* a follower's most waiting_bytes: any entry fits beside them */
    uint64_t waiting_bytes;                 /* the copies of requests that wait, apart from small ones */
    uint64_t medium_bytes;                  /* those of them that are below ACCOUNT_LARGE_BYTES */
    unsigned n_links;                       /* the nodes to which this one sends its writes */
    bool swaps;                             /* copies of entries go to files if they don't fit (base/swappable.h) */
    struct store_interpreters interpreters; /* those of all groups. The account sets their limit */
    /* public, read only */
    uint64_t limit_bytes;
    uint64_t used_bytes;    /* the process's memory, as last measured */
    uint64_t data_bytes;    /* the part that is not buffers, as of the last tick */
    uint64_t claimed_bytes; /* the sum of all claims */
    uint64_t refusals;
    /* private */
    uint64_t due_bytes;         /* the value of account_allocated_bytes from which the last measurement is too old */
    uint64_t check_due_bytes;   /* the same for the last account_is_short */
    uint64_t granted_bytes;     /* granted since the last measurement */
    bool is_trimmed;            /* trimmed since the last tick, or since a large claim ended */
    uint64_t trimmed_bytes;     /* what the process used after that */
    uint64_t tickets;           /* handed out to writers that had to wait */
    struct account_turn *turns; /* the first has the turn */
    uint64_t beside_bytes;      /* the working memory that was taken without the turn */
    struct account_waiter {     /* the write that has waited longest. No other large one passes it */
        uint64_t ticket, bytes; /* `ticket` is 0 if there is none */
        bool was_seen;          /* since the last tick. Otherwise it has gone */
    } first;
};

/* Call it at the start, and every 100 ms or so. `data_bytes` is the part of the process that is not buffers. */
void account_tick(struct account *account, uint64_t limit_bytes, uint64_t data_bytes);
/* Takes back lent memory if little is free. Call it in each loop iteration, since data grows without reserving. */
void account_reclaim(struct account *account);
/* True if account_is_short should be called: much was allocated since its last call, or a tick found memory short. */
static inline bool account_check_is_due(const struct account *account)
{
    return account != NULL && account_allocated_bytes >= account->check_due_bytes;
}
/* Measures. Returns true if less than a sixteenth of the limit is free, after taking back all that can be. */
bool account_is_short(struct account *account);
/* Returns the free bytes at the last measurement, less what was granted since. */
uint64_t account_free(const struct account *account);
/* Measures. Returns what an entry can take before the process comes near its end. */
uint64_t account_spare(struct account *account);

/* Returns the most that one cache may keep while the node has no work. */
static inline size_t account_cache_bytes(const struct account *account)
{
    return account != NULL ? account->limit_bytes / 16 : SIZE_MAX;
}

/* True if a holder of `held` bytes may allocate `more` now. Use it for work that waits if the answer is no. */
bool account_grants(struct account *account, uint64_t held, uint64_t more);
/* Like account_grants, for work that fails if the answer is no. That counts as a refusal. */
bool account_reserve(struct account *account, uint64_t held, uint64_t more);
/* Like account_reserve, for the copy of a request that must wait. Those that are not large count as one holder, so that
 * they can't add up. */
bool account_reserve_request(struct account *account, uint64_t bytes, bool is_follower);
/* True if waiting requests are halfway to being refused. Clients that have some should then send no more. */
static inline bool account_holds_many_requests(const struct account *a, bool is_follower)
{
    return a != NULL && a->waiting_bytes != 0 &&
           (3 * a->medium_bytes > account_free(a) ||
            (is_follower && a->forwarded_max != 0 && 2 * a->waiting_bytes > a->forwarded_max));
}
/* True if a finished reply may be kept for later. One that fits what its request has reserved always may, and so may
 * one that base/refusable.h has granted. Those between may use a quarter of the margin. */
bool account_keeps_reply(struct account *account, size_t bytes);
/* The last resort, for work that may use the margin above the account's limit. True if `bytes` more keep the process
 * within `most` bytes, after taking back all that can be. 0 means no bound. Otherwise that counts as a refusal. */
bool account_reserve_below(struct account *account, uint64_t bytes, uint64_t most);

/* A write is copied to its batch, the log, the links and the data, and none of that can be refused later. If the
 * account can't grant the copies, or the writes would exceed `flying_max`, they go one at a time, and the
 * groups take turns. `*ticket` is the group's place in the queue, and starts as 0. */
enum account_result { ACCOUNT_GRANTS, ACCOUNT_WAITS, ACCOUNT_REFUSES };
enum account_result account_check_write(struct account *account, uint64_t bytes, uint64_t *ticket);
/* Returns how many copies of a write this node has at a time, if it leads. */
uint64_t account_write_copies(const struct account *account);
/* True if writes of up to `bytes` need no such check for now. */
bool account_has_plenty(const struct account *account, uint64_t bytes);

/* A leader admits a command whose working memory is all that is free, but the commands of several groups meet at each
 * node. So large ones take turns, in the order of their arrival. Returns true if work that will hold `bytes` may go on.
 * Otherwise it must pause, and ask again. */
bool account_turn_take(struct account *account, struct account_turn *turn, uint64_t bytes);
/* True if the work has the turn, or waits for it. */
static inline bool account_turn_is_queued(const struct account_turn *turn)
{
    return turn->is_queued;
}
/* The slow path of account_turn_end. */
void account_turn_leave(struct account *account, struct account_turn *turn);
static inline void account_turn_end(struct account *account, struct account_turn *turn)
{
    if (turn->is_queued || turn->bytes != 0) {
        account_turn_leave(account, turn);
    }
}

/* Call it at each pause point of an entry that takes memory. If it returns false, the entry must pause, and ask again.
 */
static inline bool account_lets_entry_grow(struct account *account)
{
    return account == NULL || account->may_grow == NULL || account->may_grow(account->ctx);
}

/* True if a command holds memory that it will free when it ends. */
static inline bool account_has_running_work(const struct account *account)
{
    return account->claimed_bytes != 0 || account->beside_bytes != 0 || account->turns != NULL;
}

/* The memory of a running command or script. It allocates in too many places to reserve in each, so it is charged
 * with the growth of the process while it runs. Starts as zeros. */
struct account_claim {
    /* public, read only */
    uint64_t bytes;
    uint64_t due_us; /* the time of the next measurement, or 0 until the claim begins */
    /* private */
    uint64_t base_bytes; /* the last measurement; 0: there was none */
};

/* Call it often: it measures each millisecond, except the first. Returns false if the work must free its memory. */
bool account_claim_check(struct account *account, struct account_claim *claim, uint64_t now_us);
/* Call it after other work has run, whose memory is not this claim's. */
void account_claim_resume(struct account *account, struct account_claim *claim);
/* The slow path of account_claim_end. */
void account_claim_release(struct account *account, struct account_claim *claim);
static inline void account_claim_end(struct account *account, struct account_claim *claim)
{
    if (claim->due_us != 0) {
        account_claim_release(account, claim);
    }
}

#endif
