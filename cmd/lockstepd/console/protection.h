/* How a node protects itself from strangers. Each node sends these bits with its figures, so that the others can
 * compare them. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_PROTECTION_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_PROTECTION_H

#include <stdint.h>

/* Part of the formats of figures and health reports. */
enum protection {
    PROTECTION_PASSWORD = 1u << 0,            /* the user `default` has one, or is off */
    PROTECTION_CLIENT_TLS = 1u << 1,          /* no port serves clients without TLS */
    PROTECTION_CLIENT_CERTIFICATES = 1u << 2, /* all clients need one */
    PROTECTION_NODE_CERTIFICATES = 1u << 3,   /* so do other nodes */
    PROTECTION_TLS_ROLLOUT = 1u << 4,         /* `peer-auth optional`: TLS is being introduced */
    PROTECTION_OPEN = 1u << 5                 /* it serves anybody, at an address that is not private */
};
#define PROTECTIONS_OF_TLS (PROTECTION_CLIENT_TLS | PROTECTION_CLIENT_CERTIFICATES | PROTECTION_NODE_CERTIFICATES)
/* If one node has one of these, all need it. */
#define PROTECTIONS_COMPARED (PROTECTION_PASSWORD | PROTECTIONS_OF_TLS)

struct config;
struct rights;
/* FIGURE_UNKNOWN while the node does not know the cluster's users, and lets nobody in. */
uint64_t protection_measure(const struct config *config, const struct rights *rights);

#endif
