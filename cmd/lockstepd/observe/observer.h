/* What a node remembers about its own speed, for INFO, LATENCY and SLOWLOG. Sessions own it, and the node's parts add
 * to it. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_OBSERVER_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_OBSERVER_H

#include "cmd/lockstepd/observe/crossing.h"
#include "cmd/lockstepd/observe/hotkeys.h"
#include "cmd/lockstepd/observe/latency.h"
#include "cmd/lockstepd/observe/meter.h"
#include "cmd/lockstepd/observe/latency_sampler.h"
#include "cmd/lockstepd/observe/recent.h"
#include "cmd/lockstepd/observe/slowlog.h"
#include "cmd/lockstepd/observe/user_usage.h"
#include "store/forecast.h"

struct observer {
    struct meter meter;
    struct slowlog logs[SLOWLOG_KINDS];
    struct latency latency;
    struct user_usages users;
    struct latency_sampler sampler;
    struct crossing_window crossing;
    struct crossing_lock locks[CROSSING_GROUPS_MAX];
    struct recent pipeline_waits, pipeline_wait_us; /* the growth of these counters of struct router_stats */
    struct recent cross_script_us;                  /* the growth of this counter of struct executor_stats */
    struct store_forecast peer_forecast;            /* the sum of what the other nodes of the shard have reported */
};

#endif
