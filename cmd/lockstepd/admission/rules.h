/* Decides whether a node may join: name, credential, removal, protection and fitness (docs/guides/admission.md). Pure.
 */
#ifndef LOCKSTEP_LOCKSTEPD_ADMISSION_RULES_H
#define LOCKSTEP_LOCKSTEPD_ADMISSION_RULES_H

#include "cmd/lockstepd/node/admission/profile.h"

/* What the cluster asks for. */
struct entry_terms {
    const char *name;
    uint32_t feature_level;
    bool needs_credential;
    uint32_t
        safeguards; /* enum profile_safeguard; with SAFEGUARD_PASSWORD if that is only in configuration files ... */
    bool passes_password; /* ... and a node without one would get it */
    const char *password; /* that one, as config/password.h has it; NULL: `requirepass` has no effect */
    /* Of all groups together: */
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
    const struct profile *profile; /* NULL: it does not answer, or runs a version before 0.5.0 */
    const char *failure;           /* it answers, but no connection comes about; NULL: not so */
    const char *removed_node;      /* that had its key; NULL: none */
    bool is_old;                   /* it is known to run such a version */
    bool has_other_password;
    bool is_expected; /* an operator has named it, or its replacement of a member has begun */
};

/* False: `why` has the reason and the remedy. */
bool rules_admit(const struct entry_terms *terms, const struct applicant *applicant, char why[PROFILE_REFUSAL_BYTES]);
/* Compares two such texts but for their numbers, which change all the time. */
bool rules_is_same_reason(const char *a, const char *b);
/* NULL for CREDENTIAL_NONE. */
const char *credential_name(enum credential credential);

#endif
