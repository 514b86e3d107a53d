/* Keeps the records of admission (node/admission/records.h) up to date: this node's key and protection, the
 * cluster's name and password, and the keys that this shard has removed or allowed. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ADMISSION_PUBLISH_H
#define LOCKSTEP_LOCKSTEPD_ADMISSION_PUBLISH_H

struct gate;

/* Submits what is missing. Call it a few times a second, while this node's copy of the first group is current. */
void publish_tick(struct gate *gate);

#endif
