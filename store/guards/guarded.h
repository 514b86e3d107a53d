/* Inside store/: transactions that begin with guards. The store executes them when the entry is applied. A speculation
 * (store/script.h) takes the same steps on its overlay. */
#ifndef LOCKSTEP_STORE_GUARDS_GUARDED_H
#define LOCKSTEP_STORE_GUARDS_GUARDED_H

#include "store/guards/idmp_record.h"

struct guarded {
    struct guard guard;
    unsigned n_guards, n_silent; /* the number of guards, and of those that have no reply */
    struct idmp_record receipt;  /* valid only if guard.has_idmp */
};

/* Parses and checks the transaction's guards. Returns false after an error reply, which refuses the transaction. */
bool guarded_read(struct guarded *guarded, const struct store_request *transaction, unsigned level,
                  struct store_reply *reply);
/* Begin the array that EXEC replies: each guard that the client has queued has an OK in it. */
void guarded_reply_begin(const struct guarded *guarded, const struct store_request *transaction,
                         struct store_reply *reply);
/* Execute the transaction, or refuse it. Calls the hooks for each command; `hooks` may be NULL. */
void guarded_run(struct store *store, const struct store_request *transaction, unsigned level,
                 struct store_reply *reply, const struct store_apply_hooks *hooks);

/* These enclose a read under IDMP, which writes its reply to `record`. The read ends early if the reply gets too long
 * to keep. `to` then gets an error, and otherwise the reply; it may be NULL. */
void idmp_read_begin(struct store *store, struct reply_record *record);
void idmp_read_end(struct store *store, struct reply_record *record, struct store_reply *to);

#endif
