/* Reads and writes the files of an archive, `entries-<first index>`: committed log entries, in order. Knows nothing of
 * what entries mean or where they come from. Format: docs/internals/FORMATS.md, section Archive. */
#ifndef LOCKSTEP_FILES_ARCHIVE_FILE_H
#define LOCKSTEP_FILES_ARCHIVE_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "consensus/wal/wal.h"

#define ARCHIVE_NAME_BYTES 32u
#define ARCHIVE_ERROR_MAX 600u
/* At about this size a file is sealed and the next one begins. */
#define ARCHIVE_FILE_BYTES ((uint64_t)64 << 20)
#define ARCHIVE_ENTRY_BYTES_MAX ((uint32_t)1 << 28)

void archive_name_format(char name[ARCHIVE_NAME_BYTES], uint64_t first_index);
/* Parses the first index from a file name. Returns false if `name` is not that of an archive file. */
bool archive_name_parse(const char *name, uint64_t *first_index);

struct archive_head {
    uint8_t cluster[16];
    uint64_t first_index; /* the index of the file's first entry */
    uint64_t prev_term;   /* the term of the entry before the first one; 0: unknown */
    /* The salt differs between files, which reveals a record of another file. Given 0, a writer picks a random one. */
    uint64_t salt;
};

/* --- Reading ----------------------------------------------------------------------------------------------------- */

enum archive_end {
    ARCHIVE_MORE,   /* an entry was read */
    ARCHIVE_SEALED, /* the file ends with its seal */
    ARCHIVE_OPEN,   /* the file ends after a whole entry, unsealed: its writer was killed, or is still writing */
    ARCHIVE_TORN,   /* like ARCHIVE_OPEN, but a partial entry follows */
    ARCHIVE_DAMAGED /* archive_reader_error says what is wrong */
};

struct archive_reader;

/* Opens a file for reading. On failure, returns NULL, and `error` says what is wrong with the file. */
struct archive_reader *archive_reader_open(const char *path, char error[ARCHIVE_ERROR_MAX]);
const struct archive_head *archive_reader_head(const struct archive_reader *reader);
/* Reads the next entry, which is valid until the next call. Checks checksums, and the order of indexes and terms. */
enum archive_end archive_reader_next(struct archive_reader *reader, struct wal_entry *entry);
const char *archive_reader_error(const struct archive_reader *reader);
/* True if this error, of archive_reader_open or archive_reader_error, says that a newer version wrote the file. */
bool archive_error_is_newer(const char *error);
/* Returns the byte offset in the file at which the last entry ends. */
uint64_t archive_reader_offset(const struct archive_reader *reader);
void archive_reader_close(struct archive_reader *reader);

/* --- Writing ----------------------------------------------------------------------------------------------------- */

struct archive_writer;

/* Returns the first function begins a new file in `dir`. The second continues an unsealed file: it removes what follows
 * the last whole entry, and sets `*next_index` to the next entry. On failure, both return NULL and set `error`. */
struct archive_writer *archive_writer_create(const char *dir, const struct archive_head *head,
                                             char error[ARCHIVE_ERROR_MAX]);
struct archive_writer *archive_writer_resume(const char *dir, uint64_t first_index, uint64_t *next_index,
                                             uint64_t *last_term, char error[ARCHIVE_ERROR_MAX]);
/* Adds a copy of the next entry, which is durable after archive_writer_sync. On failure, `error` says why. */
bool archive_writer_add(struct archive_writer *writer, const struct wal_entry *entry, char error[ARCHIVE_ERROR_MAX]);
bool archive_writer_sync(struct archive_writer *writer, char error[ARCHIVE_ERROR_MAX]);
uint64_t archive_writer_bytes(const struct archive_writer *writer);
/* Closes the file and frees the writer, also if that fails. With `seal` nothing can be added to the file any more. */
bool archive_writer_close(struct archive_writer *writer, bool seal, char error[ARCHIVE_ERROR_MAX]);

#endif
