/* Tells each group's store whether the cluster has tenants, by STORE_TENANTS_SETTING (store/tenants.h). Only a shard's
 * first group has the users, and all replicas of a group must act alike, so each leader writes the answer into its own
 * log. Nothing breaks while groups disagree. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_TENANTS_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_TENANTS_H

struct sessions;

/* Call it every 100 ms or so. */
void tenants_tick(struct sessions *sessions);

#endif
