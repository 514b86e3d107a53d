#include "tests/sim/sim_plants.h"

#include <stddef.h>

#include "consensus/plant.h"
#include "store/plant.h"

#ifdef LOCKSTEP_PLANT

/* The planted bugs of the store have numbers from here on. */
#define STORE_FIRST 1000
#define STORE(plant) (STORE_FIRST + (int)(plant))

int lockstep_plant = PLANT_NONE;
int store_plant = STORE_PLANT_NONE;

const struct sim_plant sim_plants[] = {
    {"ack-before-sync", PLANT_ACK_BEFORE_SYNC, "entries count as persisted before the disk has written them",
     "power-cut"},
    {"skip-barrier", PLANT_SKIP_BARRIER, "a new leader reads before an entry of its term is applied", "torn-tail"},
    {"vote-twice", PLANT_VOTE_TWICE, "a restarted node has forgotten its vote", "double-vote"},
    {"apply-twice", PLANT_APPLY_TWICE, "an entry is applied twice", "quiet"},
    {"apply-half", PLANT_APPLY_HALF, "an entry counts as applied while the state machine still works on it",
     "apply-slowly"},
    {"lease-behind", PLANT_LEASE_BEHIND, "a leader reads from memory before it has applied what others may show",
     "apply-slowly"},
    {"stale-read", PLANT_STALE_READ, "reads are not confirmed by a round of echoes", "transfer-cut"},
    {"lost-truncate", PLANT_LOST_TRUNCATE, "a disk write counts for entries that were replaced while it ran",
     "replaced-in-flight"},
    {"later-write-counts", PLANT_LATER_WRITE_COUNTS, "a log write is reported while an earlier one is in flight",
     "overlap-power-cut"},
    {"mark-in-flight", PLANT_MARK_IN_FLIGHT, "a record says that writes in flight are durable", "overlap-power-cut"},
    {"overlap-segments", PLANT_OVERLAP_SEGMENTS, "a segment is begun while the one before is being written",
     "overlap-recycling"},
    {"clip-oldest-write", PLANT_CLIP_OLDEST_WRITE, "a later write counts for entries that were replaced while it ran",
     "overlap-truncation"},
    {"padding-as-mark", PLANT_PADDING_AS_MARK, "padding suppresses the idle mark", "overlap-idle-mark"},
    {"padding-uncounted", PLANT_PADDING_UNCOUNTED, "padding does not make a snapshot due", "overlap-compaction"},
    {"padding-in-reserve", PLANT_PADDING_IN_RESERVE, "padding uses up the disk's reserve", "overlap-full-disk"},
    {"damage-as-torn", PLANT_DAMAGE_AS_TORN, "a damaged last write is cut like a torn one", "damage-last-write"},
    {"reuse-without-table", PLANT_REUSE_WITHOUT_TABLE, "a reused segment has no checksums of its old sectors", "overlap-recycling"},
    {"no-checkpoints", PLANT_NO_CHECKPOINTS, "a log that has lost its end passes for a shorter one", "damage-lost-end"},
    {"vote-floor-ignored", PLANT_VOTE_FLOOR_IGNORED, "a damaged node votes by what is left of its log", "damage-lost-block"},
    {"vote-floor-from-remains", PLANT_VOTE_FLOOR_FROM_REMAINS, "the last record that is left counts as the end of the log", "damage-lost-end"},
    {"vote-floor-forgotten", PLANT_VOTE_FLOOR_FORGOTTEN, "the vote floor ends with a restart", "damage-lost-block"},
    {"vote-floor-ends-early", PLANT_VOTE_FLOOR_ENDS_EARLY, "the vote floor ends with any entry of its term", "damage-lost-block"},
    {"vote-floor-stands", PLANT_VOTE_FLOOR_STANDS, "a node with a vote floor stands for election", "damage-old-members"},
    {"outages-add-up", PLANT_OUTAGES_ADD_UP, "a spare replaces a member after several short outages", "spare-unneeded"},
    {"replaced-early", PLANT_REPLACED_EARLY, "a member is removed before its replacement has the data", "spare-dies"},
    {"stale-lease", PLANT_STALE_LEASE, "a leader reads from memory without a lease", "transfer-cut"},
    {"lost-expiry", PLANT_LOST_EXPIRY, "the cluster time of a restarted node doesn't advance", "orderly-restart"},
    {"time-stalls", PLANT_TIME_STALLS, "cluster time does not count the delay of the last entry", "clock-outage"},
    {"time-follows-slowest", PLANT_TIME_FOLLOWS_SLOWEST, "of two wall clocks the lower counts, however wrong it is",
     "clock-one-of-two"},
    {"subscriber-skips", PLANT_SUBSCRIBER_SKIPS, "subscribers stay although their node has installed a snapshot",
     "follower-skips"},
    {"reply-overtakes", PLANT_REPLY_OVERTAKES, "a reply of a follower overtakes an acknowledged message",
     "follower-order"},
    {"copies-kept", PLANT_COPIES_KEPT, "a node that is cut off invalidates nothing", "follower-copies"},
    {"session-unchecked", PLANT_SESSION_UNCHECKED, "a session read ignores the session's revision", "follower-modes"},
    {"stale-unbounded", PLANT_STALE_UNBOUNDED, "a stale read ignores its bound", "follower-modes"},
    {"no-vote-guard", PLANT_NO_VOTE_GUARD, "a restarted node votes at once, and breaks its promise to a lease",
     "vote-guard"},
    {"expose-early", PLANT_EXPOSE_EARLY, "writes are acknowledged before all nodes with a grant have received them",
     "transfer-under-grant"},
    {"transfer-early", PLANT_TRANSFER_EARLY, "leadership is transferred while grants are valid",
     "transfer-under-grant"},
    {"lease-after-transfer", PLANT_LEASE_AFTER_TRANSFER,
     "a leader keeps its lease after it has told another node to take over", "transfer-cut"},
    {"change-rollback", PLANT_CHANGE_ROLLBACK, "rolling back a change also rolls back the committed one before it",
     "member-rollback"},
    {"two-changes", PLANT_TWO_CHANGES, "a change is proposed before the one before it is committed", "member-two"},
    {"remove-grantee", PLANT_REMOVE_GRANTEE, "a node is removed while its grant is valid: writers wait",
     "member-removed"},
    {"send-demotion", PLANT_SEND_DEMOTION, "a voter receives its demotion before that is committed", "member-sole"},
    {"pre-vote-term", PLANT_PRE_VOTE_TERM, "a refused pre-vote does not tell the candidate the voter's term",
     "pre-vote-term"},
    {"install-unsynced", PLANT_INSTALL_UNSYNCED, "a received snapshot is installed before it is durable",
     "install-synced"},
    {"dropped-reads", PLANT_DROPPED_READS, "a node answers reads after it has dropped its content for a snapshot",
     "dropped-reads"},
    {"dropped-applies", PLANT_DROPPED_APPLIES, "a node applies entries after it has dropped its content",
     "dropped-overtaken"},
    {"prune-open", PLANT_PRUNE_OPEN, "a snapshot is removed while a read of it is in flight", "install-pruned"},
    {"skip-checksum", PLANT_SKIP_CHECKSUM, "checksums of data on disk are not checked", "log-flip"},
    {"not-a-cut", STORE(STORE_PLANT_NOT_A_CUT), "a snapshot holds changes that were made after its index",
     "snapshot-cut"},
    {"snapshot-crowd", PLANT_SNAPSHOT_CROWD, "a snapshot doesn't wait until another member has finished its own",
     "snapshot-permits"},
    {"snapshot-hasty", PLANT_SNAPSHOT_HASTY, "a new leader gives a permit before it knows who writes a snapshot",
     "snapshot-permits-leader"},
    {"snapshot-starved", PLANT_SNAPSHOT_STARVED, "a snapshot waits for another member's without a limit",
     "snapshot-stuck"},
    {"feature-level", PLANT_FEATURE_LEVEL, "the feature level is raised although one node doesn't support it",
     "upgrade"},
    {"digest-formula", PLANT_DIGEST_FORMULA, "digests are compared although their formulas differ", "digest-formulas"},
    {"no-quarantine", PLANT_NO_QUARANTINE, "a replica with other content than the majority is not quarantined",
     "quarantine"},
    {"rebuild-skips", PLANT_REBUILD_SKIPS, "after a rebuild the first entries are not applied", "rebuild"},
    {"rebuild-forgets", PLANT_REBUILD_FORGETS, "a rebuild deletes the log after the snapshot", "rebuild-promises"},
    {"rebuild-endless", PLANT_REBUILD_ENDLESS, "a node is rebuilt again and again", "rebuild-again"},
    {"rebuild-disputed", PLANT_REBUILD_DISPUTED, "a node is rebuilt although there is no majority with equal content",
     "quarantine-no-majority"},
    {"deposed-votes", PLANT_DEPOSED_VOTES, "a former leader votes while its grants are valid", "deposed-grants"},
    {"majority-in-one-region", PLANT_MAJORITY_IN_REGION, "a change may give one region a majority of the voters",
     "region-majority"},
    {"grant-abroad-uncounted", PLANT_GRANT_ABROAD, "writers don't wait for nodes of other regions that have grants",
     "reads-everywhere"},
    {"give-unscanned", STORE(STORE_PLANT_GIVE_UNSCANNED), "a prefix is given away although there are keys",
     "nested-prefixes"},
    {"effects-out-of-order", STORE(STORE_PLANT_EFFECTS_REVERSED), "the effects of a script are logged in another order",
     "scripts-crash"},
    {"digest-misses", STORE(STORE_PLANT_DIGEST_MISSES), "an element that is removed stays in the collection's digest",
     "types"},
    {"cut-sees-later", STORE(STORE_PLANT_SHARED_CHANGES), "a snapshot sees later changes of a collection", "types"},
    {"pick-by-place", STORE(STORE_PLANT_PICK_BY_PLACE), "a random pick depends on where the set lies in memory",
     "types"},
    {"first-balance", STORE(STORE_PLANT_LEDGER_FIRST_BALANCE),
     "each leg of a transfer is checked against the balance from before the transfer", "ledger-bank"},
    {"trims-unacked", STORE(STORE_PLANT_LEDGER_TRIMS_UNACKED), "a journal is trimmed before it is archived",
     "ledger-trim"},
    {"no-tombstone", STORE(STORE_PLANT_LEDGER_NO_TOMBSTONE), "a transfer's id is forgotten with its entries",
     "ledger-trim"},
    {"receipt-early", STORE(STORE_PLANT_RECEIPT_EARLY), "what was executed behind IDMP is forgotten before its time",
     "once-kept"},
    {"receipts-stay", STORE(STORE_PLANT_RECEIPTS_STAY), "receipts don't go with a prefix to another group",
     "once-given"},
    {"refuse-unseen", STORE(STORE_PLANT_REFUSE_UNSEEN), "a command that was executed is refused for want of memory",
     "once-refused"},
    {"evict-blindly", STORE(STORE_PLANT_EVICT_BLINDLY), "a key is evicted although it has changed since it was chosen",
     "types-evict"},
    {"token-reused", STORE(STORE_PLANT_TOKEN_REUSED), "tokens of locks come again after a restore", "tokens-restored"},
    {"cancel-keeps-fills", STORE(STORE_PLANT_CANCEL_KEEPS_FILLS), "a fill outlasts CANCELFILLS", "fills-cancelled"},
    {"install-keeps-fills", STORE(STORE_PLANT_INSTALL_KEEPS_FILLS),
     "a cancelled fill outlasts the install of a snapshot", "fills-cancelled"},
    {"rows-unchecked-on-read", STORE(STORE_PLANT_PREFIX_UNCHECKED_READS), "reads are executed wherever the key belongs",
     "gift-seen-late"},
    {"cross-order", PLANT_CROSS_ORDER, "a write takes effect before earlier ones of its connection in other groups",
     "two-homes-order"},
    {"line-untold", PLANT_LINE_UNTOLD, "nodes don't tell a new leader which clients wait", "waiting-leaders"},
    {"line-as-told", PLANT_LINE_AS_TOLD, "a client overtakes one of its node whose first try takes longer",
     "waiting-slow-try"},
    {"call-missed", PLANT_CALL_MISSED, "a new leader's own client waits for a lock that is free", "waiting-silent"},
    {"leaving-ignored", PLANT_LEAVING_IGNORED, "the leader keeps clients in its line that wait no longer",
     "waiting-line"},
    {"turn-lost", PLANT_TURN_LOST, "a client that leaves when it is its turn calls nobody else", "waiting-leave"},
    {"taken-twice", PLANT_TAKEN_TWICE, "a node overlooks its writes in its own log, and sends them again",
     "session-crash"},
    {"retry-unfenced", PLANT_RETRY_UNFENCED, "a write in doubt is sent again before the log shows its outcome",
     "session-crash"},
    {"overtaken-retry", PLANT_OVERTAKEN_RETRY, "a write is retried after a later one of its connection was executed",
     "session-overtaken"},
    {"snapshot-hides-writes", PLANT_SNAPSHOT_HIDES_WRITES, "a write in a received snapshot counts as not executed",
     "session-snapshot"},
    {"floor-ignored", PLANT_FLOOR_IGNORED, "a leader executes a parked write after the fence of its node",
     "session-parked"},
    {"stale-user", PLANT_STALE_USER, "a leader executes requests of a user that was deleted", "session-stale-user"},
    {"lease-raised-early", PLANT_LEASE_RAISED_EARLY, "a longer election timeout lengthens leases before promises",
     "timeout-raised"},
    {"promise-lowered-early", PLANT_PROMISE_LOWERED_EARLY,
     "a shorter election timeout shortens promises while grants rest on the longer one", "timeout-lowered"},
    {"timeout-uncompared", PLANT_TIMEOUT_UNCOMPARED,
     "leases count on voters that promise for the election timeout of their own options", "timeout-unlike-old"},
    {"guard-from-file", PLANT_GUARD_FROM_FILE, "a restarted node keeps its promises for the timeout of its options",
     "timeout-guard"},
    {"founded-anew", PLANT_FOUND_ANEW, "a node that has lost its data votes for one that lacks committed writes",
     "member-empty"},
    {"founded-unasked", PLANT_FIRST_LEADER_UNPERMITTED, "a node that waits for `lockstep init` elects an empty one",
     "member-init"},
    {"terms-apart", PLANT_TERMS_APART, "a node never follows a majority whose terms are far above its own",
     "terms-apart"},
    {"tie-unbroken", PLANT_TIE_UNBROKEN, "candidates with the same place in the order always retry after the same wait",
     "region-tie"},
    {"restless-leader", PLANT_RESTLESS_LEADER, "a leader hands over as soon as another node is faster, however often",
     "slow-disks-in-turn"},
    {"no-drift-watch", PLANT_NO_DRIFT_WATCH, "the rates of other nodes' clocks are not checked", "clock-slow-leader"},
    {"admin-unconfirmed", PLANT_ADMIN_UNCONFIRMED, "administrative commands pass no read barrier",
     "shards-admin-replay"},
    {"job-ignores-quorum", PLANT_JOB_IGNORES_QUORUM, "a job restarts a voter that its group needs", "job-quorum"},
    {"job-gives-up", PLANT_JOB_GIVES_UP, "a job ends without a node that is slow to restart", "job-slow-restart"},
    {"jobs-overlap", PLANT_JOBS_OVERLAP, "two repairs of one group run together", "job-queue"},
#include "tests/sim/merge/plants.def"
#include "tests/sim/sites/move_plants.def"
#include "tests/sim/shards/plants.def"
#include "tests/sim/transactions/plants.def"
    {NULL, 0, NULL, NULL},
};

void sim_plant_select(const struct sim_plant *plant)
{
    const int number = plant == NULL ? PLANT_NONE : plant->number;

    lockstep_plant = number < STORE_FIRST ? number : PLANT_NONE;
    store_plant = number < STORE_FIRST ? STORE_PLANT_NONE : number - STORE_FIRST;
}

#else

const struct sim_plant sim_plants[] = {{NULL, 0, NULL, NULL}};

void sim_plant_select(const struct sim_plant *plant)
{
    (void)plant;
}

#endif
