/* The write-ahead log. Owns the segment files, and knows where each entry is. Knows nothing of Raft's rules, of peers,
 * or of what entries mean. Loop thread only. Format: docs/internals/FORMATS.md, section WAL.
 *
 * Records are only ever appended. To truncate the log, a record replaces older ones: if its index is not above the last
 * one, it replaces everything from that index on. Records that are appended during a disk write go into the next one
 * (group commit). On a slow disk, that one may start before the first has ended (overlap.h). */
#ifndef LOCKSTEP_CONSENSUS_WAL_WAL_H
#define LOCKSTEP_CONSENSUS_WAL_WAL_H

#include "consensus/env.h"
#include "consensus/wal/position.h"

struct wal;

/* Same values as libraft's enum raft_entry_type; asserted in replica/core.c. */
enum wal_entry_type { WAL_COMMAND = 1, WAL_BARRIER = 2, WAL_CHANGE = 3 };

enum wal_status {
    WAL_OK = 0,
    WAL_CORRUPT, /* something durable is damaged; the error text says what */
    WAL_VERSION, /* written by a newer version */
    WAL_IO,
    WAL_NO_SPACE,
    WAL_NO_MEMORY,
    WAL_TOO_MANY_FILES,
    WAL_BUSY /* a read is already in flight on this wal_read */
};

enum wal_status wal_status_of(enum env_status status);

struct wal_entry {
    uint64_t index;
    uint64_t term;
    enum wal_entry_type type;
    const void *data;
    size_t len;
};

struct wal_config {
    uint64_t segment_bytes; /* default 16 MiB, at most 1 GiB; rounded up to whole blocks */
    /* Segments have space for an entry of this size from the start, default 8 MiB. When a larger entry comes, of
     * less than 256 MiB, new segments are larger from then on, until the next wal_open. */
    uint32_t entry_bytes;
    /* wal_drop_prefix keeps as many old segments for reuse as the log has recently filled between two such calls, but
     * at least this many, besides the one that is always prepared; default 8. They count in wal_free_bytes. */
    uint32_t recycle_min;
    /* The part of wal_free_bytes that the caller keeps free. With less than twice as much space, writes are not padded.
     */
    uint64_t reserve_bytes;
    /* A write's buffer is kept for reuse only if no more than this was used of it. 0: any is kept. */
    uint64_t buffer_keep_bytes;
    /* Index and term of the newest good snapshot, or 0 if there is none. A log that begins after start_index + 1 is
     * refused (WAL_CORRUPT). If the log ends before start_index, or has another term there, an installation was
     * interrupted: the log is reset to the snapshot. So after wal_open, wal_first() - 1 <= start_index <=
     * wal_last(). */
    uint64_t start_index;
    uint64_t start_term;
    /* The directory was just restored from a backup: there may be a snapshot and no segment. */
    bool restored;
    /* What is known from outside the log. A log that ends before `durable`, or whose last entry does not reach
     * `reaches`, is refused (WAL_CORRUPT). */
    struct wal_end durable;
    struct log_position reaches;
    /* No older version has written to the log since it was last opened. So its unused sectors can be recognized, and a
     * damaged last write be told from a torn one (sectors.h). */
    bool is_checked;
    /* Called when a write has completed: every record up to and including (index, term) is durable, *and the log still
     * holds that entry*. If entries were replaced while they were written, they are not reported. No index is reported
     * twice, unless it was replaced in between. */
    void (*persisted)(void *ctx, uint64_t index, uint64_t term);
    /* Called when a write has failed. The WAL then accepts nothing more. ENV_NO_SPACE can't happen for appends that
     * wal_free_bytes() allowed. */
    void (*failed)(void *ctx, enum env_status status);
    void *ctx;
};

/* Open or create the WAL in the env's data directory, and recover it (recover.c). Synchronous. On an error `*error`
 * says which file is affected, where, and what to do; the text is valid until the next wal_open. */
enum wal_status wal_open(struct env *env, const struct wal_config *config, struct wal **wal, const char **error)
    __attribute__((warn_unused_result));
/* Close the WAL. If nothing is pending, a last mark on disk protects the newest entries. All reads must have been given
 * up with wal_read_fini. No callback of the WAL is called any more; its memory is freed when the env has handed back
 * the last request. */
void wal_close(struct wal *wal);

/* First and last index held. `first` is 1 until old segments are removed; `last` is first - 1 in an empty log. After a
 * restart `first` may be lower than before, if a file was not removed yet. */
uint64_t wal_first(const struct wal *wal);
uint64_t wal_last(const struct wal *wal);
/* Highest index that is held, and known to be durable. */
uint64_t wal_durable(const struct wal *wal);
/* How far the log is durable. */
struct wal_end wal_end(const struct wal *wal);
/* Returns the first held entry with the same term as entry `index`, which must be held. */
uint64_t wal_term_first(const struct wal *wal, uint64_t index);
/* Term and type of an entry. The term is 0 if the entry is not held. The term of the entry before wal_first() is known
 * after wal_drop_prefix and wal_reset, and after wal_open if the log begins with a reset or right after start_index;
 * otherwise it is 0. */
uint64_t wal_term_of(const struct wal *wal, uint64_t index);
enum wal_entry_type wal_type_of(const struct wal *wal, uint64_t index);
/* Bytes of data of a held entry. */
uint32_t wal_len_of(const struct wal *wal, uint64_t index);
/* Returns the bytes of padding and replaced records between an entry and the previous one in its segment. Returns 0 if
 * either entry is not held, or the gap is no larger than the two marks of a restart. */
uint64_t wal_gap_before(const struct wal *wal, uint64_t index);

/* Append `n` entries with consecutive indexes, the first at most wal_last() + 1; existing entries from there on are
 * replaced. The data is copied before return, and written with the next wal_flush. On WAL_NO_MEMORY nothing has
 * changed. WAL_IO means that an earlier write failed. Entries beyond wal_free_bytes() are accepted, and wait until the
 * disk has space. */
enum wal_status wal_append(struct wal *wal, const struct wal_entry *entries, unsigned n)
    __attribute__((warn_unused_result));
/* Drop the log up to and including `index`, which a durable snapshot must cover. Segments without entries above `index`
 * are reused or removed, one after the other, when nobody reads them. wal_first() moves to the first entry of the first
 * segment that stays, which is at most index + 1. It may move in this call or in later callbacks, so call it again
 * before each wal_read_start. This function never fails. If a file can't be removed, the next call tries again. */
void wal_drop_prefix(struct wal *wal, uint64_t index);
/* Forget all entries. The log is then empty, and continues at index + 1 after an entry of this term. There must be a
 * durable snapshot of (index, term), and index + 1 >= wal_first(). The next flush writes one record for this. After a
 * crash before that, wal_open finds the old log and repeats the reset. Old segments are removed once the record is
 * durable. On an error (WAL_NO_MEMORY, WAL_IO) nothing has changed. */
enum wal_status wal_reset(struct wal *wal, uint64_t index, uint64_t term) __attribute__((warn_unused_result));
/* Start writing what was appended. If a write is in flight, the rest follows when that is done, or sooner. */
void wal_flush(struct wal *wal);
/* While `hold` is set, no write starts, because another write to this disk has to be durable first. */
void wal_hold(struct wal *wal, bool hold);
/* Set whether anything waits for `persisted`. If not, and no further write waits either, the end of a write does not
 * wake the loop: it is reported with the next event. Call it again at the end of each loop iteration. */
void wal_set_awaited(struct wal *wal, bool awaited);
/* True while a write is in flight. */
bool wal_is_writing(const struct wal *wal);
/* Bytes appended that are not yet durable. */
uint64_t wal_pending_bytes(const struct wal *wal);
/* Bytes that can be appended before the disk is full, including prepared segments. The caller keeps a reserve. */
uint64_t wal_free_bytes(struct wal *wal);
/* Keep spare segments only while this much disk space is free beside them, and at least as much as they take. Removes
 * spares if there is less. Call it regularly. */
void wal_leave_free(struct wal *wal, uint64_t bytes);
/* Bytes of the spare segments that wal_leave_free may remove. */
uint64_t wal_spare_bytes(const struct wal *wal);

/* Read durable entries [first, last] from disk: at most `bytes_max` of data, but at least one entry, and at most
 * `entries_max`. One read per struct at a time. */
struct wal_read {
    /* public */
    void *data;
    uint64_t first; /* set by wal_read_start */
    /* On WAL_OK entries[0..n) are valid until this struct is started again, trimmed or freed. There may be fewer than
     * asked for, since a read covers one segment: ask again. Entries that were replaced meanwhile, or are not durable,
     * are left out, so n may be 0. On WAL_CORRUPT the first entry is damaged, or its file is gone. */
    void (*cb)(struct wal_read *read, enum wal_status status, const struct wal_entry *entries, unsigned n);
    /* private */
    void *impl;
};
enum wal_status wal_read_start(struct wal *wal, struct wal_read *read, uint64_t first, uint64_t last, size_t bytes_max,
                               unsigned entries_max) __attribute__((warn_unused_result));
/* Call when the entries of the last read are no longer needed. Frees their buffer, if it is large. */
void wal_read_trim(struct wal_read *read);
/* Free the buffers of a read. If it is in flight, its callback won't be called. */
void wal_read_fini(struct wal *wal, struct wal_read *read);
/* Read one entry, synchronously, for the start. Gives malloc'd *data. */
enum wal_status wal_read_sync(struct wal *wal, uint64_t index, void **data, size_t *len)
    __attribute__((warn_unused_result));
/* Like wal_read_sync, but gives at most the first `bytes_max` bytes. The rest is checked, and takes no memory. */
enum wal_status wal_read_head_sync(struct wal *wal, uint64_t index, size_t bytes_max, void **data, size_t *len)
    __attribute__((warn_unused_result));

/* Whole blocks of a segment. All zero means the position before the first blocks. */
struct wal_span {
    /* public */
    char name[16]; /* the name of the segment's file */
    uint32_t generation;
    uint64_t offset;
    size_t len;
    /* private */
    uint64_t used;
    uint32_t last_generation;
};
/* Move `span` to the next written blocks, at most `bytes_max`, of the segments that were in use at the first call.
 * Returns false if there are none. Otherwise their segment is neither reused nor removed until wal_check_end. Only one
 * span may be checked at a time. */
bool wal_check_begin(struct wal *wal, struct wal_span *span, size_t bytes_max);
/* True if `bytes`, read from the span, are what was written there. */
bool wal_check_compare(const struct wal *wal, const struct wal_span *span, const uint8_t *bytes);
/* Call after closing the span's file, so that its segment can be reused or removed. */
void wal_check_end(struct wal *wal);
/* Returns the generation of the segment that has a held entry. */
uint32_t wal_generation_of(const struct wal *wal, uint64_t index);
/* Set `span` to the first segment from generation `from` on that is in use or open, and not known to be damaged.
 * Returns false if there is none. */
bool wal_find_file(const struct wal *wal, uint32_t from, struct wal_span *span);
/* Report that a segment's file is gone. Returns true if it is a spare, whose file is then created again before use. */
bool wal_forget_spare(struct wal *wal, uint32_t generation);
/* Mark a segment as damaged, so that it gets no more records and is not reused. Returns false if it already was. */
bool wal_mark_damaged(struct wal *wal, uint32_t generation);
/* True if a segment is marked as damaged. Then wal_drop_prefix(*index) removes all such segments. */
bool wal_has_damaged_segment(struct wal *wal, uint64_t *index);

/* Counters for INFO. Times in microseconds. */
struct wal_stats {
    uint64_t writes, bytes, entries;
    uint64_t last_write_us, max_write_us, ewma_write_us;
    uint64_t min_write_us; /* the recent minimum: what the disk alone takes */
    uint64_t total_write_us;
    /* The age of the oldest unfinished write, or 0 if there is none. It may be in flight, wait for its segment's file,
     * or be the one that wal_hold waits for. */
    uint64_t waits_us;
    uint64_t overlapped; /* writes that started while another was in flight */
    uint64_t padding_bytes;
    uint64_t segments, disk_bytes;
    uint64_t recycled, removed; /* numbers of old segments reused, and removed */
};
void wal_stats(const struct wal *wal, struct wal_stats *stats);
/* Returns the microseconds that the longest write has taken since the last call, or 0 if there was no write. */
uint64_t wal_take_longest_us(struct wal *wal);

#endif
