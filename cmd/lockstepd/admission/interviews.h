/* Probes nodes that want to join: dials their peer ports, and asks for their profiles (node/admission/profile.h). A
 * result thus also shows that the node is reachable at that address. Owns the connections and the newest results. Loop
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ADMISSION_INTERVIEWS_H
#define LOCKSTEP_LOCKSTEPD_ADMISSION_INTERVIEWS_H

#include "cmd/lockstepd/node/admission/profile.h"
#include "net/peer.h"

/* The timeout of a probe. It is shorter than the command line's timeout for a reply. */
#define INTERVIEW_MS 1200u
#define INTERVIEWS_MAX 48u

enum interview_outcome {
    INTERVIEW_ABSENT, /* the connection fails */
    INTERVIEW_LATE,   /* the connection succeeds, but there is no answer in time */
    INTERVIEW_FAILED, /* the answer is a refusal, or an error of TLS */
    INTERVIEW_OLD,    /* a node of a version before 0.5.0 */
    INTERVIEW_ANSWERED
};

struct interview_result {
    enum interview_outcome outcome;
    uint64_t begun_ms; /* scale of uv_now */
    uint8_t nonce[PROOF_BYTES];
    struct profile profile;
    char key[TLS_KEY_ID_BYTES]; /* of its certificate; "": not known */
    char failure[128];
};

/* Embedded by its owner. */
struct interviews {
    /* private */
    uv_loop_t *loop;
    const struct config *config;
    unsigned n_groups;
    bool is_closed;
    struct peers *peers;        /* NULL: not needed yet */
    char key[TLS_KEY_ID_BYTES]; /* of the node whose answer is being read */
    struct interview {
        struct config_member node; /* no host: this entry is free */
        enum { INTERVIEW_IDLE, INTERVIEW_DIALS, INTERVIEW_ENDS } state;
        bool has_result;
        struct interview_result result, next;
        struct verdict verdict;
    } list[INTERVIEWS_MAX];
};

/* `config` is borrowed. */
void interviews_init(struct interviews *interviews, uv_loop_t *loop, const struct config *config, unsigned n_groups);
/* No probe starts after this call. */
void interviews_close(struct interviews *interviews);
/* Call it every 100 ms or so. */
void interviews_tick(struct interviews *interviews);

/* Starts a probe of `node`, replacing one in progress. `node` has an id if peer-via may name it. `verdict` may be
 * NULL. */
void interviews_begin(struct interviews *interviews, const struct config_member *node, const struct verdict *verdict);
bool interviews_is_under_way(struct interviews *interviews, const struct config_member *node);
/* The newest result, if its probe began at `since_ms` or later; else NULL. Borrowed until the next event. */
const struct interview_result *interviews_result(struct interviews *interviews, const struct config_member *node,
                                                 uint64_t since_ms);

#endif
