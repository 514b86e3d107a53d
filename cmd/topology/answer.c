#include "cmd/topology/answer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

/* The first matching row classifies a reply. It matches if the reply begins with `skipped` and then `shown`, and
 * contains `part` after `skipped`. Replies may quote user input, so each row should match a beginning. */
static const struct row {
    const char *skipped, *shown, *part;
    enum answer_kind kind;
} rows[] = {
    {"+OK ", "this node restarts", "", ANSWER_RESTARTS},
    {"+OK nothing to do yet: ", "this node restarts", "", ANSWER_RESTARTS_ALREADY},
    {"+OK nothing to do yet: ", "`lockstep status --may-stop`", "", ANSWER_HELD},
    {"+OK nothing to do yet: ", "", "", ANSWER_NOT_YET},
    {"+OK nothing to do", "", "", ANSWER_NOT_YET},
    {"+OK not yet", "", "", ANSWER_NOT_YET},
    {"+OK other slots", "", "", ANSWER_OTHER_SLOTS},
    {"+OK node ", "", " leads term ", ANSWER_OK},
    {"+OK ", "group ", " opens the prefix", ANSWER_UNOPENED},
    {"!", "", "", ANSWER_UNKNOWN},
    {"-", "UNKNOWN", "", ANSWER_UNKNOWN},
    {"-TRYAGAIN the conversion goes on: ", "", "", ANSWER_CONVERTING},
    {"-", "TRYAGAIN another change of prefixes", "", ANSWER_NOT_YET},
    {"-", "TRYAGAIN the slot of the keys is being moved", "", ANSWER_SLOT_MOVES},
    {"-", "TRYAGAIN the user was changed, and this node lags", "", ANSWER_STALE_USER},
    {"-", "TRYAGAIN", "", ANSWER_RETRY},
    {"-", "CLUSTERDOWN no other shard has confirmed", "", ANSWER_UNCONFIRMED},
    {"-", "CLUSTERDOWN", "", ANSWER_NO_LEADER},
    {"-", "LOADING", "", ANSWER_RETRY},
    {"-", "NOTLEADER", ": ask ", ANSWER_ELSEWHERE},
    {"-", "NOTLEADER", "", ANSWER_RETRY},
    {"-", "NOPERM", "", ANSWER_FORBIDDEN},
    {"-", "OOM", "", ANSWER_NO_MEMORY},
    {"-", "MOVED ", "", ANSWER_MOVED},
    {"-", "CROSSSLOT Keys in request", "", ANSWER_SEVERAL_SLOTS},
    {"-", "the cluster times of the two shards differ", "", ANSWER_CLOCKS_APART},
    {"-ERR ", "LOCKSTEP MEMBER", "", ANSWER_TOO_OLD},
    {"-ERR ", "wrong number of arguments", "", ANSWER_TOO_OLD},
    {"-ERR ", "unknown subcommand", "", ANSWER_TOO_OLD},
    {"-ERR ", "the prefix is being given away", "", ANSWER_RETRY}, /* the freeze of an earlier attempt ends by itself */
    {"-ERR ", "a part of the prefix is being given away", "", ANSWER_RETRY},
    {"-ERR ", "the prefix is not frozen any more", "", ANSWER_THAWED},
    {"-ERR ", "the time has passed until which the prefix", "", ANSWER_RETRY},
    {"-ERR ", "the id", "never used again: give ", ANSWER_ID_USED},
    {"-ERR ", "it leads", "", ANSWER_LEADS},
    {"-ERR ", "it is not a member", "", ANSWER_NO_MEMBER},
    {"-ERR ", "a merge group is missing", "", ANSWER_LACKS_MERGE_GROUP},
    {"-ERR ", "a shard is down, or lacks the group", "", ANSWER_LACKS_GROUP},
    {"-ERR ", "this node does not have the group", "lockstep group add", ANSWER_LACKS_GROUP},
    {"-ERR ", "there are keys with this prefix", "", ANSWER_HAS_KEYS},
    {"-ERR ", "keys with this prefix were used", "", ANSWER_HAS_KEYS},
    {"-ERR ", "it has not caught up", "", ANSWER_MEMBER_LAGS},
    {"-ERR ", "it is not connected", "", ANSWER_MEMBER_LAGS},
    {"-ERR ", "this node has data", "", ANSWER_HAS_DATA},
    {"-ERR ", "this shard was removed", "", ANSWER_SHARD_REMOVED},
    {"-ERR ", "this shard is not part", "still holds slots", ANSWER_SHARD_HOLDS_SLOTS},
    {"-ERR ", "this cluster has no pool", "", ANSWER_NO_POOL},
    {"-ERR ", "this node keeps no changes", "", ANSWER_FEED_OFF},
    {"-ERR ", "each shard has a change feed", "", ANSWER_FEED_PER_SHARD},
    {"-ERR ", "Library not found", "", ANSWER_NO_LIBRARY},
    {"-ERR ", "Library name was not given", "", ANSWER_REFUSED},
    {"-ERR ", "Library names can", "", ANSWER_REFUSED},
    {"-ERR ", "Library ", "", ANSWER_LIBRARY_EXISTS},
    {"-ERR ", "", "", ANSWER_REFUSED},
    {"-", "", "", ANSWER_REFUSED},
    {"$", "", "", ANSWER_DATA},
    {"+", "", "", ANSWER_UNKNOWN},
    {"", "", "", ANSWER_UNKNOWN},
};

static bool matches(const struct row *row, const char *reply)
{
    const size_t skipped = strlen(row->skipped);

    return strncmp(reply, row->skipped, skipped) == 0 &&
           strncmp(reply + skipped, row->shown, strlen(row->shown)) == 0 && strstr(reply + skipped, row->part) != NULL;
}

static const struct row *row_of(const char *reply)
{
    static const struct row ok = {"+OK", "", "", ANSWER_OK};
    const struct row *row = rows;

    if (strcmp(reply, ok.skipped) == 0) {
        return &ok;
    }
    while (!matches(row, reply)) {
        row++;
    }
    return row;
}

enum answer_kind answer_of_error(const char *text, size_t len)
{
    char reply[ANSWER_TEXT_BYTES];

    (void)snprintf(reply, sizeof reply, "-%.*s", (int)(len < sizeof reply ? len : sizeof reply), text);
    return row_of(reply)->kind;
}

struct answer answer_of(const char *reply)
{
    const struct row *row = row_of(reply);
    struct answer answer = {.kind = row->kind};
    const char *rest = strstr(reply, row->part) + strlen(row->part);
    (void)snprintf(answer.text, sizeof answer.text, "%s", row->kind != ANSWER_OK ? reply + strlen(row->skipped) : "");
    if (row->kind == ANSWER_ID_USED) {
        answer.node = strtoull(rest, NULL, 10);
    } else if (row->kind == ANSWER_OK && row->part[0] != '\0') {
        answer.node = strtoull(reply + strlen(row->skipped), NULL, 10);
        answer.term = strtoull(rest, NULL, 10);
    }
    if (row->kind == ANSWER_ELSEWHERE && !option_address_of_reply(rest, &answer.address)) {
        answer.kind = ANSWER_RETRY;
    }
    return answer;
}

bool answer_is_transient(const char *reply)
{
    return reply[0] == '!' || text_starts_with(reply, "-TRYAGAIN") || text_starts_with(reply, "-CLUSTERDOWN") ||
           text_starts_with(reply, "-NOTLEADER") || text_starts_with(reply, "-LOADING");
}
