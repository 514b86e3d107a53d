/* Inside store/: the options of SORT, and the patterns behind BY and GET, which lead from an element to a value. */
#ifndef LOCKSTEP_STORE_COMMANDS_COLLECTIONS_SORT_OPTIONS_H
#define LOCKSTEP_STORE_COMMANDS_COLLECTIONS_SORT_OPTIONS_H

#include "store/commands/call.h"
#include "store/keyspace/plain.h"

/* Bounds, so that a small command can't keep a node busy for long. */
#define SORT_PATTERN_BYTES_MAX 1024u
#define SORT_STORED_BYTES_MAX (16u * 1024 * 1024) /* of values that GET finds, together */
#define SORT_ELEMENTS_MAX (4u * 1024 * 1024)
/* Memory that SORT takes for each element while it runs. */
#define SORT_ELEMENT_BYTES 48u

struct sort_options {
    bool descending;
    bool alpha;      /* compare as bytes, not as numbers */
    bool in_order;   /* BY a constant: the elements stay in their order */
    struct iovec by; /* a pattern with a star; iov_base NULL: the elements are compared themselves */
    int64_t offset, count;
    unsigned gets; /* patterns behind GET */
    bool stores;
    struct iovec to;
};

/* From argv[2] on. False: the error has been replied. */
bool sort_options_parse(struct store_call *call, struct sort_options *options);

enum sort_pattern { SORT_NO_PATTERN = 0, SORT_BY, SORT_GET };
/* The first pattern from argv[*at] on, and which option it belongs to. *at begins with 2, and moves behind it. */
enum sort_pattern sort_options_pattern(const struct iovec *argv, unsigned argc, unsigned *at, struct iovec *pattern);

/* What the rows of SORT name as `reaches` (store/command.h). */
bool sort_reaches(struct store *store, const struct iovec *argv, unsigned argc,
                  void (*each)(void *ctx, struct iovec key), void *ctx);

/* Finds values for elements. */
struct sort_finder {
    /* public */
    const struct key *expanded; /* not NULL: the last value is from this compressed string, and lasts until the next */
    /* private */
    struct plain plain;
    struct store *store;
    char *name; /* room for the names of keys */
    size_t capacity;
};
void sort_finder_init(struct sort_finder *finder, struct store *store);
void sort_finder_fini(struct sort_finder *finder);
/* Does the pattern lead to keys? */
bool sort_pattern_leads(struct iovec pattern);
/* The name of the key to which such a pattern leads, valid until the next call. */
struct iovec sort_finder_key(struct sort_finder *finder, struct iovec pattern, struct iovec element);
/* The value, borrowed from the content or from the element. False: there is none. */
bool sort_finder_value(struct sort_finder *finder, struct iovec pattern, struct iovec element, struct iovec *value);

#endif
