/* Inside store/value/json/: the regular expressions of `=~` (docs/guides/json.md). Writes depend on their results and
 * on the work that they count, so they use no library and no Unicode tables. A pattern becomes a nondeterministic
 * automaton whose states advance together: the work is at most its size times the length of the text. */
#ifndef LOCKSTEP_STORE_VALUE_JSON_REGEX_H
#define LOCKSTEP_STORE_VALUE_JSON_REGEX_H

#include "store/value/json/document.h"
#include "store/value/json/text.h"

#define REGEX_STEPS_MAX 1024
#define REGEX_NO_CHARACTER (-1)

enum regex_op {
    REGEX_SET,   /* takes a character that is in one of the `a` ranges after this step. `b` has flags */
    REGEX_RANGE, /* a range of characters from `a` to `b` */
    REGEX_JUMP,  /* jumps by `a` steps */
    REGEX_FORK,  /* continues with the next step, and also jumps */
    REGEX_BEGIN,
    REGEX_END,
    REGEX_BOUNDARY /* matches at a word boundary. `b` has flags */
};
enum regex_flag { REGEX_NEGATED = 1, REGEX_ANY_CASE = 2, REGEX_OF_WORDS = 4 /* undecided beyond ASCII */ };

/* The text matches if the automaton gets past its last step. */
struct regex {
    int32_t n;
    struct regex_step {
        enum regex_op op;
        int32_t a, b;
    } steps[REGEX_STEPS_MAX];
};

/* Compiles `pattern`, a string node. Work and errors go to the document. Returns false after an error. */
bool regex_compile(struct regex *regex, struct json_document *document, const struct json_node *pattern);
/* True if any part of `text`, a string node, matches. Work and errors go to the document; an error gives false. */
bool regex_search(const struct regex *regex, struct json_document *document, const struct json_node *text);

/* Takes a code point from inside a JSON string. At the closing quote, returns REGEX_NO_CHARACTER without advancing. */
static inline int32_t regex_next_character(const char **at)
{
    if (**at == '"') {
        return REGEX_NO_CHARACTER;
    }
    int32_t code = json_string_next(at);
    int more = code >= 0xf0 ? 3 : code >= 0xe0 ? 2 : code >= 0xc0;
    for (code &= more > 0 ? 0x3f >> more : 0xff; more > 0 && **at != '"'; more--) {
        code = code << 6 | (json_string_next(at) & 0x3f);
    }
    return code;
}

static inline bool regex_is_letter(int32_t code)
{
    return (code | 0x20) >= 'a' && (code | 0x20) <= 'z';
}

#endif
