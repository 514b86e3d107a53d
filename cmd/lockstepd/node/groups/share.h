/* Limits the CPU time that a node spends in each loop iteration on groups in which it has no vote. Their clients are in
 * other regions, and must not slow down local clients. Applying entries has one share, and all other work (mainly
 * receiving frames) has another, so that neither starves the other. Pure: the caller passes in the CPU time. Loop
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_SHARE_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_SHARE_H

#include <stdbool.h>
#include <stdint.h>

/* The smallest share. If the node has nothing else to do, the next loop iteration begins after this time. */
#define SHARE_US_MIN 500
/* The most overrun that is carried over from earlier loop iterations. */
#define SHARE_OWED_US_MAX 20000

enum share_kind { SHARE_APPLYING, SHARE_OTHER, SHARE_KINDS };

struct share {
    /* public */
    /* Set for replicas of merge groups. They hold the writes of all regions, which local clients wait to see, so
     * applying gets two thirds of an iteration. Otherwise they would lag for as long as all regions are busy. */
    bool keeps_up;
    /* public, read only */
    uint64_t taken_us[SHARE_KINDS]; /* the time used since the start */
    uint64_t turn_us_max;           /* the most taken in one iteration, of both kinds together, since share_reset */
    /* private */
    uint64_t reset_us;            /* the time used before share_reset */
    int64_t left_us[SHARE_KINDS]; /* the time left in this iteration; negative if the last unit of work overran */
    uint64_t turn_us;             /* the time used in this iteration */
};

/* Begin a loop iteration. Each kind gets a quarter of the previous one's `busy_us`, unless `keeps_up` is set. */
void share_renew(struct share *share, uint64_t busy_us);
bool share_is_left(const struct share *share, enum share_kind kind);
void share_take(struct share *share, enum share_kind kind, uint64_t us);
/* Returns the time used since share_reset. */
uint64_t share_taken_us(const struct share *share);
void share_reset(struct share *share);

#endif
