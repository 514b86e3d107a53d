/* Inside store/: the encoding name that OBJECT ENCODING reports for a collection. */
#ifndef LOCKSTEP_STORE_COMMANDS_KEYS_ENCODING_H
#define LOCKSTEP_STORE_COMMANDS_KEYS_ENCODING_H

#include "store/value/value.h"

/* Returns the encoding that Redis would report for this value, given this cluster's settings. */
const char *encoding_name(struct store *store, const struct value *value);

#endif
