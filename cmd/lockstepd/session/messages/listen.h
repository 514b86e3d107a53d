/* Observes the changes in all groups of a node, as long as there is at least one listener. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_LISTEN_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_LISTEN_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/executor/request.h"
#include "store/store.h"

struct group;
struct listening;
struct node;

struct listening_group {
    struct store_observer observer;
    const struct listening *listening;
    struct group *group;
};

/* Embedded by its owner. Starts as zeros, without listeners. */
struct listening {
    /* public: set before the first listen_begin. The callbacks must not call the store. */
    void (*changed)(void *ctx, struct group *group, const struct store_change *change);
    void (*settled)(void *ctx, struct group *group); /* as that of struct store_observer; may be NULL */
    executor_added_cb *added; /* optional, and for one listening of a node only: see executor_on_added */
    bool wants_messages;      /* also get PUBLISH in other regions' merge groups, and lost messages */
    bool wants_all;           /* also get the changes of other regions' merge groups */
    void *ctx;
    /* private */
    struct node *node;
    unsigned n;
    struct listening_group groups[CONFIG_GROUPS_MAX];
};

/* Add or remove one listener. The stores are observed while the count is above zero. */
void listen_begin(struct listening *listening, struct node *node);
void listen_end(struct listening *listening, struct node *node);

#endif
