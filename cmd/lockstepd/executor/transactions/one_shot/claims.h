/* Inside the executor: the order in which one-shot batches get the slots of this shard. A batch needs a *claim* before
 * it locks them. Claims exist only at the leader, and only progress depends on them: the store refuses a second lock.
 *
 * Claims are granted in the order of their arrival. Parked requests go first, and so does an interactive batch that has
 * met a lock or a granted claim. A coordinator that lets its claims wait makes them in the order of the shards, so none
 * can deadlock.
 *
 * Whatever goes first may itself wait for a *slow* batch. Until that has ended, it keeps only slow claims waiting. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_CLAIMS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_CLAIMS_H

#include "net/list.h"
#include "store/prepared.h"

struct executor;

enum claim_state {
    CLAIM_NONE,
    CLAIM_WAITS,
    CLAIM_GRANTED,
    CLAIM_REFUSED, /* the claim may not wait, and has met a batch that is undecided */
    CLAIM_STUCK    /* the claim has met a batch that has been prepared for a long time */
};

/* The owner embeds this struct, and zeroes it. */
struct claim {
    /* public: set before claims_add */
    struct slot_set slots;
    bool may_wait, is_slow;
    /* public: call claims_changed after setting one */
    bool closes;    /* `prepare` is on its way to the log, so clients' writes to the slots wait */
    bool is_ending; /* its batch is aborted, so any claim may wait for it */
    /* public, read only */
    enum claim_state state;
    unsigned slot; /* the slot that blocks a claim which is not granted, or KEY_SLOTS if none has so far */
    /* private */
    struct list link;
};

struct claims {
    struct list queue; /* the claims that wait or are granted */
    bool has_changed, has_closed;
    uint64_t check_us;            /* when waiting claims are checked, even if nothing has changed */
    struct slot_set closed;       /* the slots of the claims that have `closes` set */
    struct slot_set granted;      /* the result of the last claims_granted */
    struct slot_set wanted_later; /* the slots of parked requests that wait for a slow batch */
    struct slot_set wanted;       /* the slots of other parked requests */
    uint64_t wanted_until_us;     /* 0: no slot is wanted */
    struct slot_set reserved;     /* the slots kept for a speculation that has met a lock */
    uint64_t reserved_until_us;
    bool reports_unlock; /* that speculation has not been told yet that the slots are free */
};

void claims_init(struct claims *claims);
/* Adds a claim. Its state is CLAIM_WAITS until a later claims_poll. */
void claims_add(struct executor *ex, struct claim *claim);
/* Removes a claim, which may be in any state. */
void claims_remove(struct executor *ex, struct claim *claim);
void claims_changed(struct executor *ex);
/* Call when slots were locked or unlocked. Routes the parked requests again. */
void claims_locks_changed(struct executor *ex);

/* Returns the slots of the granted claims, valid until the next call, or NULL if there are none. No claim is granted
 * while an interactive speculation is open. */
const struct slot_set *claims_granted(struct executor *ex);
/* True if a write of a client must wait for a claim. */
bool claims_block_write(const struct executor *ex, const struct store_request *write);
/* Call when a request is parked for a lock or a claim. Its slots are granted to no batch until it is routed again. */
void claims_want(struct executor *ex, const struct store_request *request);
/* Call when a speculation has failed at an undeclared slot; pass STORE_NO_SLOT if it needs all. If a lock or a claim
 * was the reason, the slot is kept free for the next run, and the first shard is notified when that may begin. */
void claims_reserve(struct executor *ex, unsigned slot);
/* `what` is an enum txn_reservation. */
void claims_renew_reservation(struct executor *ex, unsigned what);
/* Call when an interactive speculation has used these slots. */
void claims_end_reservation(struct executor *ex, const struct slot_set *used);

/* Grants and refuses claims. Call it after parked requests were routed. Returns true if some claim has a new state. */
bool claims_poll(struct executor *ex);
/* True if some claim waits. */
bool claims_wait(const struct executor *ex);
/* True if claims_poll may grant or refuse a claim now. */
bool claims_are_due(const struct executor *ex);

#endif
