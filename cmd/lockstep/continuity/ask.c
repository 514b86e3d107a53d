/* Implements continuity_ask. It reads log entries, so it is kept apart from the files that the connector links. */
#include <inttypes.h>

#include "base/text.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/continuity/internal.h"

static enum continuity_result compare_end(struct continuity *c, const struct address *node, const char *group,
                                          unsigned timeout_ms)
{
    char error[CONNECTION_ERROR_MAX];
    struct connection *connection = connection_open(node, timeout_ms, true, error);
    const enum log_end_match match =
        connection != NULL ? log_end_find(&c->end, connection, group, error) : LOG_END_FAILED;

    connection_close(connection);
    switch (match) {
    case LOG_END_FOUND:
        return continuity_adopt(c, ", whose log has its last entry");
    case LOG_END_DIFFERS:
        return continuity_say(c, CONTINUITY_FOREIGN,
                              "the cluster's log does not continue %s: it is another cluster, or was set up anew. %s",
                              c->what, c->remedy);
    case LOG_END_GONE:
        return c->adopts ? continuity_adopt(c, ", because of --adopt")
                         : continuity_say(
                               c, CONTINUITY_UNKNOWN,
                               "%s has no history id, and the node has dropped entry %" PRIu64
                               ", by which they could be compared. If the cluster was not set up anew since then, run "
                               "the command once with --adopt",
                               c->what, c->end.index);
    case LOG_END_FAILED:
        break;
    }
    return continuity_say(c, CONTINUITY_UNKNOWN, "%s", error);
}

enum continuity_result continuity_ask(struct continuity *c, const struct address *node, const char *group,
                                      unsigned timeout_ms)
{
    char error[CONNECTION_ERROR_MAX] = "it does not have this group", uuid[NODE_GROUP_UUID_BYTES];
    struct node_status status;

    if (!node_status_fetch(node, timeout_ms, &status, error) || !node_status_choose(&status, group)) {
        return continuity_say(c, CONTINUITY_UNKNOWN, "%s", error);
    }
    if (c->id != 0) {
        return continuity_compare(c, &status.history);
    }
    c->live = status.history;
    hex_format(uuid, c->end.uuid, sizeof c->end.uuid);
    if (strcmp(uuid, status.cluster) != 0) {
        return continuity_say(c, CONTINUITY_FOREIGN, "%s is of another cluster. %s", c->what, c->remedy);
    }
    if (status.commit < c->end.index) {
        return continuity_say(c, CONTINUITY_UNKNOWN,
                              "the node's log does not continue %s, and ends before entry %" PRIu64
                              ": it lags, or its cluster was set up anew",
                              c->what, c->end.index);
    }
    return compare_end(c, node, group, timeout_ms);
}
