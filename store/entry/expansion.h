/* Inside store/: a record of a compressed entry as its client sent it. Commands and observers see only that. The
 * expansion remembers the compressed form of each argument, for the key that gets the argument as its value. */
#ifndef LOCKSTEP_STORE_ENTRY_EXPANSION_H
#define LOCKSTEP_STORE_ENTRY_EXPANSION_H

#include "store/store.h"

struct expansion;

/* `record` is checked, and is borrowed until the expansion is freed with free(). `*expansion` becomes NULL if nothing
 * in the record is compressed. False: out of memory. */
bool expansion_new(const uint8_t *record, struct expansion **expansion) __attribute__((warn_unused_result));
const uint8_t *expansion_record(const struct expansion *expansion);
/* The compressed form of `value`, if that is an expanded argument itself, and no copy or part of one. Else no bytes. */
struct iovec expansion_source(const struct expansion *expansion, struct iovec value);

#endif
