/* Inside store/speculation/: frees the overlay's copies of keys while a transaction is measured, each after its last
 * use. So the transaction may change more values than fit into memory at once.
 *
 * A transaction may also change all its keys, and then all of them again. It can then be measured *by key*: once the
 * remaining commands on a key name no other key, they run ahead of their turn, which gives the same results. */
#ifndef LOCKSTEP_STORE_SPECULATION_LAST_USES_H
#define LOCKSTEP_STORE_SPECULATION_LAST_USES_H

#include "store/speculation/overlay.h"

/* Starts as zeros. Commands go by their positions in the transaction. */
struct last_uses {
    /* public: executes a command ahead of its turn. NULL: the transaction is not measured by key. */
    void (*run_ahead)(void *ctx, unsigned at);
    void *ctx;
    /* private */
    struct key_uses *by_hash; /* of a key's name */
    unsigned *next;           /* by command, if measured by key: the next one in its list, or that it has run */
    size_t n_hashes;
    unsigned last_unnamed; /* the last command that may use keys which it does not name */
    unsigned n_done;       /* commands whose keys were freed, unless a later one names them */
};

/* Call after the command at `at` has run. */
void last_uses_forget(struct last_uses *uses, struct overlay *overlay, const struct store_request *transaction,
                      unsigned at);
bool last_uses_ran_ahead(const struct last_uses *uses, unsigned at);
void last_uses_clear(struct last_uses *uses);

#endif
