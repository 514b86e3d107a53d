/* Inside store/speculation/: frees the overlay's copies of keys while a transaction is measured, each after its last
 * use. So the transaction may change more values than fit into memory at once.
 *
 * A transaction may also change all its keys, and then all of them again. It can then be measured *by key*: a command
 * runs ahead of its turn as soon as all earlier commands on its keys have run, which gives the same results. */
#ifndef LOCKSTEP_STORE_SPECULATION_LAST_USES_H
#define LOCKSTEP_STORE_SPECULATION_LAST_USES_H

#include "store/speculation/overlay.h"

/* Starts as zeros. Commands are identified by their positions in the transaction. */
struct last_uses {
    /* public */
    bool is_by_key;
    /* private */
    size_t n_hashes;
    unsigned *first_by_hash; /* by the hash of a key's name: where its list begins in `links`, or 0 if it is empty */
    struct use_link *links;  /* the commands that name the keys, in their order */
    unsigned n_links;
    bool *has_run_ahead;    /* by command; NULL if there was no memory for the lists */
    unsigned *queue;        /* the commands that have run, in that order */
    unsigned n_run, n_done; /* the length of the queue, and of its part whose keys were dealt with */
    unsigned last_unnamed;  /* the last command that may use keys which it does not name */
    unsigned next;          /* the first command whose turn has not come */
};

/* Executes a command ahead of its turn. */
struct run_ahead {
    void (*run)(void *ctx, unsigned at);
    void *ctx;
};

/* Frees the keys that no later command uses. Call after the turn of the command at `at`. */
void last_uses_forget(struct last_uses *uses, struct overlay *overlay, const struct store_request *transaction,
                      unsigned at, const struct run_ahead *ahead);
bool last_uses_ran_ahead(const struct last_uses *uses, unsigned at);
void last_uses_clear(struct last_uses *uses);

#endif
