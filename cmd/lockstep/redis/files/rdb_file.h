/* Reads a file that redis-server or Valkey has saved (dump.rdb), key by key. The file is mapped into memory, so that it
 * may be larger than RAM. Knows nothing of what becomes of the keys. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_FILES_RDB_FILE_H
#define LOCKSTEP_LOCKSTEP_REDIS_FILES_RDB_FILE_H

#include "store/rdb.h"

#define RDB_FILE_ERROR_MAX 600u
#define RDB_OP_FUNCTION 245u /* the opcode before a library's code, also in FUNCTION DUMP */

struct rdb_file {
    /* public */
    uint64_t bytes;           /* the size of the file */
    uint64_t at;              /* where the next item begins */
    unsigned version;         /* the version of the RDB format */
    unsigned database;        /* the database of the next key */
    const char *part;         /* after rdb_file_check: why the file may hold only some of the data; NULL: no reason */
    unsigned stream_database; /* after rdb_file_check: the database in which the replication stream begins */
    bool has_indexes;         /* after rdb_file_check: the file has search indexes, which are not read */
    bool is_preamble;         /* after the first item: this is an append-only file of Redis 4 to 6 */
    char error[RDB_FILE_ERROR_MAX];
    /* private */
    const uint8_t *data;
    uint64_t mapped;
    const char *path;
};

/* One of the reasons in `part`. */
extern const char rdb_file_is_base[];

/* The kinds of items in the file. An item's texts are borrowed until the next call. */
enum rdb_item_kind {
    RDB_ITEM_KEY,
    RDB_ITEM_STRANGE,  /* a key whose value is of a type that Lockstep does not have; `type` is NULL */
    RDB_ITEM_FUNCTION, /* `value` is the code of a library */
    RDB_ITEM_END,
    RDB_ITEM_FAILED /* rdb_file.error says why */
};
struct rdb_item {
    unsigned database;
    struct iovec name;
    uint64_t deadline_ms; /* 0: none */
    unsigned type_number;
    const struct rdb_type *type;
    struct iovec value; /* the bytes after the type byte */
    /* private */
    struct rdb_text text;
};

/* Opens a file, and borrows `path` until rdb_file_close, which must follow a success. On failure, sets file->error. */
bool rdb_file_open(struct rdb_file *file, const char *path);
/* Like rdb_file_open, for the first bytes of an open file. Messages call it `path`. */
bool rdb_file_map(struct rdb_file *file, int fd, uint64_t bytes, const char *path);
void rdb_file_close(struct rdb_file *file);
/* Compares the checksum at the end, and reads all items. If the file can't be read whole, fails and sets file->error.
 * `progress` is called now and then, unless it is NULL. */
bool rdb_file_check(struct rdb_file *file, void (*progress)(void *ctx, uint64_t bytes), void *ctx);
/* For a file in which commands follow: lowers file->bytes to the end of the RDB format. Sets file->error on failure. */
bool rdb_file_find_end(struct rdb_file *file);
/* Reads the item at file->at. To resume later, or in another process, keep `at` and `database`. Call rdb_item_free. */
enum rdb_item_kind rdb_file_next(struct rdb_file *file, struct rdb_item *item);
void rdb_item_free(struct rdb_item *item);

/* Skips `n` texts. Returns false if there are fewer. */
bool rdb_skip_texts(struct rdb_reader *reader, unsigned n);

#endif
