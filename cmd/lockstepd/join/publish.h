/* Keeps the replicated records about joining (node/join/records.h) up to date: this node's TLS key and security
 * settings, the cluster's name and password, and the TLS keys that this shard has removed or allowed. Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_JOIN_PUBLISH_H
#define LOCKSTEP_LOCKSTEPD_JOIN_PUBLISH_H

struct gate;

/* Submits what is missing. Call it a few times a second, while this node's copy of the first group is current. */
void publish_tick(struct gate *gate);

#endif
