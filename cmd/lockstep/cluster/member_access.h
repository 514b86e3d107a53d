/* The actions of `lockstep member` that say who may join a shard. Each returns the exit code. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_MEMBER_ACCESS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_MEMBER_ACCESS_H

#include "cmd/lockstep/cluster/view/node_name.h"
#include "cmd/lockstep/options.h"

struct access_request {
    const struct seeds *seeds; /* of the shard */
    struct node_name node;     /* only member_allow uses the node's id */
    uint32_t wait_s;
    bool json;
};

int member_allow(const struct access_request *request);
/* Makes a join token that is valid for `seconds`, or for a day if that is NULL. Only its public key is sent. */
int member_token(const struct access_request *request, const char *seconds);
int member_revoke_tokens(const struct access_request *request);

#endif
