/* Snapshot files: writes, reads, checks and removes them, and sends them from node to node. Owns the files
 * `snapshot-<index>-<term>` of the data directory, and the unfinished ones next to them. Knows nothing of Raft's rules,
 * nor of what the payload means. Loop thread only. Compression, decompression and disk work happen on other threads,
 * through env.h. Format: docs/internals/FORMATS.md, section Snapshot file.
 *
 * These rules hold for every object here:
 *
 * - Opening is asynchronous. Callbacks are called on the loop, never from inside a function of this header.
 * - `*_close` is allowed at any time, also inside a callback. After `*_close`, the only callback that may still come is
 *   `closed`, if the object has one. It comes when the last request has ended and the file is closed.
 * - Error texts name the file, and the block if the error is in one. They are valid until the object is closed.
 * - When the env is closing, objects end with SNAPSHOT_CANCELED.
 * - A file is neither removed nor replaced while an object has it open. For that, each object has a struct snapshot_use
 *   in the directory's list until the file is really closed, which may be after `*_close`. If nobody else uses the
 *   directory, `dir` may be NULL. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_FILE_SNAPSHOT_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_FILE_SNAPSHOT_H

#include "consensus/env.h"

/* Bytes of payload in a block. A writer uses the first number; a reader accepts blocks up to the second. */
#define SNAPSHOT_BLOCK_BYTES (64u << 10)
#define SNAPSHOT_BLOCK_BYTES_MAX (256u << 10)
#define SNAPSHOT_CONFIGURATION_BYTES_MAX (64u << 10)
/* Largest chunks that travel between nodes. */
#define SNAPSHOT_HEADER_BYTES_MAX (SNAPSHOT_CONFIGURATION_BYTES_MAX + ENV_BLOCK)
#define SNAPSHOT_CHUNK_BYTES_MAX (SNAPSHOT_BLOCK_BYTES_MAX + 64u)
/* The most memory of a reader, and of a receiver, which includes a reader. */
#define SNAPSHOT_READER_BYTES (9u << 20)
#define SNAPSHOT_RECEIVER_BYTES (15u << 20)
/* Size of a file's name, including the NUL and the suffix .tmp or .part. */
#define SNAPSHOT_NAME_BYTES 56u
#define SNAPSHOT_ERROR_BYTES 320u

enum snapshot_status {
    SNAPSHOT_OK = 0,
    SNAPSHOT_DAMAGED,   /* the file is damaged */
    SNAPSHOT_VERSION,   /* written by a newer version */
    SNAPSHOT_NOT_FOUND, /* no such file */
    SNAPSHOT_IO,
    SNAPSHOT_NO_SPACE,
    SNAPSHOT_DENIED,
    SNAPSHOT_TOO_MANY_FILES,
    SNAPSHOT_NO_MEMORY,
    SNAPSHOT_CANCELED,
    SNAPSHOT_NOT_NEXT, /* the receiver needs another block first */
    SNAPSHOT_BUSY /* the file is in use, a receiver's buffers are full (wait for `ready`), or a source is reading */
};

/* The error text of a damaged file ends with this sentence. */
extern const char snapshot_advice[];

struct snapshot_dir;

/* A reference that keeps a snapshot file from being removed or replaced. Embedded by its owner; all zero if unused. */
struct snapshot_use {
    /* private */
    struct snapshot_dir *dir; /* NULL if unused, or if the directory was closed meanwhile */
    struct snapshot_use *next;
    uint64_t index, term;
    bool writes;
};

/* What the header says. */
struct snapshot_meta {
    uint8_t cluster[16]; /* cluster uuid */
    uint8_t file_id[16]; /* random, drawn by the writer: the same in all copies of this file */
    uint64_t index;      /* the index of the last entry contained, not 0 */
    uint64_t term;       /* the term of that entry, not 0 */
    uint64_t cluster_time_ms;
    uint64_t revision;            /* the dataset's revision, which is opaque here */
    uint64_t configuration_index; /* the log index of `configuration`, or 0 if there is none */
    const void *configuration;    /* bytes of the newest configuration entry at or below `index` */
    uint32_t configuration_len;
    uint32_t feature_level;
    uint32_t digest_formula; /* the formula of the trailer's digest (replica_fsm.digest_formula); 0 means 1 */
    uint32_t flags;          /* always 0, since no flags are defined */
};

/* What the trailer says. */
struct snapshot_end {
    uint64_t blocks;
    uint64_t payload_bytes;
    uint64_t file_bytes;
    uint64_t digest; /* the state machine's digest of the dataset, which is opaque here */
};

/* Format the name `snapshot-<index>-<term>`, followed by `suffix` ("", ".tmp" or ".part"). */
void snapshot_name_format(char name[SNAPSHOT_NAME_BYTES], uint64_t index, uint64_t term, const char *suffix);
/* Parse the name of a finished snapshot. Returns false for any other name. */
bool snapshot_name_parse(const char *name, uint64_t *index, uint64_t *term);
/* A short text for a status. */
const char *snapshot_status_text(enum snapshot_status status);

/* Writing */

struct snapshot_writer;

struct snapshot_writer_events {
    /* Called when the writer takes bytes again, after `append` has taken fewer than it was given. */
    void (*ready)(void *ctx);
    /* Called once. On SNAPSHOT_OK the file is complete and durable, and has its name; `end` says what is in it.
     * Otherwise nothing of it is left, except a temporary file after SNAPSHOT_CANCELED. */
    void (*done)(void *ctx, enum snapshot_status status, const char *error, const struct snapshot_end *end);
    void *ctx;
};

/* Begin to write `snapshot-...tmp`. `meta` is copied, and gets a new file_id. At the end a finished snapshot of the
 * same index and term is replaced. Takes about 0.5 MiB of memory. On SNAPSHOT_BUSY try again later: that snapshot is
 * open or being removed, or another writer or receiver of the same name still exists. */
enum snapshot_status snapshot_writer_open(struct env *env, struct snapshot_dir *dir, const struct snapshot_meta *meta,
                                          const struct snapshot_writer_events *events, struct snapshot_writer **writer)
    __attribute__((warn_unused_result));
/* Add payload, which is copied. Returns how many bytes were taken; if that is less than `len`, wait for `ready`. It may
 * be called right after snapshot_writer_open. */
size_t snapshot_writer_append(struct snapshot_writer *writer, const void *data, size_t len);
/* Bytes that append would take now. */
size_t snapshot_writer_capacity(const struct snapshot_writer *writer);
/* End the payload. The `done` callback follows. */
void snapshot_writer_finish(struct snapshot_writer *writer, uint64_t digest);
/* Close the writer. Before `done`, this aborts it and removes the temporary file. */
void snapshot_writer_close(struct snapshot_writer *writer);

/* Reading */

struct snapshot_reader;

struct snapshot_reader_events {
    /* Called when header and trailer have proved good; the payload follows. Both are valid until close. */
    void (*opened)(void *ctx, const struct snapshot_meta *meta, const struct snapshot_end *end);
    /* Called when `peek` has bytes again, after it has returned none. */
    void (*ready)(void *ctx);
    /* Called once. On SNAPSHOT_OK the whole payload was consumed, and every checksum of the file is right. An error is
     * reported after the good payload before it was consumed. */
    void (*done)(void *ctx, enum snapshot_status status, const char *error);
    /* Called once when the file is closed, after snapshot_reader_close or from inside it. May be NULL. */
    void (*closed)(void *ctx);
    void *ctx;
    bool is_uncached; /* read from the disk, not from the page cache */
};

/* Read a file from its beginning. Up to 3 MiB of the file, and 2 MiB of payload, are read and decompressed ahead.
 * Returns SNAPSHOT_NOT_FOUND if `dir` has no such file, or it is being removed or replaced. */
enum snapshot_status snapshot_reader_open(struct env *env, struct snapshot_dir *dir, const char *name,
                                          const struct snapshot_reader_events *events, struct snapshot_reader **reader)
    __attribute__((warn_unused_result));
/* Get the next bytes of payload, valid until they are consumed. Returns their number, or 0 if none are there yet. */
size_t snapshot_reader_peek(const struct snapshot_reader *reader, const void **data);
/* Release the first `n` bytes that snapshot_reader_peek has returned. */
void snapshot_reader_consume(struct snapshot_reader *reader, size_t n);
/* Bytes of the file that were read and checked so far. */
uint64_t snapshot_reader_position(const struct snapshot_reader *reader);
void snapshot_reader_close(struct snapshot_reader *reader);

/* Check a whole file: header, every block and trailer. `progress` may be NULL. */
struct snapshot_verify;
struct snapshot_verify_events {
    void (*progress)(void *ctx, uint64_t bytes, uint64_t of_bytes);
    /* Called once. `meta` and `end` are NULL unless the status is SNAPSHOT_OK. */
    void (*done)(void *ctx, enum snapshot_status status, const char *error, const struct snapshot_meta *meta,
                 const struct snapshot_end *end);
    /* Called once when the file is closed, after snapshot_verify_close or from inside it. May be NULL. */
    void (*closed)(void *ctx);
    void *ctx;
};
enum snapshot_status snapshot_verify_open(struct env *env, const char *name,
                                          const struct snapshot_verify_events *events, struct snapshot_verify **verify)
    __attribute__((warn_unused_result));
void snapshot_verify_close(struct snapshot_verify *verify);

/* From node to node */

/* A position in the file: block `number` begins at `offset`. The number of blocks stands for the trailer. The receiver
 * says where it is, and the sender needs to remember nothing. So shipping can continue after any interruption, also
 * from another node that has the same file (file_id). */
struct snapshot_position {
    uint64_t number;
    uint64_t offset;  /* the block's offset in the file */
    uint64_t payload; /* the bytes of payload before the block */
    uint64_t check;   /* checksum of the block before it, or of the header; needed to check the block */
};

struct snapshot_source;

struct snapshot_source_events {
    /* Called when the file is open. `header` is the first chunk, for snapshot_receiver_open. All is valid until
     * close. */
    void (*opened)(void *ctx, const struct snapshot_meta *meta, const struct snapshot_end *end, const void *header,
                   size_t header_len);
    /* The answer to snapshot_source_read: the chunk at `at`, whose checksums are right, and the next position. `last`
     * is set for the trailer. `data` is valid until the next read. On SNAPSHOT_DAMAGED the chunk is damaged or does not
     * exist. After an error another position may be read. */
    void (*piece)(void *ctx, enum snapshot_status status, const struct snapshot_position *at, const void *data,
                  size_t len, const struct snapshot_position *next, bool last);
    /* Called if the file can't be opened. */
    void (*failed)(void *ctx, enum snapshot_status status, const char *error);
    void *ctx;
};

/* Open a finished snapshot to send it. Returns SNAPSHOT_NOT_FOUND if `dir` has no such file, or it is being removed or
 * replaced. */
enum snapshot_status snapshot_source_open(struct env *env, struct snapshot_dir *dir, const char *name,
                                          const struct snapshot_source_events *events, struct snapshot_source **source)
    __attribute__((warn_unused_result));
/* Read the chunk at `at`, after `opened`. Any position is allowed, since it comes from another node. Returns
 * SNAPSHOT_BUSY during another read, or SNAPSHOT_DAMAGED if no chunk can be there; `piece` is then not called. */
enum snapshot_status snapshot_source_read(struct snapshot_source *source, const struct snapshot_position *at)
    __attribute__((warn_unused_result));
/* Returns the error's text, after `piece` has reported an error. */
const char *snapshot_source_error(const struct snapshot_source *source);
void snapshot_source_close(struct snapshot_source *source);

struct snapshot_receiver;

struct snapshot_receiver_events {
    /* Called when the temporary file is open. If it is from an earlier attempt, its blocks have been checked. `next` is
     * the first chunk that is needed. */
    void (*opened)(void *ctx, const struct snapshot_meta *meta, const struct snapshot_position *next);
    /* Called when `put` takes chunks again after SNAPSHOT_BUSY, or there is more space than snapshot_receiver_capacity
     * has reported. */
    void (*ready)(void *ctx);
    /* Called once. On SNAPSHOT_OK the whole file was read back and checked; it is durable, and has its name. */
    void (*done)(void *ctx, enum snapshot_status status, const char *error, const struct snapshot_end *end);
    void *ctx;
};

struct snapshot_receiver_config {
    struct env *env;
    struct snapshot_dir *dir;
    const void *header; /* the first chunk; borrowed until return */
    size_t header_len;
};
/* Receive the file with this header into `snapshot-...part`. A partial file with the same file_id is continued, any
 * other is replaced. At the end a finished snapshot of the same index and term is replaced. Takes about 6 MiB of
 * memory.
 *
 * Returns SNAPSHOT_DAMAGED or _VERSION for an unreadable header, and _BUSY as a writer does. The caller must check
 * cluster, index and feature level of the header (snapshot_header_check). */
enum snapshot_status snapshot_receiver_open(const struct snapshot_receiver_config *config,
                                            const struct snapshot_receiver_events *events,
                                            struct snapshot_receiver **receiver) __attribute__((warn_unused_result));
/* Store the chunk at `at`, between `opened` and `done`. Returns SNAPSHOT_OK if it is taken; `done` follows the trailer.
 * On _NOT_NEXT, another chunk is needed first (snapshot_receiver_next). On _BUSY, retry after `ready`. On _DAMAGED, the
 * chunk's checksums are wrong, so ask for it again. */
enum snapshot_status snapshot_receiver_put(struct snapshot_receiver *receiver, const struct snapshot_position *at,
                                           const void *data, size_t len) __attribute__((warn_unused_result));
/* Returns how far ahead chunks may be requested, from 0 to `wanted`: a chunk that begins less than that many bytes
 * after the next one is certainly taken. If the result is less than `wanted`, `ready` follows when the disk has caught
 * up. Call it between `opened` and `done`. */
size_t snapshot_receiver_capacity(struct snapshot_receiver *receiver, size_t wanted);
/* The chunk needed next. */
struct snapshot_position snapshot_receiver_next(const struct snapshot_receiver *receiver);
/* Close the receiver. Before `done`, this removes what was received, unless `keep` is set: then a later receiver
 * continues with it. */
void snapshot_receiver_close(struct snapshot_receiver *receiver, bool keep);

/* Decode the bytes of a header without opening anything; meta borrows from them. */
enum snapshot_status snapshot_header_check(const void *header, size_t len, struct snapshot_meta *meta)
    __attribute__((warn_unused_result));

/* The directory */

/* The directory lists the finished snapshots, and who uses which. This struct describes one of them. */
struct snapshot_info {
    uint64_t index;
    uint64_t term;
    uint64_t file_bytes;
    enum snapshot_status status; /* whether header and trailer were good when the file was found or added */
};

/* Find the snapshots of the data directory, and check header and trailer of each. Remove unfinished files that nobody
 * will continue: `.tmp`, and `.part` that are not newer than the newest good snapshot. Synchronous, for the start. */
enum snapshot_status snapshot_dir_open(struct env *env, struct snapshot_dir **dir) __attribute__((warn_unused_result));
/* Returns the i-th snapshot, newest first, or NULL beyond the end. It is valid until the directory changes. */
const struct snapshot_info *snapshot_dir_at(const struct snapshot_dir *dir, size_t i);
/* True if there is a good snapshot of (index, term). */
bool snapshot_dir_has(const struct snapshot_dir *dir, uint64_t index, uint64_t term);
/* Returns the newest good snapshot, or NULL if there is none. */
const struct snapshot_info *snapshot_dir_newest(const struct snapshot_dir *dir);
/* Returns a text that says what is wrong with a snapshot's file, and what to do. Valid until the next call. */
const char *snapshot_dir_error(const struct snapshot_dir *dir, uint64_t index, uint64_t term);
/* List a snapshot that a writer or receiver has finished. Returns false if out of memory. */
bool snapshot_dir_add(struct snapshot_dir *dir, uint64_t index, uint64_t term, uint64_t file_bytes);
/* Mark a file that has turned out to be damaged, so that it no longer counts as good. */
void snapshot_dir_mark_bad(struct snapshot_dir *dir, uint64_t index, uint64_t term, enum snapshot_status status);
/* Pin a snapshot: it is neither removed nor replaced. It may have several pins. `use` must not be in use. Returns false
 * if there is no such snapshot, or it is being removed or replaced. */
bool snapshot_dir_pin(struct snapshot_dir *dir, struct snapshot_use *use, uint64_t index, uint64_t term);
/* Claim this snapshot's name for a file to be written. Returns false if it is in use or being removed. */
bool snapshot_dir_claim(struct snapshot_dir *dir, struct snapshot_use *use, uint64_t index, uint64_t term);
/* End a pin or a claim, once the file is closed, and prune. Does nothing if `use` is not in use. */
void snapshot_use_end(struct snapshot_use *use);
/* Remove all snapshots that are older than the newest good ones, and not in use. Two good ones are kept, unless
 * snapshot_dir_keep says otherwise. A damaged one stays, for analysis, until there are as many newer good ones.
 * Asynchronous; a failure is logged, and the next call tries again. */
void snapshot_dir_prune(struct snapshot_dir *dir);
/* Like snapshot_dir_prune, but also remove the damaged snapshots that are older than a good one. */
void snapshot_dir_prune_damaged(struct snapshot_dir *dir);
/* Remove a snapshot that is too large for this node, as soon as it is not in use. It no longer counts as good. */
void snapshot_dir_discard(struct snapshot_dir *dir, uint64_t index, uint64_t term);
/* From now on keep `n` good snapshots, at least 1, and prune. A second one helps if the newest is damaged. */
void snapshot_dir_keep(struct snapshot_dir *dir, unsigned n);
#define SNAPSHOT_DIR_KEEP 2u
/* Bytes of the files that could be pruned if only one were kept. */
uint64_t snapshot_dir_spare_bytes(const struct snapshot_dir *dir);
/* True while a file is being removed. */
bool snapshot_dir_is_removing(const struct snapshot_dir *dir);
/* Returns the size of the partial file that an earlier run has left, or 0 if there is none or a receiver has taken it
 * over. The file is removed when there is a good snapshot that is as new. */
uint64_t snapshot_dir_part_bytes(const struct snapshot_dir *dir);
/* Remove an earlier run's partial file unless it is of (index, term). Asynchronous. */
void snapshot_dir_keep_part(struct snapshot_dir *dir, uint64_t index, uint64_t term);
/* All snapshots older than (index, term) may hold wrong data: they count as damaged. The newest two that are not in
 * use are renamed to the names below, and replace older files there. Asynchronous, like prune. If that is interrupted,
 * the next start finds them as older snapshots. */
#define SNAPSHOT_ASIDE_NEWEST "quarantined-snapshot"
#define SNAPSHOT_ASIDE_OLDER "quarantined-snapshot-older"
void snapshot_dir_set_aside(struct snapshot_dir *dir, uint64_t index, uint64_t term);
/* Close the directory, which then removes nothing more. Allowed at any time, even while files are in use. */
void snapshot_dir_close(struct snapshot_dir *dir);

#endif
