/* Tiering: a store keeps its *cold* values in a scratch file, and only a *stub* of their keys in memory. That is
 * private to each replica: no reply, digest or format depends on it (docs/internals/TIERING.md). The store decides what
 * to read and write, and a device does it. Called from the store's thread. */
#ifndef LOCKSTEP_STORE_TIER_H
#define LOCKSTEP_STORE_TIER_H

#include "store/store.h"

/* Offsets, lengths and buffer addresses of requests to a device are multiples of this (O_DIRECT). */
#define STORE_TIER_BLOCK 4096u
#define STORE_TIER_DEVICE_BYTES_MAX (UINT64_C(1) << 43)
/* With segments of this size, values of every size in stub.h can be spilled. Smaller ones are for tests. */
#define STORE_TIER_SEGMENT_BYTES (4u << 20)

/* --- The device --------------------------------------------------------------------------------------------------- */

enum store_tier_io_kind {
    STORE_TIER_READ,         /* a request or an entry waits for it */
    STORE_TIER_READ_AHEAD,   /* for a snapshot, a move of slots or garbage collection */
    STORE_TIER_WRITE_URGENT, /* memory or space is about to run out */
    STORE_TIER_WRITE,        /* spills values */
    STORE_TIER_WRITE_IDLE    /* only collects garbage */
};

/* One read or write, within one segment. */
struct store_tier_io {
    /* public */
    enum store_tier_io_kind kind;
    uint64_t offset;
    void *buf;
    size_t len;
    int error; /* the result: 0 or an errno */
    void (*done)(struct store_tier_io *io);
    /* for the device */
    struct store_tier_io *next;
    uint64_t submitted_us;
};

enum store_tier_fault {
    STORE_TIER_UNREADABLE, /* a value can't be read, or is damaged: the dataset must be loaded anew */
    STORE_TIER_UNWRITABLE  /* a dataset that is being loaded fits neither into memory nor on the device */
};

/* A scratch file that is divided into segments. Several stores may share it. Embedded by its owner. */
struct store_tier_device {
    uint32_t segment_bytes, n_segments;
    /* These four are called by the threads of all stores. `allocate` fails if no segment is free. `run` blocks. */
    bool (*allocate)(struct store_tier_device *device, uint32_t *segment);
    void (*release)(struct store_tier_device *device, uint32_t segment);
    void (*run)(struct store_tier_device *device, struct store_tier_io *io);
    /* Ends the process. `error` is an errno, or 0 for damage. If it returns, as in tests, the store reads again. */
    void (*fail)(struct store_tier_device *device, enum store_tier_fault fault, int error);
    /* Starts a request, whose `done` is called later on the store's thread. Not used by blocking stores. */
    void (*submit)(struct store_tier_device *device, struct store_tier_io *io);
};

/* --- Attaching and limits ----------------------------------------------------------------------------------------- */

/* The limits of a tier. The first four are amounts of store_spillable_memory. */
struct store_tier_limits {
    uint64_t keep_bytes;   /* above this much in memory, the least recently used values are spilled */
    uint64_t wait_bytes;   /* above this much in memory, entries wait until more is spilled */
    uint64_t stop_bytes;   /* as wait_bytes, while nothing can be spilled */
    uint64_t cold_bytes;   /* no more than this is spilled */
    uint64_t buffer_bytes; /* for prefetched values, and for the read-ahead of each walk */
    bool is_space_short;   /* garbage is collected sooner */
    uint64_t disk_bytes;   /* above this much in segments, only garbage collection takes more; 0 means no limit */
    uint64_t fixed_bytes;  /* unless 0, small and oversized values are spilled above this much store_fixed_memory */
};

struct store_tier_config {
    struct store_tier_device *device; /* borrowed until the store is freed, and its last request is done */
    struct store_tier_limits limits;
    /* For tools, and for loading a snapshot: the store waits for all reads and writes, and needs no further calls. A
     * snapshot that is larger than keep_bytes is spilled whole, up to cold_bytes, and beyond that above stop_bytes. */
    bool is_blocking;
    bool spills_all; /* for tests: values of any size are spilled as soon as possible */
};

/* Enables tiering, before the store has keys. A store that replaces another (store_replace) needs the same device. */
void store_tier_attach(struct store *store, const struct store_tier_config *config);
/* Updates the limits, and does periodic work. Call every 100 ms or so. Allowed at any time. */
void store_tier_tick(struct store *store, const struct store_tier_limits *limits);
/* Spills and collects garbage for about 0.3 ms. Moves keys, so no work may be paused. Returns true if more is due. */
bool store_tier_step(struct store *store);

/* --- Prefetching -------------------------------------------------------------------------------------------------- */

/* A command that needs a cold value waits for the device, unless the value was prefetched. So prefetching gives speed,
 * and no result depends on it. The functions of this section are allowed at any time. */

enum store_tier_turn {
    STORE_TIER_LATER, /* other requests go first, so only half of the buffer may be used */
    STORE_TIER_NEXT,  /* the next request of its client */
    STORE_TIER_NOW,   /* the next entry, which starts its reads even if the buffer is full */
    STORE_TIER_DONE   /* the request has ended: nothing is read, and its unused values leave the buffer */
};
enum store_tier_state { STORE_TIER_READY, STORE_TIER_READING, STORE_TIER_BUFFER_FULL };

/* Starts to read the cold values of the declared keys, at most buffer_bytes of them. They stay in memory for a few
 * ticks after the last call. With STORE_TIER_READY, `*cold_bytes` is the most that one command has to load,
 * apart from the writes that store/growth.h covers. */
enum store_tier_state store_tier_prefetch(struct store *store, const struct store_request *request,
                                          enum store_tier_turn turn, uint64_t *cold_bytes);
/* As store_tier_prefetch, for the writes of an entry, which need not be checked. */
enum store_tier_state store_tier_prefetch_entry(struct store *store, const void *data, size_t len,
                                                enum store_tier_turn turn);
/* True if any value is prefetched. If none is, STORE_TIER_DONE would change nothing. */
bool store_tier_has_prefetched(const struct store *store);
/* True while no entry should be applied, since too much waits to be spilled. */
bool store_tier_is_congested(const struct store *store);
/* Returns a counter, never 0, that grows whenever the results of the three functions above may have improved. */
uint64_t store_tier_events(const struct store *store);
/* Sets a callback for when store_read is about to wait for the device. If it returns true, the read is aborted. */
void store_tier_set_abort(struct store *store, bool (*aborts)(void *ctx), void *ctx);

/* --- Statistics, allowed at any time, also without tiering -------------------------------------------------------- */

/* Returns the part of store_memory that all replicas with tiering can spill, without small and oversized values. */
uint64_t store_spillable_memory(const struct store *store);
/* These return the three parts of store_memory: what is spilled, what is spillable but in memory, and the rest. */
uint64_t store_cold_memory(const struct store *store);
uint64_t store_warm_memory(const struct store *store);
uint64_t store_fixed_memory(const struct store *store);

struct store_tier_stats {
    uint64_t cold_keys, cold_bytes; /* values on the device */
    uint64_t longest_bytes;         /* the longest value that was ever spilled */
    uint64_t disk_bytes;            /* segments in use, with their garbage */
    /* Counters of this process */
    uint64_t uses, cold_uses;            /* values that commands have looked up, and those of them that were cold */
    uint64_t blocking_reads;             /* values that were not prefetched */
    uint64_t promotions;                 /* values that came back into memory */
    uint64_t spilled_bytes, moved_bytes; /* written to free memory, and to collect garbage */
};
void store_tier_stats(const struct store *store, struct store_tier_stats *stats);

#endif
