#include "consensus/members/feature_level.h"

/* The highest feature level that this binary supports. It has a file of its own, so that a test can link a binary of
 * another level.
 *
 *   1  everything before there were levels
 *   2  forwarded requests travel as records; settings of the whole cluster; conditions of SET and DELIFEQ;
 *      WATCH notices that a key was created and removed again
 *   3  regions: a group has a home; prefixes of keys belong to groups
 *   4  the election timeout of a group can be changed
 *   5  other bounds of SORT, of RESTORE and of the texts of scripts
 *   6  SPOP takes other members from sets that are equal; digests of long strings are sums over chunks; only the
 *      journal of a ledger remembers transfers that were made at once
 *   7  INCREX takes NX and XX; IDMP does not keep -NOLEDGER; who stores nothing in an absent key ends its fill
 *   8  node sessions: writes are numbered, and entries have send times; a leader compares the user of each request
 *   9  an empty XREADGROUP marks its consumer as seen; deleting a bounded counter destroys rebalanced units; a shard
 *      that is being removed stops logging messages; ledgers have retention, limits and 128-bit amounts
 *  10  a record first ends what is overdue in its keys; effects have a checksum; a batch across shards has one time;
 *      a group has a history id
 *  11  nodes exchange log entries without a leader, to repair damaged logs
 *  12  an entry can drop requests that end every node; DEBUG POISON */
const uint32_t feature_level_max = 12;
