/* What the files of the WAL share: wal.c (interface), write.c (buffers), submit.c (disk writes), segment.c (files),
 * spare.c, drop.c, recover.c, scan.c, read.c, check.c and damage/. Nobody else includes this. */
#ifndef LOCKSTEP_CONSENSUS_WAL_INTERNAL_H
#define LOCKSTEP_CONSENSUS_WAL_INTERNAL_H

#include <assert.h>

#include "consensus/wal/wal.h"
#include "consensus/wal/format.h"
#include "consensus/wal/index.h"
#include "consensus/wal/overlap.h"
#include "consensus/wal/sectors.h"

#define WAL_SEGMENT_BYTES_DEFAULT (16u << 20)
#define WAL_SEGMENT_BYTES_MAX (1u << 30)
#define WAL_ENTRY_BYTES_DEFAULT (8u << 20) /* the default of wal_config.entry_bytes */
/* One disk write carries at most this, unless a single record is larger. */
#define WAL_CHUNK_BYTES (4u << 20)
/* The part of a segment's capacity that entries can't use. */
#define WAL_SEGMENT_OVERHEAD (WAL_HEADER_BYTES + WAL_MARK_BYTES)
/* Buffers kept for reuse: one for each write in flight, and the open one. */
#define WAL_SPARE_CHUNKS (ENV_WRITE_LANES + 1u)
/* When nothing was appended for this long, one mark is written. It protects the last records against being taken for a
 * torn tail. */
#define WAL_IDLE_MARK_US 100000u
#define WAL_RETRY_MIN_US 100000u
#define WAL_RETRY_MAX_US 5000000u
/* Zero-filled segments kept beyond the one being filled. */
#define WAL_SPARE_SEGMENTS 1u
#define WAL_RECYCLE_DEFAULT 8u
/* Old segments kept open for reading. */
#define WAL_OPEN_MAX 16u
#define WAL_ERROR_BYTES 640u

enum wal_segment_state {
    WAL_SEGMENT_WANTED, /* the segment has no file yet, but entries may be assigned to it already */
    WAL_SEGMENT_CREATING,
    WAL_SEGMENT_READY
};

struct wal_segment {
    enum wal_segment_state state;
    uint32_t generation;
    struct env_file *file; /* NULL unless the file is open */
    uint64_t size;
    uint64_t used;      /* the end of the last record, in memory or on disk, or 0 if there is no header yet */
    uint64_t index_max; /* the highest index of any of its records, including replaced ones */
    uint64_t space_end; /* if READY: the room for records in this and all earlier segments, from an arbitrary origin */
    bool dead;          /* the segment is obsolete, since a durable reset record follows it */
    bool is_damaged;    /* set by wal_mark_damaged */
    uint32_t *sums;     /* owned checksums (sectors.h), valid within its capacity; if NULL, it is not reused */
};

/* One disk write: whole blocks of one segment, beginning with the part of a block that was written before. */
struct wal_chunk {
    struct wal_chunk *next;
    uint8_t *buf;
    size_t cap;
    size_t used;
    uint64_t offset; /* the offset in the segment, a multiple of ENV_BLOCK */
    uint32_t generation;
    size_t repeated;    /* bytes at the start of buf that are on disk already */
    size_t last_record; /* offset in buf of the last record put here */
    bool has_record;
    bool is_mapped;      /* buf is from swappable_mapped */
    bool begins_segment; /* the chunk writes the segment's header for the first time */
    uint64_t last_seq;
    uint64_t last_index; /* last index of the log once this is durable; lower if entries are replaced meanwhile */
    uint64_t entry_bytes;
    uint64_t n_entries;
    /* Set when it is submitted. */
    struct env_disk_req req;
    struct wal_overlap_write write;
    bool is_written; /* the write has ended, and only waits for earlier writes */
};

enum wal_stage {
    WAL_RUNNING,
    WAL_STOPPED, /* a disk operation has failed, and nothing is written any more */
    WAL_CLOSING  /* the WAL is freed when the env has handed back the last request */
};

/* The operation on a segment's file that is under way. There is at most one. segment.c asserts what holds in each. */
enum wal_file_op {
    WAL_FILE_NONE,
    WAL_FILE_CREATE, /* the first segment without a file gets a new one */
    WAL_FILE_DROP,   /* the file of the oldest segment is removed, or renamed for reuse */
    WAL_FILE_REUSE,  /* the renamed file is opened, or gets its table of checksums */
    WAL_FILE_TRIM    /* the file of the last spare is removed */
};

/* Whether a file that a write needs was refused for lack of space or permission. */
enum wal_space {
    WAL_SPACE_OK,
    WAL_SPACE_BACKOFF, /* it was refused, and `retry_timer` is set */
    WAL_SPACE_RETRY    /* the timer has fired, and no attempt has ended since */
};

struct wal_read_op;

struct wal {
    struct env *env;
    struct wal_config config;
    uint32_t salt;
    enum wal_stage stage;
    unsigned in_flight; /* disk requests in flight */

    struct wal_index index;
    uint64_t durable;   /* highest held index that is durable, and was reported */
    uint64_t prev_term; /* the term of the entry before the first one held, or 0 if there is none or it is unknown */
    uint64_t drop_index;
    uint64_t reset_seq; /* the sequence number of the last reset record until it is durable, else 0 */
    uint32_t reset_generation;

    /* The chain of records. */
    uint64_t seq; /* the sequence number of the last record appended */
    uint64_t durable_seq;
    uint64_t chain;    /* `check` of the last record appended */
    bool last_is_mark; /* the last record is a mark (format.h), other than padding */

    /* Segments, ascending without gap: `segments[i].generation == segments[0].generation + i`. */
    struct wal_segment *segments;
    size_t n_segments;
    size_t segments_cap;
    size_t current;                           /* the position of the segment being filled */
    uint64_t segment_bytes, segment_capacity; /* size and capacity of new segments */
    uint64_t disk_bytes;
    size_t n_ready;                  /* number of leading segments that are READY */
    uint32_t durable_generation;     /* the last segment whose header is durable, or 0 */
    uint32_t open_old[WAL_OPEN_MAX]; /* generations of old segments that are open, least recently used first */
    size_t n_open_old;
    enum wal_file_op file_op;
    struct env_disk_req file_req;
    char file_name[WAL_NAME_BYTES];
    bool drop_stalled;           /* the last attempt failed; the next wal_drop_prefix tries again */
    uint32_t recycle_generation; /* the generation as which the oldest segment is reused, or 0 if it is removed */
    uint32_t cycle_generation;   /* the current segment at the time of the last wal_drop_prefix */
    uint32_t cycles[2];          /* segments filled in the last two intervals between those calls */
    uint64_t free_bytes_min;     /* the limit given to wal_leave_free */
    uint32_t checked_generation; /* the segment being checked (wal_check_begin), or 0 */
    char recycle_name[WAL_NAME_BYTES];
    enum wal_space space;
    uint32_t refused_generation; /* the segment whose creation failed */
    struct env_timer retry_timer;
    uint64_t retry_us;

    /* Chunks, oldest first; the first `n_submitted` are in flight, the last may be open. */
    struct wal_chunk *head;
    struct wal_chunk *tail;
    struct wal_chunk *open;     /* the last chunk if it still takes records, or else NULL */
    struct wal_chunk *reserved; /* chunks allocated for the next records, in order of use */
    struct wal_chunk *spare[WAL_SPARE_CHUNKS];
    uint8_t last_block[ENV_BLOCK]; /* the last, partial block of the last closed chunk */
    size_t last_block_used;
    unsigned n_submitted;
    struct wal_chunk *submitted; /* the last chunk in flight, or NULL */
    uint32_t writing_generation;
    uint64_t flush_seq;    /* write everything up to here, as soon as possible */
    bool is_held;          /* set by wal_hold */
    uint64_t held_us;      /* when the hold began */
    uint64_t file_wait_us; /* since when the next write has waited for its segment's file, or 0 */
    bool opening;          /* that file is being opened */
    struct env_disk_req open_req;
    char open_name[WAL_NAME_BYTES];
    struct wal_overlap overlap;
    struct env_write_budget *budget; /* NULL until the env has opened its lanes */
    struct env_timer overlap_timer;
    uint64_t overlap_due_us; /* when the timer for the next overlapping write fires, or 0 if it is not set */
    uint64_t pending_bytes;
    struct env_timer idle_timer;
    bool idle_armed;
    uint64_t idle_since_us;

    struct wal_read_op *reads; /* the reads in flight */
    struct wal_stats stats;
    uint64_t longest_us; /* for wal_take_longest_us */
};

/* wal.c */
void wal_destroy_if_done(struct wal *wal);
void wal_fail(struct wal *wal, enum env_status status);
/* True if creating, renaming or removing a file failed without harm to any file, so that it can be retried. */
bool wal_is_refusal(enum env_status status);

/* chunk.c */
/* Add a chunk with at least `need` bytes to those reserved for the next records. Returns false if out of memory. */
bool wal_chunk_reserve(struct wal *wal, size_t need);
/* Give back what was reserved and not used. */
void wal_chunk_unreserve(struct wal *wal);
/* Release a chunk that is no longer needed. A few buffers of the usual size are kept for reuse. */
void wal_chunk_recycle(struct wal *wal, struct wal_chunk *chunk);
void wal_chunk_free(struct wal_chunk *chunk); /* `chunk` may be NULL */

/* write.c */
/* Make space in memory for the entries; nothing else changes. */
enum wal_status wal_write_reserve(struct wal *wal, const struct wal_entry *entries, unsigned n);
/* Put a record at the end of the log. Memory must have been reserved. */
void wal_write_put(struct wal *wal, uint8_t type, const struct wal_entry *entry, struct wal_location *place);
/* Append a mark. Returns false if out of memory. */
bool wal_write_mark(struct wal *wal);
/* Append a mark in the next segment, so that the current one gets no more records. */
bool wal_write_roll(struct wal *wal);
/* Append a mark in a block of its own, so that it outlives the loss of the block before. It shares that block if space
 * is short. Returns false if memory is exhausted, or this segment is full. */
bool wal_write_seal(struct wal *wal);
/* Append a reset, and forget all entries. Returns false, and changes nothing, if out of memory. */
bool wal_write_reset(struct wal *wal, uint64_t index, uint64_t term);
/* Fill the open chunk up to the end of a block, if there is space, so that the next chunk shares no block with it. */
void wal_write_pad(struct wal *wal);
void wal_write_close_chunk(struct wal *wal);
void wal_write_clip(struct wal *wal, uint64_t from);
void wal_write_idle_cb(struct env_timer *timer);
void wal_write_arm_idle(struct wal *wal);
void wal_write_fini(struct wal *wal);

/* submit.c */
/* Start the next write, if it may start now. */
void wal_submit(struct wal *wal);
void wal_submit_due_cb(struct env_timer *timer);

/* drop.c */
/* Begin to remove the oldest segment, if that is due. Returns true if an operation is under way. */
bool wal_drop_step(struct wal *wal);
/* Handle a failure to rename or remove a file that is no longer needed. */
void wal_drop_refused(struct wal *wal, enum env_status status, const char *verb, const char *name);
/* Call when more of the log has become durable, to continue dropping old segments. */
void wal_drop_advance(struct wal *wal);

/* spare.c */
/* Call when a prefix of the log is dropped: counts the segments filled since the last call. */
void wal_spares_count_cycle(struct wal *wal);
/* Returns the segment that the oldest one is to become, or NULL if it is not reused. May move `segments`. */
struct wal_segment *wal_spares_target(struct wal *wal);
/* Make a reused segment READY, once it has the file and the `sums`. */
void wal_spares_adopt(struct wal *wal, struct wal_segment *segment);
/* Cancel the reuse: the segment gets no file after all. */
void wal_spares_cancel(struct wal *wal, struct wal_segment *segment);
/* Begin to remove the last spare, if space is short. Returns true if an operation is under way. */
bool wal_spares_trim(struct wal *wal);

/* segment.c */
/* Submits `req` as the operation `op` on `segment`, whose name it writes to `file_name`. */
void wal_file_op_begin(struct wal *wal, enum wal_file_op op, const struct wal_segment *segment,
                       struct env_disk_req req);
/* Call first in the callback of `op`. Returns false if the WAL is closing: it may have been freed. */
bool wal_file_op_end(struct wal *wal, enum wal_file_op op);
/* Call when the first segment that is not READY has got its file. */
void wal_segment_ready(struct wal *wal, struct wal_segment *segment);
/* Open the file of an unused segment. One that is gone, has the wrong size, or has no `sums` is created again.
 * Blocking. */
enum env_status wal_segment_open(struct wal *wal, struct wal_segment *segment);
/* Like wal_segment_open, but in the background. The next write is submitted afterwards. */
void wal_segment_open_start(struct wal *wal, const struct wal_segment *segment);
/* Submit `req`, whose `data` and `cb` are set, to open a segment's file. `name` is its buffer. */
void wal_segment_submit_open(struct wal *wal, uint32_t generation, struct env_disk_req *req, char name[WAL_NAME_BYTES]);
void wal_segment_close(struct wal *wal, struct wal_segment *segment);
/* Call when a file operation has ended, to start the next one and any write that has waited for it. */
void wal_segments_changed(struct wal *wal);
/* Handle a failure to create or open a file that a write needs: retry later, or fail. */
void wal_segments_refused(struct wal *wal, const struct wal_segment *segment, enum env_status status);
struct wal_segment *wal_segment_of(const struct wal *wal, uint32_t generation);
bool wal_segments_reserve(struct wal *wal, size_t extra);
/* Add a segment at the end. Memory must have been reserved. */
struct wal_segment *wal_segments_push(struct wal *wal, uint32_t generation, uint64_t size);
/* Gives the `sums` of a zero-filled segment, with room for all blocks of its file, or NULL if out of memory. */
uint32_t *wal_sums_new(uint64_t size);
/* Make new segments large enough for a record of `bytes`. It may be larger than any before. */
void wal_segments_fit(struct wal *wal, size_t bytes);
/* Create spare segments and remove old ones, one file operation at a time. */
void wal_segments_prepare(struct wal *wal);
/* Returns the first segment without a file, or NULL if all have one. */
struct wal_segment *wal_segments_wanted(struct wal *wal);
/* Unlist the oldest segment, whose file was removed or renamed. The caller takes its `sums`. */
void wal_segments_shift(struct wal *wal);
/* Call when a full disk has space again. */
void wal_segments_has_space(struct wal *wal);
/* Remove a segment from the list of old segments that are kept open for reading. */
void wal_segment_forget(struct wal *wal, uint32_t generation);
void wal_segments_retry_cb(struct env_timer *timer);
/* Returns a segment's file for reading, or NULL if it is not open. */
struct env_file *wal_segment_file(struct wal *wal, const struct wal_segment *segment);
/* Takes the file of a segment, which was opened for reading. */
void wal_segment_opened(struct wal *wal, struct wal_segment *segment, struct env_file *file);
/* Move the open segments of the generations [from, to), which get no more writes, to the list of old ones. */
void wal_segments_retire(struct wal *wal, uint32_t from, uint32_t to);
void wal_segments_fini(struct wal *wal);

/* recover.c */
enum wal_status wal_recover(struct wal *wal, char error[WAL_ERROR_BYTES]);

/* read.c */
void wal_reads_clip(struct wal *wal, uint64_t from);
/* True while a read of this segment is in flight. */
bool wal_reads_use(const struct wal *wal, uint32_t generation);
void wal_reads_fini(struct wal *wal);

#endif
