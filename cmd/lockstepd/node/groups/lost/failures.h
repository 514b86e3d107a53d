/* Remembers why a group has ended this process, over several starts. A node with several groups starts without a group
 * (groups.c) that has done so too often, so that one bad entry or one bad sector does not take down all regions.
 *
 * - Its files are damaged, or the process crashed in the middle of its work: FAILURES_MAX times in a row.
 * - The disk reports errors when the group's files are read: for FAILURES_UNREADABLE_S seconds. Most such errors pass.
 *   This copy must not be the only one with all that the group has acknowledged.
 *
 * Lack of memory or disk space does not count. The record is the file `failures` of the group's folder. It is written
 * in place, so that a signal handler can change it.
 *
 * The file also holds the group's apply mark. If one entry has caused the crashes, the group is opened, and stalls. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_LOST_FAILURES_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_LOST_FAILURES_H

#include <stdbool.h>
#include <stdint.h>

#include "consensus/integrity/apply_mark.h"
#include "net/list.h"

/* The node starts without a group that has ended the process so often. */
#define FAILURES_MAX 2u
/* A group's failures are forgotten after it has run for this long. */
#define FAILURES_FORGET_MS 60000u
/* The node starts without a group whose files could not be read for so long. */
#define FAILURES_UNREADABLE_S 300u
/* At most this much of the time between two starts counts: the node may have been off, or its clock may have jumped. */
#define FAILURES_PAUSE_S 100u

/* Which nodes have every entry that the group has acknowledged. The values are stored on disk. */
enum failures_copies {
    FAILURES_COPIES_UNKNOWN, /* not recorded: earlier versions did not record it */
    FAILURES_COPIES_ELSEWHERE,
    FAILURES_COPIES_HERE, /* only this node */
};

/* The layout is in docs/internals/FORMATS.md, section Data directory. Former versions know only the first numbers. */
struct failures_record {
    uint32_t count;
    uint32_t unreadable_s;
    uint64_t tried_s; /* wall clock of the last start that found the files unreadable */
    uint64_t copies;  /* enum failures_copies */
    uint64_t check;   /* covers `count` and `copies`; 0: a former version made the file */
};

struct failures {
    /* private */
    const char *dir; /* the group's folder, or NULL while the record is not open */
    struct failures_record record;
    struct failures_file *file; /* the mapped file, or NULL if it is not mapped */
    struct apply_mark *mark;    /* in the page, or else in `file` */
    uint64_t page;              /* the number of the page (mark_page.h); 0: there is none */
    struct list link;           /* in the list of records that have a mapping */
};

/* Reads the record of `dir`, which must exist and is borrowed until failures_close. Without disk space nothing is
 * counted. Returns false if the file was damaged; counting then begins anew. */
bool failures_open(struct failures *failures, const char *dir);
/* Returns the apply mark, valid until failures_close, or NULL if the file can't be mapped. Earlier crashes count less
 * if the program has changed since, or if `memory_bytes`, which the process may use, is more than before. */
struct apply_mark *failures_map_mark(struct failures *failures, uint64_t memory_bytes);
void failures_close(struct failures *failures);
uint32_t failures_count(const struct failures *failures);
/* Count a failure when the group is about to stop the process on purpose. */
void failures_add(struct failures *failures);
/* Record that a start failed at wall-clock time `now_s` because of disk errors. Returns for how many seconds the files
 * have been unreadable. */
uint32_t failures_add_unreadable(struct failures *failures, uint64_t now_s);
uint32_t failures_unreadable_s(const struct failures *failures);
/* Make the next start try the files once more, although they have been unreadable for FAILURES_UNREADABLE_S. */
void failures_try_once_more(struct failures *failures);
void failures_forget(struct failures *failures);
void failures_note_copies(struct failures *failures, enum failures_copies copies);
enum failures_copies failures_copies(const struct failures *failures);

/* Attributes any crash from now on to this group, or to no group if `failures` is NULL. Loop thread only. */
void failures_blame(struct failures *failures);
/* Install handlers that count crashes, for fatal signals that have none yet. The signals still end the process. */
void failures_watch(void);

#endif
