/* Planted bugs show that the simulator catches them. PLANT(x) is 0 in ordinary builds. With LOCKSTEP_PLANT a global
 * selects the one rule that is broken. */
#ifndef LOCKSTEP_CONSENSUS_PLANT_H
#define LOCKSTEP_CONSENSUS_PLANT_H

enum plant {
    PLANT_NONE,
    PLANT_ACK_BEFORE_SYNC,      /* entries count as persisted before the disk says so */
    PLANT_SKIP_BARRIER,         /* a new leader reads before an entry of its term is applied */
    PLANT_VOTE_TWICE,           /* the vote is not remembered across a restart */
    PLANT_APPLY_TWICE,          /* an entry is applied again */
    PLANT_LEASE_BEHIND,         /* a leader reads from memory before it has applied what others may show */
    PLANT_APPLY_HALF,           /* an entry counts as applied before the state machine has finished */
    PLANT_APPLY_TWICE_AT_FIRST, /* entries are applied twice until the dataset is replaced (tests/integration) */
    PLANT_NO_VOTE_GUARD,        /* a restarted node votes at once */
    PLANT_EXPOSE_EARLY,         /* exposure ignores grantees */
    PLANT_TRANSFER_EARLY,       /* leadership is handed over while grants are out */
    PLANT_LEASE_AFTER_TRANSFER, /* the lease is kept after TimeoutNow */
    PLANT_STALE_READ,           /* reads are not confirmed by a round of heartbeat responses */
    PLANT_STALE_LEASE,          /* a leader reads from memory without looking whether its lease still runs (jepsen/) */
    PLANT_LOST_TRUNCATE,        /* a completed write is reported for entries that were replaced while it ran */
    PLANT_LATER_WRITE_COUNTS,   /* a log write is reported although an earlier one is still in flight */
    PLANT_MARK_IN_FLIGHT,       /* a record says that writes are durable which are still in flight */
    PLANT_OVERLAP_SEGMENTS,     /* a segment is begun while a write to the one before is in flight */
    PLANT_CLIP_OLDEST_WRITE,    /* of overlapping writes, only the oldest notices that its entries were replaced */
    PLANT_PADDING_AS_MARK,      /* padding suppresses the idle mark */
    PLANT_PADDING_UNCOUNTED,    /* padding does not make a snapshot due */
    PLANT_PADDING_IN_RESERVE,   /* padding uses up the disk's reserve */
    PLANT_LEARNER_COUNTS,       /* learners count when an entry is committed (jepsen/) */
    PLANT_LOST_DISK,            /* a node that lost its disk is accepted under its old id (jepsen/) */
    PLANT_LOST_EXPIRY,          /* the cluster time of a node that was restarted stands still (jepsen/) */
    PLANT_CHANGE_ROLLBACK,    /* when a change of the configuration is rolled back, so is the committed one before it */
    PLANT_DEPOSED_VOTES,      /* a former leader votes while its grants are out */
    PLANT_NO_DRIFT_WATCH,     /* the rates of clocks are not compared */
    PLANT_LEASE_RAISED_EARLY, /* leases last longer before promises do */
    PLANT_PROMISE_LOWERED_EARLY, /* promises last for a shorter time while leases and grants rest on the longer */
    PLANT_TIMEOUT_UNCOMPARED,    /* leases count on voters whose election timeout comes from their own options */
    PLANT_GUARD_FROM_FILE,       /* after a start, promises last for the election timeout of the options */
    PLANT_FOUND_ANEW,            /* a node that has lost its data helps to bootstrap the group again */
    PLANT_TERMS_APART,           /* nodes whose terms are too far apart never converge */
    PLANT_TWO_CHANGES,           /* a change is proposed before the one before it is committed */
    PLANT_REMOVE_GRANTEE,        /* a node is removed while it holds a grant, so writers wait until the grant ends */
    PLANT_SEND_DEMOTION,         /* a voter gets its demotion before the demotion is committed */
    PLANT_PRE_VOTE_TERM,         /* a refused pre-vote does not tell the candidate the voter's term */
    PLANT_INSTALL_UNSYNCED,      /* a snapshot from another node is installed before it is on stable storage */
    PLANT_DROPPED_READS,         /* a node answers reads after it has dropped its dataset for a snapshot */
    PLANT_DROPPED_APPLIES,       /* a node applies entries after it has dropped its dataset for a snapshot */
    PLANT_PRUNE_OPEN,            /* a snapshot counts as unused while a read of it is still in flight */
    PLANT_SKIP_CHECKSUM,         /* checksums of the log and of snapshots are not checked */
    PLANT_NO_QUARANTINE,         /* a replica in quarantine continues as before */
    PLANT_REBUILD_SKIPS,         /* after a rebuild, entries are left out */
    PLANT_REBUILD_FORGETS,       /* a rebuild drops the log after the snapshot */
    PLANT_REBUILD_ENDLESS,       /* a node is rebuilt again and again, although that does not help */
    PLANT_REBUILD_DISPUTED,      /* a node is rebuilt although no majority says whose dataset is right */
    PLANT_SNAPSHOT_CROWD,        /* a snapshot that is due is begun without a permit */
    PLANT_SNAPSHOT_HASTY,        /* a new leader gives a permit before it has heard who writes a snapshot */
    PLANT_SNAPSHOT_STARVED,      /* a snapshot that is due waits for a permit without a bound */
    PLANT_FEATURE_LEVEL,         /* the feature level is raised although not all nodes understand it */
    PLANT_DIGEST_FORMULA,        /* digests are compared although their formulas differ */
    PLANT_MAJORITY_IN_REGION,    /* a change may give one region the majority of the voters */
    PLANT_GRANT_ABROAD,          /* writers don't wait for holders of grants in other regions */
    PLANT_TIE_UNBROKEN,          /* candidates with the same place in the order always retry after the same wait */
    PLANT_RESTLESS_LEADER,       /* a leader hands over as soon as another voter is faster, however often */
    PLANT_CROSS_ORDER, /* a request takes effect before earlier ones of its connection in other groups (jepsen/) */
    PLANT_FEED_GAP, /* the log is compacted before the change feed is durable, and a node overlooks the gap (jepsen/) */
    PLANT_LINE_UNTOLD,           /* nodes don't report their blocked clients to a new leader */
    PLANT_LINE_AS_TOLD,          /* a node's blocked clients are queued in the order in which reports arrive */
    PLANT_CALL_MISSED,           /* a new leader does not check whether its own blocked clients can be served */
    PLANT_LEAVING_IGNORED,       /* the leader keeps clients queued that are no longer blocked */
    PLANT_TURN_LOST,             /* a woken client that leaves the queue does not wake the next one */
    PLANT_TAKEN_TWICE,           /* a node overlooks its writes in its own log, and sends them again */
    PLANT_RETRY_UNFENCED,        /* a write in doubt is sent again before the log shows that it was not executed */
    PLANT_FLOOR_IGNORED,         /* a leader executes a parked write although its node has raised the floor above it */
    PLANT_OVERTAKEN_RETRY,       /* a request is sent again although a later write of its connection was executed */
    PLANT_SNAPSHOT_HIDES_WRITES, /* a write that is in a snapshot from another node counts as not executed */
    PLANT_STALE_USER,            /* a leader executes a request that was checked by older rules of its user */
    PLANT_READ_GIVEN_SLOT,       /* a read is answered from a state in which its slot is not open */
    PLANT_LATE_COPY, /* a leader compares neither the floor of a forwarded write nor the slots that it was judged by */
    PLANT_READY_REDIRECTS,          /* a target that is ready redirects requests instead of holding them */
    PLANT_DECLINED_OVERTAKEN,       /* a later request of a forwarded connection is executed after one got -MOVED */
    PLANT_SESSION_READ_SHARDED,     /* a `session` read is answered by a lagging copy of a sharded group */
    PLANT_MOVE_ORPHANED,            /* a new leader does not abort the move that its predecessor was sending */
    PLANT_MOVE_GIVE_UNREADY,        /* slots are given before the target is ready */
    PLANT_MOVE_OPEN_ABORTED,        /* the target opens the slots although the source has aborted the move */
    PLANT_MOVE_FORGOTTEN,           /* the source forgets the outcome of a move before the target has confirmed it */
    PLANT_MOVE_CLOCKS_UNCHECKED,    /* slots move although the clocks of the shards differ */
    PLANT_FORWARD_RESENT,           /* a write whose tunnel was lost is sent again */
    PLANT_TUNNEL_UNFENCED,          /* a leader logs writes of a tunnel whose barrier it has applied */
    PLANT_FENCE_UNAWAITED,          /* a leader logs a tunnel's writes while its barrier is proposed, but not applied */
    PLANT_OUTCOME_FORGOTTEN,        /* a write counts as not executed although its outcome may be forgotten */
    PLANT_IDLE_TRY_ANSWERS,         /* a blocked client gets the reply of an attempt that found nothing */
    PLANT_SETTLED_OUT_OF_ORDER,     /* a request of a lost tunnel is sent again although a later write was executed */
    PLANT_SLOTS_UNCOUNTED,          /* a command over all keys is answered although a slot was missed */
    PLANT_TRACKING_UNTOLD,          /* a client's cache is not flushed although invalidations may be lost */
    PLANT_COORDINATED_OVERTAKEN,    /* with `pipeline-order slot`, a request overtakes one at the coordinator */
    PLANT_SPAN_KEPT,                /* a request with several slots stays with its shard after one of them has left */
    PLANT_RELAY_GAP,                /* messages of another shard are delivered after a gap */
    PLANT_EPOCHS_UNCOMPARED,        /* the owner that a node has heard of last counts, whatever its epoch is */
    PLANT_REFUSAL_UNHEARD,          /* a node does not learn the owner of a slot from a refusal */
    PLANT_ROLLBACK_UNNOTICED,       /* a shard with old directories continues serving slots that it has given away */
    PLANT_UNCONFIRMED_SERVES,       /* a further shard serves after a start, before another one has confirmed it */
    PLANT_FIRST_LEADER_UNPERMITTED, /* a node that waits for `lockstep init` votes for another empty one */
    PLANT_CUT_UNHELD,               /* a backup takes a shard's snapshot although its log has grown since the hold */
    PLANT_CUT_OWNS_READY,           /* a target's snapshot claims slots that are only ready */
    PLANT_OWNERS_OF_FIRST_GROUP,    /* requests of all groups go to the shard that has the first group's slot */
    PLANT_RETIRE_EARLY,             /* a shard is retired as soon as its first group is empty */
    PLANT_PREFIX_GIVEN_ALONE,       /* the first shard gives a prefix away without waiting for the other shards */
    PLANT_PREFIX_GROUP_KEPT,        /* a forwarded request is sent to its old group again after its prefix was given */
    PLANT_SUBSCRIBER_SKIPS,         /* subscribers stay although their node has installed a snapshot */
    PLANT_REPLY_OVERTAKES,          /* a reply of a follower overtakes an acknowledged message */
    PLANT_COPIES_KEPT,              /* a partitioned node invalidates nothing */
    PLANT_SESSION_UNCHECKED,        /* a session read ignores the session's revision */
    PLANT_STALE_UNBOUNDED,          /* a stale read ignores its bound */
    PLANT_CHANGE_UNCONFIRMED,       /* a change of users gets OK although a shard lacks it */
    PLANT_FEED_RESTORED,            /* a feed position from before a restore is moved to the present */
    PLANT_ADMIN_UNCONFIRMED,        /* an administrative reply comes from a copy that may not be current */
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
    PLANT_TRIAL_UNDRAINED,          /* pipelined speculation uses keys that entries in flight write */
    PLANT_WRITE_BEHIND_PREPARE,     /* a write passes the locks of a prepare that is not applied yet */
    PLANT_RELEASE_UNCONFIRMED,      /* a participant of a read-only batch does not confirm that it leads */
    PLANT_RELEASE_UNLOGGED_TIME,    /* a read-only batch shows expiry that no entry has logged */
    PLANT_NO_REST,                  /* long scripts across shards follow each other while other work waits */
    PLANT_WRITE_IN_TRIAL,           /* a participant proposes writes while it speculates */
    PLANT_VOTE_EARLY,               /* a participant votes before it has applied its prepare */
    PLANT_ABORT_ALONE,              /* a prepared participant aborts after a timeout */
    PLANT_HORIZON_IGNORED,          /* a participant finishes a batch that is not below the horizon */
    PLANT_HORIZON_EARLY,            /* the horizon passes a batch whose commit is not applied */
    PLANT_HORIZON_BEFORE_BARRIER,   /* a new coordinator sends a horizon before it has applied its log */
    PLANT_OUTCOME_ONCE,             /* a prepared participant never asks for the outcome */
    PLANT_FRAME_UNCHECKED,          /* a participant runs frames that are not consecutive */
    PLANT_TRIALS_MIXED,             /* the coordinator takes replies of different speculations */
    PLANT_WRITES_STARVE,            /* the next speculation goes before the writes that wait */
    PLANT_REFUSAL_SPREADS,          /* one refused request fails its whole batch */
    PLANT_BATCH_OVERTAKES,          /* a batch runs a request whose predecessor it has declined */
    PLANT_LIFESPANS_IGNORED,        /* a batch commits although its shards have seen no common instant */
    PLANT_NO_VALIDATION,            /* a read over several shards is not validated */
    PLANT_BATCH_UNTRACKED,          /* keys that the coordinator has read are never invalidated */
    PLANT_WAKE_UP_LOST,             /* a blocked client's proxy waiter does not check its keys when it registers */
    PLANT_TURN_KEPT,                /* a woken proxy waiter leaves without waking the next waiter */
    PLANT_CONVERTED_UNDRAINED,      /* a prefix is given to the merge groups without its last changes */
    PLANT_CONVERTED_UNMERGED,       /* a prefix is converted before all regions have merged its keys */
    PLANT_JOB_IGNORES_QUORUM,       /* a job restarts a voter while its group needs it */
    PLANT_JOB_GIVES_UP,             /* a job continues without a node that nobody has declared lost */
    PLANT_JOBS_OVERLAP,             /* jobs that exclude each other run together */
    PLANT_DAMAGE_AS_TORN,           /* a damaged last write is cut like a torn one */
    PLANT_REUSE_WITHOUT_TABLE,      /* a reused segment has no checksums of its old sectors */
    PLANT_NO_CHECKPOINTS,           /* a log that has lost its end passes for a shorter one */
    PLANT_VOTE_FLOOR_IGNORED,       /* a damaged node votes by what is left of its log */
    PLANT_VOTE_FLOOR_FROM_REMAINS,  /* the last record that is left counts as the end of a damaged log */
    PLANT_VOTE_FLOOR_FORGOTTEN,     /* the vote floor ends with a restart */
    PLANT_VOTE_FLOOR_ENDS_EARLY,    /* the vote floor ends with any entry of its term */
    PLANT_VOTE_FLOOR_STANDS,        /* a node with a vote floor campaigns */
    PLANT_TOKEN_WITHOUT_UUID        /* a session's revision counts in any group (tests/unit/test_session_plants.c) */
};

#ifdef LOCKSTEP_PLANT
extern int lockstep_plant;
#define PLANT(x) (lockstep_plant == (int)(x))
#else
#define PLANT(x) (0)
#endif

#endif
