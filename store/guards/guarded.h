/* Inside store/: transactions that begin with guards. The store executes them when the entry is applied. A speculation
 * (store/script.h) takes the same steps on its overlay. */
#ifndef LOCKSTEP_STORE_GUARDS_GUARDED_H
#define LOCKSTEP_STORE_GUARDS_GUARDED_H

#include "store/guards/idmp_record.h"

struct guarded {
    struct guard guard;
    unsigned n_guards, n_silent; /* see guard_read_transaction */
    struct idmp_record receipt;  /* if guard.has_idmp */
};

/* False: the transaction is refused with the error that was replied. */
bool guarded_read(struct guarded *guarded, const struct store_request *transaction, unsigned level,
                  struct store_reply *reply);
/* Begin the array that EXEC replies: each guard that the client has queued has an OK in it. */
void guarded_reply_begin(const struct guarded *guarded, const struct store_request *transaction,
                         struct store_reply *reply);
/* Execute the transaction, or refuse it. Calls the hooks for each command; `hooks` may be NULL. */
void guarded_run(struct store *store, const struct store_request *transaction, unsigned level,
                 struct store_reply *reply, const struct store_apply_hooks *hooks);

#endif
