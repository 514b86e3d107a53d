/* Inside store/merge/merger/: declares `struct store_merger` and its *jobs*. A *copy* is this node's replica of another
 * region's merge group. merger.c calls a job only on the leader, between entries, if the store merges. A job works for
 * about 1 ms. If it leaves a payload (store/merge/payload.h) in `payload`, it returns STORE_MERGER_PROPOSE. */
#ifndef LOCKSTEP_STORE_MERGE_MERGER_STATE_H
#define LOCKSTEP_STORE_MERGE_MERGER_STATE_H

#include "store/keyspace/state.h"
#include "store/merge/merger/estimate.h"
#include "store/merge/merger/queue.h"
#include "store/merge/payload.h"
#include "store/merge/record.h"
#include "store/merge/slots/scope.h"
#include "store/merge/crdt_delta.h"
#include "store/merger.h"

/* The most keys, cells or deltas that a job examines in one call. */
#define MERGER_WORK_MAX 2048u
/* The most proposed commands in flight. */
#define MERGER_PROPOSED_MAX 16u

/* A gap is open if a copy has seen writes that this group has not, and none of its queued deltas brings them. */
struct gap {
    bool is_open;
    struct vector wanted;
    uint64_t distance; /* how far the planned vector is from `wanted` */
    uint64_t since_ms; /* when `distance` last shrank */
    bool is_due;       /* the last result of deltas_have_gap */
};

/* State while a copy's next changes don't fit into memory. It is zeroed if they fit. */
struct shortage {
    uint64_t delta_bytes; /* the memory that the copy's next delta would add */
    /* Set if a comparison would not fit either: */
    uint64_t missing_bytes;
    uint64_t write_limit; /* the limit for clients and evictions until the next try; 0: none */
    uint64_t retry_ms;
};

/* How the own group and a copy keep up with each other. In a *round* the copy merges all that the own group had at its
 * beginning, and then the own group merges all that the copy had by that time. */
struct merger_link {
    uint64_t acked_timestamp, acked_ms; /* our last delta that the copy has merged, and when this node saw that */
    uint64_t acked_bytes;               /* `round.bytes` of the last complete round */
    bool is_awaited;                    /* the window was full at the last store_merger_reserve */
    bool is_up;                         /* false if the region counts as cut off */
    struct {
        uint64_t began_ms, bytes; /* this group's store_memory at `began_ms` */
        bool is_returning;        /* the round is in its second half */
        struct vector wanted;     /* the vector that ends the current half */
    } round;
};

struct merger_copy {
    struct store_merger *merger;
    struct store *store;
    enum store_copy_state state; /* at the last store_merger_next */
    bool has_backlog;            /* at the last store_merger_next */
    uint32_t origin;             /* the copy's last known origin; 0: none so far */
    struct merge_sink sink;
    struct delta_queue queue; /* deltas of `origin` */
    struct gap gap;
    struct shortage shortage;
    struct merger_link link;
    uint64_t merged_bytes; /* the copy's store_memory, as far as the own group has merged it; 0: unknown */
    /* How many origins this group had retired at the last comparison, if the copy had retired them all too. */
    unsigned compared_retired;
    uint64_t scope_digest;
    bool has_own_slots; /* the copy serves all slots that this group serves */
    struct scope scope; /* the slots that all queued deltas cover */
};

enum comparison_stage {
    COMPARISON_NONE,
    COMPARISON_BEGINNING, /* until its beginning is applied, and the copy is between entries */
    COMPARISON_MEASURING, /* a walk that proposes nothing, if the result might not fit into memory */
    COMPARISON_WALKING,
    COMPARISON_ENDING /* until its last batch is applied */
};

enum key_stage { KEY_UNBEGUN, KEY_THEIR_CELLS, KEY_OWN_CELLS };

struct comparison {
    enum comparison_stage stage;
    struct merger_copy *source;
    uint32_t origin;
    uint64_t id;
    uint64_t source_revision; /* must not change during the comparison */
    unsigned n_retired;       /* becomes the source's `compared_retired` at the end */
    struct vector seen;       /* this group's vector at the beginning */
    struct vector their_seen; /* what the source has seen of the current key */
    struct cell cells[3];     /* scratch */
    size_t work;              /* work done in the current call */
    /* Memory */
    uint64_t began_ms;
    int64_t growth, peak_growth; /* net growth of the keys measured so far, and its highest value */
    int64_t batch_growth;        /* `growth` before the batch that the measured keys would fill */
    uint64_t batch_bytes;        /* the length of that batch so far */
    /* The walk has listed the keys that differ up to `listed_to`. */
    uint64_t listed_to;
    struct buffer differences, names, heads;
    size_t next; /* the next one of `differences` */
    /* Progress within the current key */
    enum key_stage key_stage;
    uint64_t rank;
    struct buffer label;
    /* The batch that begins at position `from`; empty until it has a header */
    struct buffer batch;
    size_t records_at;
    uint64_t from;
    struct record_writer writer;
};

struct store_merger {
    struct store_merger_config config;
    struct merger_copy copies[STORE_MERGER_COPIES_MAX];
    struct store_merger_stats stats;
    uint64_t now_ms;

    uint64_t leads, leads_since_ms;
    unsigned n_proposed;   /* commands that have not ended */
    bool is_unsure;        /* the outcome of proposed commands is unknown: propose nothing until all have ended */
    uint64_t resume_ms;    /* nothing is proposed before this time */
    struct vector planned; /* this group's vector once the proposed commands are applied */
    unsigned turn, next_copy;
    uint64_t beat_ms, chore_ms; /* the earliest times of the next heartbeat, and of the next retirement or seal */

    /* This group's scope, at the last store_merger_next */
    uint64_t scope_digest;
    bool is_undecided;
    struct scope scope;

    /* Memory */
    uint64_t memory_max, peak_max;         /* UINT64_MAX: no limit */
    uint64_t payload_growth;               /* what the deltas in `payload` may add */
    uint64_t growths[MERGER_PROPOSED_MAX]; /* `payload_growth` of the last commands, by their number */
    uint64_t n_commands;
    uint64_t unpaused_ms; /* when clients last did not have to wait for a linked region */
    struct estimate estimate;

    /* The command that is proposed */
    struct buffer payload;
    bool is_staging;
    size_t n_chunks; /* chunks proposed so far */
    struct iovec argv[2 + STORE_MERGE_ORIGINS_MAX];
    char numbers[STORE_MERGE_ORIGINS_MAX][24];

    struct comparison comparison;
    struct {
        uint32_t left, n_kept; /* expired bodies still to visit in this pass; those that it has kept */
        uint64_t next_ms;
    } purge;
    struct {
        bool is_running, has_run;
        uint64_t id, position, frozen_units;
        /* For bounded counters */
        uint64_t reachable, share_short; /* their values when the sweep began */
        bool has_seen_demand;
        uint64_t began_ms, again_ms;
    } sweep;

    /* Reusable scratch memory */
    struct merged own_key, their_key;
    struct cell cell;
    struct buffer encoded;
};

static inline const struct merge *merger_own(const struct store_merger *merger)
{
    return merger->config.own->merge;
}

/* True if this group merges changes from the copy. */
bool merger_copy_is_source(const struct merger_copy *copy);
/* Returns the largest payload that fits into one command. */
size_t merger_payload_max(const struct store_merger *merger);
/* Begins a payload of this kind, and returns its buffer. */
struct buffer *merger_payload(struct store_merger *merger, enum payload_kind kind);

/* deltas.c */
void deltas_listen(struct merger_copy *copy);
/* Drops queued deltas that this group's vector covers, on every node. Returns false if more remain to be dropped. */
bool deltas_trim(struct merger_copy *copy);
/* True if the queued deltas continue from this group's vector without a gap. */
bool deltas_are_connected(const struct merger_copy *copy);
/* True if deltas can't close the copy's gap, so that a full comparison is due. */
bool deltas_have_gap(struct merger_copy *copy);
enum store_merger_next deltas_job(struct store_merger *merger);

/* comparison.c */
bool comparison_is_possible(const struct merger_copy *copy);
enum store_merger_next comparison_begin(struct merger_copy *source);
enum store_merger_next comparison_job(struct store_merger *merger);
/* Ends the comparison, in whatever stage it is. */
void comparison_fini(struct comparison *comparison);

/* scopes.c: on every node */
void scopes_init(struct store_merger *merger);
void scopes_follow_copy(struct merger_copy *copy);
/* Returns true if this group's slots have changed; its version vector may then have gone back. */
bool scopes_follow_own(struct store_merger *merger);

/* reserve.c */
/* Updates `merged_bytes` and `link`. Called on every node. */
void reserve_follow(struct merger_copy *copy);

/* victims.c */
/* Updates the state for eviction (store/merge_eviction.h). Called on every node. */
void victims_follow(struct store_merger *merger, const struct store_merger_view *view);

/* memory_budget.c */
/* Returns the free memory needed to assemble a large payload in the store, if applying it adds `growth` bytes. */
uint64_t memory_budget_for_staging(const struct store_merger *merger, uint64_t payload_bytes, int64_t growth);
/* True if the copy's next delta fits into memory. Its growth is then counted as part of the payload's. */
bool memory_budget_admit_delta(struct merger_copy *copy, struct iovec step);
/* True if a comparison with the copy fits into memory whatever the keys are, so that it need not be measured. */
bool memory_budget_is_ample(const struct merger_copy *copy);
/* True if the measured comparison fits into memory. Otherwise records a shortage for its source. */
bool memory_budget_admit_comparison(struct store_merger *merger);

/* retirement.c */
/* Fills `origins` with those that the own group has yet to retire. Returns how many there are. */
unsigned retirement_due(const struct store_merger *merger, uint32_t origins[STORE_MERGE_ORIGINS_MAX]);
/* Returns how many origins the own group has retired, if the copy has retired them all, and otherwise 0. */
unsigned retirement_shared(const struct merger_copy *copy);
/* True if a retired origin can't be sealed until this group has compared with the copy. */
bool retirement_wants_comparison(const struct merger_copy *copy);
enum store_merger_next seal_job(struct store_merger *merger);
enum store_merger_next sweep_job(struct store_merger *merger);

/* purge.c */
enum store_merger_next purge_job(struct store_merger *merger);
/* Adds a key to the payload of a purge or a sweep. */
void merger_list_key(struct store_merger *merger, const struct merged *key);

#endif
