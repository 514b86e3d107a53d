/* Inside store/: the indexes of a store. Their definitions are among its texts (store/script/texts.h), which makes them
 * part of snapshots and of the digest. */
#ifndef LOCKSTEP_STORE_SEARCH_CATALOG_H
#define LOCKSTEP_STORE_SEARCH_CATALOG_H

#include "store/search/index/index.h"

/* A store without indexes has no catalog. */
struct search_catalog {
    struct search_index *indexes[SEARCH_INDEXES_MAX]; /* in the order of their names */
    unsigned n;
    uint64_t next_built, next_verified, next_pending;
    struct pending *pending; /* the newest first */
    unsigned n_begun;        /* the long queries that have begun since the last pending_step */
    uint64_t idle_steps;     /* calls that the verification skips after a large document */
    uint64_t graph_bytes;    /* the memory that vector graphs were last allowed */
    uint64_t peak_bytes;     /* with `is_tiered`, set by store_search_set_peak; 0 until the first tick */
    bool is_tiered;
    uint64_t lasting_bytes; /* this tick's search_estimate_lasting plus what was built since, or 0 if unknown */
    struct search_error warning, taken_warning;
};

/* Finds an index by name or alias, or returns NULL. */
struct search_index *search_catalog_find(const struct store *store, struct iovec name);
/* Executes FT.CREATE as one mutation, or sets `error`. */
void search_catalog_create(struct store *store, const struct iovec *argv, unsigned argc, struct search_error *error);
/* Creates the index, or replaces the one of its name, which keeps its postings if only aliases change. Makes at most
 * one mutation, or sets `error`. `wanted` needs only arguments and aliases, which may borrow from the old index. */
void search_catalog_put(struct store *store, const struct store_index *wanted, struct search_error *error);
/* Drops the index, as one mutation. */
void search_catalog_drop(struct store *store, struct search_index *index);
/* Drops every index whose version is not among `versions`. */
void search_catalog_keep(struct store *store, const uint64_t *versions, unsigned n);
/* Returns a digest of all index definitions, or 0 if there are none. */
uint64_t search_catalog_digest(const struct store *store);

#endif
