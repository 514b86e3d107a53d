/* Addresses of nodes. The replicated configuration stores a member's address as "peer-host:port,client-host:port", with
 * an IPv6 host in brackets. Both hosts are the same. In a cluster with regions, a space and the member's region follow.
 * Pure functions. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_ADDRESS_H
#define LOCKSTEP_LOCKSTEPD_NODE_ADDRESS_H

#include "cmd/lockstepd/config/config.h"

void address_format(const struct config_member *member, char text[REPLICA_ADDRESS_MAX + 1]);
/* Fills in host, ports and region. If the text is malformed, returns false and leaves `member` unchanged. */
bool address_parse(const char *text, struct config_member *member);
/* True if machines outside private networks can connect to `host`. False for a private address and for a name. */
bool address_is_public(const char *host);
bool address_is_loopback(const char *host);
/* True for an address that stands for all addresses of a machine, such as 0.0.0.0. */
bool address_is_wildcard(const char *host);

#endif
