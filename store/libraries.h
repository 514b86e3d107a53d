/* The libraries of functions in a store, for an owner that keeps them equal to those of another store. Commands change
 * them: `lockstep.script library NAME TEXT`, and `lockstep.script forget NAME`. */
#ifndef LOCKSTEP_STORE_LIBRARIES_H
#define LOCKSTEP_STORE_LIBRARIES_H

#include "store/store.h"

#define STORE_LIBRARY_COMMAND "lockstep.script"

/* Name and text are borrowed until the next change. */
struct store_library {
    struct iovec name, text;
    uint64_t revision; /* the revision of the change that loaded the library */
};

/* Gets the library at or after `*cursor`, which starts at 0, and advances the cursor. Returns false at the end. */
bool store_library_next(const struct store *store, unsigned *cursor, struct store_library *library);
/* Finds a library by name. Returns false if there is none. */
bool store_library_find(const struct store *store, struct iovec name, struct store_library *library);
/* True if the store has every library in this FUNCTION DUMP payload. False also if the payload is malformed. */
bool store_has_libraries(const struct store *store, struct iovec payload);
/* True if the command is FUNCTION LOAD, DELETE, FLUSH or RESTORE. */
bool store_changes_libraries(const struct iovec *argv, unsigned argc);

#endif
