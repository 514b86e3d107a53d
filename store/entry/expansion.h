/* Inside store/: a record of a compressed entry as its client sent it. Commands and observers see only that. The
 * expansion remembers the compressed form of each argument, for the key that gets the argument as its value. */
#ifndef LOCKSTEP_STORE_ENTRY_EXPANSION_H
#define LOCKSTEP_STORE_ENTRY_EXPANSION_H

#include "store/store.h"

struct expansion;

/* Expands a checked record, which is borrowed until the expansion is freed with free(). Sets `*expansion` to NULL if
 * nothing in the record is compressed. Returns false if out of memory. */
bool expansion_new(const uint8_t *record, struct expansion **expansion) __attribute__((warn_unused_result));
const uint8_t *expansion_record(const struct expansion *expansion);
/* Returns the compressed form of `value` if it is an expanded argument itself, not a copy or a part; else no bytes. */
struct iovec expansion_source(const struct expansion *expansion, struct iovec value);

#endif
