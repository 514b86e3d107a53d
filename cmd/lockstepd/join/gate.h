/* The one step by which a node joins a cluster, whether it is a spare, or an operator adds it as a member or as part of
 * a shard:
 *
 *   probe the node (probes.h) --> verify its proofs --> apply the rules (rules.h) --> log and audit
 *
 * The caller changes the cluster only after that; a member that did not answer is checked later (learners.h). Owns the
 * probes and the list of spares (offers.h), and keeps the records up to date (publish.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_JOIN_GATE_H
#define LOCKSTEP_LOCKSTEPD_JOIN_GATE_H

#include "cmd/lockstepd/join/probes.h"
#include "cmd/lockstepd/join/learners.h"
#include "cmd/lockstepd/join/offers.h"
#include "cmd/lockstepd/join/rules.h"

struct call;
struct session;
struct sessions;

/* Every probe ends within this time. */
#define GATE_WAIT_MS (JOIN_PROBE_MS + 400u)

struct gate {
    /* public */
    struct node *node;
    struct group *first_group;
    struct config *config;
    uv_loop_t *loop;
    struct permissions *permissions;
    struct join_probes probes;
    struct offers offers;
    struct learners learners;
    /* private */
    struct sessions *sessions; /* for the audit log and `is_outside` */
    uv_timer_t timer;
    uint64_t publish_ms;                        /* when publish_tick is due */
    char logged_refusal[PROFILE_REFUSAL_BYTES]; /* the last logged reason why this node was refused */
};

/* Returns a new gate, or NULL if memory runs out. The caller releases it with gate_close and then free. */
struct gate *gate_open(struct sessions *sessions);
/* Does nothing if `gate` is NULL. The loop must run once more before the memory is released. */
void gate_close(struct gate *gate);
/* Implements node_sessions.query: answers offers of spares, and challenges. Returns 0 if `gate` is NULL or closed. */
size_t gate_query(struct gate *gate, const void *frame, size_t len, const struct tls *tls, void *answer);

/* True if this node has the option `spare`, but the credential in its configuration would not let it rejoin after a
 * lost disk. False if `gate` is NULL, or this node's copy is not current. */
bool gate_refuses_own_credential(const struct gate *gate);

/* Adds the sizes of this node's data to `terms`, and sets its limit. */
void gate_measure_data(struct node *node, struct join_requirements *terms);

/* One node that is checked for joining. */
struct gate_candidate {
    enum applicant_kind kind;
    struct config_member node;
    enum credential credential;             /* as seen by the caller; gate_check adds what the node has proved */
    bool is_expected;                       /* as in struct applicant */
    bool is_old;                            /* as in struct applicant, as far as the caller knows */
    const char *key;                        /* the key of the node's certificate, or "" if it is not known */
    const struct join_probe_result *result; /* borrowed */
    char refusal[PROFILE_REFUSAL_BYTES];    /* gate_check sets this to the reason, or to "" if the node may join */
};
/* True if the node may join. Has no side effects, since a spare is checked again with each offer. */
bool gate_check(struct gate *gate, struct gate_candidate *c);
/* Writes a decision that took effect to the log and the audit log. `session` gave the command, or is NULL. */
void gate_report(struct gate *gate, struct session *session, const struct gate_candidate *c);
/* Sends the decision to the node. */
void gate_notify(struct gate *gate, const struct gate_candidate *c);

/* The nodes that an operator's command names. */
struct gate_request {
    enum applicant_kind kind;
    struct config_member nodes[REPLICA_SERVERS_MAX];
    unsigned n;        /* the number of nodes; with 0 there is nothing to check, and `gate` may be NULL */
    uint64_t since_ms; /* set by gate_begin */
};
void gate_begin(struct gate *gate, struct gate_request *request);
bool gate_is_ready(struct gate *gate, const struct gate_request *request);
/* Checks the nodes, logs and sends the decision. Returns true if they may join; else it answers with an error. */
bool gate_admit(struct gate *gate, struct call *call, const struct gate_request *request);

#endif
