#include "cmd/lockstepd/errors/error_counts.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"

/* Returns the bit for the limit that an error reports, or 0. It searches the text, since that is all that is known of a
 * forwarded error, and EXEC and scripts put their own words before it. */
static unsigned refusal_of(const char *text, size_t len)
{
    static const char database[] = "OOM command not allowed when database ", scripts[] = "ERR the scripts of ";
    const char *oom = memmem(text, len, "OOM ", 4);
    char why[64];

    if (memmem(text, len, ERROR_NO_MEMORY, sizeof ERROR_NO_MEMORY - 1) != NULL) {
        return REFUSED_BUFFERS;
    }
    if (oom == NULL) {
        return len >= sizeof scripts - 1 && memcmp(text, scripts, sizeof scripts - 1) == 0 ? REFUSED_SCRIPTS : 0;
    }
    (void)snprintf(why, sizeof why, "%.*s", (int)(text + len - oom), oom);
    if (strstr(why, database) == why) {
        return 1u << strtoul(why + strlen(database), NULL, 10) % 16;
    }
    const bool is_full = strstr(why, "when used memory") != NULL || strstr(why, "the write would exceed") != NULL;
    return is_full ? REFUSED_MAXMEMORY : strstr(why, "IDMP keeps") != NULL ? REFUSED_IDMP : 0;
}

void error_counts_add(struct error_counts *counts, const char *text, size_t len)
{
    const char *end = memchr(text, ' ', len < ERROR_CODE_BYTES_MAX ? len : ERROR_CODE_BYTES_MAX);
    const char *code = end != NULL ? text : "ERR";
    const size_t code_len = end != NULL ? (size_t)(end - text) : 3;
    unsigned i = 0;

    counts->total++;
    counts->refusals |= refusal_of(text, len);
    while (i < counts->n &&
           (strncmp(counts->rows[i].code, code, code_len) != 0 || counts->rows[i].code[code_len] != 0)) {
        i++;
    }
    if (i == ERROR_COUNTS_MAX) {
        return;
    }
    if (i == counts->n) {
        memcpy(counts->rows[i].code, code, code_len);
        counts->rows[i].code[code_len] = '\0';
        counts->rows[i].count = 0;
        counts->n++;
    }
    counts->rows[i].count++;
}

void error_counts_reply(struct error_counts *counts, uint64_t before, const void *reply, size_t len)
{
    const char *text = reply;

    if (len > 1 && text[0] == '-' && counts->total == before) {
        error_counts_add(counts, text + 1, len - 1);
    }
}
