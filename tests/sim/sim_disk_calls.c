#include "tests/sim/sim_file.h"

#include <stdio.h>
#include <string.h>

enum env_status sim_disk_create(struct sim_disk *disk, const char *name, uint64_t size, struct env_file **file,
                                bool dying)
{
    if (sim_file_find(disk, name) != NULL) {
        return ENV_EXISTS;
    }
    if (disk->used_bytes + size > disk->capacity_bytes) {
        disk->no_space++;
        return ENV_NO_SPACE;
    }
    if (dying) {
        if (sim_random_chance(&disk->random, 600000)) {
            sim_file_new(disk, name, sim_random_below(&disk->random, size / SIM_SECTOR + 1) * SIM_SECTOR);
        }
        return ENV_IO;
    }
    if (sim_disk_fails(disk, disk->write_error_ppm)) {
        return ENV_IO;
    }
    *file = sim_handle_open(disk, sim_file_new(disk, name, size));
    return ENV_OK;
}

enum env_status sim_disk_remove(struct sim_disk *disk, const char *name, bool dying)
{
    struct sim_file *file = sim_file_find(disk, name);

    if (file == NULL) {
        return ENV_NOT_FOUND;
    }
    if (dying && sim_random_chance(&disk->random, 500000)) {
        return ENV_IO;
    }
    if (!dying && sim_disk_fails(disk, disk->write_error_ppm)) {
        return ENV_IO;
    }
    if (file->handles > 0 && !dying) {
        bool open = false;

        for (struct env_file *handle = disk->handles; handle != NULL; handle = handle->next) {
            open = open || (handle->file == file && !handle->closing);
        }
        sim_disk_contract(disk, !open, "removed while open", name);
        return ENV_IO;
    }
    if (file->handles == 0) {
        sim_file_free(disk, file);
    }
    return dying ? ENV_IO : ENV_OK;
}

enum env_status sim_disk_rename(struct sim_disk *disk, const char *from, const char *to, bool dying)
{
    struct sim_file *file = sim_file_find(disk, from);
    struct sim_file *old = sim_file_find(disk, to);

    if (file == NULL) {
        return ENV_NOT_FOUND;
    }
    if (dying && sim_random_chance(&disk->random, 500000)) {
        return ENV_IO;
    }
    if (!dying && sim_disk_fails(disk, disk->write_error_ppm)) {
        return ENV_IO;
    }
    if (old != NULL && old != file) {
        sim_disk_contract(disk, old->handles == 0 || dying, "renamed over an open file", to);
        if (old->handles > 0) {
            return ENV_IO;
        }
        sim_file_free(disk, old);
    }
    snprintf(file->name, sizeof file->name, "%s", to);
    return dying ? ENV_IO : ENV_OK;
}

void sim_disk_list(struct sim_disk *disk, void (*each)(void *ctx, const char *name, uint64_t size), void *ctx)
{
    struct sim_file *next;

    for (struct sim_file *file = disk->files; file != NULL; file = next) {
        next = file->next;
        if (!file->is_deleted) {
            each(ctx, file->name, file->size);
        }
    }
}

enum env_status sim_disk_open(struct sim_disk *disk, const char *name, struct env_file **file, uint64_t *size)
{
    struct sim_file *found = sim_file_find(disk, name);

    if (found == NULL) {
        return ENV_NOT_FOUND;
    }
    if (sim_disk_fails(disk, disk->read_error_ppm)) {
        return ENV_IO;
    }
    *file = sim_handle_open(disk, found);
    *size = found->size;
    return ENV_OK;
}

enum env_status sim_disk_read(struct sim_disk *disk, struct env_file *file, uint64_t offset, void *buf, size_t len)
{
    sim_disk_contract(disk, !file->closing, "read of a closed file", file->file->name);
    if (sim_disk_fails(disk, disk->read_error_ppm)) {
        return ENV_IO;
    }
    sim_file_read(file->file, offset, buf, len);
    return ENV_OK;
}

enum env_status sim_disk_write(struct sim_disk *disk, struct env_file *file, uint64_t offset, const void *buf,
                               size_t len, bool dying)
{
    sim_disk_contract(disk, !file->closing, "write to a closed file", file->file->name);
    sim_file_prepare(disk, file->file, offset, len);
    sim_disk_contract(disk, file->file->is_cut || offset + len <= file->file->size, "write past the end",
                      file->file->name);
    sim_disk_contract(disk, !sim_disk_is_written(file->file), "synchronous write beside a running one",
                      file->file->name);
    if (offset + len > file->file->size) {
        return ENV_IO;
    }
    disk->writes++;
    disk->bytes_written += len;
    if (dying || sim_disk_fails(disk, disk->write_error_ppm)) {
        sim_file_tear(disk, file->file, offset, buf, len);
        return ENV_IO;
    }
    memcpy(file->file->data + offset, buf, len);
    return ENV_OK;
}

void sim_disk_close(struct sim_disk *disk, struct env_file *file)
{
    sim_disk_contract(disk, !file->closing, "closed twice", file->file == NULL ? NULL : file->file->name);
    file->closing = true;
    sim_handle_settle(disk, file);
}

uint64_t sim_disk_free_bytes(const struct sim_disk *disk)
{
    return disk->used_bytes >= disk->capacity_bytes ? 0 : disk->capacity_bytes - disk->used_bytes;
}

bool sim_disk_has(const struct sim_disk *disk, const char *name)
{
    return sim_file_find(disk, name) != NULL;
}
