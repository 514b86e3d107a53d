/* Inside store/: matches text with patterns of Lua 5.1 (its manual, section 5.4.1). Counts its steps, so that a script
 * can be ended in the middle, and needs no deep stack. Knows nothing of the functions that use it. */
#ifndef LOCKSTEP_STORE_SCRIPT_PATTERN_H
#define LOCKSTEP_STORE_SCRIPT_PATTERN_H

#include <lua.h>
#include <stdbool.h>
#include <stddef.h>

#define PATTERN_CAPTURES_MAX 32
/* The most backtracking points that a match may have at one time. A match that needs more fails with an error. */
#define PATTERN_CHOICES_MAX 200000u
#define PATTERN_CHOICES_INLINE 64u

enum { PATTERN_CAPTURE_OPEN = -1, PATTERN_CAPTURE_POSITION = -2 };

struct pattern_capture {
    const char *begin;
    ptrdiff_t len; /* the length, or PATTERN_CAPTURE_OPEN or PATTERN_CAPTURE_POSITION */
};

/* A backtracking point: where matching resumes after a mismatch. */
struct pattern_choice {
    enum { CHOICE_LESS, CHOICE_MORE, CHOICE_OTHER, CHOICE_REOPEN, CHOICE_DROP } kind;
    int capture;         /* the capture to reopen */
    const char *at;      /* the position in the text */
    const char *least;   /* a repetition gives back characters down to here */
    const char *item;    /* the character class of a repetition that may take one more character */
    const char *pattern; /* where in the pattern matching resumes */
};

struct pattern_match {
    /* public, set by pattern_begin */
    const char *text, *text_end;
    /* public, after a match */
    int level; /* the number of captures */
    struct pattern_capture captures[PATTERN_CAPTURES_MAX];
    /* private */
    lua_State *lua;
    const char *pattern_end;
    int place; /* the index on Lua's stack of the memory of `choices` */
    unsigned steps;
    struct pattern_choice *choices;
    unsigned n_choices, choices_capacity;
    struct pattern_choice inline_choices[PATTERN_CHOICES_INLINE];
};

/* Prepares a match, which borrows `text` and `pattern`. As in Lua, the pattern ends at its first zero byte. Leaves one
 * value on Lua's stack, which must stay there while the match is used. */
void pattern_begin(struct pattern_match *match, lua_State *lua, const char *text, size_t len, const char *pattern);
/* Matches the pattern starting at `at`. Returns the end of the match, or NULL. May raise Lua errors. */
const char *pattern_match(struct pattern_match *match, const char *at, const char *pattern);

#endif
