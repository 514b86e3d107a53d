#include "cmd/lockstep/repository/log_tailer.h"

#include <inttypes.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "consensus/entries/log_chunk.h"
#include "consensus/little_endian.h"

#define CHUNK_BYTES "1048576"
#define ANSWER_BYTES_MAX ((size_t)80 << 20) /* a chunk may hold one entry of the largest size */

static bool fail(const struct log_tailer *f, const char *why)
{
    return storage_fail(f->files->repository, "%s", why);
}

static enum log_tailer_result node_fail(const struct log_tailer *f, const char *why, size_t len)
{
    (void)storage_fail(f->files->repository, "%s:%u: %.*s", f->node.host, f->node.port, len < 600 ? (int)len : 600,
                       why);
    return LOG_TAILER_LOST;
}

static bool seal(struct log_tailer *f, bool is_in_place)
{
    char error[ARCHIVE_ERROR_MAX], name[ARCHIVE_NAME_BYTES];
    struct archive_writer *writer = f->writer;

    if (writer == NULL) {
        return true;
    }
    f->writer = NULL;
    f->pending_ms = 0;
    archive_name_format(name, f->first);
    if (!archive_writer_close(writer, true, error)) {
        return fail(f, error);
    }
    if (f->next.first_index == f->first) { /* an empty file would block the name of the next one */
        return storage_remove(f->files->repository, name);
    }
    if (!is_in_place && !log_files_put(f->files, name)) {
        return false;
    }
    if (f->stored != NULL) {
        f->stored(f->ctx, &(struct listed){.key = f->first, .stamp = f->files->repository->stamp},
                  f->next.first_index - 1);
    }
    return true;
}

/* Reopens the file of a writer that was killed. What follows its last whole entry is cut off, and fetched again. */
static bool reopen(struct log_tailer *f)
{
    char error[ARCHIVE_ERROR_MAX];

    f->first = listing_last(&f->files->entries);
    f->writer =
        archive_writer_resume(f->files->repository->name, f->first, &f->next.first_index, &f->next.prev_term, error);
    return f->writer != NULL ? f->appends || seal(f, true) : fail(f, error);
}

bool log_tailer_resume(struct log_tailer *f, struct log_end *end)
{
    char error[ARCHIVE_ERROR_MAX], file[STORAGE_FILE_MAX];
    struct storage *s = f->files->repository;
    const char *path = storage_get(s, log_files_file(f->files, LOG_FILE_ENTRIES, f->files->entries.n - 1, file));
    struct archive_reader *reader = path != NULL ? archive_reader_open(path, error) : NULL;
    enum archive_end state;
    struct wal_entry entry;

    if (reader == NULL) {
        return path != NULL && log_files_fail_entries(f->files, file, error);
    }
    struct archive_head next = *archive_reader_head(reader);
    if (!log_files_is_ours(f->files, next.cluster) || next.first_index != listing_last(&f->files->entries)) {
        archive_reader_close(reader);
        return storage_fail_file(s, STORAGE_DAMAGED, file, "it is of another cluster than the rest, or was renamed");
    }
    while ((state = archive_reader_next(reader, &entry)) == ARCHIVE_MORE) {
        log_end_advance(end, &entry);
        next.first_index = entry.index + 1;
        next.prev_term = entry.term;
    }
    (void)snprintf(error, sizeof error, "%s", archive_reader_error(reader));
    archive_reader_close(reader);
    if (archive_error_is_newer(error)) {
        return log_files_fail_entries(f->files, file, error);
    }
    memcpy(end->uuid, next.cluster, sizeof end->uuid);
    f->next = next;
    f->next.salt = 0;
    const bool was_appended = f->files->folder[0] == '\0' && !storage_is_remote(s) && s->key_id[0] == '\0';
    return state == ARCHIVE_SEALED ||
           (was_appended ? reopen(f) : storage_fail_file(s, STORAGE_DAMAGED, file, "it is damaged, or cut short"));
}

bool log_tailer_connect(struct log_tailer *f, const struct address *node)
{
    char error[CONNECTION_ERROR_MAX];

    f->node = *node;
    f->connection = connection_open(node, f->timeout_ms, true, error);
    if (f->connection == NULL) {
        (void)node_fail(f, error, sizeof error);
        return false;
    }
    connection_limit(f->connection, f->timeout_ms, ANSWER_BYTES_MAX);
    return true;
}

void log_tailer_disconnect(struct log_tailer *f)
{
    connection_close(f->connection);
    f->connection = NULL;
}

bool log_tailer_seal(struct log_tailer *f)
{
    return seal(f, f->appends);
}

bool log_tailer_flush(struct log_tailer *f)
{
    char error[ARCHIVE_ERROR_MAX];

    if (f->pending_ms == 0) {
        return true;
    }
    f->pending_ms = 0;
    return f->appends ? archive_writer_sync(f->writer, error) || fail(f, error) : log_tailer_seal(f);
}

static bool append(struct log_tailer *f, const struct wal_entry *entry)
{
    const struct storage *s = f->files->repository;
    char error[ARCHIVE_ERROR_MAX];

    if (f->inspect != NULL && !f->inspect(f->ctx, entry)) {
        return false;
    }
    if (f->writer == NULL) {
        f->first = f->next.first_index;
        f->writer = archive_writer_create(f->appends ? s->name : s->scratch, &f->next, error);
    }
    if (f->writer == NULL || !archive_writer_add(f->writer, entry, error)) {
        return fail(f, error);
    }
    f->next.first_index = entry->index + 1;
    f->next.prev_term = entry->term;
    f->pending_ms = f->pending_ms != 0 ? f->pending_ms : now_ms();
    return archive_writer_bytes(f->writer) < ARCHIVE_FILE_BYTES || log_tailer_seal(f);
}

/* A chunk begins with its magic and its version (docs/internals/FORMATS.md, section Log chunk). */
static bool chunk_is_newer(const uint8_t *bytes, size_t len)
{
    return len >= 12 && memcmp(bytes, "LSTPLOGP", 8) == 0 && le_get32(bytes + 8) > LOG_CHUNK_VERSION;
}

static enum log_tailer_result keep(struct log_tailer *f, const void *bytes, size_t len)
{
    struct log_chunk piece;
    struct wal_entry entry;

    if (chunk_is_newer(bytes, len)) {
        return node_fail(f, "it sends its log in the format of a newer version: use that version", SIZE_MAX);
    }
    if (!log_chunk_open(&piece, bytes, len)) {
        return node_fail(f, "what it sends is damaged", SIZE_MAX);
    }
    if (piece.left == 0) {
        return LOG_TAILER_NONE;
    }
    if (f->confirm != NULL && !f->confirm(f->ctx)) {
        return LOG_TAILER_LOST;
    }
    while (log_chunk_next(&piece, &entry)) {
        if (!append(f, &entry)) {
            return LOG_TAILER_FAILED;
        }
    }
    f->has_more = f->next.first_index <= piece.last;
    return LOG_TAILER_SOME;
}

enum log_tailer_result log_tailer_pull(struct log_tailer *f)
{
    char index[24];
    const char *words[7] = {"LOCKSTEP", "LOG", "READ", index, CHUNK_BYTES};
    struct reply_item reply = {0};

    f->has_more = false;
    (void)snprintf(index, sizeof index, "%" PRIu64, f->next.first_index);
    if (!connection_call(f->connection, group_append_args(words, 5, f->group), words, &reply)) {
        return node_fail(f, connection_error(f->connection), SIZE_MAX);
    }
    if (reply_is_error(&reply)) {
        (void)node_fail(f, reply.text, reply.len);
        return reply_has_code(&reply, "LOGGONE") ? LOG_TAILER_GONE : LOG_TAILER_LOST;
    }
    if (reply.type != '$' || reply.is_null) {
        return node_fail(f, "what it sends is damaged", SIZE_MAX);
    }
    void *copy = malloc(reply.len + 1); /* the confirmation overwrites the reply */
    if (copy == NULL) {
        (void)fail(f, "out of memory");
        return LOG_TAILER_FAILED;
    }
    const enum log_tailer_result pulled = keep(f, memcpy(copy, reply.text, reply.len), reply.len);
    free(copy);
    return pulled;
}

void log_tailer_fini(struct log_tailer *f)
{
    char error[ARCHIVE_ERROR_MAX];

    if (f->writer != NULL) {
        (void)archive_writer_close(f->writer, false, error);
    }
    log_tailer_disconnect(f);
}
