/* Classifies a node's reply. In the released protocols, only the text of a reply gives its exact reason, so older nodes
 * and command lines fix these texts. answer.c is the one adapter that knows them: all other code of the server and of
 * the cluster's commands decides by the kinds below. Not for scripts, which can reply any error. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_ANSWER_H
#define LOCKSTEP_TOPOLOGY_ANSWER_H

#include <stddef.h>
#include <stdint.h>

#include "cmd/topology/report/address.h"

#define ANSWER_TEXT_BYTES 300u

enum answer_kind {
    /* The command was executed, or may have been */
    ANSWER_OK,
    ANSWER_DATA, /* a string, which confirms no change */
    ANSWER_RESTARTS,
    ANSWER_UNOPENED, /* the prefix was assigned, but a group has not opened it yet */
    ANSWER_CONVERTING,
    ANSWER_UNKNOWN, /* also if there was no reply, or one that this version does not know */
    /* Nothing has changed */
    ANSWER_RESTARTS_ALREADY,
    ANSWER_HELD,        /* the node has promised to stay up for a while */
    ANSWER_NOT_YET,     /* `text` may say what the node waits for */
    ANSWER_OTHER_SLOTS, /* two merge groups serve different slots */
    ANSWER_ELSEWHERE,   /* ask `address` */
    /* Nothing has changed, and an attempt has failed */
    ANSWER_RETRY,
    ANSWER_NO_LEADER,
    ANSWER_UNCONFIRMED, /* no other shard has confirmed the node's shard since it started */
    ANSWER_SLOT_MOVES,
    ANSWER_STALE_USER,
    ANSWER_THAWED, /* the freeze of a prefix has ended too early */
    /* Refusals */
    ANSWER_REFUSED,
    ANSWER_FORBIDDEN,
    ANSWER_TOO_OLD, /* the node's version lacks the command, or this form of it */
    ANSWER_NO_MEMORY,
    ANSWER_ID_USED, /* the id `node` is free */
    ANSWER_LEADS,
    ANSWER_NO_MEMBER,
    ANSWER_HAS_KEYS,
    ANSWER_LACKS_GROUP,
    ANSWER_LACKS_MERGE_GROUP,
    ANSWER_MEMBER_LAGS, /* a member lags, or is not connected */
    ANSWER_HAS_DATA,
    ANSWER_SHARD_REMOVED,
    ANSWER_SHARD_HOLDS_SLOTS, /* a shard has slots, but is not part of its cluster */
    ANSWER_NO_POOL,
    ANSWER_CLOCKS_APART,
    ANSWER_MOVED,
    ANSWER_SEVERAL_SLOTS,
    ANSWER_FEED_OFF,
    ANSWER_FEED_PER_SHARD,
    ANSWER_NO_LIBRARY,
    ANSWER_LIBRARY_EXISTS
};

struct answer {
    enum answer_kind kind;
    char text[ANSWER_TEXT_BYTES]; /* for the operator */
    struct address address;
    uint64_t node, term; /* the leader and its term after a transfer of leadership; 0 if the reply has none */
};

/* Classifies `reply`, which is the RESP type and the text, or '!' and the reason why there was no reply. */
struct answer answer_of(const char *reply);
/* Classifies the text of an error reply, without the '-'. */
enum answer_kind answer_of_error(const char *text, size_t len);
/* True if the same command may succeed later: the leader is changing or busy, or there was no reply. Without a reply
 * the command may have been executed, so only an idempotent one may be sent again. `reply` is as for answer_of. */
bool answer_is_transient(const char *reply);

static inline bool answer_is_setback(enum answer_kind kind)
{
    return kind >= ANSWER_RETRY && kind < ANSWER_REFUSED;
}

static inline bool answer_may_have_changed(const struct answer *answer)
{
    return answer->kind <= ANSWER_UNKNOWN;
}

static inline bool answer_is_refusal(const struct answer *answer)
{
    return answer->kind >= ANSWER_REFUSED;
}

#endif
