/* Checks that a running group continues the data that a tool has stored of it. Backups, archives, repositories and the
 * positions of consumers all decide that here, by history ids (consensus/members/history_id.h), and get their messages
 * here. Knows nothing of how they store an id. Blocks. One thread. */
#ifndef LOCKSTEP_LOCKSTEP_CONTINUITY_CONTINUITY_H
#define LOCKSTEP_LOCKSTEP_CONTINUITY_CONTINUITY_H

#include "cmd/lockstep/continuity/log_end.h"
#include "consensus/members/history_id.h"

#define CONTINUITY_MESSAGE_MAX 560u
/* For the usage of a command that sets `adopts`. */
#define CONTINUITY_ADOPT_TEXT                                                                                          \
    "  --adopt                 confirm that files without a history id are of this\n"                                  \
    "                          cluster, if their last entry can't be compared\n"

struct continuity {
    /* Set by the caller; texts are borrowed */
    const char *what;   /* names the stored data in messages, such as "the archive" */
    const char *remedy; /* advice if the group does not continue the data: a sentence without its full stop */
    uint64_t id;        /* history id of the stored data. 0: it was stored below LEVEL_HISTORY */
    struct log_end end; /* only continuity_ask uses this, and only if `id` is 0 */
    bool adopts;        /* the operator has confirmed what `end` can't prove */
    /* Results */
    struct history_id live;
    char message[CONTINUITY_MESSAGE_MAX]; /* the message for the operator; "" if the ids are the same */
};

enum continuity_result {
    CONTINUITY_SAME,
    CONTINUITY_ADOPTED, /* the data has no id, and may be continued: show the message, and store live.id */
    CONTINUITY_UNKNOWN, /* change nothing; another node or a later attempt may decide it */
    CONTINUITY_FORKED,  /* the group was restored or recovered from this data, after entry live.index */
    CONTINUITY_FOREIGN
};

/* Checks a consumer's position. One without an id is adopted: a consumer deletes nothing, and has no entry to
 * compare. */
enum continuity_result continuity_compare(struct continuity *stored, const struct history_id *live);
/* For a copy of a log: asks one node. Without an id, the copy is adopted only if the node's log has its last entry, or
 * if the node has dropped that entry and `adopts` is set. */
enum continuity_result continuity_ask(struct continuity *stored, const struct address *node, const char *group,
                                      unsigned timeout_ms);

static inline bool continuity_holds(enum continuity_result verdict)
{
    return verdict == CONTINUITY_SAME || verdict == CONTINUITY_ADOPTED;
}

#endif
