/* A store with the log of all its entries. Takes requests as text, and gives replies as text. Knows nothing of
 * merging. */
#ifndef LOCKSTEP_TESTS_SIM_SITES_DATASET_H
#define LOCKSTEP_TESTS_SIM_SITES_DATASET_H

#include "store/script.h"

#define DATASET_LINE_BYTES_MAX 8192u

struct dataset_entry {
    void *data;
    size_t len;
    uint64_t digest; /* after it */
};

struct site_dataset {
    /* public */
    struct store *store;
    uint64_t time_ms; /* of the entries to come */
    unsigned level;   /* their feature level; the newest at first */
    struct dataset_entry *log;
    unsigned n_entries;
    /* private */
    struct store_scripts *scripts;
    struct reply_record replies;
    char *text;
    size_t len, capacity;
};

/* With the hash seed of all datasets. */
struct store *site_dataset_store_new(void);
/* Gives a store that is loaded from a snapshot of this one. NULL: the loader has refused the snapshot. */
struct store *dataset_snapshot(const struct site_dataset *dataset);

/* Begins with the first `n` entries of `earlier`, which may be NULL if `n` is 0. */
void dataset_init(struct site_dataset *dataset, const struct site_dataset *earlier, unsigned n);
void site_dataset_fini(struct site_dataset *dataset);

/* Appends one entry. `is_ok[i]` tells whether record `i` got no error. */
void dataset_append(struct site_dataset *dataset, struct store_record *const *records, unsigned n, bool *is_ok);

/* A line is one of these:
 *
 *   SET k v              a command; '' is an empty word
 *   @1 SET k v           the same in another database
 *   SET k v; @1 GET k    a transaction, which may begin with `WATCH k; `
 *   EVAL return 1        a script, whose text is the rest of the line
 *
 * The reply is valid until the next call, and looks like "+OK", "-ERR ...", ":1", ",1.5", "_" or "*2 $a $b". */
const char *dataset_ask(struct site_dataset *dataset, const char *line);
/* Value and deadline of a key, in the same form. */
const char *dataset_describe(struct site_dataset *dataset, unsigned database, const char *key);
/* Gives the key the value and deadline that it has in `from`, or deletes it. */
void dataset_copy_key(struct site_dataset *to, struct site_dataset *from, unsigned database, const char *key);

#endif
