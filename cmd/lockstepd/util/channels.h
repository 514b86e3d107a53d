/* Every frame on a group's links begins with the number of its channel. docs/internals/FORMATS.md has their formats,
 * and node/shards/shards.h has the channels between shards. Constants only. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_CHANNELS_H
#define LOCKSTEP_LOCKSTEPD_UTIL_CHANNELS_H

/* Channel 1 is consensus: MESSAGE_CHANNEL in consensus/messages/message.h. */
enum link_channel {
    EXECUTOR_CHANNEL = 2,      /* executor/remote/wire.h */
    NODE_METRICS_CHANNEL = 3,  /* observe/node_metrics.h */
    WAITERS_CHANNEL = 4,       /* node/links/waiter_message.h */
    SUBSCRIBERS_CHANNEL = 5,   /* node/subscriber_counts.h */
    HANDOVER_CHANNEL = 6,      /* node/links/handover.h */
    RESTART_CHANNEL = 7,       /* node/links/restarts.h */
    REPOSITORIES_CHANNEL = 10, /* node/backups/repositories.h */
    JOBS_CHANNEL = 11,         /* control/jobs/calls.h */
    REHEARSALS_CHANNEL = 12,   /* the list of repositories, in version 2 of its format */
    READERS_CHANNEL = 13,      /* node/replica_readers.h */
    LINK_CHANNELS
};

#endif
