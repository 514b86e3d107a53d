/* Probes nodes that want to join: dials their peer ports, and asks for their profiles (node/join/profile.h). A
 * result thus also shows that the node is reachable at that address. Owns the connections and the newest results. Loop
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_JOIN_PROBES_H
#define LOCKSTEP_LOCKSTEPD_JOIN_PROBES_H

#include "cmd/lockstepd/node/join/profile.h"
#include "cmd/topology/place.h"
#include "net/peer.h"

/* The timeout of a probe. It is shorter than the command line's timeout for a reply. */
#define JOIN_PROBE_MS 1200u
#define JOIN_PROBES_MAX 48u

enum join_probe_outcome {
    JOIN_PROBE_ABSENT, /* the connection fails */
    JOIN_PROBE_LATE,   /* the connection succeeds, but there is no answer in time */
    JOIN_PROBE_FAILED, /* the answer is a refusal, or an error of TLS */
    JOIN_PROBE_OLD,    /* a node of a version before 0.5.0 */
    JOIN_PROBE_ANSWERED
};

struct join_probe_result {
    enum join_probe_outcome outcome;
    uint64_t begun_ms; /* when the probe began, on the clock of uv_now */
    uint8_t nonce[PROOF_BYTES];
    struct profile profile;
    struct place place;         /* a spare's place; its host is "" unless it has the option host-name */
    char key[TLS_KEY_ID_BYTES]; /* the key of the node's certificate, or "" if it is not known */
    char failure[128];
};

/* The owner embeds this struct. */
struct join_probes {
    /* private */
    uv_loop_t *loop;
    const struct config *config;
    unsigned n_groups;
    bool is_closed;
    struct peers *peers;        /* NULL until it is first needed */
    char key[TLS_KEY_ID_BYTES]; /* the key of the node whose answer is being read */
    struct join_probe {
        struct config_member node; /* the entry is free if this has no host */
        enum { JOIN_PROBE_IDLE, JOIN_PROBE_DIALS, JOIN_PROBE_ENDS } state;
        bool has_result;
        struct join_probe_result result, next;
        struct join_decision verdict;
    } list[JOIN_PROBES_MAX];
};

/* `config` is borrowed. */
void probes_init(struct join_probes *probes, uv_loop_t *loop, const struct config *config, unsigned n_groups);
/* No probe starts after this call. */
void probes_close(struct join_probes *probes);
/* Call it every 100 ms or so. */
void probes_tick(struct join_probes *probes);

/* Starts a probe of `node`, replacing one in progress. `node` has an id if peer-via may name it. `verdict` may be
 * NULL. */
void probes_begin(struct join_probes *probes, const struct config_member *node, const struct join_decision *verdict);
bool probes_is_under_way(struct join_probes *probes, const struct config_member *node);
/* Returns the newest result, valid until the next event, if its probe began at `since_ms` or later; else NULL. */
const struct join_probe_result *probes_result(struct join_probes *probes, const struct config_member *node,
                                              uint64_t since_ms);

#endif
