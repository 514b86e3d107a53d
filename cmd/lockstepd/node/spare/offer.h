/* A spare's offer to a member, and the member's answer: one frame each, in place of the hellos on the peer port. Pure
 * functions. Format: docs/internals/FORMATS.md, section Spares. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SPARE_OFFER_H
#define LOCKSTEP_LOCKSTEPD_NODE_SPARE_OFFER_H

#include "consensus/replica.h"

#define OFFER_MAGIC "LSSPARE1"
#define OFFER_MEMBERS_BYTES 824u
/* The text of offer_answer.problem until the cluster's first check of the spare has ended. */
#define OFFER_IS_CHECKED "the cluster is checking it"

struct offer {
    [[gnu::nonstring]] char magic[8];
    uint8_t group[16]; /* uuid of the first group; any other only asks for uuid and members */
    uint64_t after_s;
    char address[REPLICA_ADDRESS_MAX + 1]; /* node/address.h; the sender's process follows the NUL */
};

struct offer_answer {
    [[gnu::nonstring]] char magic[8];
    uint8_t group[16];
    uint64_t id;                       /* the id under which the spare is to start, or 0 if it must wait */
    char problem[168];                 /* for the spare's log; "": none */
    char members[OFFER_MEMBERS_BYTES]; /* lines HOST:PORT:PEERPORT, the leader first; "": no leader is known */
};

/* Store the sender's process number (node/join/profile.h). Version 0.4.0 accepts no larger offer, but ignores the
 * bytes after the address, so as many bytes of the number as fit go there. */
void offer_set_process(struct offer *offer, uint64_t process);
/* Returns the sender's process number, or 0 if the sender runs version 0.4.0. */
uint64_t offer_process(const struct offer *offer);
bool offer_is_of(const struct offer *offer, uint64_t process);

/* Both return false if the bytes are not a message of that kind. */
bool offer_decode(const void *bytes, size_t len, struct offer *offer);
bool offer_answer_decode(const void *bytes, size_t len, struct offer_answer *answer);

#endif
