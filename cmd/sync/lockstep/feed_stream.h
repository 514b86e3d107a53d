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

/* Reads the next entry. Returns false if the next bytes are not an entry. */
bool stream_item_read(struct reply_cursor *cursor, struct stream_item *item);
/* Returns a field's value. Its iov_base is NULL if there is no such field. */
struct iovec stream_item_field(const struct stream_item *item, const char *name);
/* Returns a field's value as a number, or 0 if the field is missing or not a number. */
uint64_t stream_item_number(const struct stream_item *item, const char *name);
/* Adds the entry as a CHANGE_EVENT. */
void stream_item_add(const struct stream_item *item, struct iovec key, struct batch *batch);

uint64_t stream_bytes_number(struct iovec value);

#endif
