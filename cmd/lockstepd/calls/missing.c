#include "cmd/lockstepd/calls/missing.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

static const struct {
    const char *name, *remark;
} rows[] = {
#define REDIS_COMMAND(group, name, remark) {name, remark},
#include "cmd/lockstepd/calls/redis_commands.def"
#undef REDIS_COMMAND
};

/* `row` is "command" or "container|subcommand". */
static bool row_matches(const char *row, const char *container, struct iovec name)
{
    if (container != NULL) {
        const size_t len = strlen(container);
        if (strncmp(row, container, len) != 0 || row[len] != '|') {
            return false;
        }
        row += len + 1;
    }
    return strlen(row) == name.iov_len && strncasecmp(row, name.iov_base, name.iov_len) == 0 &&
           strchr(row, '|') == NULL;
}

size_t missing_explain(char *text, size_t size, const char *container, struct iovec name)
{
    const size_t len = strlen(text);

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (rows[i].remark[0] != '\0' && row_matches(rows[i].name, container, name)) {
            (void)snprintf(text + len, size - len, "%s(%s)", len > 0 && text[len - 1] != ' ' ? " " : "",
                           rows[i].remark);
            break;
        }
    }
    return strlen(text);
}
