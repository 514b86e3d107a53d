#include "consensus/wal/damage/files.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "base/swappable.h"
#include "consensus/wal/recovery.h"

#define READ_TRIES 3u
/* A direct read pins its buffer, so the system can't write that much of a swapped one out. */
#define READ_BYTES_MAX ((size_t)2 * 1024 * 1024)
#define BAD_BLOCKS_MAX 64u

static enum env_status read_block(struct env *env, struct env_file *file, uint64_t offset, uint8_t *block)
{
    enum env_status status = ENV_IO;

    for (unsigned i = 0; i < READ_TRIES && status == ENV_IO; i++) {
        status = env->ops->read_sync(env, file, offset, block, ENV_BLOCK);
    }
    return status;
}

enum env_status wal_file_read(struct env *env, struct env_file *file, uint64_t offset, uint8_t *buf, size_t len)
{
    enum env_status status = ENV_OK;
    size_t bad = 0;

    for (size_t at = 0; at < len && status == ENV_OK; at += READ_BYTES_MAX) {
        status = env->ops->read_sync(env, file, offset + at, buf + at, min_u64(len - at, READ_BYTES_MAX));
    }
    if (status != ENV_IO) {
        return status;
    }
    for (size_t at = 0; at < len; at += ENV_BLOCK) {
        status = read_block(env, file, offset + at, buf + at);
        if (status == ENV_OK) {
            continue;
        }
        if (status != ENV_IO || ++bad > BAD_BLOCKS_MAX || 2 * bad * ENV_BLOCK > len) {
            return status;
        }
        memset(buf + at, 0xff, ENV_BLOCK);
    }
    return ENV_OK;
}

void wal_file_name(const struct wal_file *file, char name[WAL_FILE_NAME_BYTES])
{
    if (file->is_aside) {
        (void)snprintf(name, WAL_FILE_NAME_BYTES, "damaged-%08" PRIx32 "-%08" PRIx32, file->salt, file->generation);
    } else {
        wal_name_format(name, file->generation);
    }
}

static bool parse_aside(const char *name, struct wal_file *file)
{
    char again[WAL_FILE_NAME_BYTES];

    file->is_aside = true;
    if (sscanf(name, "damaged-%8" SCNx32 "-%8" SCNx32, &file->salt, &file->generation) != 2) {
        return false;
    }
    wal_file_name(file, again);
    return strcmp(name, again) == 0;
}

struct listing {
    struct wal_files files;
    uint32_t salt;
    bool no_memory;
};

static void list_cb(void *ctx, const char *name, uint64_t size)
{
    struct listing *l = ctx;
    struct wal_file file = {.salt = l->salt};

    (void)size;
    if (!wal_name_parse(name, &file.generation) && !parse_aside(name, &file)) {
        return;
    }
    struct wal_file *list = realloc(l->files.list, (l->files.n + 1) * sizeof *list);
    if (list == NULL) {
        l->no_memory = true;
        return;
    }
    l->files.list = list;
    list[l->files.n++] = file;
}

static int file_compare(const void *a, const void *b)
{
    const struct wal_file *x = a, *y = b;
    const uint64_t p = (uint64_t)x->salt << 32 | x->generation, q = (uint64_t)y->salt << 32 | y->generation;

    return p < q ? -1 : p > q;
}

enum wal_status wal_files_list(struct env *env, uint32_t salt, struct wal_files *files)
{
    struct listing l = {.salt = salt};
    const enum wal_status status = wal_status_of(env->ops->list(env, list_cb, &l));

    *files = (struct wal_files){0};
    if (status != WAL_OK || l.no_memory) {
        free(l.files.list);
        return status != WAL_OK ? status : WAL_NO_MEMORY;
    }
    if (l.files.n > 0) {
        qsort(l.files.list, l.files.n, sizeof *l.files.list, file_compare);
    }
    *files = l.files;
    return WAL_OK;
}

enum wal_status wal_file_load(struct env *env, const struct wal_file *file, uint64_t from, uint64_t to,
                              struct wal_image *image)
{
    char name[WAL_FILE_NAME_BYTES];
    struct env_file *handle;
    uint64_t size;

    wal_file_name(file, name);
    enum env_status status = env->ops->open(env, name, &handle, &size);
    if (status != ENV_OK) {
        return status == ENV_NOT_FOUND ? WAL_CORRUPT : wal_status_of(status);
    }
    size = size < to ? size : to;
    *image =
        (struct wal_image){.size = size > from ? size - from : 0, .generation = file->generation, .salt = file->salt};
    const size_t len = wal_round_block(image->size > 0 ? image->size : 1);
    image->bytes = swappable_aligned_alloc(ENV_BLOCK, len);
    status = image->bytes == NULL ? ENV_NO_MEMORY : wal_file_read(env, handle, from, image->bytes, len);
    env->ops->close(env, handle);
    if (status != ENV_OK) {
        free(image->bytes);
        image->bytes = NULL;
    }
    return wal_status_of(status);
}

bool wal_image_find(const struct wal_image *image, uint64_t from, struct wal_hit *hit)
{
    for (uint64_t at = from; at + WAL_RECORD_BYTES <= image->size; at += 8) {
        const uint8_t *bytes = image->bytes + at;
        if (wal_record_maybe(bytes, image->generation, image->salt, false) && wal_record_decode(bytes, &hit->record)) {
            hit->offset = at;
            hit->end = at + wal_record_size(hit->record.len);
            hit->is_intact = hit->end <= image->size && wal_record_body_ok(&hit->record, bytes + WAL_RECORD_BYTES);
            return true;
        }
    }
    return false;
}

bool wal_image_was_begun(const struct wal_image *image)
{
    struct wal_header header;
    struct wal_hit hit;

    return (wal_header_decode(image->bytes, &header) == WAL_HEADER_OK && header.generation == image->generation) ||
           wal_image_find(image, 0, &hit) || wal_image_written_end(image, ENV_BLOCK) > ENV_BLOCK;
}
