/* Inside store/value/json/: a compiled path. It is a program for a machine with a stack of node lists, so that nested
 * filters need no recursion. A list also stands for a truth value: true unless it is empty.
 *
 *   $.a[?@.b > 1]   ROOT  EACH NAME NEXT  EACH FILTER  CURRENT EACH NAME NEXT  LITERAL GREATER  TEST NEXT */
#ifndef LOCKSTEP_STORE_VALUE_JSON_PATH_PROGRAM_H
#define LOCKSTEP_STORE_VALUE_JSON_PATH_PROGRAM_H

#include "store/value/json/path.h"

/* The most open brackets, parentheses and operators at any point of a path. This bounds the machine's stacks. */
#define PATH_NESTING_MAX 64u
/* Marks a slice bound that the path omits. */
#define PATH_OMITTED INT64_MIN

enum path_op {
    /* These push a list of one node. */
    PATH_ROOT,
    PATH_CURRENT,
    PATH_LITERAL,
    /* Replaces the top list by all containers at or below its nodes. */
    PATH_DESCEND,
    /* A loop over the top list, which is then replaced by what the selectors between the two have found. */
    PATH_EACH,
    PATH_NEXT,
    /* Selectors. */
    PATH_NAME,
    PATH_INDEX,
    PATH_SLICE,
    PATH_ALL,
    PATH_FILTER, /* a loop over the children, up to PATH_TEST, which pops the condition */
    PATH_TEST,
    /* These replace the top list. */
    PATH_LENGTH,
    PATH_COUNT,
    PATH_VALUE,
    PATH_NOT,
    /* These replace the two top lists. */
    PATH_OR,
    PATH_AND,
    PATH_EQUAL,
    PATH_MATCHES,
    PATH_UNEQUAL,
    PATH_LESS_EQUAL,
    PATH_GREATER_EQUAL,
    PATH_LESS,
    PATH_GREATER,
    /* An open parenthesis: only the compiler uses it. */
    PATH_GROUP
};

struct path_step {
    enum path_op op;
    uint32_t partner;           /* for a step that begins or ends a loop: the step at the other end */
    uint32_t text_at, text_len; /* where a name or literal is in the path's `texts` */
    int64_t start, end, stride; /* the bounds of a slice; `start` also holds an index */
};

static inline struct path_step *path_steps(const struct json_path *path)
{
    return (struct path_step *)(void *)path->steps.data;
}

static inline uint32_t path_length(const struct json_path *path)
{
    return (uint32_t)(path->steps.len / sizeof(struct path_step));
}

#endif
