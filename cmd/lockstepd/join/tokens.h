/* The join tokens of a shard. A token is a private key (net/tls/proof.h). The shard records only the public one, and
 * when it expires by cluster time. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_JOIN_TOKENS_H
#define LOCKSTEP_LOCKSTEPD_JOIN_TOKENS_H

#include "cmd/lockstepd/node/groups/group.h"

#define TOKENS_MAX 32u
#define TOKEN_SECONDS_MAX 31536000u

/* True if the token with this public key, in hexadecimal, is valid. */
bool tokens_has(struct group *first, const char *key);
bool tokens_are_revoked(struct group *first);
/* Both submit a change; poll tokens_has or tokens_are_revoked for its effect. tokens_add fails at TOKENS_MAX valid
 * tokens. */
bool tokens_add(struct group *first, const char *key, uint64_t seconds);
void tokens_revoke(struct group *first);

#endif
