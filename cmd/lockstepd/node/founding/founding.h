/* Decides whether a node without data may found a cluster. It can't know whether the cluster is new, or it has lost its
 * disk. So it listens first, and yields to every node that knows an earlier disk at this address. With `wait-for-init`
 * it also needs an operator's command. Pure: the links report what they see, and the groups apply the result.
 *
 *   LISTENING --> (INCOMPLETE <--> READY --> `lockstep init`) --> ELECTING --> a leader is heard
 *       |                  |         |                               |
 *       +------------------+---------+----> REFUSED <----------------+        while a node objects */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_FOUNDING_FOUNDING_H
#define LOCKSTEP_LOCKSTEPD_NODE_FOUNDING_FOUNDING_H

#include "cmd/lockstepd/config/config.h"
#include "consensus/replica.h"

/* For so long a founder waits for members that neither accept nor refuse it. */
#define FOUNDING_SILENCE_MS 2000u
/* For so long it listens for nodes that its member lines don't name. They dial at least every two seconds. */
#define FOUNDING_LISTEN_MS 3000u
/* For so long a claim holds unless it is repeated. */
#define FOUNDING_CLAIM_MS 5000u
#define FOUNDING_TEXT_BYTES 400u

/* The further from an election, the earlier. */
enum founding_stage {
    FOUNDING_REFUSED,
    FOUNDING_LISTENING,
    FOUNDING_INCOMPLETE, /* it waits for `lockstep init`, which needs a link to every founder */
    FOUNDING_READY,      /* for `lockstep init` */
    FOUNDING_ELECTING,
    FOUNDING_OVER /* no group of this node is empty */
};

/* What the links of one group see. Each is the id of a member; 0: there is no such one. */
struct founding_links {
    uint64_t objects;   /* it refuses this node, and may have the group's data */
    uint64_t is_silent; /* it has neither accepted nor refused this node since the start */
    uint64_t is_unlinked;
};

/* What another node's word says of this node's address. */
enum founding_claim {
    CLAIM_NONE,
    CLAIM_POSSIBLE, /* a cluster had a node here. It may be this node's cluster, or the address may have been reused */
    CLAIM_CERTAIN   /* this node's cluster exists */
};

struct founding {
    /* public */
    bool has_data; /* in any group */
    /* A node that knows an earlier disk at this address, or this node's id as removed. Its host is "" if that is not
     * known. */
    struct config_member claimant;
    /* private */
    bool is_founder, listens, needs_init;
    enum founding_claim claim;
    uint64_t start_ms, claim_until_ms;
};

/* `is_founder`: this node has not joined a cluster. */
void founding_init(struct founding *founding, const struct config *config, bool is_founder, uint64_t now_ms);
/* Ignored unless this node is a founder without data. */
void founding_hear(struct founding *founding, enum founding_claim claim, const struct config_member *claimant,
                   uint64_t now_ms);
/* The strongest that holds. With any, the node founds nothing. Only a certain one makes it rejoin as a spare. */
enum founding_claim founding_claim(const struct founding *founding, uint64_t now_ms);
/* `lockstep init`. It holds until this process ends. */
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
