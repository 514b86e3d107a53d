/* Inside store/value/json/: removes repeated names from the text of an object. */
#ifndef LOCKSTEP_STORE_VALUE_JSON_NAMES_H
#define LOCKSTEP_STORE_VALUE_JSON_NAMES_H

#include "store/value/json/text.h"

/* Where the canonical name of a member is in a text, with its quotes. */
struct json_name {
    uint32_t at, len;
};

/* Merges members with equal names: the first gives the position, and the last the value. `text` must end with `n`
 * members, each followed by a comma. Pauses through `store`, which may be NULL. */
enum json_status json_names_deduplicate(struct json_buffer *text, const struct json_name *names, size_t n,
                                        struct store *store);

#endif
