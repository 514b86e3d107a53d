/* Replaces a member by a new node, on request or when a spare offers itself while a voter is down. The configuration
 * records the replacement, so there is one at a time, and each leader continues it:
 *
 *   record -> add a learner -> it catches up -+-> remove the old node -> promote -+-> done    (the old node is down)
 *                                             +-> promote -> remove the old node -+           (it is up)
 *
 * If the new node needs the old one's address, or the group is full, the removal comes first. Each step is an ordinary
 * single-server change (change.h), and so needs a quorum. A spare is no member, and has no id, until it is added.
 *
 * `replica` is always that of a node's first group, whose members the other groups follow. Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_REPLACEMENT_H
#define LOCKSTEP_CONSENSUS_MEMBERS_REPLACEMENT_H

#include "consensus/members/configuration.h"
#include "consensus/replica.h"

#define REPLACEMENT_SPARES_MAX 16u
/* The text of replacement_status.waits during the only step that may take long. */
#define REPLACEMENT_CATCHES_UP "the new node catches up"
/* A reason of replacement_begin, which callers recognise by its address. */
extern const char replacement_no_spare[];

struct replica_replacement {
    /* private */
    const char *waits; /* why the leader's last tick took no step */
};

/* Another group of this node. */
struct replacement_group {
    const struct replica *replica; /* NULL if this node's copy is damaged */
    bool is_current;               /* the group's leader has confirmed this copy recently */
};

struct replacement_groups {
    struct replacement_group list[REPLICA_SERVERS_MAX + 1];
    unsigned n;
};

/* Call it every 100 ms or so. The leader measures how long members are down, and takes the next step. */
void replacement_tick(struct replica *replica, const struct replacement_groups *others);

/* Leader: replace member `id` by the node at `address`, or by a spare of its region if `address` is NULL. Returns
 * REPLICA_OK if that is proposed or under way. Otherwise `*why`, a static text, says what to do. After REPLICA_BUSY a
 * retry may succeed. */
enum replica_status replacement_begin(struct replica *replica, uint64_t id, const char *address, const char **why)
    __attribute__((warn_unused_result));

/* How well a spare would take the place of one member. All zero means that nothing speaks against it. */
struct spare_fit {
    uint64_t id;
    unsigned crowding;   /* the spare with the lowest value is chosen */
    bool takes_majority; /* a group would come to depend on the spare's host, so only an operator may decide that */
};

struct spare_offer {
    const char *address; /* the spare's address, as the configuration would store it */
    uint64_t after_us;   /* the spare replaces a voter that has been down for this long */
    bool was_met;        /* a member has this address, and is known to have had a disk */
    struct spare_fit fits[REPLICA_SERVERS_MAX];
};
/* Handles the periodic offer of a node without data. Returns the id under which it is to start, or 0 if it has to wait.
 * If it waits although it is needed, `*why` (a static text, else "") says what for. */
uint64_t replacement_offer(struct replica *replica, const struct spare_offer *offer, const char **why);

/* Remove the node at `address` from the spares, until it offers itself again. */
void replacement_withdraw(struct replica *replica, const char *address);
/* The newest replacement in the log, which may not be committed. Borrowed until the next event of the loop. */
const struct replacement *replacement_newest(struct replica *replica);

struct replacement_status {
    struct replacement last; /* the newest committed replacement */
    const char *waits;       /* what the replacement waits for, if this node leads; otherwise "" */
    unsigned n_spares;
    const char *spares[REPLACEMENT_SPARES_MAX]; /* their addresses, borrowed until the next event of the loop */
};
void replacement_status(struct replica *replica, struct replacement_status *status);

#endif
