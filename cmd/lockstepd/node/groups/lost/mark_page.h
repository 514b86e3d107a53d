/* A page in /dev/shm that holds a group's apply mark while the process runs. A store to a mapped file of the data
 * directory would block the event loop whenever that file system is frozen or hangs. The page outlives the process, but
 * not a reboot. Knows nothing of what the mark means. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_LOST_MARK_PAGE_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_LOST_MARK_PAGE_H

#include "consensus/integrity/apply_mark.h"

/* A page is named by a random number and by the group's folder `dir`, so a copy of the folder does not share it. */
uint64_t mark_page_folder(const char *dir);

/* Reads the page that an earlier process has left. Returns false if the page is gone. */
bool mark_page_read(const char *dir, uint64_t number, struct apply_mark *mark);
/* Maps a new page with a copy of `mark`; the caller unmaps it. Returns NULL if no page would outlive the process. */
struct apply_mark *mark_page_new(const char *dir, uint64_t *number, const struct apply_mark *mark);
void mark_page_remove(const char *dir, uint64_t number);

#endif
