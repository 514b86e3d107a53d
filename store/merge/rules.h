/* Inside store/merge/: the table with the rule of each write command: whether a merge prefix allows it, and how the
 * CRDT cells record its change of the body (docs/internals/MERGE.md, section Rules). write.c applies the rules. */
#ifndef LOCKSTEP_STORE_MERGE_RULES_H
#define LOCKSTEP_STORE_MERGE_RULES_H

#include "store/merge/state.h"

enum follow {
    FOLLOW_REFUSED,
    FOLLOW_NOTHING,  /* the command writes no key */
    FOLLOW_REPLACE,  /* the key gets a new value of any type, and a deadline */
    FOLLOW_EDIT,     /* a string gets a new value */
    FOLLOW_COUNT,    /* a string, field or score is incremented */
    FOLLOW_DEADLINE, /* the deadline changes, which may also remove the key */
    FOLLOW_DELETE,
    FOLLOW_EVICT,
    FOLLOW_PUT,    /* the named elements are assigned */
    FOLLOW_REMOVE, /* the named elements are removed */
    FOLLOW_POP,    /* elements that the command doesn't name are removed: see merge_note_removed */
    FOLLOW_MOVE,   /* SMOVE */
    FOLLOW_FLUSH
};

enum rule_flag {
    RULE_REGIONAL = 1, /* the command promises a single winner */
    /* With this flag, only what the command changed counts as written. Without it, all that the command names counts,
     * even equal elements and a hidden key that it would have removed. */
    RULE_CONDITIONAL = 2,
    RULE_BOUNDED = 4 /* allowed on a bounded counter */
};

struct rule {
    enum follow follow;
    unsigned flags;
    enum keyspace_type type; /* the collection's type, or KEYSPACE_STRING for a command without elements */
    unsigned first, step;    /* argv[first] and every step-th argument after it name elements */
    enum version_order order;
};

/* Fills `merge->rules`. */
void rules_index(uint8_t index[COMMAND_NUMBERS]);
/* Returns the rule of a write command, stripped of guards such as IDMP. Takes the command's options into account. */
struct rule rule_of(const struct merge *merge, const struct store_request *request);
/* The keys that a command writes. Most write one, which need not be looked up twice. */
struct written {
    unsigned n;
    struct iovec name; /* the name of the last key */
    unsigned rules;    /* the merge rules of that key's prefix */
};
/* Returns the error if a merge prefix does not allow the write, else NULL. */
const char *rule_refusal(const struct merge *merge, const struct rule *rule, const struct store_request *request,
                         struct written *written);
/* As store_merge_refusal, also for an overlay. */
const char *rules_refusal(const struct merge *merge, const struct store_request *request);

static inline bool key_is_written(unsigned use)
{
    return (use & (KEY_RW | KEY_OW | KEY_RM)) != 0;
}

#endif
