/* What all shards have in common: users, options of the cluster, and libraries of functions. This file reads that state
 * from a store, puts it into a reply, and finds the commands that bring another store to it. Knows nothing of nodes.
 * Format: docs/internals/FORMATS.md, section Shared state. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_STATE_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_STATE_H

#include "cmd/lockstepd/node/join/records.h"
#include "store/reply_record.h"
#include "store/settings.h"

/* The setting in which a secondary shard stores the version of its copy. */
#define COPIES_VERSION_SETTING RECORD_SHARED_VERSION
/* The maximum number of users or options that one command changes. */
#define COPIES_ITEMS_PER_COMMAND 128u

/* A cheap way to detect changes: every change of the shared state raises `newest`, or lowers `n`. */
struct copies_mark {
    uint64_t newest, n;
};
struct copies_mark copies_state_mark(const struct store *store);
/* Returns the version of a secondary shard's copy, or 0 if the shard has no copy. */
uint64_t copies_state_version(const struct store *store);
void copies_state_write(const struct store *store, uint64_t version, struct store_reply *reply);

/* The state of another shard. */
struct copies_state {
    /* public, read only */
    uint64_t version;
    /* private */
    bool is_only_libraries;
    struct copies_item *items; /* sorted */
    size_t n;
    uint8_t bytes[];
};
/* Parses and copies a reply of copies_state_write. Returns NULL if the reply is malformed or memory runs out. */
struct copies_state *copies_state_new(const struct reply_reader *reply);
/* Drops users and options from the state: only the first group of a shard stores those. */
void copies_state_keep_libraries(struct copies_state *state);
void copies_state_free(struct copies_state *state); /* accepts NULL */

/* A command whose arguments point into this struct, the state and the store. */
struct copies_command {
    struct iovec argv[2 + 3 * COPIES_ITEMS_PER_COMMAND];
    unsigned argc;
    /* private */
    char numbers[COPIES_ITEMS_PER_COMMAND][24];
    size_t bytes;
};
/* Finds the next command that brings the store closer to the state: users come first, and the version last. Returns
 * false if no command is needed. */
bool copies_state_next(const struct copies_state *state, const struct store *store, struct copies_command *command);

/* Finds a user's setting. If there is none, returns false, and gives `setting` revision 0 and an empty value. */
bool copies_find_user(const struct store *store, struct iovec name, struct store_setting *setting);

#endif
