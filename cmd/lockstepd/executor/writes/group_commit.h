/* Group commit: decides how long the open batch gathers commands before it becomes a log entry. Pure: the caller passes
 * in all events and the time. Only commands of clients that may soon send the next one are counted.
 *
 * An entry costs each node two or three wake-ups and a synced write, whatever the size of the entry. So while one entry
 * is in flight, commands gather for the next. There are two exceptions:
 *
 * - The entry in flight takes longer than GROUP_COMMIT_WAIT_US. Then the disk or the network is slow, not the CPU, and
 *   waiting saves nothing.
 * - The entry in flight holds a single command. Then there are few clients, and enough CPU time.
 *
 * Clients that wait for each answer tend to split into two groups, whose commands go into every other entry. So if the
 * number of concurrent commands is steady, a batch waits for the other clients: up to GROUP_COMMIT_RETURN_US until
 * their entry is applied, and as long again for their next commands. The next batches don't wait if that was in vain:
 * the time ran out, or more commands followed than there were clients, so that they don't depend on the answers. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_GROUP_COMMIT_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_GROUP_COMMIT_H

#include <stdbool.h>
#include <stdint.h>

#define GROUP_COMMIT_WAIT_US 500u
#define GROUP_COMMIT_RETURN_US 1000u
/* An entry waits for returning clients only if there were at least this many concurrent commands lately. */
#define GROUP_COMMIT_RETURN_MIN 8u
/* A batch of this many commands waits for no further clients: the entry's own cost is a small part of theirs. */
#define GROUP_COMMIT_RETURN_MAX 128u
/* If clients did not return in time, the next entries don't wait for them. At most this many entries pass before one
 * waits again. */
#define GROUP_COMMIT_PAUSE_MAX 64u

struct group_commit {
    /* public, read only */
    unsigned entries;  /* the entries that are proposed and not applied yet */
    unsigned commands; /* commands of clients in these entries */
    /* private */
    uint64_t since_us;          /* when the last entry was proposed, or applied */
    unsigned proposed_commands; /* commands in the last proposed entry */
    unsigned at_once;           /* commands in flight and in the open batch when an entry was last applied */
    unsigned expected;          /* recent peak of `at_once` */
    bool awaits_return;         /* the open batch waits for the other clients */
    bool has_awaited;           /* an entry in flight waited for the other clients, and they came */
    unsigned pause;             /* back-off: the next `pause` entries don't wait for other clients */
    unsigned pause_next;        /* the back-off to use if the next wait is also in vain */
};

void group_commit_init(struct group_commit *group_commit);
/* True if a batch of `count` commands, which is not full, should be proposed now. Else ask again at
 * group_commit_until_us. */
bool group_commit_is_due(struct group_commit *group_commit, unsigned count, uint64_t now_us);
uint64_t group_commit_until_us(const struct group_commit *group_commit);
/* Call when an entry of `count` commands was proposed. */
void group_commit_proposed(struct group_commit *group_commit, unsigned count, uint64_t now_us);
/* Call when an entry of `count` commands is about to be applied. The open batch has `open_count` commands. */
void group_commit_applied(struct group_commit *group_commit, unsigned count, unsigned open_count, uint64_t now_us);
/* Call when an entry of `count` commands is no longer in flight, and its outcome is unknown. */
void group_commit_lost(struct group_commit *group_commit, unsigned count);

#endif
