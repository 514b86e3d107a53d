/* Turns a row into the change of a key: the template names the key, and the form says what becomes of it. Knows no
 * system. One thread. */
#ifndef LOCKSTEP_SYNC_MAPPING_H
#define LOCKSTEP_SYNC_MAPPING_H

#include "cmd/sync/sync.h"

enum column_type {
    COLUMN_NULL,
    COLUMN_UNCHANGED, /* the source did not send the value */
    COLUMN_TEXT,
    COLUMN_JSON /* the value is JSON: a number, true, false, an array or an object */
};

struct column {
    struct iovec name, value;
    enum column_type type;
};

struct row {
    const struct column *columns;
    unsigned n;
};

struct mapping;

/* Parses a template, in which {NAME} stands for a column, and {{ and }} for braces. Returns NULL, and sets
 * `sync->error`, if it is invalid. */
struct mapping *mapping_new(struct sync *sync, const struct sync_map *map);
void mapping_free(struct mapping *mapping);
/* Returns the name of the template's column `i`, or NULL after the last. */
const char *mapping_column(const struct mapping *mapping, unsigned i);
/* Returns the prefix of all keys of the template. No other template has such keys. */
const char *mapping_prefix(const struct mapping *mapping);

/* Adds the changes for one row. `after` is NULL if the row was deleted. `before` may be NULL, and needs only the
 * template's columns: if it names another key, that one is deleted. Unchanged columns are taken from `before` if it has
 * them, and else make a CHANGE_PATCH of a hash. A row with NULL in a column of the template has no key. One that can't
 * be cached is reported with sync_skip. Returns SYNC_STOP if a column of the template is missing. */
enum sync_status mapping_row(struct mapping *mapping, const struct row *before, const struct row *after,
                             struct batch *batch);
/* Adds the change that removes all keys of the template. */
void mapping_clear(const struct mapping *mapping, struct batch *batch);

#endif
