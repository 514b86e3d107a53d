#include "cmd/lockstepd/console/protection.h"

#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/join/profile.h"
#include "cmd/lockstepd/observe/node_metrics.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"

static bool is_open(const struct config *config, const struct permissions *permissions)
{
    const char *rest = config->addresses;
    char address[CONFIG_TOKEN_BYTES];
    bool is_public = false;

    while (!is_public && config_next_token(&rest, address)) {
        is_public = address_is_public(address);
    }
    return is_public && config_client_port(config) != 0 && permissions_admit_anonymous(permissions, address) != NULL;
}

static unsigned protection_of_tls(const struct config *config)
{
    const uint32_t has = profile_safeguards(config);

    return ((has & SAFEGUARD_CLIENT_TLS) != 0 ? PROTECTION_CLIENT_TLS : 0u) |
           ((has & SAFEGUARD_CLIENT_CERTS) != 0 ? PROTECTION_CLIENT_CERTIFICATES : 0u) |
           ((has & SAFEGUARD_PEER_TLS) != 0 ? PROTECTION_NODE_CERTIFICATES : 0u) |
           (config->tls_cert_file != NULL && config->peer_auth == TLS_AUTH_OPTIONAL ? PROTECTION_TLS_ROLLOUT : 0u);
}

uint64_t protection_measure(const struct config *config, const struct permissions *permissions)
{
    const struct acl_user *standard = permissions->users.standard;

    if (permissions->users_unknown) {
        return NODE_METRIC_UNKNOWN;
    }
    return (standard->enabled && standard->no_password ? 0u : PROTECTION_PASSWORD) | protection_of_tls(config) |
           (is_open(config, permissions) ? PROTECTION_OPEN : 0u);
}
