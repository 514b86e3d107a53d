/* Inside store/speculation/: what an overlay knows of search indexes. It has no postings, but measures what its changes
 * will add to those beneath. A measured request may also create and drop indexes, so it gets copies of their
 * definitions. These copies are never built. */
#ifndef LOCKSTEP_STORE_SPECULATION_OVERLAY_INDEXES_H
#define LOCKSTEP_STORE_SPECULATION_OVERLAY_INDEXES_H

#include "store/speculation/overlay.h"

/* Call after a key of database 0 has changed, and before `touched->changed` is set. */
void overlay_indexes_changed(struct overlay *o, struct overlay_name *touched, const struct store_change *change);
/* Returns the bytes that the changes add to the indexes beneath; negative if they free more. */
static inline int64_t overlay_indexes_change(const struct overlay *o)
{
    return o->indexes.document_bytes + o->indexes.measure.dictionary_bytes;
}
/* As overlay_indexes_change, but at least 0: freed postings don't offset the growth of keys. */
static inline uint64_t overlay_indexes_growth(const struct overlay *o)
{
    return overlay_indexes_change(o) > 0 ? (uint64_t)overlay_indexes_change(o) : 0;
}
/* Call before a command that changes definitions. No later request may use the overlay. */
void overlay_indexes_copy(struct overlay *o);
/* True if FT.DROPINDEX has deleted this key beneath. `database` is numbered as there. Needs `o->indexes.deleted`. */
bool overlay_indexes_hide(const struct overlay *o, unsigned database, const struct key *key);
void overlay_indexes_clear(struct overlay *o);

#endif
