#include "tests/sim/sim_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Flip one bit of the first byte from `at` on that is not zero. */
static bool flip_from(struct sim_disk *disk, struct sim_file *file, uint64_t at, uint64_t *offset)
{
    for (uint64_t n = 0; n < 4 * ENV_BLOCK && at < file->size; n++, at++) {
        if (file->data[at] != 0) {
            file->data[at] = (uint8_t)(file->data[at] ^ (1u << sim_random_below(&disk->random, 8)));
            if (file->stable != NULL && at < file->stable_size) {
                file->stable[at] = file->data[at];
            }
            *offset = at;
            return true;
        }
    }
    return false;
}

bool sim_disk_flip_newest(struct sim_disk *disk, const char *prefix, char *name, size_t name_bytes, uint64_t *offset)
{
    struct sim_file *newest = NULL;

    for (struct sim_file *file = disk->files; file != NULL; file = file->next) {
        if (strncmp(file->name, prefix, strlen(prefix)) == 0 && strchr(file->name, '.') == NULL &&
            (newest == NULL || strcmp(file->name, newest->name) > 0)) {
            newest = file;
        }
    }
    for (unsigned attempt = 0; attempt < 64 && newest != NULL && newest->size > 0; attempt++) {
        if (flip_from(disk, newest, sim_random_below(&disk->random, newest->size), offset)) {
            snprintf(name, name_bytes, "%s", newest->name);
            return true;
        }
    }
    return false;
}

void sim_disk_remember(struct sim_disk *disk)
{
    if (disk->old_blocks == NULL) {
        disk->old_blocks = calloc(SIM_OLD_BLOCKS, sizeof *disk->old_blocks);
    }
}
