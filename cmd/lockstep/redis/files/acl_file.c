#include "cmd/lockstep/redis/files/acl_file.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/files/saved_text.h"
#include "cmd/lockstep/redis/import.h"

#define BLANKS " \t"
#define LINE_ENDS "\r\n"

bool acl_file_begins(const char *head, size_t len)
{
    const char *at = head + saved_text_mark_bytes(head, len);

    while (*(at += strspn(at, BLANKS LINE_ENDS)) == '#') {
        at += strcspn(at, LINE_ENDS);
    }
    return strncasecmp(at, "user", 4) == 0 ||
           (saved_text_is_utf16(head, len) && memmem(head, len, "u\0s\0e\0r", 7) != NULL);
}

/* A name, password or pattern may hold any character, so these only get a note. No word is printed: it may be secret.
 */
static bool tokens_check(const char *path, unsigned number, const char *line)
{
    unsigned n = 0;

    for (const char *word = line; *word != '\0'; word += strspn(word, BLANKS)) {
        const size_t len = strcspn(word, BLANKS);
        const char *lookalike = saved_text_lookalike(word, len);
        const bool is_free = ++n == 2 || (n > 2 && strchr("><~%&", word[word[0] == '(']) != NULL);
        if (lookalike != NULL && !is_free) {
            import_fail("%s: line %u, word %u has %s", path, number, n, lookalike);
            return false;
        }
        if (lookalike != NULL) {
            import_fail(
                "note: %s: line %u, word %u is taken as one name, password or pattern. It has %s, unless you mean it",
                path, number, n, lookalike);
        }
        word += len;
    }
    if (n < 2 || strcspn(line, BLANKS) != 4 || strncasecmp(line, "user", 4) != 0) {
        import_fail("%s: line %u is not like: user NAME RULE...", path, number);
        return false;
    }
    return true;
}

static bool lines_read(const char *path, char *text, struct names *users)
{
    for (unsigned number = 1; *text != '\0'; number++) {
        const size_t len = strcspn(text, LINE_ENDS);
        char *line = text + saved_text_mark_bytes(text, len), *end = text + len;

        text = end + (strncmp(end, "\r\n", 2) == 0 ? 2 : *end != '\0');
        *end = '\0';
        line += strspn(line, BLANKS);
        if (line[0] == '\0' || line[0] == '#') {
            continue;
        }
        if (!tokens_check(path, number, line)) {
            return false;
        }
        if (!names_add(users, 0, request_arg(line))) {
            import_fail("not enough memory");
            return false;
        }
    }
    return true;
}

bool acl_file_read(const char *path, struct names *users)
{
    FILE *in = fopen(path, "re");
    char *text = NULL;
    size_t capacity = 0;
    const ssize_t len = in != NULL ? getdelim(&text, &capacity, '\0', in) : -1;
    bool ok = false;

    if (in == NULL || ferror(in) != 0 || (len < 0 && feof(in) == 0)) {
        import_fail("%s: %s", path, strerror(errno));
    } else if (len > 0 && text[len - 1] == '\0') {
        import_fail("%s has a NUL byte, so it may be in UTF-16: save it as UTF-8", path);
    } else {
        ok = len < 0 || lines_read(path, text, users);
    }
    free(text);
    if (in != NULL) {
        (void)fclose(in);
    }
    return ok;
}
