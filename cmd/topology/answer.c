#include "cmd/topology/answer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The first row that matches counts. A reply begins with `skipped` and `shown`, and has `part` after the former. */
static const struct row {
    const char *skipped, *shown, *part;
    enum answer_kind kind;
} rows[] = {
    {"+OK ", "this node restarts", "", ANSWER_RESTARTS},
    {"+OK nothing to do yet: ", "this node restarts", "", ANSWER_RESTARTS_ALREADY},
    {"+OK nothing to do yet: ", "", "", ANSWER_NOT_YET},
    {"+OK nothing to do", "", "", ANSWER_NOT_YET},
    {"+OK not yet", "", "", ANSWER_NOT_YET},
    {"+OK other slots", "", "", ANSWER_OTHER_SLOTS},
    {"+OK ", "group ", " opens the prefix", ANSWER_UNOPENED},
    {"!", "", "", ANSWER_UNKNOWN},
    {"-", "UNKNOWN", "", ANSWER_UNKNOWN},
    {"-TRYAGAIN the conversion goes on: ", "", "", ANSWER_CONVERTING},
    {"-", "TRYAGAIN another change of prefixes", "", ANSWER_NOT_YET},
    {"-", "TRYAGAIN", "", ANSWER_RETRY},
    {"-", "CLUSTERDOWN", "", ANSWER_RETRY},
    {"-", "LOADING", "", ANSWER_RETRY},
    {"-", "NOTLEADER", ": ask ", ANSWER_ELSEWHERE},
    {"-", "NOTLEADER", "", ANSWER_RETRY},
    {"-", "NOPERM", "", ANSWER_FORBIDDEN},
    {"-", "OOM", "", ANSWER_NO_MEMORY},
    {"-ERR ", "wrong number of arguments", "", ANSWER_TOO_OLD},
    {"-ERR ", "unknown subcommand", "", ANSWER_TOO_OLD},
    {"-ERR ", "", "the prefix is being given away", ANSWER_RETRY}, /* the freeze of an earlier attempt ends by itself */
    {"-ERR ", "the prefix is not frozen any more", "", ANSWER_RETRY},
    {"-ERR ", "the time has passed until which the prefix", "", ANSWER_RETRY},
    {"-ERR ", "the id", "never used again: give ", ANSWER_ID_USED},
    {"-ERR ", "it leads", "", ANSWER_LEADS},
    {"-ERR ", "it is not a member", "", ANSWER_NO_MEMBER},
    {"-ERR ", "a merge group is missing", "", ANSWER_LACKS_MERGE_GROUP},
    {"-ERR ", "", "lockstep group add", ANSWER_LACKS_GROUP},
    {"-ERR ", "", "keys with this prefix", ANSWER_HAS_KEYS},
    {"-ERR ", "", "", ANSWER_REFUSED},
    {"-", "", "", ANSWER_REFUSED},
    {"", "", "", ANSWER_OK},
};

static bool matches(const struct row *row, const char *reply)
{
    const size_t skipped = strlen(row->skipped);

    return strncmp(reply, row->skipped, skipped) == 0 &&
           strncmp(reply + skipped, row->shown, strlen(row->shown)) == 0 && strstr(reply + skipped, row->part) != NULL;
}

struct answer answer_of(const char *reply)
{
    const struct row *row = rows;

    while (!matches(row, reply)) {
        row++;
    }
    struct answer answer = {.kind = row->kind};
    const char *rest = strstr(reply, row->part) + strlen(row->part);
    (void)snprintf(answer.text, sizeof answer.text, "%s", row->kind != ANSWER_OK ? reply + strlen(row->skipped) : "");
    answer.next_id = row->kind == ANSWER_ID_USED ? strtoull(rest, NULL, 10) : 0;
    if (row->kind == ANSWER_ELSEWHERE && !option_address_of_reply(rest, &answer.address)) {
        answer.kind = ANSWER_RETRY;
    }
    return answer;
}
