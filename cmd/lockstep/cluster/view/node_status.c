#include "cmd/lockstep/cluster/view/node_status.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/client/ask.h"
#include "cmd/topology/answer.h"

/* Fetches a node's status. It is linearizable for `group`, or may be stale if `group` is NULL. */
static bool fetch(const struct address *address, const char *group, unsigned timeout_ms, struct node_status *status,
                  char error[CONNECTION_ERROR_MAX])
{
    const char *const words[] = {"LOCKSTEP", "STATUS", "LINEARIZABLE", "GROUP", group};
    struct ask ask = {.argc = group == NULL ? 2 : group[0] == '\0' ? 3 : 5, .argv = words, .timeout_ms = timeout_ms};
    struct reply_item item;
    bool ok = ask_item(&ask, address, &item);

    if (!ok) {
        snprintf(error, CONNECTION_ERROR_MAX, "%s", ask.error);
    } else if (item.type == '-') {
        snprintf(error, CONNECTION_ERROR_MAX, "%.*s", item.len < 200 ? (int)item.len : 200, item.text);
        ok = false;
    } else {
        ok = node_status_parse(item.text, item.len, status, error);
    }
    ask_fini(&ask);
    return ok;
}

bool node_status_fetch(const struct address *address, unsigned timeout_ms, struct node_status *status,
                       char error[CONNECTION_ERROR_MAX])
{
    return fetch(address, NULL, timeout_ms, status, error);
}

bool node_status_confirm(const struct address *address, const char *group, unsigned timeout_ms,
                         struct node_status *status, char error[CONNECTION_ERROR_MAX])
{
    return fetch(address, group, timeout_ms, status, error) ||
           (answer_of_error(error, strlen(error)) == ANSWER_TOO_OLD && fetch(address, NULL, timeout_ms, status, error));
}

bool node_status_first(const struct seeds *seeds, unsigned timeout_ms, struct node_status *status, unsigned *at,
                       char error[CONNECTION_ERROR_MAX])
{
    size_t used = 0;
    error[0] = '\0';
    for (*at = 0; *at < seeds->n; (*at)++) {
        const struct address *address = &seeds->at[*at];
        char why[CONNECTION_ERROR_MAX];
        if (node_status_fetch(address, timeout_ms, status, why)) {
            return true;
        }
        const int n = snprintf(error + used, CONNECTION_ERROR_MAX - used, "%s%s:%u: %s", used > 0 ? "; " : "",
                               address->host, address->port, why);
        used += n > 0 && used + (size_t)n < CONNECTION_ERROR_MAX ? (size_t)n : 0;
    }
    return false;
}
