/* Handles the stray characters that editors and web pages put into saved text, such as byte order marks. Any thread. */
#ifndef LOCKSTEP_FILES_SAVED_TEXT_H
#define LOCKSTEP_FILES_SAVED_TEXT_H

#include <stdbool.h>
#include <string.h>

#define SAVED_TEXT_BLANKS " \t\r\n"

/* Returns the length of the UTF-8 byte order mark at the start of `text`, or 0 if there is none. */
static inline size_t saved_text_mark_bytes(const char *text, size_t len)
{
    return len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
}

/* True if `text`, the start of a file whose first character is ASCII, is UTF-16 or UTF-32. */
static inline bool saved_text_is_utf16(const char *text, size_t len)
{
    return len >= 2 &&
           (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0 || text[0] == '\0' || text[1] == '\0');
}

/* Returns advice about a character of the text that is invisible or looks like ASCII, or NULL if there is none. */
static inline const char *saved_text_lookalike(const char *text, size_t len)
{
    static const struct {
        const char *characters[6], *advice;
    } kinds[] = {
        {{"\u00a0", "\u2007", "\u202f"}, "a non-breaking space: type a plain space instead"},
        {{"\u2002", "\u2003", "\u2009", "\u3000"}, "a typographic space: type a plain space instead"},
        {{"\u00ad", "\u200b", "\u200e", "\u2060", "\ufeff", "\x1a"}, "an invisible character: type the line again"},
        {{"\u2010", "\u2011", "\u2013", "\u2014", "\u2212"}, "a typographic dash: type - instead"},
        {{"\u2018", "\u2019", "\u201c", "\u201d", "\u201e"}, "a typographic quote: type \" or ' instead"},
    };

    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        for (size_t j = 0; j < sizeof kinds[i].characters / sizeof(char *) && kinds[i].characters[j] != NULL; j++) {
            if (memmem(text, len, kinds[i].characters[j], strlen(kinds[i].characters[j])) != NULL) {
                return kinds[i].advice;
            }
        }
    }
    for (size_t i = 0; i < len; i++) {
        if (text[i] == '\xa0' && (i == 0 || (unsigned char)text[i - 1] < 0x80)) { /* Latin-1 */
            return kinds[0].advice;
        }
    }
    return NULL;
}

/* Skips a byte order mark, blanks and line breaks around a value. Returns its start, and sets `*len`. */
static inline const char *saved_text_trim(const char *text, size_t *len)
{
    text += saved_text_mark_bytes(text, strlen(text));
    text += strspn(text, SAVED_TEXT_BLANKS);
    *len = strlen(text);
    while (*len > 0 && strchr(SAVED_TEXT_BLANKS, text[*len - 1]) != NULL) {
        --*len;
    }
    return text;
}

static inline bool saved_text_is_quoted(const char *text, size_t len)
{
    return len >= 2 && (text[0] == '"' || text[0] == '\'') && text[len - 1] == text[0];
}

/* Like saved_text_trim, and skips one pair of quotes. Not for passwords, in which any character may be meant. */
static inline const char *saved_text_value(const char *text, size_t *len)
{
    text = saved_text_trim(text, len);
    if (!saved_text_is_quoted(text, *len)) {
        return text;
    }
    *len -= 2;
    return text + 1;
}

/* Describes a probably unintended character in a password or token, and says what to do. The text follows the word
 * "has", and quotes nothing of the secret. Returns NULL if there is no flaw, or `secret` is NULL. */
static inline const char *saved_text_secret_flaw(const char *secret)
{
    const size_t len = secret != NULL ? strlen(secret) : 0;

    if (len == 0) {
        return NULL;
    }
    size_t ascii_end = 2; /* a shell drops the NULs of UTF-16; random bytes may begin with its mark, too */
    while (ascii_end < len && (unsigned char)secret[ascii_end] < 0x80) {
        ascii_end++;
    }
    if (ascii_end == len && saved_text_is_utf16(secret, len)) {
        return "the byte order mark of UTF-16: save it as UTF-8";
    }
    if (saved_text_mark_bytes(secret, len) > 0) {
        return "a byte order mark: save it as UTF-8 without BOM";
    }
    if (strpbrk(secret, "\r\n") != NULL) {
        return "a line break: remove it";
    }
    if (strchr(SAVED_TEXT_BLANKS, secret[0]) != NULL || strchr(SAVED_TEXT_BLANKS, secret[len - 1]) != NULL) {
        return "a blank at its start or end: remove it";
    }
    return saved_text_is_quoted(secret, len) ? "quotes around it: remove them" : saved_text_lookalike(secret, len);
}

#endif
