/* Decides whether a node without data may bootstrap a cluster. The node can't know whether the cluster is new or it has
 * lost its disk. So it listens first, and does not bootstrap if any node knows an earlier disk at this address. With
 * `wait-for-init` it also needs an operator's command. Pure: the links report what they see, and the groups apply the
 * result.
 *
 *   LISTENING --> (INCOMPLETE <--> READY --> `lockstep init`) --> ELECTING --> a leader is heard
 *       |                  |         |                               |
 *       +------------------+---------+----> REFUSED <----------------+        while a node objects */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_BOOTSTRAP_BOOTSTRAP_H
#define LOCKSTEP_LOCKSTEPD_NODE_BOOTSTRAP_BOOTSTRAP_H

#include "cmd/lockstepd/config/config.h"
#include "consensus/replica.h"

/* How long an initial member waits for members that neither accept nor refuse it. */
#define BOOTSTRAP_SILENCE_MS 2000u
/* How long the node listens for nodes that its member lines don't name. Those dial at least every two seconds. */
#define BOOTSTRAP_LISTEN_MS 3000u
/* A claim (enum bootstrap_claim) expires after this time unless the other node repeats it. */
#define BOOTSTRAP_CLAIM_MS 5000u
/* These times count only while the event loop runs, since the node hears nobody during a slow start or a pause. The
 * loop wakes every 100 ms, and a longer gap counts as this much. */
#define BOOTSTRAP_TICK_MS_MAX 250u
#define BOOTSTRAP_TEXT_BYTES 400u

/* The stages are in order: the later the stage, the closer the first election. */
enum bootstrap_stage {
    BOOTSTRAP_REFUSED,
    BOOTSTRAP_LISTENING,
    BOOTSTRAP_INCOMPLETE, /* the node waits for `lockstep init`, which needs a link to every initial member */
    BOOTSTRAP_READY,      /* the node is ready for `lockstep init` */
    BOOTSTRAP_ELECTING,
    BOOTSTRAP_OVER /* no group of this node is empty */
};

/* What the links of one group have seen. Each field is the id of a member that it describes, or 0 if there is none. */
struct bootstrap_links {
    uint64_t objects;   /* the member refuses this node, and may have the group's data */
    uint64_t is_silent; /* the member has neither accepted nor refused this node since the start */
    uint64_t is_unlinked;
};

/* Whether another node claims that this node's address has belonged to a member of an existing cluster. */
enum bootstrap_claim {
    CLAIM_NONE,
    CLAIM_POSSIBLE, /* a cluster had a node here. It may be this node's cluster, or the address may have been reused */
    CLAIM_CERTAIN   /* this node's cluster exists */
};

struct bootstrap_state {
    /* public */
    bool has_data; /* true if any group has data */
    /* A node that knows an earlier disk at this address, or this node's id as removed. Its host is "" if that is not
     * known. */
    struct config_member claimant;
    uint64_t listened_ms; /* for how long the event loop has run */
    /* private */
    bool is_initial_member, listens, needs_init;
    enum bootstrap_claim claim;
    uint64_t claim_until_ms; /* compare with listened_ms */
    uint64_t tick_ms;        /* `now_ms` of the last tick */
};

/* `is_initial_member` is true if this node has not joined a cluster, and so may be an initial member. */
void bootstrap_init(struct bootstrap_state *founding, const struct config *config, bool is_initial_member,
                    uint64_t now_ms);
/* Call it in each iteration of the event loop. */
void bootstrap_tick(struct bootstrap_state *founding, uint64_t now_ms);
/* Record another node's claim. Ignored unless this node is an initial member without data. */
void bootstrap_record_claim(struct bootstrap_state *founding, enum bootstrap_claim claim,
                            const struct config_member *claimant);
/* The strongest unexpired claim. Any claim prevents a bootstrap; only a certain one makes the node a spare. */
enum bootstrap_claim bootstrap_claim(const struct bootstrap_state *founding);
/* Permit the bootstrap, for `lockstep init`. The permission lasts until this process ends. */
void bootstrap_permit(struct bootstrap_state *founding);
/* Like bootstrap_permit, for a shard that the cluster has just chosen from its pool. The node need not listen first. */
void bootstrap_order(struct bootstrap_state *founding);
bool bootstrap_needs_init(const struct bootstrap_state *founding);

/* The stage of an empty group. */
enum bootstrap_stage bootstrap_stage(const struct bootstrap_state *founding, const struct bootstrap_links *links);
enum replica_founding bootstrap_rule(enum bootstrap_stage stage);
const char *bootstrap_stage_name(enum bootstrap_stage stage);
/* Writes a text for operators: what the node waits for, and what to do. */
void bootstrap_explain(const struct bootstrap_state *founding, const struct bootstrap_links *links,
                       char text[BOOTSTRAP_TEXT_BYTES]);

#endif
