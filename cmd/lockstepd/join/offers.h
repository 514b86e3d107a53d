/* A member's side of the offers of spares (node/spare/offer.h). Each offer goes through the gate (gate.h), and only
 * that of an admitted spare reaches the replica (consensus/members/replacement.h). Owns the newest decision on each
 * spare. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_JOIN_OFFERS_H
#define LOCKSTEP_LOCKSTEPD_JOIN_OFFERS_H

#include "cmd/lockstepd/join/rules.h"
#include "consensus/members/replacement.h"
#include "net/tls/tls.h"

struct gate;
struct session;

/* The gate embeds this struct. */
struct offers {
    /* private */
    struct offering_spare {
        struct config_member node;
        uint64_t offered_ms; /* time of the last offer; 0: this entry is free */
        uint64_t process;    /* as offer_process gives it */
        uint64_t since_ms;   /* when that process first offered itself */
        enum credential credential;
        char refusal[PROFILE_REFUSAL_BYTES];
    } list[REPLACEMENT_SPARES_MAX];
};

/* Answers a spare's offer. Arguments and result are those of peers_config.query. */
size_t offers_answer(struct gate *gate, const void *frame, size_t len, const struct tls *tls, void *answer);

struct refused_spare {
    struct config_member node;
    char why[PROFILE_REFUSAL_BYTES];
};
/* Lists the spares that still offer themselves and are refused. Returns their number. `gate` may be NULL. */
unsigned offers_refused(const struct gate *gate, struct refused_spare refused[REPLACEMENT_SPARES_MAX]);
/* Logs that the spare at `address` (node/address.h) was chosen to replace a member, by `session` unless it is NULL. */
void offers_report_choice(struct gate *gate, struct session *session, const char *address);

#endif
