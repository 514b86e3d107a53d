/* Decides whether a node without data may bootstrap a cluster. The node can't know whether the cluster is new or it has
 * lost its disk. So it listens first, and does not bootstrap if any node knows an earlier disk at this address. With
 * `wait-for-init` it also needs an operator's command. Pure: the links report what they see, and the groups apply the
 * result.
 *
 *   LISTENING --> (INCOMPLETE <--> READY --> `lockstep init`) --> ELECTING --> a leader is heard
 *       |                  |         |                               |
 *       +------------------+---------+----> REFUSED <----------------+        while a node objects */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_FOUNDING_FOUNDING_H
#define LOCKSTEP_LOCKSTEPD_NODE_FOUNDING_FOUNDING_H

#include "cmd/lockstepd/config/config.h"
#include "consensus/replica.h"

/* How long an initial member waits for members that neither accept nor refuse it. */
#define FOUNDING_SILENCE_MS 2000u
/* How long the node listens for nodes that its member lines don't name. Those dial at least every two seconds. */
#define FOUNDING_LISTEN_MS 3000u
/* A claim (enum founding_claim) expires after this time unless the other node repeats it. */
#define FOUNDING_CLAIM_MS 5000u
#define FOUNDING_TEXT_BYTES 400u

/* The stages are in order: the later the stage, the closer the first election. */
enum founding_stage {
    FOUNDING_REFUSED,
    FOUNDING_LISTENING,
    FOUNDING_INCOMPLETE, /* the node waits for `lockstep init`, which needs a link to every initial member */
    FOUNDING_READY,      /* the node is ready for `lockstep init` */
    FOUNDING_ELECTING,
    FOUNDING_OVER /* no group of this node is empty */
};

/* What the links of one group have seen. Each field is the id of a member that it describes; 0: there is none. */
struct founding_links {
    uint64_t objects;   /* it refuses this node, and may have the group's data */
    uint64_t is_silent; /* it has neither accepted nor refused this node since the start */
    uint64_t is_unlinked;
};

/* Whether another node claims that this node's address has belonged to a member of an existing cluster. */
enum founding_claim {
    CLAIM_NONE,
    CLAIM_POSSIBLE, /* a cluster had a node here. It may be this node's cluster, or the address may have been reused */
    CLAIM_CERTAIN   /* this node's cluster exists */
};

struct founding {
    /* public */
    bool has_data; /* true if any group has data */
    /* A node that knows an earlier disk at this address, or this node's id as removed. Its host is "" if that is not
     * known. */
    struct config_member claimant;
    /* private */
    bool is_founder, listens, needs_init;
    enum founding_claim claim;
    uint64_t start_ms, claim_until_ms;
};

/* `is_founder` is true if this node has not joined a cluster, and so may be an initial member. */
void founding_init(struct founding *founding, const struct config *config, bool is_founder, uint64_t now_ms);
/* Record another node's claim. Ignored unless this node is an initial member without data. */
void founding_hear(struct founding *founding, enum founding_claim claim, const struct config_member *claimant,
                   uint64_t now_ms);
/* The strongest unexpired claim. Any claim prevents a bootstrap; only a certain one makes the node a spare. */
enum founding_claim founding_claim(const struct founding *founding, uint64_t now_ms);
/* Permit the bootstrap, for `lockstep init`. The permission lasts until this process ends. */
void founding_permit(struct founding *founding);
bool founding_needs_init(const struct founding *founding);

/* The stage of an empty group. */
enum founding_stage founding_stage(const struct founding *founding, const struct founding_links *links,
                                   uint64_t now_ms);
enum replica_founding founding_rule(enum founding_stage stage);
const char *founding_stage_name(enum founding_stage stage);
/* For operators: what the node waits for, and what to do. */
void founding_explain(const struct founding *founding, const struct founding_links *links, uint64_t now_ms,
                      char text[FOUNDING_TEXT_BYTES]);

#endif
