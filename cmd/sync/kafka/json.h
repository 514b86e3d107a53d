/* Splits JSON into columns. Numbers keep their digits, which jansson's doubles would not. Pure. */
#ifndef LOCKSTEP_SYNC_KAFKA_JSON_H
#define LOCKSTEP_SYNC_KAFKA_JSON_H

#include "cmd/sync/mapping.h"

#define MEMBERS_MAX 2048u

struct members {
    struct column columns[MEMBERS_MAX];
    unsigned n;
};

/* Both borrow `text`, and decode its outermost strings in place, so a text can be read only once. Arrays and objects
 * inside it stay as they are. Both return false if it is not JSON, or is nested more than 256 deep. */
bool column_from_json(struct column *column, struct iovec text);
/* This one also returns false if the text is not an object, or has too many members. */
bool members_from_json(struct members *members, struct iovec text);
/* Returns the member with this name, or NULL if there is none. */
const struct column *members_find(const struct members *members, const char *name);

#endif
