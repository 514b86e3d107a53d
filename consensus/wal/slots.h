/* Term, vote and identity of one copy of a group, in two slots with checksums in one file. Owns the file `state`. Knows
 * nothing of the log. All functions but slots_write_start block. Format:
 * docs/internals/FORMATS.md, section Slots. */
#ifndef LOCKSTEP_CONSENSUS_WAL_SLOTS_H
#define LOCKSTEP_CONSENSUS_WAL_SLOTS_H

#include "consensus/env.h"
#include "consensus/wal/position.h"

#define SLOTS_TERM_STARTS 16u
/* The term of a vote floor that no log can reach: see consensus/repair/loss.h. */
#define SLOTS_CONFLICT_TERM UINT64_MAX

struct slots_state {
    uint8_t cluster[16]; /* uuid of the group */
    uint64_t id;         /* this node's id, never 0 */
    /* A random number, never 0, drawn when the folder was made. Other nodes use it to notice that a node lost its
     * data. */
    uint64_t incarnation;
    uint32_t copy;   /* number of this copy of the group on this node: 1, 2, ... */
    uint64_t starts; /* number of starts of this directory */
    uint64_t term;
    uint64_t vote; /* the node voted for in `term`, or 0 */
    /* Versions before 0.6.0 write zeros for all that follows. */
    struct wal_end log; /* the end of the log at the last start or clean stop */
    bool is_checked;    /* wal_config.is_checked holds, and the log has checkpoints (damage/checkpoint.h) */
    bool is_closed;     /* the node has stopped cleanly: it has acknowledged nothing after `log` */
    /* While `sets_aside` or `floor` is set, versions before 0.6.0 refuse the file. */
    bool sets_aside;           /* the files of a damaged log are being renamed (damage/salvage.h) */
    struct log_position floor; /* the vote floor (consensus/repair/floor.h), or zero if there is none */
    struct log_position led;   /* the last entry of a term that this node has led to its end, or zero if unknown */
    uint32_t promise_ms;       /* the election timeout of the newest configuration that was logged */
    uint32_t repairs;          /* consecutive repairs, each soon after the previous one */
    uint64_t repaired_s;       /* Unix time of the last repair */
    /* The first committed entries of the last terms, newest first. Unused ones are zero, as all are before 0.7.0. */
    struct term_start term_starts[SLOTS_TERM_STARTS];
};

struct slots;

enum slots_status {
    SLOTS_OK = 0,
    SLOTS_EMPTY, /* there is no file `state`: the directory is new, and nothing was opened */
    /* Both slots are bad, or they contradict each other. The newest state may be lost, and with an older one this node
     * could vote twice. (One bad or outdated slot next to a good one is repaired: slots.c.) */
    SLOTS_CORRUPT,
    SLOTS_VERSION,
    SLOTS_IO,
    SLOTS_NO_MEMORY
};

/* Initialise a new directory with `state`, both slots durable. */
enum slots_status slots_create(struct env *env, const struct slots_state *state, struct slots **slots)
    __attribute__((warn_unused_result));
/* Open an existing file `state`. `*error` names the file and what to do. */
enum slots_status slots_open(struct env *env, struct slots **slots, struct slots_state *state, const char **error)
    __attribute__((warn_unused_result));
/* Durably replace the state, in both slots, before returning. */
enum slots_status slots_write(struct slots *slots, const struct slots_state *state) __attribute__((warn_unused_result));
/* Like slots_write, without blocking. Until `done` is called, only slots_close and slots_seq may be called. */
void slots_write_start(struct slots *slots, const struct slots_state *state,
                       void (*done)(void *ctx, enum slots_status status), void *ctx);
/* Close the file. A write in flight is abandoned as by a crash, and its `done` is not called. */
void slots_close(struct slots *slots);

#define SLOTS_NAME "state"
#define SLOTS_BYTES (2 * ENV_BLOCK)
/* Returns a sequence number that grows with each write. */
uint64_t slots_seq(const struct slots *slots);
/* True if these SLOTS_BYTES, read from the file, are what was written last. */
bool slots_match(const struct slots *slots, const uint8_t *bytes);
/* Replace the file, which is damaged or gone, by a new one with `state`. */
enum slots_status slots_renew(struct slots *slots, const struct slots_state *state) __attribute__((warn_unused_result));

/* The bytes of a file `state` that holds nothing, and that slots_open refuses with SLOTS_VERSION in every version. It
 * marks a directory that has a folder for each group (consensus/env/data_dir.h). */
#define SLOTS_MARK_BYTES (2 * ENV_BLOCK)
void slots_mark_encode(uint8_t bytes[SLOTS_MARK_BYTES]);

#endif
