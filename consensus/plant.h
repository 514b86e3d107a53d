/* Planted bugs: deliberate faults that show that the tests catch them. Each comment below describes the WRONG
 * behaviour. PLANT(x) is 0 in ordinary builds. With LOCKSTEP_PLANT a global selects the one bug that is active. */
#ifndef LOCKSTEP_CONSENSUS_PLANT_H
#define LOCKSTEP_CONSENSUS_PLANT_H

enum plant {
    PLANT_NONE,
    PLANT_ACK_BEFORE_SYNC,       /* entries count as persisted before the disk says so */
    PLANT_SKIP_BARRIER,          /* a new leader reads before an entry of its term is applied */
    PLANT_VOTE_TWICE,            /* the vote is not remembered across a restart */
    PLANT_APPLY_TWICE,           /* an entry is applied again */
    PLANT_LEASE_BEHIND,          /* a leader reads under its lease before it has applied all exposed entries */
    PLANT_APPLY_HALF,            /* an entry counts as applied before the state machine has finished */
    PLANT_APPLY_TWICE_AT_FIRST,  /* entries are applied twice until the dataset is replaced (tests/integration) */
    PLANT_NO_VOTE_GUARD,         /* a restarted node votes at once, ignoring its earlier promise not to vote */
    PLANT_EXPOSE_EARLY,          /* entries are applied before all holders of read grants have received them */
    PLANT_TRANSFER_EARLY,        /* leadership is transferred before all read grants have expired */
    PLANT_LEASE_AFTER_TRANSFER,  /* the lease is kept after TimeoutNow */
    PLANT_STALE_READ,            /* the leader answers reads without confirming its leadership (ReadIndex) */
    PLANT_STALE_LEASE,           /* a leader reads from memory without checking its lease (jepsen/) */
    PLANT_LOST_TRUNCATE,         /* a completed write is reported for entries that were replaced while it ran */
    PLANT_LATER_WRITE_COUNTS,    /* a log write is reported although an earlier one is still in flight */
    PLANT_MARK_IN_FLIGHT,        /* a log record claims that writes still in flight are durable */
    PLANT_OVERLAP_SEGMENTS,      /* a segment is begun while a write to the one before is in flight */
    PLANT_CLIP_OLDEST_WRITE,     /* of overlapping writes, only the oldest notices that its entries were replaced */
    PLANT_PADDING_AS_MARK,       /* a padded log write is not followed by the record that says it is durable */
    PLANT_PADDING_UNCOUNTED,     /* log padding is not counted in the log size that triggers a snapshot */
    PLANT_PADDING_IN_RESERVE,    /* log padding uses up the reserved disk space */
    PLANT_LEARNER_COUNTS,        /* learners count when an entry is committed (jepsen/) */
    PLANT_LOST_DISK,             /* a node that lost its disk is accepted under its old id (jepsen/) */
    PLANT_LOST_EXPIRY,           /* the cluster time of a node that was restarted stands still (jepsen/) */
    PLANT_CHANGE_ROLLBACK,       /* rolling back a configuration change also undoes the committed one before */
    PLANT_DEPOSED_VOTES,         /* a former leader votes before the read grants that it gave have expired */
    PLANT_NO_DRIFT_WATCH,        /* the rates of clocks are not compared */
    PLANT_LEASE_RAISED_EARLY,    /* raising the election timeout lengthens leases before promises not to vote */
    PLANT_PROMISE_LOWERED_EARLY, /* lowering the election timeout shortens promises not to vote before leases */
    PLANT_TIMEOUT_UNCOMPARED,    /* leases rely on voters that may have a shorter election timeout */
    PLANT_GUARD_FROM_FILE,       /* a restarted node takes its no-vote period from its options, not its log */
    PLANT_FOUND_ANEW,            /* a node that has lost its data helps to bootstrap the group again */
    PLANT_TERMS_APART,           /* nodes whose terms are too far apart never converge */
    PLANT_TWO_CHANGES,           /* a change is proposed before the one before it is committed */
    PLANT_REMOVE_GRANTEE,        /* a node is removed while it holds a read grant, which stalls writers */
    PLANT_SEND_DEMOTION,         /* a voter gets its demotion before the demotion is committed */
    PLANT_PRE_VOTE_TERM,         /* a refused pre-vote does not tell the candidate the voter's term */
    PLANT_INSTALL_UNSYNCED,      /* a snapshot from another node is installed before it is on stable storage */
    PLANT_DROPPED_READS,         /* a node answers reads after it has dropped its dataset for a snapshot */
    PLANT_DROPPED_APPLIES,       /* a node applies entries after it has dropped its dataset for a snapshot */
    PLANT_PRUNE_OPEN,            /* a snapshot counts as unused while a read of it is still in flight */
    PLANT_SKIP_CHECKSUM,         /* checksums of the log and of snapshots are not checked */
    PLANT_NO_QUARANTINE,         /* a replica whose dataset differs from the majority's keeps serving */
    PLANT_REBUILD_SKIPS,         /* entries are skipped after a diverged replica has got the leader's dataset */
    PLANT_REBUILD_FORGETS,       /* a diverged replica that gets the leader's snapshot drops its later log */
    PLANT_REBUILD_ENDLESS,       /* a node is rebuilt again and again, although that does not help */
    PLANT_REBUILD_DISPUTED,      /* a node is rebuilt although no majority says whose dataset is right */
    PLANT_SNAPSHOT_CROWD,        /* a node begins a due snapshot without waiting for the leader's permit */
    PLANT_SNAPSHOT_HASTY,        /* a new leader permits a snapshot before it knows who is writing one */
    PLANT_SNAPSHOT_STARVED,      /* a due snapshot waits for the leader's permit indefinitely */
    PLANT_FEATURE_LEVEL,         /* the feature level is raised although not all nodes understand it */
    PLANT_DIGEST_FORMULA,        /* digests are compared although their formulas differ */
    PLANT_MAJORITY_IN_REGION,    /* a change may give one region the majority of the voters */
    PLANT_GRANT_ABROAD,          /* writers don't wait for holders of read grants in other regions */
    PLANT_RESTLESS_LEADER,       /* a leader hands over as soon as another voter is faster, however often */
    PLANT_CROSS_ORDER, /* a request takes effect before earlier ones of its connection in other groups (jepsen/) */
    PLANT_FEED_GAP, /* the log is compacted before the change feed is durable, and a node overlooks the gap (jepsen/) */
    PLANT_LINE_UNTOLD,              /* nodes don't report their blocked clients to a new leader */
    PLANT_LINE_AS_TOLD,             /* a node's blocked clients are queued in the order in which reports arrive */
    PLANT_CALL_MISSED,              /* a new leader does not check whether its own blocked clients can be served */
    PLANT_LEAVING_IGNORED,          /* the leader keeps clients queued that are no longer blocked */
    PLANT_TURN_LOST,                /* a woken client that leaves the queue does not wake the next one */
    PLANT_TAKEN_TWICE,              /* a node overlooks its writes in its own log, and sends them again */
    PLANT_RETRY_UNFENCED,           /* a write in doubt is sent again before the log shows that it was not executed */
    PLANT_FLOOR_IGNORED,            /* a leader executes a delayed write that its sender no longer waits for */
    PLANT_OVERTAKEN_RETRY,          /* a request is sent again although a later write of its connection was executed */
    PLANT_SNAPSHOT_HIDES_WRITES,    /* a write that is in a snapshot from another node counts as not executed */
    PLANT_STALE_USER,               /* a leader executes a request that was checked against outdated ACL rules */
    PLANT_READ_GIVEN_SLOT,          /* a shard answers a read although it no longer serves the key's slot */
    PLANT_LATE_COPY,                /* a leader executes a forwarded write that is abandoned or routed wrongly */
    PLANT_READY_REDIRECTS,          /* a slot's new shard redirects requests in the hand-over instead of waiting */
    PLANT_DECLINED_OVERTAKEN,       /* a later request of a forwarded connection is executed after one got -MOVED */
    PLANT_SESSION_READ_SHARDED,     /* a `session` read is answered by a lagging copy of a sharded group */
    PLANT_MOVE_ORPHANED,            /* a new leader does not abort the slot move that its predecessor began */
    PLANT_MOVE_GIVE_UNREADY,        /* the source shard gives up slots before the target shard is ready */
    PLANT_MOVE_OPEN_ABORTED,        /* the target shard serves slots although the source has aborted the move */
    PLANT_MOVE_FORGOTTEN,           /* the source forgets the outcome of a move before the target has confirmed it */
    PLANT_MOVE_CLOCKS_UNCHECKED,    /* slots move although the clocks of the shards differ */
    PLANT_FORWARD_RESENT,           /* a write is resent after its tunnel (link to another shard) was lost */
    PLANT_TUNNEL_UNFENCED,          /* a leader logs writes from a tunnel after it has applied the tunnel's fence */
    PLANT_FENCE_UNAWAITED,          /* a leader logs writes from a tunnel whose fence is proposed, not applied */
    PLANT_OUTCOME_FORGOTTEN,        /* a write in doubt counts as not executed though its record may have expired */
    PLANT_IDLE_TRY_ANSWERS,         /* a blocked client gets the reply of an attempt that found nothing */
    PLANT_SETTLED_OUT_OF_ORDER,     /* a request of a lost tunnel is sent again although a later write was executed */
    PLANT_SLOTS_UNCOUNTED,          /* a command over all keys is answered although a slot was missed */
    PLANT_TRACKING_UNTOLD,          /* a client's cache is not flushed although invalidations may be lost */
    PLANT_COORDINATED_OVERTAKEN,    /* with `pipeline-order slot`, a request overtakes an earlier cross-shard one */
    PLANT_SPAN_KEPT,                /* a multi-slot request is retried at its old shard after a slot has moved */
    PLANT_STANDBY_FORGETS,          /* a standby drops messages that their receiver has not confirmed */
    PLANT_STANDBY_SKIPS,            /* a standby's span goes on across a snapshot */
    PLANT_RELAY_GAP,                /* messages of another shard are delivered after a gap */
    PLANT_EPOCHS_UNCOMPARED,        /* a node trusts the latest report of a slot's owner, ignoring its epoch */
    PLANT_REFUSAL_UNHEARD,          /* a node does not learn the owner of a slot from a refusal */
    PLANT_ROLLBACK_UNNOTICED,       /* a shard started from old data serves slots that it has given away */
    PLANT_UNCONFIRMED_SERVES,       /* after a start, a shard other than 0 serves before another has confirmed it */
    PLANT_FIRST_LEADER_UNPERMITTED, /* a node that waits for `lockstep init` votes for another empty one */
    PLANT_CUT_UNHELD,               /* a backup snapshots a shard at its latest index, not at the agreed one */
    PLANT_CUT_OWNS_READY,           /* a backup of a move's target shard claims slots that it does not serve yet */
    PLANT_OWNERS_OF_FIRST_GROUP,    /* a slot's shard is looked up in the first group, whatever the key's group */
    PLANT_RETIRE_EARLY,             /* a shard is retired as soon as its first group is empty */
    PLANT_PREFIX_GIVEN_ALONE,       /* the first shard gives a prefix away without waiting for the other shards */
    PLANT_PREFIX_GROUP_KEPT,        /* a forwarded request is sent to its old group again after its prefix was given */
    PLANT_SUBSCRIBER_SKIPS,         /* subscribers stay although their node has installed a snapshot */
    PLANT_REPLY_OVERTAKES,          /* a reply of a follower overtakes an acknowledged message */
    PLANT_COPIES_KEPT,              /* a partitioned node does not invalidate its clients' caches */
    PLANT_SESSION_UNCHECKED,        /* a `session` read does not wait for the revision that the client has seen */
    PLANT_STALE_UNBOUNDED,          /* a `stale` read ignores its maximum age */
    PLANT_CHANGE_UNCONFIRMED,       /* a change of users gets OK although a shard lacks it */
    PLANT_FEED_RESTORED,            /* a feed position from before a restore is moved to the present */
    PLANT_ADMIN_UNCONFIRMED,        /* an admin command is answered from a replica that may be stale */
    PLANT_RETIRED_DENIES,           /* a retired node answers "not executed" for a write that it has forwarded */
    PLANT_UNKNOWN_OVERTAKES,        /* a forwarded write with -UNKNOWN may take effect after later ones */
    PLANT_DOLLAR_RESENT,            /* a blocked XREAD is sent again with $ in place of the id that $ stood for */
    PLANT_RETIRED_DEAF,             /* a retired node keeps its subscribers and tracking clients */
    PLANT_RETIRED_PUBLISHES,        /* a shard that is being removed logs messages after its last slot has left */
    PLANT_RETIRED_UNSEALED,         /* subscribers stay although the last messages of a retired shard may be lost */
    PLANT_REMOTE_UNCOUNTED,         /* replies for clients of other shards don't count against maxmemory-clients */
    PLANT_TIME_STALLS,              /* cluster time does not count an outage, and jumps when a restarted node leads */
    PLANT_TIME_FOLLOWS_SLOWEST,     /* of two wall clocks the lower counts, however wrong it is */
    PLANT_OUTAGES_ADD_UP,           /* a spare replaces a member after several short outages */
    PLANT_REPLACED_EARLY,           /* a member is removed before its replacement has the data */
    PLANT_TRIAL_UNDRAINED,          /* a script runs speculatively on keys that entries in flight write */
    PLANT_WRITE_BEHIND_PREPARE,     /* a write ignores the locks of a two-phase prepare that is not applied yet */
    PLANT_RELEASE_UNCONFIRMED,      /* a shard in a read-only cross-shard batch does not confirm its leadership */
    PLANT_RELEASE_UNLOGGED_TIME,    /* a read-only cross-shard batch shows an expiry that no entry has logged */
    PLANT_NO_REST,                  /* long scripts across shards follow each other while other work waits */
    PLANT_WRITE_IN_TRIAL,           /* a shard proposes writes while it runs a cross-shard batch speculatively */
    PLANT_VOTE_EARLY,               /* in two-phase commit, a shard votes before it has applied its prepare */
    PLANT_ABORT_ALONE,              /* in two-phase commit, a prepared shard aborts by itself after a timeout */
    PLANT_HORIZON_IGNORED,          /* a shard finishes a batch that the coordinator has not reported as decided */
    PLANT_HORIZON_EARLY,            /* the coordinator reports a batch as decided before its commit is applied */
    PLANT_HORIZON_BEFORE_BARRIER,   /* a new coordinator reports batches as decided before it has applied its log */
    PLANT_HORIZON_SHARED,           /* a participant applies the horizon of one coordinator to the batches of others */
    PLANT_CLAIMS_UNORDERED,         /* a coordinator claims the slots of its own shard first */
    PLANT_CLAIMS_OVERTAKE,          /* a claim passes earlier ones that wait */
    PLANT_CLAIMS_PASS_REQUESTS,     /* a claim passes parked requests */
    PLANT_FRAMES_WAIT,              /* frames that were sent at once wait for locks */
    PLANT_FIRST_COORDINATES,        /* the first shard coordinates all requests */
    PLANT_CUT_WITHOUT_MARKS,        /* a backup's cut omits the one-shot batches that a shard has committed */
    PLANT_RETIRES_COORDINATOR,      /* a shard is retired while others hold its batches */
    PLANT_SCRIPTS_PASS_CLAIMS,      /* an interactive batch takes the slots of a granted claim */
    PLANT_RESERVATION_LAPSES,       /* a reservation of slots is short, and never renewed */
    PLANT_RESERVATION_STAYS,        /* a reservation of slots outlasts its script */
    PLANT_WAITERS_STOP_ALL,         /* a request that waits for a slow batch keeps fast ones from its other slots */
    PLANT_SLOW_SLOTS_STAY,          /* a slot stays in the slow lane while that has any requests */
    PLANT_ONE_LANE,                 /* requests for slow shards share a batch with all others */
    PLANT_LANE_PASSES_BARRIER,      /* a one-shot batch commits a write that a barrier has overtaken */
    PLANT_LANE_KEEPS_RULES,         /* a one-shot batch commits although users have changed */
    PLANT_OUTCOME_ONCE,             /* a prepared shard never asks the coordinator for the outcome */
    PLANT_FRAME_UNCHECKED,          /* a shard runs the coordinator's frames although one of them is missing */
    PLANT_TRIALS_MIXED,             /* the coordinator mixes replies from different speculative runs of a batch */
    PLANT_WRITES_STARVE,            /* the next speculative run always goes before waiting writes */
    PLANT_TURN_IS_FREE,             /* a session is not charged for its turns at the leader */
    PLANT_CLOSED_OVERTAKEN,         /* a write overtakes that of a closed connection to the same key */
    PLANT_REFUSAL_SPREADS,          /* one refused request fails all other requests of its batch */
    PLANT_BATCH_OVERTAKES,          /* a batch runs a request whose predecessor it has declined */
    PLANT_LIFESPANS_IGNORED,        /* a cross-shard batch commits though its reads were never valid at one time */
    PLANT_NO_VALIDATION,            /* a read over several shards is not validated */
    PLANT_BATCH_UNTRACKED,          /* keys read by a cross-shard batch are never invalidated in clients' caches */
    PLANT_WAKE_UP_LOST,             /* a blocked client's proxy waiter does not check its keys when it registers */
    PLANT_TURN_KEPT,                /* a woken proxy waiter leaves without waking the next waiter */
    PLANT_CONVERTED_UNDRAINED,      /* a prefix is given to the merge groups without its last changes */
    PLANT_CONVERTED_UNMERGED,       /* a prefix is converted before all regions have merged its keys */
    PLANT_JOB_IGNORES_QUORUM,       /* a job restarts a voter while its group needs it */
    PLANT_JOB_GIVES_UP,             /* a job continues without a node that nobody has declared lost */
    PLANT_JOBS_OVERLAP,             /* jobs that exclude each other run together */
    PLANT_DAMAGE_AS_TORN,           /* a damaged last write is cut like a torn one */
    PLANT_REUSE_WITHOUT_TABLE,      /* a reused log segment lacks the checksums that identify unwritten sectors */
    PLANT_NO_CHECKPOINTS,           /* a log that has lost its end is accepted as a shorter, intact log */
    PLANT_VOTE_FLOOR_IGNORED,       /* a damaged node votes by its remaining log, not its floor (repair/floor.h) */
    PLANT_VOTE_FLOOR_FROM_REMAINS,  /* the vote floor is set to the last surviving record, even if more was lost */
    PLANT_VOTE_FLOOR_FORGOTTEN,     /* a damaged node forgets its vote floor when it restarts */
    PLANT_VOTE_FLOOR_ENDS_EARLY,    /* the vote floor is lifted by any entry of its term, even an earlier one */
    PLANT_VOTE_FLOOR_STANDS,        /* a node campaigns before its damaged log is repaired */
    PLANT_LOSER_VOTES,              /* a node that is seen to have lost entries gets no vote floor */
    PLANT_COMMITTED_DISCARDED,      /* a node does not compare the leader's log with its own committed entries */
    PLANT_NO_BACKOFF,               /* elections are repeated after the same time, however often they fail */
    PLANT_STUCK_LEADER_STAYS,       /* a leader that can neither commit nor hand over keeps leading */
    PLANT_TOKEN_WITHOUT_UUID        /* a session's revision counts in any group (tests/unit/test_session_plants.c) */
};

#ifdef LOCKSTEP_PLANT
extern int lockstep_plant;
#define PLANT(x) (lockstep_plant == (int)(x))
#else
#define PLANT(x) (0)
#endif

#endif
