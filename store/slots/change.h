/* Inside store/slots/: a call of lockstep.slots. */
#ifndef LOCKSTEP_STORE_SLOTS_CHANGE_H
#define LOCKSTEP_STORE_SLOTS_CHANGE_H

#include "store/commands/call.h"
#include "store/slots/table.h"

#define SYNTAX "ERR syntax error"
#define NO_SUCH_MOVE "ERR there is no such move, or it is in another stage"
#define NUMBERS_MAX 5u

/* A call, with its leading numbers. Each function that takes one returns NULL, or the text of an error. */
struct change {
    struct store_call *call;
    struct store *store;
    struct slots *slots;
    uint64_t numbers[NUMBERS_MAX];
    uint64_t reply; /* the number to reply with, or 0 to reply OK */
    bool has_replied;
};

/* Records a change of the table of slots as one mutation. */
void slots_commit(struct store *store);
/* Ends a move that is sending, frozen or expected. Does nothing otherwise. */
void slots_abandon(struct store *store);

/* recovery.c */
const char *slots_fence(struct change *c);
const char *slots_resolve_after_loss(struct change *c);
const char *slots_resume(struct change *c);

#endif
