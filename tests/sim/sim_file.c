#include "tests/sim/sim_file.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void sim_disk_contract(struct sim_disk *disk, bool holds, const char *rule, const char *name)
{
    if (!holds) {
        sim_world_violation(disk->world, "disk contract", "%s (file %s)", rule, name == NULL ? "?" : name);
    }
}

bool sim_disk_fails(struct sim_disk *disk, uint32_t ppm)
{
    if (ppm == 0 || !sim_random_chance(&disk->random, ppm)) {
        return false;
    }
    disk->errors++;
    return true;
}

struct sim_file *sim_file_find(const struct sim_disk *disk, const char *name)
{
    for (struct sim_file *file = disk->files; file != NULL; file = file->next) {
        if (strcmp(file->name, name) == 0) {
            return file;
        }
    }
    return NULL;
}

struct sim_file *sim_file_new(struct sim_disk *disk, const char *name, uint64_t size)
{
    struct sim_file *file = calloc(1, sizeof *file);
    struct sim_file **last = &disk->files;

    assert(file != NULL);
    assert(strlen(name) < SIM_FILE_NAME_BYTES);
    snprintf(file->name, sizeof file->name, "%s", name);
    file->data = calloc(1, size == 0 ? 1 : size);
    assert(file->data != NULL);
    file->size = size;
    disk->used_bytes += size;
    while (*last != NULL) {
        last = &(*last)->next;
    }
    *last = file;
    return file;
}

void sim_file_free(struct sim_disk *disk, struct sim_file *file)
{
    struct sim_file **link = &disk->files;

    while (*link != file) {
        assert(*link != NULL);
        link = &(*link)->next;
    }
    *link = file->next;
    disk->used_bytes -= file->size;
    free(file->stable);
    free(file->data);
    free(file);
}

void sim_file_read(const struct sim_file *file, uint64_t offset, uint8_t *buf, size_t len)
{
    size_t n = offset >= file->size ? 0 : (size_t)(file->size - offset);

    n = n < len ? n : len;
    if (n > 0) {
        memcpy(buf, file->data + offset, n);
    }
    memset(buf + n, 0, len - n);
}

void sim_file_tear(struct sim_disk *disk, struct sim_file *file, uint64_t offset, const uint8_t *buf, size_t len)
{
    uint32_t share = (uint32_t)sim_random_below(&disk->random, 5) * 250000; /* none, a part, or all of them */

    disk->torn++;
    for (size_t done = 0; done < len; done += SIM_SECTOR) {
        size_t n = len - done < SIM_SECTOR ? len - done : SIM_SECTOR;

        if (sim_random_chance(&disk->random, share)) {
            memcpy(file->data + offset + done, buf + done, n);
        }
    }
}

void sim_file_cut(struct sim_disk *disk, struct sim_file *file, uint64_t size)
{
    disk->used_bytes -= file->size - size;
    file->size = size;
    file->is_cut = true;
}

void sim_file_delete(struct sim_disk *disk, struct sim_file *file)
{
    file->is_deleted = true;
    snprintf(file->name, sizeof file->name, "(deleted)");
    if (file->handles == 0) {
        sim_file_free(disk, file);
    }
}

void sim_file_prepare(struct sim_disk *disk, struct sim_file *file, uint64_t offset, size_t len)
{
    if (file->is_cut && offset + len > file->size) {
        (void)sim_file_grow(disk, file, offset + len);
    }
    if (disk->old_blocks != NULL && offset + ENV_BLOCK <= file->size) {
        /* The first places keep the newest blocks, and each further one is replaced half as often. */
        struct sim_old_block *old = &disk->old_blocks[(unsigned)__builtin_ctzll(++disk->overwrites) % SIM_OLD_BLOCKS];
        snprintf(old->name, sizeof old->name, "%s", file->name);
        old->offset = offset;
        memcpy(old->bytes, file->data + offset, ENV_BLOCK);
    }
}

void sim_file_sync(struct sim_file *file)
{
    file->stable = realloc(file->stable, file->size == 0 ? 1 : file->size);
    assert(file->stable != NULL);
    memcpy(file->stable, file->data, file->size);
    file->stable_size = file->size;
}

bool sim_file_grow(struct sim_disk *disk, struct sim_file *file, uint64_t size)
{
    if (disk->used_bytes + (size - file->size) > disk->capacity_bytes) {
        disk->no_space++;
        return false;
    }
    file->data = realloc(file->data, size);
    assert(file->data != NULL);
    memset(file->data + file->size, 0, size - file->size);
    disk->used_bytes += size - file->size;
    file->size = size;
    return true;
}

void sim_file_crash(struct sim_disk *disk, struct sim_file *file)
{
    uint32_t share = (uint32_t)sim_random_below(&disk->random, 5) * 250000;
    uint64_t end = file->stable_size;

    for (uint64_t at = 0; at < file->size; at += SIM_SECTOR) {
        size_t n = file->size - at < SIM_SECTOR ? (size_t)(file->size - at) : SIM_SECTOR;
        size_t old = at >= file->stable_size ? 0 : (size_t)(file->stable_size - at);

        old = old < n ? old : n;
        if (old == n && memcmp(file->data + at, file->stable + at, n) == 0) {
            continue;
        }
        if (sim_random_chance(&disk->random, share)) {
            end = at + n > end ? at + n : end;
        } else {
            memset(file->data + at, 0, n);
            memcpy(file->data + at, file->stable + at, old);
        }
    }
    disk->used_bytes -= file->size - end;
    file->size = end;
    sim_file_sync(file);
}

struct env_file *sim_handle_open(struct sim_disk *disk, struct sim_file *file)
{
    struct env_file *handle = calloc(1, sizeof *handle);

    assert(handle != NULL);
    handle->disk = disk;
    handle->file = file;
    handle->next = disk->handles;
    disk->handles = handle;
    file->handles++;
    return handle;
}

static void handle_free(struct sim_disk *disk, struct env_file *handle)
{
    struct env_file **link = &disk->handles;

    while (*link != handle) {
        assert(*link != NULL);
        link = &(*link)->next;
    }
    *link = handle->next;
    if (handle->file != NULL) {
        handle->file->handles--;
    }
    free(handle);
}

void sim_handle_settle(struct sim_disk *disk, struct env_file *handle)
{
    if (handle->closing && handle->in_flight == 0) {
        handle_free(disk, handle);
    }
}

void sim_handles_orphan(struct sim_disk *disk)
{
    for (struct env_file *handle = disk->handles, *next; handle != NULL; handle = next) {
        next = handle->next;
        if (handle->closing) {
            handle_free(disk, handle);
        } else if (handle->file != NULL) {
            handle->file->handles--;
            handle->file = NULL;
            handle->in_flight = 0;
        }
    }
}

void sim_disk_reap(struct sim_disk *disk)
{
    for (struct env_file *handle = disk->handles, *next; handle != NULL; handle = next) {
        next = handle->next;
        if (handle->file == NULL) {
            handle_free(disk, handle);
        }
    }
    for (struct sim_file *file = disk->files, *next; file != NULL; file = next) {
        next = file->next;
        if (file->is_deleted) {
            sim_file_free(disk, file);
        }
    }
}

unsigned sim_disk_open_handles(const struct sim_disk *disk)
{
    unsigned n = 0;

    for (const struct env_file *handle = disk->handles; handle != NULL; handle = handle->next) {
        n += handle->closing ? 0 : 1;
    }
    return n;
}
