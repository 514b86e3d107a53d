#include "cmd/lockstepd/console/protection.h"

#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/admission/profile.h"
#include "cmd/lockstepd/observe/figures.h"
#include "cmd/lockstepd/session/rights.h"
#include "cmd/lockstepd/session/session.h"

static bool is_open(const struct sessions *owner)
{
    const char *rest = owner->config->addresses;
    char address[CONFIG_WORD_BYTES];
    bool is_public = false;

    while (!is_public && config_next_word(&rest, address)) {
        is_public = address_is_public(address);
    }
    return is_public && config_client_port(owner->config) != 0 && rights_admit_stranger(owner->rights, address) != NULL;
}

static unsigned protection_of_tls(const struct config *config)
{
    const uint32_t has = profile_safeguards(config);

    return ((has & SAFEGUARD_CLIENT_TLS) != 0 ? PROTECTION_CLIENT_TLS : 0u) |
           ((has & SAFEGUARD_CLIENT_CERTS) != 0 ? PROTECTION_CLIENT_CERTIFICATES : 0u) |
           ((has & SAFEGUARD_PEER_TLS) != 0 ? PROTECTION_NODE_CERTIFICATES : 0u) |
           (config->tls_cert_file != NULL && config->peer_auth == TLS_AUTH_OPTIONAL ? PROTECTION_TLS_ROLLOUT : 0u);
}

uint64_t protection_measure(const struct sessions *owner)
{
    const struct acl_user *standard = owner->rights->users.standard;

    if (owner->rights->is_ignorant) {
        return FIGURE_UNKNOWN;
    }
    return (standard->enabled && standard->no_password ? 0u : PROTECTION_PASSWORD) | protection_of_tls(owner->config) |
           (is_open(owner) ? PROTECTION_OPEN : 0u);
}
