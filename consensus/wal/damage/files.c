#include "consensus/wal/damage/files.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "consensus/wal/internal.h"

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

static enum wal_status open_up_to(struct env *env, const struct wal_file *file, uint64_t to, struct wal_image *image)
{
    char name[WAL_FILE_NAME_BYTES];

    wal_file_name(file, name);
    *image = (struct wal_image){.env = env, .generation = file->generation, .salt = file->salt};
    const enum env_status status = env->ops->open(env, name, &image->file, &image->size);
    image->size = min_u64(image->size, to);
    return status == ENV_NOT_FOUND ? WAL_CORRUPT : wal_status_of(status);
}

enum wal_status wal_file_open(struct env *env, const struct wal_file *file, struct wal_image *image)
{
    const enum wal_status status = open_up_to(env, file, WAL_SEGMENT_BYTES_MAX, image);

    return status == WAL_OK && !wal_image_init(image) ? wal_file_close(image) : status;
}

enum wal_status wal_file_close(struct wal_image *image)
{
    const enum env_status status = wal_image_finish(image);

    image->env->ops->close(image->env, image->file);
    wal_image_fini(image);
    return wal_status_of(status);
}

enum wal_status wal_file_load(struct env *env, const struct wal_file *file, uint64_t from, uint64_t to,
                              struct wal_image *image)
{
    enum wal_status status = open_up_to(env, file, to, image);

    if (status == WAL_OK) {
        status = wal_status_of(wal_image_load(image, from));
        env->ops->close(env, image->file);
        image->file = NULL;
    }
    return status;
}

bool wal_image_find(struct wal_image *image, uint64_t from, struct wal_hit *hit)
{
    for (uint64_t at = from; at + WAL_RECORD_BYTES <= image->size; at += 8) {
        const uint8_t *bytes = wal_image_at(image, at, WAL_RECORD_BYTES);
        if (wal_record_maybe(bytes, image->generation, image->salt, false) && wal_record_decode(bytes, &hit->record)) {
            hit->offset = at;
            hit->end = at + wal_record_size(hit->record.len);
            hit->is_intact = hit->end <= image->size && wal_image_body_ok(image, at, &hit->record);
            return true;
        }
    }
    return false;
}

bool wal_image_was_begun(struct wal_image *image)
{
    struct wal_header header;
    struct wal_hit hit;

    bool was_begun = (wal_image_header(image, &header) == WAL_HEADER_OK && header.generation == image->generation) ||
                     wal_image_find(image, 0, &hit);
    for (uint64_t at = ENV_BLOCK; !was_begun && at < image->size; at += WAL_SECTOR) {
        was_begun = !wal_image_is_unwritten(image, at);
    }
    return was_begun;
}
