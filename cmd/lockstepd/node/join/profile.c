#include "cmd/lockstepd/node/join/profile.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <uv.h>

#include "base/number.h"
#include "cmd/lockstepd/node/limits/capacity.h"
#include "cmd/lockstepd/node/tier/tiering.h"
#include "cmd/lockstepd/util/disk_work.h"
#include "consensus/members/feature_level.h"
#include "net/tls/keys.h"

static_assert(sizeof(struct challenge) == 224, "wire format");
static_assert(sizeof(struct profile) == 256, "wire format");
static_assert(sizeof(struct profile_claim) == 320, "wire format");

/* Later versions may append bytes to a challenge and to a profile. */
bool challenge_decode(const void *bytes, size_t len, struct challenge *challenge)
{
    if (len < sizeof *challenge || memcmp(bytes, CHALLENGE_MAGIC, sizeof challenge->magic) != 0) {
        return false;
    }
    memcpy(challenge, bytes, sizeof *challenge);
    return challenge->n_groups >= 1 && challenge->n_groups <= CONFIG_GROUPS_MAX &&
           memchr(challenge->verdict.refusal, 0, sizeof challenge->verdict.refusal) != NULL;
}

bool profile_decode(const void *bytes, size_t len, struct profile *profile)
{
    if (len < sizeof *profile || memcmp(bytes, PROFILE_MAGIC, sizeof profile->magic) != 0) {
        return false;
    }
    memcpy(profile, bytes, sizeof *profile);
    return memchr(profile->cluster_name, 0, sizeof profile->cluster_name) != NULL;
}

static uint64_t process;

static void draw_process(void)
{
    if (uv_random(NULL, NULL, &process, sizeof process, 0, NULL) != 0) {
        process = uv_hrtime();
    }
    process |= 1;
}

uint64_t profile_process(void)
{
    static uv_once_t once = UV_ONCE_INIT;

    uv_once(&once, draw_process);
    return process;
}

uint32_t profile_safeguards(const struct config *c)
{
    const bool has_certificate = c->tls_cert_file != NULL;

    return (has_certificate && c->peer_auth == TLS_AUTH_YES ? SAFEGUARD_PEER_TLS : 0u) |
           (c->port == 0 ? SAFEGUARD_CLIENT_TLS : 0u) |
           (c->port == 0 && c->tls_auth_clients == TLS_AUTH_YES ? SAFEGUARD_CLIENT_CERTS : 0u) |
           (c->tls_crl_file != NULL ? SAFEGUARD_REVOCATIONS : 0u) | (c->protected_mode ? SAFEGUARD_LOCAL_ONLY : 0u) |
           (!c->own_default_user ? SAFEGUARD_SHARED_USERS : 0u) |
           (c->sentinel_port == 0 || c->sentinel_password[0] != '\0' ? SAFEGUARD_SENTINEL : 0u) |
           (c->password[0] != '\0' ? SAFEGUARD_PASSWORD : 0u);
}

/* The default name counts only when a node bootstraps a cluster: joining nodes have never needed the option. */
const char *profile_cluster_name(const struct config *c)
{
    const bool is_initial_member = c->n_members > 0 && c->shard_of == NULL;

    return is_initial_member || config_is_given(c, config_option_find("cluster-name")) ? c->cluster_name : "";
}

/* A maxmemory above what is safe overrules a resource limit (limits/memory.c). */
static uint64_t data_capacity(const struct config *c, const struct memory_budget *budget)
{
    const uint64_t bytes = capacity_data(budget, c);
    const uint64_t safe = bytes / max_u64(budget->n_groups, 1);
    const bool is_overruled = config_group_maxmemory(c, safe) > safe && c->tier_bytes == 0;

    return memory_budget_lacks_space(budget) && !is_overruled ? 0 : bytes + tiering_capacity(c->tier_bytes);
}

struct profile profile_describe(const struct config *c, const struct memory_budget *budget)
{
    const uint64_t free_bytes = disk_work_space(c->dir).free_bytes;
    struct profile profile = {.magic = PROFILE_MAGIC,
                              .id = c->id,
                              .process = profile_process(),
                              .data_bytes = data_capacity(c, budget),
                              .disk_bytes =
                                  free_bytes > c->space_reserve_bytes ? free_bytes - c->space_reserve_bytes : 0,
                              .feature_level = feature_level_max,
                              .safeguards = profile_safeguards(c)};

    (void)snprintf(profile.cluster_name, sizeof profile.cluster_name, "%s", profile_cluster_name(c));
    return profile;
}

struct profile_claim profile_claim(const struct profile *profile, const uint8_t nonce[PROOF_BYTES],
                                   const struct config_member *address)
{
    struct profile_claim claim = {0};

    memcpy(claim.nonce, nonce, sizeof claim.nonce);
    if (profile->id == 0) {
        memcpy(claim.host, address->host, strlen(address->host));
        claim.port = address->port;
        claim.peer_port = address->peer_port;
    }
    memcpy(claim.profile, profile, sizeof claim.profile);
    return claim;
}

/* A proof allows offline guessing of the password. So clients, whose certificates have no names, get no proof. */
bool profile_may_prove(const struct tls *tls)
{
    char names[8] = "";

    if (tls != NULL) {
        tls_peer_names(tls, names, sizeof names);
    }
    return tls == NULL || names[0] != '\0';
}

/* If OpenSSL fails, the proof is invalid, and the next challenge tries again. */
void profile_prove(struct profile *profile, const struct config *c, const uint8_t nonce[PROOF_BYTES])
{
    const bool has_token = c->join_token[0] != '\0' && proof_public_key(c->join_token + 1, profile->token_key);
    struct profile_claim claim = profile_claim(profile, nonce, &c->spare_address);
    const struct iovec message = {&claim, sizeof claim};

    if (c->password[0] != '\0') {
        (void)proof_mac(c->password + 1, message, profile->password_proof);
    }
    if (has_token) {
        (void)proof_sign(c->join_token + 1, message, profile->token_proof);
    }
}

bool profile_has_token(const struct profile *profile)
{
    static const uint8_t none[PROOF_BYTES];

    return memcmp(profile->token_key, none, sizeof none) != 0;
}
