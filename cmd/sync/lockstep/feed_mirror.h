/* Turns entries of the change feed into changes of a copy of the strings and hashes of database 0. Where an entry does
 * not tell the result, the key is read again. That value may be newer than the entry, as may those of the initial copy:
 * later entries only assign, so the copy converges. Owns a link. One thread. */
#ifndef LOCKSTEP_SYNC_LOCKSTEP_FEED_MIRROR_H
#define LOCKSTEP_SYNC_LOCKSTEP_FEED_MIRROR_H

#include "cmd/sync/lockstep/feed_stream.h"
#include "cmd/sync/lockstep/link.h"

struct mirror {
    struct link link;
    const char *prefix;
    struct batch unread;            /* the keys that are still to be read */
    char cursor[LINK_CURSOR_BYTES]; /* the SCAN cursor of the initial copy */
};

/* Reads keys at one of the seeds. `prefix` and `seeds` are borrowed. mirror_close must follow, also after a failure. */
enum sync_status mirror_open(struct mirror *mirror, struct sync *sync, const char *prefix, const struct seeds *seeds);
/* The mirror may be all zero. */
void mirror_close(struct mirror *mirror);

/* True if the key holds the lease or the position of this connector. */
bool mirror_is_own_key(const struct sync *sync, struct iovec key);

/* Takes an entry of database 0 that has a key. mirror_read must follow before the batch is written. */
enum sync_status mirror_take(struct mirror *mirror, const struct stream_item *item, struct batch *batch);
/* Adds the present values of the keys that are to be read. */
enum sync_status mirror_read(struct mirror *mirror, struct batch *batch);
/* Adds the next few keys of the initial copy. */
enum sync_status mirror_scan(struct mirror *mirror, struct batch *batch, bool *is_done);

#endif
