/* Inside store/: members that a command has found in sorted sets, in the order in which they are to be replied or
 * stored. Geospatial searches use this. */
#ifndef LOCKSTEP_STORE_COMMANDS_SORTED_FOUND_H
#define LOCKSTEP_STORE_COMMANDS_SORTED_FOUND_H

#include "store/commands/call.h"
#include "store/value/value.h"

/* Most members of a result. Each takes 32 bytes, and twice that during sorting. */
#define FOUND_MEMBERS_MAX (4u * 1024 * 1024)

struct found_member {
    struct iovec name; /* borrowed from the dataset */
    double score;
    double order; /* the sort key; lower values come first */
};

struct found {
    /* public */
    struct found_member *members;
    size_t n;
    /* private */
    struct store_call *call;
    size_t capacity;
};

void found_init(struct found *found, struct store_call *call);
void found_fini(struct found *found);
/* Adds a member. Returns false if the command must end at once: either the read was cancelled, or an error has been
 * replied because there are too many members or too little memory. */
bool found_add(struct found *found, const struct found_member *member);
/* Sorts by `order`. Ties keep their order, or are sorted `by_name`. Returns false as found_add does. */
bool found_sort(struct found *found, bool by_name);
/* Stores the members as a sorted set in the key `name`, and replies their number. */
void found_store(struct found *found, struct iovec name, enum store_event event);

#endif
