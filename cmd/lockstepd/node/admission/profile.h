/* How a node describes itself to a cluster that is to admit it. A member dials the node's peer port and sends a
 * challenge in place of a hello, and the node answers with its profile. A spare's profile also proves that it has the
 * password or a join token, for this challenge and the spare's own address only. Any thread. Format:
 * docs/internals/FORMATS.md, section Admission. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_ADMISSION_PROFILE_H
#define LOCKSTEP_LOCKSTEPD_NODE_ADMISSION_PROFILE_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/limits/memory_budget.h"
#include "net/tls/proof.h"

#define CHALLENGE_MAGIC "LSADMIT1"
#define PROFILE_MAGIC "LSPROFL1"
#define PROFILE_REFUSAL_BYTES 168u /* of the reason and the remedy, with the NUL */
/* Begins the error of a command that the admission refuses. */
#define PROFILE_NOT_ADMITTED "ERR not admitted: "

struct challenge {
    char magic[8];
    uint8_t nonce[PROOF_BYTES];
    uint64_t n_groups;                   /* that the node would have */
    char refusal[PROFILE_REFUSAL_BYTES]; /* of an operator's command, for the node's log; "": none */
};

enum profile_safeguard {
    SAFEGUARD_PEER_TLS = 1,      /* other nodes need certificates */
    SAFEGUARD_CLIENT_TLS = 2,    /* clients need TLS ... */
    SAFEGUARD_CLIENT_CERTS = 4,  /* ... and those that use it need certificates */
    SAFEGUARD_REVOCATIONS = 8,   /* tls-crl-file */
    SAFEGUARD_LOCAL_ONLY = 16,   /* protected-mode */
    SAFEGUARD_SHARED_USERS = 32, /* not own-default-user */
    SAFEGUARD_SENTINEL = 64,     /* no Sentinel port without a password */
    SAFEGUARD_PASSWORD = 128     /* requirepass */
};

struct profile {
    char magic[8];
    uint64_t id;            /* 0: it is a spare */
    uint64_t data_bytes;    /* that it can hold, in all groups together */
    uint64_t disk_bytes;    /* free, above its disk-reserve */
    uint32_t feature_level; /* the highest that it understands */
    uint32_t safeguards;
    char cluster_name[72];          /* "": its configuration leaves that to the cluster */
    uint8_t token_key[PROOF_BYTES]; /* this and the proofs are zero if it has none */
    uint8_t password_proof[PROOF_BYTES];
    uint8_t token_proof[PROOF_SIGNATURE_BYTES];
};

/* False: the bytes are something else. */
bool challenge_decode(const void *bytes, size_t len, struct challenge *challenge);
bool profile_decode(const void *bytes, size_t len, struct profile *profile);

/* Bits of enum profile_safeguard. */
uint32_t profile_safeguards(const struct config *config);
/* "": the configuration leaves it to the cluster. */
const char *profile_cluster_name(const struct config *config);
/* Without proofs. `budget` is as capacity_measure gives it. */
struct profile profile_describe(const struct config *config, const struct memory_budget *budget);

/* What a spare's proofs are made over. */
struct profile_claim {
    uint8_t nonce[PROOF_BYTES];
    char host[120];
    uint32_t port, peer_port;
    uint8_t profile[offsetof(struct profile, password_proof)];
};
struct profile_claim profile_claim(const struct profile *profile, const uint8_t nonce[PROOF_BYTES],
                                   const struct config_member *address);
/* Adds a spare's proofs, as far as its configuration has secrets. */
void profile_prove(struct profile *profile, const struct config *config, const uint8_t nonce[PROOF_BYTES]);
bool profile_has_token(const struct profile *profile);

#endif
