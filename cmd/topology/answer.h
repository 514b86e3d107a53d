/* The typed result of an administrative command. Released nodes and command lines fix the words of these replies, and
 * answer.c is the one place that knows them. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_ANSWER_H
#define LOCKSTEP_TOPOLOGY_ANSWER_H

#include <stdint.h>

#include "cmd/topology/report/address.h"

#define ANSWER_TEXT_BYTES 300u

enum answer_kind {
    /* Executed, or perhaps */
    ANSWER_OK,
    ANSWER_RESTARTS,
    ANSWER_UNOPENED, /* the prefix was given, but a group has not opened it yet */
    ANSWER_CONVERTING,
    ANSWER_UNKNOWN, /* also if there was no reply */
    /* Nothing has changed */
    ANSWER_RESTARTS_ALREADY,
    ANSWER_NOT_YET,     /* `text` may say what the node waits for */
    ANSWER_OTHER_SLOTS, /* two merge groups serve different slots */
    ANSWER_RETRY,
    ANSWER_ELSEWHERE, /* ask `address` */
    /* Refusals */
    ANSWER_REFUSED,
    ANSWER_FORBIDDEN,
    ANSWER_TOO_OLD, /* the node's version lacks the command, or this form of it */
    ANSWER_NO_MEMORY,
    ANSWER_ID_USED, /* `next_id` is free */
    ANSWER_LEADS,
    ANSWER_NO_MEMBER,
    ANSWER_HAS_KEYS,
    ANSWER_LACKS_GROUP,
    ANSWER_LACKS_MERGE_GROUP
};

struct answer {
    enum answer_kind kind;
    char text[ANSWER_TEXT_BYTES]; /* for the operator */
    struct address address;
    uint64_t next_id;
};

/* `reply` is the RESP type and the text, or '!' and why there was none. */
struct answer answer_of(const char *reply);

static inline bool answer_may_have_changed(const struct answer *answer)
{
    return answer->kind <= ANSWER_UNKNOWN;
}

static inline bool answer_is_refusal(const struct answer *answer)
{
    return answer->kind >= ANSWER_REFUSED;
}

#endif
