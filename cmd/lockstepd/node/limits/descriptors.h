/* Open files of the process. Each client needs one, and so do the log, snapshots and connections to other nodes. So a
 * node accepts only as many clients as leave room for these. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_DESCRIPTORS_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_DESCRIPTORS_H

#include "cmd/lockstepd/config/config.h"

/* What a node opens besides `maxclients` clients: at most 192 connections of other nodes (net/peer.h), 32 of load
 * balancers (net/http/http_server.h) and 20 reserved ones (net/server.h), and files: 16 old segments of the log,
 * snapshots that are written, read and sent, and those of the event loop and of DESCRIPTORS_INCLUDED_THREADS threads
 * for clients. */
#define DESCRIPTORS_OWN 320u
/* What each further group adds: a connection to and one from at most 30 nodes (node/links/linked.h), and files. Unknown
 * nodes on the peer port count for the first group only. */
#define DESCRIPTORS_GROUP 96u
#define DESCRIPTORS_INCLUDED_THREADS 8u
#define DESCRIPTORS_PER_THREAD 5u /* for each thread beyond DESCRIPTORS_INCLUDED_THREADS */
#define DESCRIPTORS_CLIENTS_MIN 32u

/* What a node with this number of groups needs for itself. */
uint32_t descriptors_own(unsigned n_groups);
/* Returns how many clients fit under the limit, at most `wanted`, or 0 if fewer than DESCRIPTORS_CLIENTS_MIN do. */
uint32_t descriptors_clients(uint64_t limit, uint32_t own, uint32_t wanted);
/* Raises the limit of this process as far as the system allows, and lowers config->maxclients to what fits. Logs what
 * it has lowered. If the limit is too low for a node, logs that and returns false. */
bool descriptors_prepare(struct config *config, unsigned n_groups);
/* Returns how many descriptors are missing for maxclients and `further` links to shards, after descriptors_prepare. */
uint64_t descriptors_lacking(const struct config *config, uint32_t further);

#endif
