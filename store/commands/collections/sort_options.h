/* Inside store/: the options of SORT, and its BY and GET patterns, which map an element to another key's value. */
#ifndef LOCKSTEP_STORE_COMMANDS_COLLECTIONS_SORT_OPTIONS_H
#define LOCKSTEP_STORE_COMMANDS_COLLECTIONS_SORT_OPTIONS_H

#include "store/commands/call.h"
#include "store/keyspace/plain.h"

/* These limits prevent a small command from keeping a node busy for long. */
#define SORT_PATTERN_BYTES_MAX 1024u
#define SORT_STORED_BYTES_MAX (16u * 1024 * 1024) /* total size of the values that GET finds */
#define SORT_ELEMENTS_MAX (4u * 1024 * 1024)

struct sort_options {
    bool descending;
    bool alpha;      /* compare as bytes, not as numbers */
    bool in_order;   /* BY a constant: the elements stay in their order */
    struct iovec by; /* a pattern with a star; if iov_base is NULL, the elements themselves are compared */
    int64_t offset, count;
    unsigned gets; /* number of GET patterns */
    bool stores;
    struct iovec to;
};

/* Parses the options from argv[2] on. Returns false after an error reply. */
bool sort_options_parse(struct store_call *call, struct sort_options *options);

enum sort_pattern { SORT_NO_PATTERN = 0, SORT_BY, SORT_GET };
/* Finds the next pattern from argv[*at] on, and returns its option. *at starts at 2, and is moved past the pattern. */
enum sort_pattern sort_options_pattern(const struct iovec *argv, unsigned argc, unsigned *at, struct iovec *pattern);

/* SORT's `reaches` function (store/command.h): calls `each` for the keys that its patterns refer to. */
bool sort_reaches(struct store *store, const struct iovec *argv, unsigned argc,
                  void (*each)(void *ctx, struct iovec key), void *ctx);

/* Looks up the values that a BY or GET pattern refers to. */
struct sort_finder {
    /* public */
    const struct key *expanded; /* the compressed source of the last value, or NULL; valid until the next lookup */
    struct keyspace_loan loan;  /* if open, the last value is valid until the next lookup or sort_finder_return */
    /* private */
    struct plain plain;
    struct store *store;
    char *name; /* buffer for key names */
    size_t capacity;
};
void sort_finder_init(struct sort_finder *finder, struct store *store);
void sort_finder_fini(struct sort_finder *finder);
void sort_finder_return(struct sort_finder *finder);
/* True if the pattern refers to other keys. */
bool sort_pattern_names_keys(struct iovec pattern);
/* Returns the key name that the pattern gives for this element, valid until the next call. */
struct iovec sort_finder_key(struct sort_finder *finder, struct iovec pattern, struct iovec element);
/* Gets the pattern's value for this element, borrowed from the dataset or the element. Returns false if it has none. */
bool sort_finder_value(struct sort_finder *finder, struct iovec pattern, struct iovec element, struct iovec *value);

#endif
