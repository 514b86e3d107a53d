/* Glob patterns with Redis's semantics. Owns nothing; pure; any thread. */
#ifndef LOCKSTEP_STORE_GLOB_H
#define LOCKSTEP_STORE_GLOB_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

/* True if all of `text` matches `pattern`. Both are bytes. `*` matches any run of bytes, `?` any byte, `[abc]`
 * `[a-z]` `[^...]` one byte of a set, and `\x` the byte x itself. An unterminated set ends with the pattern. Takes at
 * most pattern length times text length steps, whatever the pattern, and no memory. Source: the Redis documentation of
 * KEYS. Where it is silent, the behaviour of redis-server 7.0. */
bool glob_match(struct iovec pattern, struct iovec text);

/* As glob_match, with a work limit, for patterns from clients. `*steps` is the remaining budget, shared by all texts,
 * and is decremented. Returns GLOB_MORE if the budget runs out. */
enum glob_result { GLOB_NO, GLOB_YES, GLOB_MORE };
enum glob_result glob_match_within(struct iovec pattern, struct iovec text, size_t *steps);

/* The budget of a command that lists names by a pattern. If it runs out, the command fails with GLOB_ERROR. */
#define GLOB_STEPS_OF_COMMAND ((size_t)4 * 1024 * 1024)
#define GLOB_ERROR "ERR The pattern takes too long to compare. Use a simpler one"

/* Returns the length of the pattern's first element: a star, a set, or what matches one byte. `len` must not be 0. */
size_t glob_element(const char *pattern, size_t len);

/* The state of an incremental glob_match, for long patterns and texts. */
struct glob {
    struct iovec pattern, text;
    size_t taken; /* steps of the last glob_continue. A set takes as many as it has bytes, all at once */
    /* private */
    size_t pattern_at, text_at;
    size_t star, star_text; /* offset after the last `*` (SIZE_MAX: none); where its match ends so far */
};
void glob_begin(struct glob *glob, struct iovec pattern, struct iovec text);
/* Continue matching for about `steps` steps. Returns GLOB_MORE if the caller must call again. */
enum glob_result glob_continue(struct glob *glob, size_t steps);

#endif
