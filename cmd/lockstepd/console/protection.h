/* A node's security settings, as bits. Each node sends them with its metrics, so that the others can compare them. Loop
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_PROTECTION_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_PROTECTION_H

#include <stdint.h>

/* Part of the wire formats of node metrics and health reports. */
enum protection {
    PROTECTION_PASSWORD = 1u << 0,            /* the user `default` has a password, or is disabled */
    PROTECTION_CLIENT_TLS = 1u << 1,          /* no port serves clients without TLS */
    PROTECTION_CLIENT_CERTIFICATES = 1u << 2, /* all clients need a certificate */
    PROTECTION_NODE_CERTIFICATES = 1u << 3,   /* other nodes need a certificate */
    PROTECTION_TLS_ROLLOUT = 1u << 4,         /* `peer-auth optional`: TLS is being introduced */
    PROTECTION_OPEN = 1u << 5                 /* the node serves anybody, at an address that is not private */
};
#define PROTECTIONS_OF_TLS (PROTECTION_CLIENT_TLS | PROTECTION_CLIENT_CERTIFICATES | PROTECTION_NODE_CERTIFICATES)
/* If one node has one of these protections, a node without it causes a warning. */
#define PROTECTIONS_COMPARED (PROTECTION_PASSWORD | PROTECTIONS_OF_TLS)

struct config;
struct permissions;
/* Returns bits of enum protection, or NODE_METRIC_UNKNOWN while the node has not loaded the ACL and refuses all logins.
 */
uint64_t protection_measure(const struct config *config, const struct permissions *permissions);

#endif
