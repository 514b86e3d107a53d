/* Inside store/: long work counts what it does, so that the owner is asked now and then whether to pause (store_pause
 * in store/store.h). Everything that may take long goes through these functions: a loop over keys or arguments, and
 * whatever touches all bytes of a value. */
#ifndef LOCKSTEP_STORE_KEYSPACE_PAUSE_H
#define LOCKSTEP_STORE_KEYSPACE_PAUSE_H

#include "store/keyspace/state.h"

/* The owner is asked to pause after work equal to touching this many bytes, which takes about 0.1 ms. */
#define PAUSE_EVERY ((uint64_t)1024 * 1024)
/* Lets the owner pause the store. Returns false if the running read must be aborted. A write always continues. */
bool pause_ask(struct store *store);
struct dataset_totals pause_totals(const struct store *store);

static inline bool pause_after(struct store *store, uint64_t work)
{
    store->local.work += work;
    return store->local.work < PAUSE_EVERY || pause_ask(store);
}

/* These enclose a read inside an entry, which ends early if the owner abandons its reply (store/reply_discard.h). The
 * first returns false if the owner has done so already; the read is then skipped. */
bool pause_read_begins(struct store *store, struct store_reply *reply);
void pause_read_ends(struct store *store);

void pause_copy_long(struct store *store, void *to, const void *from, size_t len);
/* Zeroes `len` bytes, and may pause. */
void pause_clear(struct store *store, void *to, size_t len);
/* Give back memory that was released, up to `bytes` of it. */
void pause_give_back(struct store *store, size_t bytes);

/* As memcpy, but may pause. The two ranges may overlap if `to` is below `from`. */
static inline void pause_copy(struct store *store, void *to, const void *from, size_t len)
{
    if (len - 1 < PAUSE_EVERY / 4) {
        memmove(to, from, len);
    } else if (len > 0) {
        pause_copy_long(store, to, from, len);
    }
}

#endif
