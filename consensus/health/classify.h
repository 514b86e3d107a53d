/* Classifies the members of a group and their links by the metrics that they report. Pure functions.
 *
 * Absolute limits decide whether a member has failed. Slowness is relative, so if all members are equally slow, none is
 * blamed. Links are compared with other links between the same two regions. One cause gets one result: the links of a
 * node without CPU time look slow, but only the node is named. */
#ifndef LOCKSTEP_CONSENSUS_HEALTH_CLASSIFY_H
#define LOCKSTEP_CONSENSUS_HEALTH_CLASSIFY_H

#include "consensus/health/health.h"

#define HEALTH_MEMBERS_MAX 15u
/* A disk hangs after so long without progress, or after the shorter time if the node's backlog is full. */
#define HEALTH_HUNG_MS 5000u
#define HEALTH_HUNG_BACKLOG_MS 1000u
/* A member lags if its data or its durable log may be older than this plus the election timeout, with which heartbeats
 * become rarer. */
#define HEALTH_LAG_MS 1000u
/* A latency is slow from this value on, if at least half of those that it is compared with are RATIO times lower. */
#define HEALTH_SLOW_US 20000u
#define HEALTH_RATIO 4u
/* This value replaces the mean round trip time of a member from which nothing arrives. */
#define HEALTH_SILENT UINT32_MAX

/* What one member knows about all members of the group. */
struct health_view {
    struct health_member {
        uint64_t id;
        unsigned region; /* equal for the members of one region */
        bool has_metrics;
        struct health_metrics metrics;
        struct round_trip rtt[HEALTH_MEMBERS_MAX]; /* this member's round trips, in the order of `members` */
    } members[HEALTH_MEMBERS_MAX];
    unsigned n, self;
    uint32_t election_timeout_ms;
};

/* The results are in the order of the view's members. The matrix of links is symmetric. */
struct health_result {
    enum health members[HEALTH_MEMBERS_MAX];
    struct link_report links[HEALTH_MEMBERS_MAX][HEALTH_MEMBERS_MAX];
};

/* Classifies a member by its own metrics alone. Returns HEALTH_GOOD, or the way in which it has failed. */
enum health health_classify_metrics(const struct health_metrics *metrics, uint32_t election_timeout_ms);
void health_classify(const struct health_view *view, struct health_result *result);

#endif
