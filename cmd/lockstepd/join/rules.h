/* Decides whether a node may join, by its name, credential, removal, security and capacity (docs/guides/admission.md).
 * Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_JOIN_RULES_H
#define LOCKSTEP_LOCKSTEPD_JOIN_RULES_H

#include "cmd/lockstepd/node/join/profile.h"

/* What the cluster requires of a joining node. */
struct join_requirements {
    const char *name;
    uint32_t feature_level;
    bool needs_credential;
    uint32_t safeguards;  /* enum profile_safeguard. SAFEGUARD_PASSWORD: the password is only in config files */
    bool passes_password; /* a node without a password would inherit the cluster's */
    const char *password; /* the cluster's password hash (config/password.h); NULL if `requirepass` has no effect */
    /* These sizes cover all groups. */
    uint64_t data_bytes, limit_bytes; /* the limit as far as all voters can hold it */
    uint64_t disk_bytes;
};

enum credential { CREDENTIAL_NONE, CREDENTIAL_COMMAND, CREDENTIAL_CERTIFICATE, CREDENTIAL_PASSWORD, CREDENTIAL_TOKEN };

enum applicant_kind {
    APPLICANT_SPARE, /* it has offered itself */
    APPLICANT_MEMBER,
    APPLICANT_SHARD /* a node of a new shard, which begins without data */
};

/* What is known of a node. */
struct applicant {
    enum applicant_kind kind;
    enum credential credential;
    const struct profile *profile; /* NULL if the node does not answer, or runs a version before 0.5.0 */
    const char *failure;           /* why the node refused the probe, or TLS failed; otherwise NULL */
    const char *removed_node;      /* the removed node that had the same TLS key; NULL: none */
    bool is_old;                   /* the node is known to run a version before 0.5.0 */
    bool has_other_password;
    bool is_expected; /* an operator has named it, or its replacement of a member has begun */
};

/* Returns true if the node may join. Otherwise `why` gets the reason and the remedy. */
bool rules_admit(const struct join_requirements *terms, const struct applicant *applicant,
                 char why[PROFILE_REFUSAL_BYTES]);
/* True if two refusal texts are equal except for their numbers, which keep changing. */
bool rules_is_same_reason(const char *a, const char *b);
/* Returns the credential's name, or NULL for CREDENTIAL_NONE. */
const char *credential_name(enum credential credential);

#endif
