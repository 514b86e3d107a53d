/* Inside store/: conditions on the value of a string, which SET and DELEX have in common. */
#ifndef LOCKSTEP_STORE_COMMANDS_STRINGS_COMPARE_H
#define LOCKSTEP_STORE_COMMANDS_STRINGS_COMPARE_H

#include "store/commands/strings/string.h"

/* What DIGEST replies: XXH3-64 of the value in hexadecimal digits. */
#define STRING_DIGEST_BYTES 16u

struct comparison {
    bool wanted;
    bool not_equal; /* IFNE and IFDNE */
    bool digest;    /* IFDEQ and IFDNE: `with` is the digest of a value */
    struct iovec with;
};

/* True if `word` is IFEQ, IFNE, IFDEQ or IFDNE. The caller then stores the next argument in `with`. */
bool comparison_parse(struct iovec word, struct comparison *comparison);
/* Evaluates the condition for a string key, or for a missing one (NULL), and sets `*holds`. Returns false after an
 * error reply. */
bool comparison_evaluate(struct store_call *call, const struct comparison *comparison, const struct key *key,
                         bool *holds);

#endif
