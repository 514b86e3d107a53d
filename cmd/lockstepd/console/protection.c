#include "cmd/lockstepd/console/protection.h"

#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/certificates.h"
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
    const bool has_node_keys = certificates_for_nodes(config->certificates) != NULL;

    return (config->port == 0 ? PROTECTION_CLIENT_TLS : 0u) |
           (config->tls_port != 0 && config->tls_auth_clients == TLS_AUTH_YES ? PROTECTION_CLIENT_CERTIFICATES : 0u) |
           (has_node_keys && config->peer_auth == TLS_AUTH_YES ? PROTECTION_NODE_CERTIFICATES : 0u) |
           (has_node_keys && config->peer_auth == TLS_AUTH_OPTIONAL ? PROTECTION_TLS_ROLLOUT : 0u);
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
