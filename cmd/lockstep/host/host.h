/* The actions of `lockstep host`. Each returns the exit code of the process. */
#ifndef LOCKSTEP_LOCKSTEP_HOST_HOST_H
#define LOCKSTEP_LOCKSTEP_HOST_HOST_H

#include <jansson.h>

#include "cmd/lockstep/options.h"

#define HOST_NODES_MAX 256u
/* A node also listens on its client port plus these. remote.sh checks that all four are free. */
#define HOST_CONSOLE_OFFSET 1000u
#define HOST_REDIRECT_OFFSET 2000u
#define HOST_PEER_OFFSET 10000u

/* An option that was not given is zero or NULL. */
struct host_options {
    struct seeds seeds;
    uint32_t nodes, port, wait_s;
    char *zone, *region, *output, *join;
    bool yes, json, cancel, detach;
};

/* Adds the hosts in `targets`, which are [USER@]HOST and get overwritten. With none, acts on all listed hosts. */
int host_add(const struct host_options *options, char **targets, unsigned n);
int host_list(const struct host_options *options);
int host_drain(const struct host_options *options, const char *name);
int host_remove(const struct host_options *options, const char *name);

/* Restarts the nodes of a host of hosts.json, and waits until its members have caught up. `installed` is what remote.sh
 * has reported of the installation. The host then records `digest`. On failure, prints why. */
bool host_restart(const json_t *host, const json_t *installed, const char *digest, uint32_t wait_s);

#endif
