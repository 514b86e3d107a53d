/* The layout of a node's data directory, for the server and for the tools that read the files of stopped nodes:
 *
 *   DIR/lock       locked by the process that uses the directory
 *   DIR/state      makes versions that knew no groups refuse the directory
 *   DIR/group-N/   the files of one Raft group; N is a number that only this node knows, and is never used again
 *
 * Directories of older versions have the files of their only group in DIR itself. Everything here blocks, and may be
 * called from any thread. */
#ifndef LOCKSTEP_CONSENSUS_ENV_DATA_DIR_H
#define LOCKSTEP_CONSENSUS_ENV_DATA_DIR_H

#include <stdbool.h>
#include <stddef.h>

#define DATA_DIR_NAME_BYTES 20u /* "group-4294967295" with its NUL fits */
#define DATA_DIR_GROUPS_MAX 64u

/* Create the directory and those above it, mode 0700, each one durable. Returns 0 or an errno. */
int data_dir_make(const char *dir);

void data_dir_group_name(unsigned number, char name[DATA_DIR_NAME_BYTES]);
/* Returns the number in the name of a group's folder, or 0 if `name` is no such name. */
unsigned data_dir_group_number(const char *name);
/* Lists the numbers of the groups in `dir`, ascending. Returns their count, which is 0 if `dir` can't be read. */
unsigned data_dir_groups(const char *dir, unsigned numbers[DATA_DIR_GROUPS_MAX]);

enum data_dir_use {
    DATA_DIR_READ, /* shared lock; nothing is created */
    DATA_DIR_WRITE /* exclusive; the file `lock` is created if it is missing, and gets the process id */
};
/* Lock the data directory; `dir` may also be a group's folder in it. Returns a descriptor that holds the lock until it
 * is closed, or -1 and sets errno. EWOULDBLOCK means that another process has the lock; `holder` is its id as text.
 * ENOENT, only with DATA_DIR_READ, means that there is no file `lock`, as in a manual copy. */
int data_dir_lock(const char *dir, enum data_dir_use use, char holder[DATA_DIR_NAME_BYTES]);

/* Versions without groups look for the file `state` in DIR. They would take a directory without it for a new one, and
 * start with no data. The mark is a `state` of a newer format, which they refuse: "start a newer version". */
bool data_dir_is_marked(const char *dir);
/* Write the mark, durably. Returns 0 or an errno. */
int data_dir_mark(const char *dir);

#endif
