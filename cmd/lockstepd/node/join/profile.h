/* How a node describes itself to a cluster that is to admit it. A member dials the node's peer port and sends a
 * challenge in place of a hello, and the node answers with its profile. The answer also proves that the node has the
 * password or a join token. A proof is valid only for this challenge and, for a spare, only for the spare's address.
 * Any thread. Format: docs/internals/FORMATS.md, section Admission. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_JOIN_PROFILE_H
#define LOCKSTEP_LOCKSTEPD_NODE_JOIN_PROFILE_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/limits/memory_budget.h"
#include "net/tls/proof.h"
#include "net/tls/tls.h"

#define CHALLENGE_MAGIC "LSADMIT1"
#define PROFILE_MAGIC "LSPROFL1"
#define PROFILE_REFUSAL_BYTES 168u /* size of a refusal's reason and remedy, with the NUL */
/* The prefix of a command's error reply if the cluster refuses to admit the node. */
#define PROFILE_NOT_ADMITTED "ERR not admitted: "

/* The cluster's decision on the profile that the node sent earlier. It is all zero until there is a decision. */
struct join_decision {
    uint64_t admitted;                   /* this process may link to the members (joining_node.h) */
    char refusal[PROFILE_REFUSAL_BYTES]; /* for the node's log */
};

struct challenge {
    [[gnu::nonstring]] char magic[8];
    uint8_t nonce[PROOF_BYTES];
    uint64_t n_groups; /* the number of groups that the node would have */
    struct join_decision verdict;
};

enum profile_safeguard {
    SAFEGUARD_PEER_TLS = 1,      /* other nodes need certificates */
    SAFEGUARD_CLIENT_TLS = 2,    /* clients need TLS */
    SAFEGUARD_CLIENT_CERTS = 4,  /* clients need TLS, and all of them need certificates */
    SAFEGUARD_REVOCATIONS = 8,   /* tls-crl-file */
    SAFEGUARD_LOCAL_ONLY = 16,   /* protected-mode */
    SAFEGUARD_SHARED_USERS = 32, /* not own-default-user */
    SAFEGUARD_SENTINEL = 64,     /* no Sentinel port without a password */
    SAFEGUARD_PASSWORD = 128     /* requirepass */
};

struct profile {
    [[gnu::nonstring]] char magic[8];
    uint64_t id;            /* the node's id, or 0 for a spare */
    uint64_t process;       /* as profile_process gives it */
    uint64_t waits;         /* 1: the node waits to be admitted (joining_node.h); else 0 */
    uint64_t data_bytes;    /* how much data the node can hold, in all groups together; 0: a ulimit leaves no room */
    uint64_t disk_bytes;    /* the free disk space above the node's disk-reserve */
    uint32_t feature_level; /* the highest level that the node understands */
    uint32_t safeguards;
    char cluster_name[72];          /* "" if the node's configuration leaves the name to the cluster */
    uint8_t token_key[PROOF_BYTES]; /* this key and the proofs are zero if the node lacks the secret */
    uint8_t password_proof[PROOF_BYTES];
    uint8_t token_proof[PROOF_SIGNATURE_BYTES];
};

/* These decode a message, or return false if the bytes are not a message of that kind. */
bool challenge_decode(const void *bytes, size_t len, struct challenge *challenge);
bool profile_decode(const void *bytes, size_t len, struct profile *profile);

/* A random number that distinguishes this process from others at its address. Its lowest byte is not 0. */
uint64_t profile_process(void);
/* Returns this node's safeguards, as bits of enum profile_safeguard. */
uint32_t profile_safeguards(const struct config *config);
/* Returns the configured cluster name, or "" if there is none, so that the node adopts the cluster's name. */
const char *profile_cluster_name(const struct config *config);
/* Returns this node's profile, without proofs. `budget` was filled in by capacity_measure. */
struct profile profile_describe(const struct config *config, const struct memory_budget *budget);

/* The message that the proofs sign. Only a spare knows its own address, so it is left out for other nodes. */
struct profile_claim {
    uint8_t nonce[PROOF_BYTES];
    char host[120];
    uint32_t port, peer_port;
    uint8_t profile[offsetof(struct profile, password_proof)];
};
struct profile_claim profile_claim(const struct profile *profile, const uint8_t nonce[PROOF_BYTES],
                                   const struct config_member *address);
/* True if the sender of a challenge may be given proofs. `tls` is NULL if its connection has no TLS. */
bool profile_may_prove(const struct tls *tls);
/* Adds the proofs, as far as the configuration has secrets. */
void profile_prove(struct profile *profile, const struct config *config, const uint8_t nonce[PROOF_BYTES]);
bool profile_has_token(const struct profile *profile);

#endif
