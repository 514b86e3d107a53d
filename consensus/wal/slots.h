/* Term, vote and identity of one copy of a group, in two slots with checksums in one file. Owns the file `state`. Knows
 * nothing of the log. Its functions block, since the node must not continue before the result is known. Format:
 * docs/internals/FORMATS.md, section Slots. */
#ifndef LOCKSTEP_CONSENSUS_WAL_SLOTS_H
#define LOCKSTEP_CONSENSUS_WAL_SLOTS_H

#include "consensus/env.h"

struct slots_state {
    uint8_t cluster[16]; /* uuid of the group */
    uint64_t id;         /* of this node, never 0 */
    /* Random, drawn when the folder was made, never 0. By it other nodes notice that a node has lost its data. */
    uint64_t incarnation;
    uint32_t copy;   /* number of this copy of the group on this node: 1, 2, ... */
    uint64_t starts; /* number of starts of this directory */
    uint64_t term;
    uint64_t vote; /* 0: none */
};

struct slots;

enum slots_status {
    SLOTS_OK = 0,
    SLOTS_EMPTY, /* there is no file `state`: the directory is new, and nothing was opened */
    /* Both slots are bad, or the order of writes can't explain them. The newest state may be lost, and with an older
     * one this node could vote twice. (One bad slot next to a good one is repaired: slots.c.) */
    SLOTS_CORRUPT,
    SLOTS_VERSION,
    SLOTS_IO,
    SLOTS_NO_MEMORY
};

/* Initialise a new directory with `state`, both slots durable. */
enum slots_status slots_create(struct env *env, const struct slots_state *state, struct slots **slots)
    __attribute__((warn_unused_result));
/* Open an existing one. `*error` names the file and what to do. */
enum slots_status slots_open(struct env *env, struct slots **slots, struct slots_state *state, const char **error)
    __attribute__((warn_unused_result));
/* Durably replace the state, in both slots, before returning. */
enum slots_status slots_write(struct slots *slots, const struct slots_state *state) __attribute__((warn_unused_result));
void slots_close(struct slots *slots);

/* The bytes of a file `state` that holds nothing, and that slots_open refuses with SLOTS_VERSION in every version. It
 * marks a directory that has a folder for each group (consensus/env/data_dir.h). */
#define SLOTS_MARK_BYTES (2 * ENV_BLOCK)
void slots_mark_encode(uint8_t bytes[SLOTS_MARK_BYTES]);

#endif
