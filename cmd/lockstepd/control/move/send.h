/* Inside the mover: sends the slots of one move, from `expect` to `give`. It lasts only as long as the leadership in
 * which the move began, since nobody else knows what it has sent.
 *
 *   EXPECTING -> WALKING -> FREEZING -> FLUSHING -> CHECKING -> GIVING
 *       |           |           |           |           |          |
 *       +-----------+-----------+-----------+-----------+----------+--> FAILED
 *
 * While it walks, batches are sent again if the target's leader changes. Any other error fails the move. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_SEND_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_SEND_H

#include "cmd/lockstepd/control/move/move.h"
#include "cmd/lockstepd/control/move/window.h"
#include "store/migration.h"

/* This service replies with the leader's cluster time. */
#define MOVE_TIME_SERVICE "shard.time"

enum move_step {
    MOVE_IDLE,
    MOVE_EXPECTING, /* the target checks that it has enough memory */
    MOVE_WALKING,   /* keys and changes are sent */
    MOVE_FREEZING,  /* `freeze` is on its way into the log */
    MOVE_FLUSHING,  /* the last changes are sent */
    MOVE_CHECKING,  /* the target compares checksums */
    MOVE_GIVING,    /* `give` is on its way into the log */
    MOVE_FAILED
};

/* The mover embeds this struct, zeroes it, and sets `shards` and `stats`. */
struct move_sender {
    struct shards *shards;
    struct move_stats *stats;
    /* public, read only */
    enum move_step step;
    uint64_t epoch;
    uint64_t frozen_us;          /* when `freeze` was proposed; 0: it was not */
    char why[MOVE_REASON_BYTES]; /* why the move has failed */
    /* private */
    struct store_migration *migration;
    struct move_window window;
    uint64_t resend_us;    /* when the window is sent again; 0: no batch has failed */
    uint64_t resent_us;    /* when the window was last sent again */
    uint64_t failing_us;   /* since when batches fail; 0: the last reply was good */
    uint64_t walk_batches; /* the value of `window.sent` when the scan of the keys ended */
    uint64_t last_batch_bytes, last_batch_us;
    unsigned replies_due; /* the replies that must arrive before the next step */
    uint64_t walked_us;
    uint64_t peers_us;   /* when all regions were last seen to take part (peers.h) */
    uint64_t upgrade_us; /* since when the target's feature level is too low; 0: it never was */
    uint64_t batch_us;   /* the round trip of the last batch */
    uint64_t slowest_us; /* the longest round trip of any call to the target */
    struct move_throttle {
        uint64_t held_us;   /* for how long writers are held each time; 0: they are not throttled */
        uint64_t switch_us; /* when they are held or released next */
        /* At `review_us`, `held_us` doubles unless fewer than `left` bytes remain to be sent. */
        uint64_t review_us, left;
    } throttle;
    bool has_logged_walk, holds_writers;
};

/* Starts sending the move that the store has just begun. */
void move_sender_begin(struct move_sender *sender);
/* Call it in each loop iteration while the store is sending that move, or frozen. */
void move_sender_advance(struct move_sender *sender);
/* Stops sending, in any step. Later replies are ignored. */
void move_sender_end(struct move_sender *sender);

#endif
