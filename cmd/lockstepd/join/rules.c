#include "cmd/lockstepd/join/rules.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/levels.h"

/* Hosts of the same size may differ by 1/MEMORY_TOLERANCE of their memory. */
#define MEMORY_TOLERANCE 64u

#define REFUSE(why, ...) error_format(why, PROFILE_REFUSAL_BYTES, __VA_ARGS__)

static uint64_t mb(uint64_t bytes)
{
    return (bytes + (1u << 20) - 1) >> 20;
}

/* An operator may add a node before it runs. It gets no data until it is checked (learners.h). */
static bool admit_unknown(const struct join_requirements *t, const struct applicant *a, char *why)
{
    const bool is_named = a->credential == CREDENTIAL_COMMAND, is_open = !t->needs_credential && t->safeguards == 0;

    if (a->failure != NULL) {
        return REFUSE(why, "its TLS options don't fit those of the other nodes: %s", a->failure);
    }
    if (!a->is_old) {
        return a->kind != APPLICANT_SPARE ||
               REFUSE(why, "it does not answer at its peer port: check bind, spare and the firewall");
    }
    return (t->feature_level <= LEVEL_WITHOUT_PROFILE && (is_named || is_open)) ||
           REFUSE(why, "it runs a version before 0.5.0: upgrade it");
}

static bool check_name(const struct join_requirements *t, const struct profile *p, char *why)
{
    return p->cluster_name[0] == '\0' || strcmp(p->cluster_name, t->name) == 0 ||
           REFUSE(why, "it belongs to the cluster %.40s, and this is %.40s: check cluster-name, join and shard-of",
                  p->cluster_name, t->name);
}

static bool check_credential(const struct join_requirements *t, const struct applicant *a, char *why)
{
    if (!t->needs_credential || a->credential != CREDENTIAL_NONE) {
        return true;
    }
    if (profile_has_token(a->profile)) {
        return REFUSE(why, "its join-token has expired, was revoked, or is not of this shard: make a new one with "
                           "`lockstep member token`");
    }
    return REFUSE(why, "%s: give it an administrator's password as requirepass, a node certificate, or a join-token",
                  (a->profile->safeguards & SAFEGUARD_PASSWORD) != 0 ? "its password is not accepted"
                                                                     : "it has no credential");
}

/* A spare may have the certificate of the node that it is replacing. */
static bool check_removal(const struct applicant *a, char *why)
{
    return a->removed_node == NULL || a->is_expected ||
           REFUSE(why,
                  "its certificate is that of a removed node: make a new key, or run `lockstep member allow %.56s`",
                  a->removed_node);
}

static bool check_protection(const struct join_requirements *t, const struct applicant *a, char *why)
{
    static const struct {
        enum profile_safeguard safeguard;
        const char *remedy;
    } rows[] = {{SAFEGUARD_PEER_TLS, "give it a certificate, and peer-auth yes"},
                {SAFEGUARD_CLIENT_TLS, "give it tls-port, and port 0"},
                {SAFEGUARD_CLIENT_CERTS, "give it tls-port, and tls-auth-clients yes"},
                {SAFEGUARD_REVOCATIONS, "give it their tls-crl-file"},
                {SAFEGUARD_LOCAL_ONLY, "give it protected-mode yes"},
                {SAFEGUARD_SHARED_USERS, "start it without own-default-user"},
                {SAFEGUARD_SENTINEL, "give it their sentinel-requirepass"},
                {SAFEGUARD_PASSWORD, "give it their requirepass"}};
    const uint32_t lacks = t->safeguards & ~a->profile->safeguards & ~(t->passes_password ? SAFEGUARD_PASSWORD : 0u);

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if ((lacks & rows[i].safeguard) != 0) {
            return REFUSE(why, "it would have less protection than the other nodes: %s", rows[i].remedy);
        }
    }
    return !a->has_other_password ||
           REFUSE(why, "its requirepass is not that of the other nodes: give it theirs, or none");
}

/* Checks feature level, memory and disk. A node with less memory than maxmemory must be named by an operator. */
static bool check_fitness(const struct join_requirements *t, const struct applicant *a, char *why)
{
    const struct profile *p = a->profile;
    const uint64_t bytes = p->data_bytes + p->data_bytes / MEMORY_TOLERANCE;

    if (p->feature_level < t->feature_level) {
        return REFUSE(why, "it understands feature level %" PRIu32 ", and the cluster runs at %" PRIu32 ": upgrade it",
                      p->feature_level, t->feature_level);
    }
    if (p->data_bytes == 0) {
        return REFUSE(why, "its ulimit -d or -v leaves no room for data: raise it");
    }
    if (a->kind == APPLICANT_SHARD) {
        return true;
    }
    if (bytes < t->data_bytes && bytes < t->limit_bytes) {
        return REFUSE(why, "it has memory for %" PRIu64 " MB, and the data has %" PRIu64 " MB: give it more memory",
                      p->data_bytes >> 20, mb(t->data_bytes));
    }
    if (bytes < t->limit_bytes && !a->is_expected) {
        return REFUSE(why,
                      "it has memory for %" PRIu64 " MB, and maxmemory is %" PRIu64
                      " MB: give it more memory, lower maxmemory, or name it in `lockstep member` add or replace",
                      p->data_bytes >> 20, mb(t->limit_bytes));
    }
    return p->disk_bytes > t->disk_bytes ||
           REFUSE(why,
                  "its disk has %" PRIu64 " MB free above disk-reserve, and the data needs %" PRIu64 " MB: free some",
                  p->disk_bytes >> 20, mb(t->disk_bytes + 1));
}

bool rules_admit(const struct join_requirements *t, const struct applicant *a, char why[PROFILE_REFUSAL_BYTES])
{
    why[0] = '\0';
    if (a->profile == NULL) {
        return check_removal(a, why) && admit_unknown(t, a, why);
    }
    return check_name(t, a->profile, why) && check_credential(t, a, why) && check_removal(a, why) &&
           check_protection(t, a, why) && check_fitness(t, a, why);
}

bool rules_is_same_reason(const char *a, const char *b)
{
    static const char digits[] = "0123456789";

    for (; *a != '\0' && *b != '\0'; a++, b++) {
        a += strspn(a, digits);
        b += strspn(b, digits);
        if (*a != *b || *a == '\0') {
            break;
        }
    }
    return *a == *b;
}

const char *credential_name(enum credential credential)
{
    static const char *const names[] = {[CREDENTIAL_COMMAND] = "command",
                                        [CREDENTIAL_CERTIFICATE] = "certificate",
                                        [CREDENTIAL_PASSWORD] = "password",
                                        [CREDENTIAL_TOKEN] = "token"};

    return names[credential];
}
