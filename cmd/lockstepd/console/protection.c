#include "cmd/lockstepd/console/protection.h"

#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/admission/profile.h"
#include "cmd/lockstepd/observe/figures.h"
#include "cmd/lockstepd/session/rights.h"
#include "cmd/lockstepd/session/session.h"

static bool is_open(const struct config *config, const struct rights *rights)
{
    const char *rest = config->addresses;
    char address[CONFIG_WORD_BYTES];
    bool is_public = false;

    while (!is_public && config_next_word(&rest, address)) {
        is_public = address_is_public(address);
    }
    return is_public && config_client_port(config) != 0 && rights_admit_stranger(rights, address) != NULL;
}

static unsigned protection_of_tls(const struct config *config)
{
    const uint32_t has = profile_safeguards(config);

    return ((has & SAFEGUARD_CLIENT_TLS) != 0 ? PROTECTION_CLIENT_TLS : 0u) |
           ((has & SAFEGUARD_CLIENT_CERTS) != 0 ? PROTECTION_CLIENT_CERTIFICATES : 0u) |
           ((has & SAFEGUARD_PEER_TLS) != 0 ? PROTECTION_NODE_CERTIFICATES : 0u) |
           (config->tls_cert_file != NULL && config->peer_auth == TLS_AUTH_OPTIONAL ? PROTECTION_TLS_ROLLOUT : 0u);
}

uint64_t protection_measure(const struct config *config, const struct rights *rights)
{
    const struct acl_user *standard = rights->users.standard;

    if (rights->is_ignorant) {
        return FIGURE_UNKNOWN;
    }
    return (standard->enabled && standard->no_password ? 0u : PROTECTION_PASSWORD) | protection_of_tls(config) |
           (is_open(config, rights) ? PROTECTION_OPEN : 0u);
}
