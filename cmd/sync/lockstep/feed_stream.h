/* Entries of the change feed and of a journal, as XREAD and XRANGE send them. Borrows the reply. Pure. */
#ifndef LOCKSTEP_SYNC_LOCKSTEP_FEED_STREAM_H
#define LOCKSTEP_SYNC_LOCKSTEP_FEED_STREAM_H

#include "cmd/lockstep/client/reply.h"
#include "cmd/sync/batch.h"

#define STREAM_ID_BYTES 48u
#define STREAM_FIELDS_MAX 16u

struct stream_item {
    char id[STREAM_ID_BYTES];
    struct change_field fields[STREAM_FIELDS_MAX];
    unsigned n_fields;
};

/* False: the next bytes are no entry. */
bool stream_item_read(struct reply_cursor *cursor, struct stream_item *item);
/* iov_base NULL: there is no such field. */
struct iovec stream_item_field(const struct stream_item *item, const char *name);
/* 0: there is no such field, or it is no number. */
uint64_t stream_item_number(const struct stream_item *item, const char *name);
/* Adds the entry as a CHANGE_EVENT. */
void stream_item_add(const struct stream_item *item, struct iovec key, struct batch *batch);

uint64_t stream_bytes_number(struct iovec value);

#endif
